package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/status"
)

func TestExplainTakesServicesAsKubectlDoes(t *testing.T) {
	p := newPlan(t)
	p.World.Services = append(p.World.Services, plan.Service{Namespace: "shop", Name: "db"})
	a := newAPI(t)
	a.objects["/api/v1/namespaces/shop/services/db"] = a.objects["/api/v1/services"].(v1.ServiceList).Items[1]
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", announcer(t, func(int) status.Plan { return p })}
	for _, question := range [][]string{{"shop/s1"}, {"s1", "-n", "shop"}, {"service/s1", "-n", "shop"}, {"svc/s1", "-n", "shop"}} {
		out, err := command(t, append(append([]string{"explain"}, question...), flags...)...)
		if err != nil || !strings.Contains(out, "192.0.2.101, held by shop/s1") {
			t.Errorf("%v: %v\n%s", question, err, out)
		}
	}
	_, err := command(t, append([]string{"explain", "db", "-n", "shop"}, flags...)...)
	if err == nil || err.Error() != "the Service shop/db holds no address: PoolExhausted: no free address" {
		t.Error(err)
	}
	if _, err := command(t, append([]string{"explain", "192.0.2.300"}, flags...)...); err == nil || !strings.Contains(err.Error(), "neither an address nor") {
		t.Error(err)
	}
}

func TestStatusShowsTheFaultsOfAFirstDocument(t *testing.T) {
	a := newAPI(t)
	delete(a.objects, "/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted")
	a.objects["/api/v1/namespaces/kube-system/configmaps/ccm-baremetal"] = v1.ConfigMap{Data: map[string]string{"config.yaml": documentText + "pool: 1\nx: 2\n"}}
	out, err := command(t, "status", "--kubeconfig", a.serve(t))
	if err != nil || !strings.Contains(out, `unknown key "pool"`) || !strings.Contains(out, "\n"+strings.Repeat(" ", 24)+"line 6: x:") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestStatusOfDeadAnnouncersIsNotWhatTheySaidBefore(t *testing.T) {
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
	if !strings.HasPrefix(out, "warn     installation        not installed in namespace kube-system\n") || strings.Contains(out, "gossip") || !strings.Contains(out, "kube-proxy") {
		t.Error(out)
	}
}

func TestFrozenAPIServerIsTold(t *testing.T) {
	end := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-end }))
	defer server.Close()
	defer close(end)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	text := "apiVersion: v1\nkind: Config\ncurrent-context: a\ncontexts: [{name: a, context: {cluster: a}}]\nclusters: [{name: a, cluster: {server: " + server.URL + "}}]\n"
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"status", "doctor"} {
		if _, err := command(t, name, "--kubeconfig", kubeconfig, "--request-timeout", "100ms"); err == nil || !strings.Contains(err.Error(), "reach the API server") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
