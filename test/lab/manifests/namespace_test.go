package manifests

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// Kustomize moves accounts and bindings to another namespace, but nothing in an expression.
func TestPoliciesConfineOurAccountsInAnyNamespace(t *testing.T) {
	makeNamespace(t, "moved")
	makeNamespace(t, "radio")
	dir := t.TempDir()
	base, err := filepath.Rel(dir, filepath.Join(root, "manifests", "base"))
	expect.Must(t, err)
	expect.Must(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte("namespace: moved\nresources: ["+base+"]\n"), 0o600))
	apply(t, "-k", dir)
	for _, command := range []string{
		"create service loadbalancer web --tcp=80",
		"create role editor --verb=get,patch --resource=services,services/status",
		"create rolebinding editor --role=editor --serviceaccount=radio:announcer --serviceaccount=moved:announcer",
	} {
		_, err := cluster.Kubectl(expect.Bounded(t), append([]string{"--namespace=radio"}, strings.Fields(command)...)...)
		expect.Must(t, err)
	}

	const setAddress = `--namespace=radio patch service web --subresource=status --type=merge -p {"status":{"loadBalancer":{"ingress":[{"ip":"203.0.113.1"}]}}}`
	for _, c := range []struct{ account, command, refusal string }{
		{"moved:announcer", setAddress, "an announcer does not choose addresses"},
		{"moved:ccm-baremetal", "--namespace=moved create secret generic token --type=example.org/other", "ccm-baremetal creates only Opaque Secrets"},
		{"radio:announcer", setAddress, ""}, // somebody else's account of that name
	} {
		expect.Eventually(t, "the policy's answer to "+c.account, func(ctx context.Context) error {
			out, err := cluster.Kubectl(ctx, append(strings.Fields(c.command), "--dry-run=server", "--as=system:serviceaccount:"+c.account)...)
			if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(out, err), c.refusal) {
				return fmt.Errorf("got %q, %v; want the refusal %q", out, err, c.refusal)
			}
			return nil
		})
	}
}
