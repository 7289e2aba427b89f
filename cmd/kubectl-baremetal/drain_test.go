package main

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// flagsFor returns the plugin's flags for a cluster in which every announcer serves p.
func flagsFor(t *testing.T, p debugapi.Plan) []string {
	return []string{"--kubeconfig", newAPI(t).serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
}

func TestDrainReportsAtOnceThatNoNodeCanTakeTheIPs(t *testing.T) {
	const stuck, never = "node n2: no other node can take 192.0.2.100, so a reboot would cut clients off", "!no other node"
	alone := func(s *plan.Snapshot) { s.Nodes, s.Members = s.Nodes[1:2], s.Members[1:2] }
	for name, c := range map[string]struct {
		change func(*plan.Snapshot)
		flag   string
		want   []string
	}{
		"one node":               {alone, "--timeout=200ms", []string{stuck, "waiting up to 200ms", "error: node n2 is not drained yet"}},
		"without waiting":        {alone, "--wait=false", []string{stuck, "!waiting", "error: <nil>"}},
		"the other node is off":  {func(s *plan.Snapshot) { s.Members = s.Members[:2] }, "--wait=false", []string{stuck}},
		"the other node settles": {func(s *plan.Snapshot) { s.Members[2].Settling = true }, "--wait=false", []string{never}},
		"the IP follows its pod": {func(s *plan.Snapshot) { s.Services[0].Local = true }, "--wait=false", []string{never}},
	} {
		t.Run(name, func(t *testing.T) {
			p := samples.Plan(t)
			p.World.Services = p.World.Services[:1]
			c.change(&p.World)
			samples.Redecide(t, &p)
			says(t, flagsFor(t, p), "drain n2 "+c.flag, c.want...)
		})
	}
}

func TestDrainDryRunWarnsOfResets(t *testing.T) {
	p := samples.Plan(t)
	says(t, flagsFor(t, p), "drain n2 --dry-run", "node n2: the nftables rules are off, so moves reset open connections", "error: <nil>")
	p.Datapath = &debugapi.Datapath{}
	says(t, flagsFor(t, p), "drain n2 --dry-run", "!reset", "error: <nil>")
	p.Datapath.ResetCauses = []debugapi.ResetCause{{Cause: "no relay"}}
	says(t, flagsFor(t, p), "drain n2 --dry-run", "node n2: some connections may be reset: no relay", "error: <nil>")
}

// routedSolo returns the page of n2 in a cluster with BGP, after change. shop/s1 has the policy
// Local, and its only pod is on n2.
func routedSolo(t *testing.T, layer2 bool, change func(*plan.Snapshot)) debugapi.Plan {
	p := routedCase{sessions: "ss", layer2: layer2}.page(t, 1)
	p.World.Services[1].Local = true
	change(&p.World)
	samples.Redecide(t, &p)
	return p
}

func drainN2(s *plan.Snapshot) { s.Nodes[1].Drain, s.Members[1].Draining = true, true }

func TestDrainNamesTheRoutesThatStay(t *testing.T) {
	for _, layer2 := range []bool{false, true} {
		p := routedSolo(t, layer2, func(*plan.Snapshot) {})
		says(t, flagsFor(t, p), "drain n2 --dry-run", "192.0.2.101 (shop/s1) would stay on n2", "!and 192.0.2.101", "!last BGP route")
		says(t, flagsFor(t, p), "drain n2 --wait=false", "node n2: keeps announcing 192.0.2.101 (shop/s1) error: <nil>")

		p = routedSolo(t, layer2, drainN2)
		says(t, flagsFor(t, p), "drain n2 --timeout=1s", "not drained yet: still advertises to tor", "!omit")
		p = routedSolo(t, layer2, drainN2) // the previous announcer may still be answering the last poll
		p.BGP[0].Advertised = p.BGP[0].Advertised[1:2]
		says(t, flagsFor(t, p), "drain n2 --timeout=5s", "drained, except for 192.0.2.101 (shop/s1): ", "do not reboot it yet", "error: <nil>")
		says(t, flagsFor(t, p), "drain n2 --require-empty --timeout=1s", "error: node n2 is not drained yet", "DaemonSet", "omit --require-empty")
	}
}

func TestForcedDrainIsNotRefusedInLaterSteps(t *testing.T) {
	p := routedSolo(t, false, func(s *plan.Snapshot) {
		drainN2(s)
		s.Members[2].NoSession = true
	})
	p.BGP[0].Advertised = p.BGP[0].Advertised[1:2]
	for _, line := range []string{"drain n2 --force", "drain n2"} {
		says(t, flagsFor(t, p), line+" --timeout=5s", "drained, except for 192.0.2.101 (shop/s1)", "error: <nil>")
	}
}

func TestDrainWhenTheOtherPodsNodeHasNoSession(t *testing.T) {
	secondPod := func(s *plan.Snapshot) {
		s.Services = s.Services[1:2]
		s.Services[0].Endpoints.Ready = []string{"n2", "n3"}
		s.Members[2].NoSession = true
	}
	p := routedSolo(t, false, secondPod)
	says(t, flagsFor(t, p), "drain n2 --dry-run", "drain would refuse", "192.0.2.101 (shop/s1) would stay on n2", "!last BGP route")

	// If the drained node has no session either, its reboot takes no route away.
	p = routedSolo(t, false, func(s *plan.Snapshot) {
		secondPod(s)
		drainN2(s)
		s.Members[1].NoSession = true
	})
	p.BGP[0].Advertised = nil
	says(t, flagsFor(t, p), "drain n2 --require-empty --timeout=5s", "drained, it announces nothing", "error: <nil>")
}

func TestDrainNamesTheServicesThatLoseTheirRoute(t *testing.T) {
	const loses = "the drain withdraws the last BGP route of shop/s1,"
	for name, c := range map[string]struct {
		change func(*plan.Snapshot)
		want   []string
	}{
		"the node keeps the route": {func(*plan.Snapshot) {}, []string{"!last BGP route"}},
		"the IP follows a sharer":  {func(s *plan.Snapshot) { s.Services[0].Addresses = s.Services[1].Addresses }, []string{loses}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, flag := range []string{"--dry-run", "--wait=false"} {
				says(t, flagsFor(t, routedSolo(t, false, c.change)), "drain n2 "+flag, append(c.want, "error: <nil>")...)
			}
		})
	}
}

// The Services with policy Cluster lose their route too, but a pod elsewhere would not help them.
func TestForcedDrainAdvisesNoPodForClusterServices(t *testing.T) {
	p := routedSolo(t, false, func(s *plan.Snapshot) { s.Members[2].NoSession = true })
	says(t, flagsFor(t, p), "drain n2 --force --wait=false", "!last BGP route", "error: <nil>")
}

func TestDrainWarnsIfTheOtherPodsNodeHasNoAnnouncer(t *testing.T) {
	const warning = "node n2: shop/s1 may have no BGP route"
	for name, c := range map[string]struct {
		change func(*plan.Snapshot)
		warns  bool
	}{
		"it is running":     {func(*plan.Snapshot) {}, false},
		"it is unreachable": {func(s *plan.Snapshot) { s.Members = s.Members[:2] }, true},
		"it is down":        {func(s *plan.Snapshot) { s.Members[2].Away = true }, true},
		"it is starting":    {func(s *plan.Snapshot) { s.Members[2].Passive = true }, true},
		"n2 is drained":     {func(s *plan.Snapshot) { drainN2(s); s.Members[2].Away = true }, true},
		"n2 has no pod": {func(s *plan.Snapshot) {
			s.Services[1].Endpoints = plan.Endpoints{Ready: []string{"n3"}, Terminating: []string{"n2"}}
			s.Members[2].Away = true
		}, false},
		"n3 is drained": {func(s *plan.Snapshot) { s.Nodes[2].Drain, s.Members[2].Away = true, true }, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := routedSolo(t, false, func(s *plan.Snapshot) {
				s.Services[1].Endpoints.Ready = []string{"n2", "n3"}
				c.change(s)
			})
			want := []string{"!" + warning}
			if c.warns {
				want = []string{warning, "the announcer on n3 is not running or is unreachable", "!the drain withdraws the last BGP route"}
			}
			for _, flags := range []string{"--dry-run", "--force --wait=false"} {
				says(t, flagsFor(t, p), "drain n2 "+flags, append(want, "error: <nil>")...)
			}
			says(t, flagsFor(t, p), "drain n2 --wait=false", want...) // also if it refuses
		})
	}
}

// The dead node's pod is marked not ready within seconds, and the drained node then takes the route.
func TestSimulatedFailureLeavesTheRouteToADrainedNode(t *testing.T) {
	p := routedSolo(t, false, func(s *plan.Snapshot) {
		drainN2(s)
		s.Services[1].Endpoints.Ready = []string{"n2", "n3"}
	})
	says(t, flagsFor(t, p), "simulate --lose n3", "192.0.2.101 n3 n2 1 shop/s1")
}

func TestDrainOfANodeWithoutAnAnnouncer(t *testing.T) {
	const podsPath = "/api/v1/namespaces/kube-system/pods"
	withPod := func(edit func(*v1.Pod)) func(*api, *plan.Snapshot) {
		pod := announcerPod("n3")
		edit(&pod)
		return func(a *api, _ *plan.Snapshot) {
			a.objects[podsPath] = v1.PodList{Items: []v1.Pod{announcerPod("n2"), pod}}
		}
	}
	for name, c := range map[string]struct {
		change  func(*api, *plan.Snapshot)
		drained bool
	}{
		"it never had one":        {func(*api, *plan.Snapshot) {}, true},
		"it runs the controller":  {withPod(func(p *v1.Pod) { p.Labels[config.LabelName] = config.ControllerName }), true},
		"most nodes have none":    {func(_ *api, s *plan.Snapshot) { s.Members = s.Members[1:] }, true},
		"announcers are not pods": {func(a *api, _ *plan.Snapshot) { a.objects[podsPath] = v1.PodList{} }, true},
		"no pods, and a minority": {func(a *api, s *plan.Snapshot) { a.objects[podsPath], s.Members = v1.PodList{}, s.Members[1:] }, false},
		"pods cannot be listed":   {func(a *api, _ *plan.Snapshot) { delete(a.objects, podsPath) }, false},
		"its pod crashes":         {withPod(func(*v1.Pod) {}), false},
		"its pod starts":          {withPod(func(p *v1.Pod) { p.Status.Phase = v1.PodPending }), false},
		"its pod is not bound":    {withPod(func(p *v1.Pod) { p.Spec = unboundPodFor("n3") }), false},
		"another is not bound":    {withPod(func(p *v1.Pod) { p.Spec = unboundPodFor("n1") }), true},
		"it has a stand-in":       {func(_ *api, s *plan.Snapshot) { s.Members = append(s.Members, plan.Member{Name: "n3", Away: true}) }, false},
		"it is awaited":           {func(_ *api, s *plan.Snapshot) { s.Awaited = []plan.Member{{Name: "n3"}} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			a, p := newAPI(t), samples.Plan(t)
			p.World.Members = p.World.Members[:2]
			c.change(a, &p.World)
			flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.ByNode(t, http.NotFound, samples.PagesOf(p, nil), http.NotFound)}
			if !c.drained {
				says(t, flags, "drain n3 --timeout=1s", "error: node n3 is not drained yet")
				return
			}
			says(t, flags, "drain n3 --dry-run", "node n3 runs no announcer", "error: <nil>")
			says(t, flags, "drain n3 --require-empty --wait-connections=1m --timeout=5s", "drained, it runs no announcer", "once its pods are evicted", "error: <nil>")
		})
	}
}

// unboundPodFor returns the spec of a DaemonSet's pod that the scheduler has not bound to node yet.
func unboundPodFor(node string) v1.PodSpec {
	term := v1.NodeSelectorTerm{MatchFields: []v1.NodeSelectorRequirement{{Key: "metadata.name", Operator: v1.NodeSelectorOpIn, Values: []string{node}}}}
	return v1.PodSpec{Affinity: &v1.Affinity{NodeAffinity: &v1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: &v1.NodeSelector{NodeSelectorTerms: []v1.NodeSelectorTerm{term}},
	}}}
}

// threeNodes returns the page of n2, which has the only Service IP. n1 and n3 could take that IP, but
// are in the given states, which are separated by spaces.
func threeNodes(t *testing.T, document, n1, n3 string) debugapi.Plan {
	p := samples.Plan(t)
	p.Document = document
	s := &p.World
	s.Nodes[0].Labels = nil
	s.Services = s.Services[:1]
	s.Services[0].Homes = config.Homes{{Address: s.Services[0].Addresses[0], Node: "n2"}}
	for i, states := range []string{n1, "", n3} {
		has := func(state string) bool { return slices.Contains(strings.Fields(states), state) }
		n := &s.Nodes[i]
		n.Drain, n.Cordoned = has("drained"), has("cordoned")
		if has("excluded") {
			n.Labels = map[string]string{config.LabelExclude: ""}
		}
		at := slices.IndexFunc(s.Members, func(m plan.Member) bool { return m.Name == n.Name })
		s.Members[at].Draining = n.Drain || n.Cordoned && strings.Contains(document, drainOnCordon)
		s.Members[at].NoSession = has("no-session")
		if has("off") {
			s.Members = slices.Delete(s.Members, at, at+1)
		}
	}
	samples.Redecide(t, &p)
	return p
}

const drainOnCordon = "drainOnCordon: true\n"

func TestDrainRefusalNamesTheDrainedNodes(t *testing.T) {
	const (
		refused = "node n2 has the last BGP session for 192.0.2.100, so a drain would cut clients off: "
		repair  = "bring up a session on another node (kubectl baremetal doctor shows why they are down), "
		both    = "(n1 and n3 are drained: kubectl baremetal undrain n1), "
		onlyN3  = "undrain another node (n3 is drained: kubectl baremetal undrain n3), "
	)
	for _, c := range []struct{ n1, n3, keys, want string }{
		{"drained", "drained", "", "undrain another node " + both},
		{"drained cordoned", "drained cordoned", "", "undrain another node " + both},
		{"drained off", "drained off", "", "start another node or its announcer, and undrain it " + both},
		{"drained off", "drained", "", onlyN3},
		{"drained excluded", "drained", "", onlyN3},
		{"no-session", "drained", "", onlyN3 + repair},
		{"off", "drained", "", onlyN3 + repair},
		{"no-session", "no-session", "", repair},
		{"no-session", "drained excluded", "", repair},
		{"drained excluded off", "excluded", "", repair},
		{"drained cordoned", "excluded", drainOnCordon, "undrain another node (n1 is drained: kubectl uncordon n1 && kubectl baremetal undrain n1), "},
	} {
		t.Run(c.n1+", "+c.n3, func(t *testing.T) {
			flags := flagsFor(t, threeNodes(t, routedCase{}.document()+c.keys, c.n1, c.n3))
			says(t, flags, "drain n2 --wait=false", "error: "+refused+c.want+"or drain with --force")
			says(t, flags, "drain n2 --dry-run", "drain would refuse: "+refused+c.want+"or drain with --force")
		})
	}
}

// A node that only a cordon drains advertises as a last resort.
func TestDrainIsNotRefusedBesideCordonedNodes(t *testing.T) {
	p := threeNodes(t, routedCase{}.document()+drainOnCordon, "cordoned", "drained")
	says(t, flagsFor(t, p), "drain n2 --wait=false", "error: <nil>", "!undrain another node")
}

func TestDrainWithLayer2NamesTheDrainedNodes(t *testing.T) {
	for _, c := range []struct{ n1, n3, keys, want string }{
		{"drained", "drained", "", "undrain another node (n1 and n3 are drained: kubectl baremetal undrain n1)"},
		{"off", "drained", "", "undrain another node (n3 is drained: kubectl baremetal undrain n3)"},
		{"cordoned", "cordoned", drainOnCordon, "undrain another node (n1 and n3 are drained: kubectl uncordon n1)"},
		{"drained excluded", "off", "", "!undrain another node"},
	} {
		t.Run(c.n1+", "+c.n3, func(t *testing.T) {
			p := threeNodes(t, samples.Document+c.keys, c.n1, c.n3)
			says(t, flagsFor(t, p), "drain n2 --wait=false", "no other node can take 192.0.2.100", c.want, "error: <nil>")
		})
	}
}
