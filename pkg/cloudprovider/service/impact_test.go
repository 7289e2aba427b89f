package service

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestImpactCountsServicesThatWouldNotBeOursAnyMore(t *testing.T) {
	api := newAPIServer()
	l := lead(t, api, pool(4))
	for i := range 3 {
		api.create(lb(fmt.Sprintf("s%d", i)))
		api.awaitAddress(t, fmt.Sprintf("web/s%d", i))
	}
	l.settle(t)
	impact, err := l.Impact(context.Background(), load(t, "services: {handleUnclassed: false}\n"+pool(4)))
	if err != nil || len(impact.Guarded()) != 3 || impact.InUse != 3 {
		t.Errorf("lost %q of %d, %v", impact.Guarded(), impact.InUse, err)
	}
	impact, _ = l.Impact(context.Background(), load(t, pool(5)))
	if lost := impact.Guarded(); len(lost) != 0 {
		t.Errorf("a larger pool would lose %q", lost)
	}
}

func TestImpactWaitsForTheServices(t *testing.T) {
	for name, document := range map[string]string{"with a configuration": pool(4), "without one": ""} {
		t.Run(name, func(t *testing.T) {
			api := newAPIServer()
			release := make(chan struct{})
			api.set(func(s *apiserver) { s.onList = func() { <-release } })
			l := lead(t, api, document)
			ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
			defer cancel()
			if _, err := l.Impact(ctx, config.Config{}); err == nil {
				t.Error("an answer before the services are known")
			}
			close(release)
			if _, err := l.Impact(context.Background(), load(t, pool(4))); err != nil {
				t.Error(err)
			}
		})
	}
}

// machine returns a Node with labels, each written as key=value.
func machine(name string, labels ...string) *v1.Node {
	n := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{}}}
	for _, l := range labels {
		key, value, _ := strings.Cut(l, "=")
		n.Labels[key] = value
	}
	return n
}

func labelled(key, value string) func(*v1.Service) {
	return func(svc *v1.Service) { svc.Labels = map[string]string{key: value} }
}

// restored returns a Balancer configured with c and loaded with the allocations of services.
func restored(c config.Config, services []*v1.Service) *balancer.Balancer {
	b := balancer.New(func(string) map[string]string { return nil })
	b.Configure(c, ipam.Cluster{})
	b.Restore(services)
	return b
}

// impactOf predicts the effect of replacing the configuration before with after.
func impactOf(before, after config.Config, services []*v1.Service, nodes []*v1.Node) balancer.Impact {
	return balancer.Snapshot{Services: services, Nodes: nodes}.Impact(&before, after, time.Now())
}

func TestImpactCountsAddressesThatNoNodeWouldAnnounceAnyMore(t *testing.T) {
	const edge = pools2 + "advertisements:\n- {name: a, pools: [public], nodeSelector: edge=true, layer2: {}}\n- {name: b, pools: [inner], layer2: {}}\n"
	services := []*v1.Service{
		lb("one", given(time.Hour, "192.0.2.10"), labelled("app", "x")),
		lb("two", given(time.Hour, "192.0.2.11")),
		lb("inner", given(time.Hour, "198.51.100.1")),
		lb("outside", given(time.Hour, "203.0.113.1")),
	}
	nodes := []*v1.Node{machine("n1", "edge=true"), machine("n2", config.LabelExclude+"="), machine("w", "kubernetes.io/os=windows", "edge=no")}
	all := []string{"web/one 192.0.2.10", "web/two 192.0.2.11", "web/inner 198.51.100.1", "web/outside 203.0.113.1"}
	for name, c := range map[string]struct {
		before, after string
		want          []string
	}{
		"the same":                       {edge, edge, nil},
		"everything":                     {edge, pools2, nil},
		"another node":                   {edge, strings.Replace(edge, "edge=true", "edge=false", 1), all[:2]},
		"no node for any":                {pools2, pools2 + "advertisements: [{name: a, nodeSelector: no=where, layer2: {}}]\n", all},
		"windows":                        {pools2, pools2 + "advertisements: [{name: a, nodeSelector: edge=no, layer2: {}}]\n", all},
		"by Services":                    {pools2, pools2 + "advertisements: [{name: a, serviceSelector: app=x, layer2: {}}]\n", all[1:]},
		"a pool without one":             {pools2, pools2 + "advertisements: [{name: a, pools: [public], layer2: {}}]\n", all[2:3]},
		"silent before as well":          {pools2 + "advertisements: [{name: a, nodeSelector: no=where, layer2: {}}]\n", pools2 + "advertisements: [{name: a, nodeSelector: no, layer2: {}}]\n", nil},
		"excluded, as the label says":    {"excludeLabel: ignore\n" + onExcluded, onExcluded, all},
		"excluded before, and no longer": {onExcluded, "excludeLabel: ignore\n" + onExcluded, nil},
	} {
		t.Run(name, func(t *testing.T) {
			impact := impactOf(load(t, c.before), load(t, c.after), services, nodes)
			var got []string
			for _, e := range impact.Effects {
				if e.Fate != balancer.Unannounced || !strings.Contains(e.Message, string(e.Service)) {
					t.Errorf("%+v", e)
				}
				got = append(got, fmt.Sprintf("%s %s", e.Service, e.Address))
			}
			want := slices.Clone(c.want)
			slices.Sort(got)
			slices.Sort(want)
			if diff := cmp.Diff(want, got); diff != "" || impact.InUse != 4 {
				t.Errorf("of %d, -want +got\n%s", impact.InUse, diff)
			}
		})
	}
}

const (
	pools2     = "pools:\n- {name: public, addresses: [192.0.2.10-192.0.2.19]}\n- {name: inner, addresses: [198.51.100.1]}\n"
	onExcluded = pools2 + "advertisements: [{name: a, nodeSelector: " + config.LabelExclude + ", layer2: {}}]\n"
)

func TestSharedAddressCountsOnceAndIsAnnouncedIfOneOfItsServicesIs(t *testing.T) {
	shared := func(name, app string, port int32) *v1.Service {
		return lb(name, given(time.Hour, "192.0.2.10"), labelled("app", app), func(svc *v1.Service) {
			svc.Annotations = map[string]string{lbrequest.AnnotationSharingKey: "k"}
			svc.Spec.Ports[0].Port = port
		})
	}
	services := []*v1.Service{shared("a", "x", 80), shared("b", "y", 81)}
	before := load(t, pools2)
	nodes := []*v1.Node{machine("n1")}
	if impact := impactOf(before, load(t, pools2+"advertisements: [{name: a, serviceSelector: app=x, layer2: {}}]\n"), services, nodes); len(impact.Effects) != 0 || impact.InUse != 1 {
		t.Errorf("%+v", impact)
	}
	impact := impactOf(before, load(t, pools2+"advertisements: [{name: a, serviceSelector: app=z, layer2: {}}]\n"), services, nodes)
	if len(impact.Effects) != 2 || len(impact.Addresses()) != 1 {
		t.Errorf("%+v", impact)
	}
}

func TestImpactReportsWhereServicesMove(t *testing.T) {
	services := []*v1.Service{lb("a", given(time.Hour, "192.0.2.10")), lb("b", given(2*time.Hour, "192.0.2.11"))}
	for i, svc := range services {
		svc.UID = "u" + svc.UID
		svc.CreationTimestamp = metav1.NewTime(time.Now().Add(time.Duration(i-10) * time.Hour))
	}
	before := load(t, "pools:\n- {name: public, addresses: [192.0.2.10-192.0.2.11]}\n")
	after := load(t, "pools:\n- {name: public, addresses: [192.0.2.10-192.0.2.11], namespaces: [other], onMismatch: reassign}\n- {name: new, addresses: [198.51.100.1]}\n")
	got := impactOf(before, after, services, nil)
	if len(got.Effects) != 1 || got.Effects[0].Fate != balancer.Moved || got.Effects[0].To.String() != "198.51.100.1" || got.InUse != 2 {
		t.Errorf("%+v", got)
	}
}

func TestFirstImpactUsesTheAllocatedConditions(t *testing.T) {
	class := "example.org/other"
	services := []*v1.Service{
		lb("kept", given(time.Hour, "192.0.2.10")),
		lb("outside", given(time.Hour, "203.0.113.1")), // kept as well
		lb("moved", given(time.Hour, "198.51.100.1")),
		lb("foreign", given(time.Hour, "192.0.2.11"), func(svc *v1.Service) { svc.Spec.LoadBalancerClass = &class }),
		lb("adopted", showing("192.0.2.12")), // not allocated by us
		lb("new"),
		lb("left", given(time.Hour, "192.0.2.13"), func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeClusterIP }),
	}
	document := "pools:\n- {name: public, addresses: [192.0.2.10-192.0.2.19]}\n- {name: inner, addresses: [198.51.100.1], namespaces: [x], onMismatch: reassign}\n"
	impact := balancer.Snapshot{Services: services}.Impact(nil, load(t, document), time.Now())
	var got []string
	for _, e := range impact.Effects {
		got = append(got, fmt.Sprintf("%s %s %s", e.Service, e.Address, e.Fate))
	}
	want := []string{"web/foreign 192.0.2.11 Lost", "web/moved 198.51.100.1 Moved"}
	if diff := cmp.Diff(want, got); diff != "" || impact.InUse != 4 {
		t.Errorf("of %d, -want +got\n%s", impact.InUse, diff)
	}
}
