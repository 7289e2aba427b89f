package e2e

import (
	"flag"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// The file's name makes this test run last. It checks the API requests that both programs made
// during all other tests. A missing permission appears as a denied request. CI does not run all
// tests, so it cannot find an unused permission.
func TestRightsAreExactlyThoseThatAreUsed(t *testing.T) {
	log, err := cluster.Audit(time.Time{})
	must(t, err)
	var grants []audit.Grant
	for _, account := range []string{product.CCM, product.Announcer} {
		mine, granted := log.User(product.Namespace+"/"+account), rights(t, account)
		if refused := mine.Forbidden().Where(beyond(granted)); len(refused) > 0 {
			t.Errorf("%s was refused:\n%s", account, refused)
		}
		for _, right := range granted {
			// Only a controller in a pod evicts itself. Package installed shows that.
			used := len(mine.Where(right.Covers)) > 0 || right.Resource == "pods/eviction"
			grants = append(grants, audit.Grant{Account: account, Right: right, Used: used})
		}
	}
	selectedByRun := chosenGroup == "" && flag.Lookup("test.run").Value.String() != ""
	if suite.All() && !selectedByRun {
		// As a subtest, its skip is reported even if this test passes in another part.
		t.Run("NoneIsUnused", func(t *testing.T) { allWereUsed(t, grants) })
	}
}

// allWereUsed fails for permissions that were never used. If groups run separately, each saves its
// results in the directory CCM_E2E_RIGHTS, and the last to finish does the check.
func allWereUsed(t *testing.T, grants []audit.Grant) {
	t.Helper()
	if chosenGroup != "" {
		dir := os.Getenv("CCM_E2E_RIGHTS")
		if dir == "" {
			t.Skip("without CCM_E2E_RIGHTS, nothing is known of the other groups")
		}
		var err error
		grants, err = audit.Gather(dir, chosenGroup, slices.Collect(maps.Keys(groups)), grants)
		must(t, err)
		if grants == nil {
			t.Skip("only the last of all groups in one call of scripts/test checks for unused permissions")
		}
	}
	for _, g := range audit.Unused(grants) {
		t.Errorf("%s never used its right to %s", g.Account, g.Right)
	}
	allWereGranted(t, grants)
}

// allWereGranted checks that grants includes the permissions of the optional manifests. Those are
// audited only if the tests of their features have applied them.
func allWereGranted(t *testing.T, grants []audit.Grant) {
	t.Helper()
	for _, want := range []audit.Grant{
		{Account: product.CCM, Right: audit.Right{Resource: "nodes", Verb: "delete"}},
		{Account: product.CCM, Right: audit.Right{Namespace: product.Namespace, Resource: "secrets", Verb: "get", Names: []string{managementSecret}}},
		{Account: product.Announcer, Right: audit.Right{Namespace: frrK8s, Group: "frrk8s.metallb.io", Resource: "frrconfigurations", Verb: "patch"}},
		{Account: product.CCM, Right: audit.Right{Namespace: hostNamespace, Group: "metal3.io", Resource: "baremetalhosts", Verb: "watch"}},
	} {
		if !slices.ContainsFunc(grants, want.Same) {
			t.Errorf("not granted: %s", want.Right)
		}
	}
}

// beyond returns a filter for resource requests that no granted permission covers, considering
// namespace and name. Other denials come from an API server that has just started, and briefly
// refuses even permitted requests and health checks.
func beyond(granted []audit.Right) func(audit.Event) bool {
	return func(e audit.Event) bool {
		return e.Resource != "" && !slices.ContainsFunc(granted, func(r audit.Right) bool { return r.Covers(e) })
	}
}

// rights returns the permissions of account, from the base manifests and from the overlays that
// tests have applied.
func rights(t *testing.T, account string) []audit.Right {
	t.Helper()
	client := cluster.Client().RbacV1()
	everywhere, err := client.ClusterRoleBindings().List(bounded(t), metav1.ListOptions{})
	must(t, err)
	within, err := client.RoleBindings("").List(bounded(t), metav1.ListOptions{})
	must(t, err)
	mine := func(s rbacv1.Subject) bool {
		return s.Kind == rbacv1.ServiceAccountKind && s.Namespace == product.Namespace && s.Name == account
	}
	var all []audit.Right
	for _, b := range everywhere.Items {
		if slices.ContainsFunc(b.Subjects, mine) {
			role, err := client.ClusterRoles().Get(bounded(t), b.RoleRef.Name, metav1.GetOptions{})
			must(t, err)
			all = append(all, audit.Rights("", role.Rules)...)
		}
	}
	for _, b := range within.Items {
		if b.RoleRef.Kind == "Role" && slices.ContainsFunc(b.Subjects, mine) {
			role, err := client.Roles(b.Namespace).Get(bounded(t), b.RoleRef.Name, metav1.GetOptions{})
			must(t, err)
			all = append(all, audit.Rights(b.Namespace, role.Rules)...)
		}
	}
	return all
}
