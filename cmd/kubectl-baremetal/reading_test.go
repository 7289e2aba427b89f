package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/pflag"
	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/status"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func urlOf(t *testing.T, h http.HandlerFunc) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

// readerOf returns a gather.Reader for the fake API server a and the announcers at the given URL.
func readerOf(t *testing.T, a *api, announcers string) *gather.Reader {
	c, flags := cluster.New(t.Output()), pflag.NewFlagSet("", pflag.ContinueOnError)
	c.AddGlobalFlags(flags)
	if err := flags.Parse([]string{"--kubeconfig", a.serve(t), "--announcer-url", announcers, "--request-timeout", "30s"}); err != nil {
		t.Fatal(err)
	}
	r, err := gather.New(c)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestCheckReadsAServiceThatItCannotList(t *testing.T) {
	a, s := healthyCluster(t)
	addBackend(a, s)
	delete(a.objects, "/api/v1/services")
	clients := networking.NetworkPolicyIngressRule{From: []networking.NetworkPolicyPeer{{IPBlock: &networking.IPBlock{CIDR: "203.0.113.0/24"}}}}
	a.objects["/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies"] = networking.NetworkPolicyList{Items: []networking.NetworkPolicy{{
		ObjectMeta: meta("shop", "clients"),
		Spec:       networking.NetworkPolicySpec{PolicyTypes: []networking.PolicyType{"Ingress"}, Ingress: []networking.NetworkPolicyIngressRule{clients}},
	}}}
	p := samples.Plan(t)
	p.World.Services[1].Local = true
	samples.Redecide(t, &p)
	url := checking(t, p, func(l *debugapi.CheckedLink) { l.Ports[0].State = debugapi.PortSilent })
	for _, line := range []string{"check shop/s1", "check -n web shop/s1"} {
		says(t, []string{"--kubeconfig", a.serve(t), "--announcer-url", url}, line, "NetworkPolicy clients may admit your clients", "error: <nil>")
	}
}

// scaledToZero returns a cluster whose Service has no pod, and no workload that wants one.
func scaledToZero(t *testing.T) *api {
	a, s := healthyCluster(t)
	s.Status.Conditions[1].Status, s.Status.Conditions[1].Reason = metav1.ConditionFalse, string(plan.NoEndpoints)
	a.objects["/apis/apps/v1/namespaces/shop/deployments"] = appsv1.DeploymentList{Items: []appsv1.Deployment{deploymentOf("shop", "web", 0)}}
	delete(a.objects, "/api/v1/namespaces/shop/pods")
	return a
}

func TestSlowEventsHoldUpNoOtherCause(t *testing.T) {
	a := scaledToZero(t)
	server := urlOf(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Query().Get("fieldSelector"), "kind=Service") {
			<-r.Context().Done()
			return
		}
		a.ServeHTTP(w, r)
	})
	says(t, []string{"--kubeconfig", os.DevNull, "--server", server}, "status", "0 not served, 1 without pods")
}

func TestEndpointsAreReadInTheOneNamespaceOfOurServices(t *testing.T) {
	a := scaledToZero(t)
	services := a.objects["/api/v1/services"].(v1.ServiceList)
	services.Items = append(services.Items, v1.Service{ObjectMeta: meta("default", "kubernetes")})
	a.objects["/api/v1/services"] = services
	delete(a.objects, "/apis/discovery.k8s.io/v1/endpointslices")
	a.objects["/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices"] = discovery.EndpointSliceList{}
	says(t, []string{"--kubeconfig", a.serve(t)}, "status", "0 not served, 1 without pods")
}

func TestInterruptedProbesAreMadeAgain(t *testing.T) {
	a, _ := healthyCluster(t)
	first, reload := context.WithCancel(t.Context())
	defer reload()
	announcer := probing(samples.Plan(t), func(*debugapi.CheckedLink) {})
	var answers atomic.Bool
	r := readerOf(t, a, urlOf(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, debugapi.CheckPath) && !answers.Load() {
			reload()
			<-r.Context().Done()
			return
		}
		announcer(w, r)
	}))
	scope := status.Scope()
	scope.Repeated = true
	r.Read(first, scope)
	answers.Store(true)
	probes := r.Read(t.Context(), scope).Probes
	if len(probes.Value) == 0 {
		t.Fatalf("no probes: %s", probes.Why)
	}
	for _, p := range probes.Value {
		if p.Check.Why != "" {
			t.Errorf("%s was not probed: %s", p.Verdict.Address, p.Check.Why)
		}
	}
}

func TestDoctorWaitsForASlowAnnouncerThatIsCutOff(t *testing.T) {
	a, _ := healthyCluster(t)
	p := samples.Plan(t)
	p.World.Members = p.World.Members[:2]
	p.Outages = []debugapi.Outage{{Node: "n3", Cause: plan.CauseAnnouncerLost, Since: time.Now()}}
	samples.Redecide(t, &p)
	first := p
	first.World.Node = "n1"
	cutOff := alone(t, "n3")
	slow := func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(1700 * time.Millisecond)
		cutOff(w, r)
	}
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.ByNode(t, samples.PagesOf(first, nil), samples.PagesOf(p, nil), slow)}
	says(t, flags, "doctor", "n3: cut off from n1 and n2", "fail gossip")
}
