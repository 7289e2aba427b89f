package main

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestExplainTakesServicesAsKubectlDoes(t *testing.T) {
	p := samples.Plan(t)
	p.World.Services = append(p.World.Services, plan.Service{Namespace: "shop", Name: "db"})
	a := newAPI(t)
	a.objects["/api/v1/namespaces/shop/services/db"] = a.objects["/api/v1/services"].(v1.ServiceList).Items[1]
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
	for _, question := range [][]string{{"shop/s1"}, {"s1", "-n", "shop"}, {"service/s1", "-n", "shop"}, {"svc/s1", "-n", "shop"}} {
		out, err := command(t, append(append([]string{"explain"}, question...), flags...)...)
		if err != nil || !strings.Contains(out, "192.0.2.101, allocated to shop/s1") {
			t.Errorf("%v: %v\n%s", question, err, out)
		}
	}
	_, err := command(t, append([]string{"explain", "db", "-n", "shop"}, flags...)...)
	if err == nil || err.Error() != "the Service shop/db has no address: PoolExhausted: no free address\n-> add unused addresses to the pool, delete a Service that has one, or let Services with different ports share one: give them the same annotation ccm-baremetal.io/sharing-key" {
		t.Error(err)
	}
	if _, err := command(t, append([]string{"explain", "192.0.2.300"}, flags...)...); err == nil || !strings.Contains(err.Error(), "neither an address nor") {
		t.Error(err)
	}
}

func TestStatusShowsTheFaultsOfAFirstDocument(t *testing.T) {
	a := newAPI(t)
	delete(a.objects, "/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted")
	a.objects["/api/v1/namespaces/kube-system/configmaps/ccm-baremetal"] = v1.ConfigMap{Data: map[string]string{"config.yaml": samples.Document + "pool: 1\nx: 2\n"}}
	kubeconfig := a.serve(t)
	for _, args := range [][]string{{"status"}, {"pools"}, {"services"}, {"ui", "--once"}} {
		printed := fmt.Sprint(command(t, append(args, "--kubeconfig", kubeconfig)...))
		if !strings.Contains(printed, "line 6: x:") || strings.Contains(printed, "--cloud-config") {
			t.Errorf("%v: %s", args, printed)
		}
	}
	out, err := command(t, "status", "--kubeconfig", kubeconfig)
	if err != nil || !strings.HasPrefix(out, "configuration  fail") || !strings.Contains(out, `unknown key "pool"`) || !strings.Contains(out, "\n"+strings.Repeat(" ", 24)+"line 6: x:") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestStatusDistrustsConditionsOfDeadAnnouncers(t *testing.T) {
	a := newAPI(t)
	a.objects["/apis/apps/v1/namespaces/kube-system/daemonsets/announcer"] = appsv1.DaemonSet{Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3}}
	out, err := command(t, "status", "--kubeconfig", a.serve(t))
	if err != nil || !strings.Contains(out, "2 of ours, 2 not served") || !strings.Contains(out, "no announcer is ready; before that: announcing") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestDoctorBeforeTheInstallationSaysSoInALine(t *testing.T) {
	a := newAPI(t)
	delete(a.objects, "/apis/apps/v1/namespaces/kube-system/daemonsets/announcer")
	out, _ := command(t, "doctor", "--kubeconfig", a.serve(t))
	if !strings.Contains(out, "ok.\n\nwarn     installation        not installed in namespace kube-system, nor in another\n") || strings.Contains(out, "gossip") || !strings.Contains(out, "kube-proxy") {
		t.Error(out)
	}
}

func TestFrozenAPIServerIsReported(t *testing.T) {
	kubeconfig := fakeapi.Kubeconfig(t, urlOf(t, samples.Frozen(t)))
	for _, name := range []string{"status", "doctor"} {
		if _, err := command(t, name, "--kubeconfig", kubeconfig, "--request-timeout", "100ms"); err == nil || !strings.Contains(err.Error(), "reach the API server") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNoCommandSaysAnnouncedWithoutAnnouncers(t *testing.T) {
	const path = "/apis/apps/v1/namespaces/kube-system/daemonsets/announcer"
	deleted, empty := newAPI(t), newAPI(t)
	delete(deleted.objects, path)
	empty.objects[path] = appsv1.DaemonSet{}
	for _, a := range []*api{deleted, empty} {
		for _, args := range [][]string{{"status"}, {"services"}, {"ui", "--once"}} {
			if out, err := command(t, append(args, "--kubeconfig", a.serve(t))...); err != nil || !strings.Contains(out, "NoAnnouncer") {
				t.Errorf("%v: %v\n%s", args, err, out)
			}
		}
	}
}

func TestPendingServiceIsExplainedWithoutAnnouncers(t *testing.T) {
	a := newAPI(t)
	a.objects["/api/v1/namespaces/kube-system/pods"] = v1.PodList{}
	a.objects["/api/v1/namespaces/shop/services/db"] = a.objects["/api/v1/services"].(v1.ServiceList).Items[1]
	if _, err := command(t, "explain", "shop/db", "--kubeconfig", a.serve(t)); err == nil || !strings.Contains(err.Error(), "PoolExhausted: no free address") {
		t.Error(err)
	}
}

// contested makes an announced Service report that n3 has seen a conflict.
func contested(s v1.Service) v1.Service {
	c := &s.Status.Conditions[1]
	c.Status, c.Reason = metav1.ConditionFalse, "AddressConflict"
	c.Message = debugapi.Conflict{Address: netip.MustParseAddr(s.Status.LoadBalancer.Ingress[0].IP), Link: "eth0", MAC: "02:00:00:00:00:99"}.Describe("n3")
	return s
}

// The queried announcer reports one conflict. The other appears only in a Service's condition.
func TestConflictsAreShownEverywhere(t *testing.T) {
	a, p := newAPI(t), samples.Plan(t)
	s1 := contested(a.objects["/api/v1/services"].(v1.ServiceList).Items[0])
	s1.Name = "s1"
	a.objects["/api/v1/namespaces/shop/services/s1"] = s1
	p.Layer2.Conflicts = []debugapi.Conflict{{Address: netip.MustParseAddr("192.0.2.102"), Link: "eth0", MAC: "02:00:00:00:00:98"}}
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
	const reported, seen = "192.0.2.101 of n3: another machine, 02:00:00:00:00:99, claims it on eth0", "192.0.2.102 of n2: another"
	for args, want := range map[string]string{
		"status":              "conflicts fail " + reported,
		"doctor":              "fail conflicts " + reported + " " + seen,
		"ui --once":           `class="alarm">conflicts: ` + reported,
		"explain 192.0.2.101": "conflict " + reported,
		"explain 192.0.2.102": "conflict " + seen,
	} {
		out, _ := command(t, append(strings.Fields(args), flags...)...)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("%s does not say %q:\n%s", args, want, out)
		}
	}
}

func TestCompletion(t *testing.T) {
	a := newAPI(t)
	a.objects["/api/v1/namespaces"] = v1.NamespaceList{Items: []v1.Namespace{{ObjectMeta: meta("", "shop")}}}
	t.Setenv("KUBECONFIG", a.serve(t))
	for line, want := range map[string]string{
		"drain ": "n1 n2 n3", "undrain n2": "n2", "drain n1 ": "", "simulate --lose ": "n1 n2 n3", "bgp --node n3": "n3",
		"explain -n shop ": "web db", "explain -n shop svc/w": "svc/web", "explain shop/d": "shop/db", "explain nowhere/": "",
		"services -n ": "shop", "services -o ": "text wide json yaml name",
	} {
		var out bytes.Buffer
		err := run(t.Context(), cluster.Arguments(strings.Split("/bin/kubectl_complete-baremetal "+line, " ")), &out, io.Discard)
		if got := strings.Fields(out.String()); err != nil || !slices.Equal(got, strings.Fields(want+" :4")) {
			t.Errorf("%q: %q, %v", line, got, err)
		}
	}
}

func TestKubeconfigWithAnAuthProvider(t *testing.T) {
	token := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"exp":9999999999}`)) + ".x"
	a := newAPI(t)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer "+token {
			t.Errorf("authorized by %q", got)
		}
		a.ServeHTTP(w, r)
	}))
	defer server.Close()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(kubeconfig, fmt.Appendf(nil, `current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: %q, insecure-skip-tls-verify: true}}]
users: [{name: a, user: {auth-provider: {name: oidc, config: {idp-issuer-url: %[1]q, client-id: a, id-token: %q}}}}]
`, server.URL, token), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := command(t, "services", "--kubeconfig", kubeconfig); err != nil || !strings.Contains(out, "shop/web") {
		t.Errorf("%v\n%s", err, out)
	}
}
