package balancer

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// Each edit is checked with the edge Node present, excluded and deleted.
func TestRouteLeaksWithAndWithoutTheRoutersNode(t *testing.T) {
	const base = fakeapi.Head + `pools:
- {name: lan, addresses: [192.0.2.10-192.0.2.99]}
- {name: public, autoAssign: false, addresses: [203.0.113.10-203.0.113.19]}
advertisements:
- {name: lan, pools: [lan], layer2: {}}
- {name: public, pools: [public], nodeSelector: role=edge, bgp: {}}
bgp: {localASN: 64500, peers: [{name: isp, address: 198.51.100.1, asn: 64501}]}
`
	type edits = [][2]string
	shrink := [2]string{"192.0.2.10-", "192.0.2.20-"}
	addRoute := func(keys string) [2]string {
		return [2]string{"bgp: {localASN", "- {name: more, bgp: {}, " + keys + "}\nbgp: {localASN"}
	}
	addPeer := [2]string{"peers: [", "peers: [{name: second, address: 198.51.100.2, asn: 64501}, "}
	forAllPools := [2]string{"pools: [public], ", ""}
	for name, c := range map[string]struct {
		before, after   edits
		present, absent bool // whether the edit is refused
	}{
		"the pool shrinks":                   {nil, edits{shrink}, true, true},
		"the peer selects the Node":          {edits{{"nodeSelector: role=edge, ", ""}, {"64501", "64501, nodeSelector: role=edge"}}, edits{shrink}, true, true},
		"another route has never had a Node": {edits{addRoute("pools: [lan], nodeSelector: role=none")}, edits{shrink}, true, true},
		"a route gets another selector":      {edits{forAllPools, {"role=edge", "role=none"}}, edits{shrink, {"role=none", "role=edge"}}, true, true},
		"only the edge Node sends it today":  {edits{addRoute("pools: [lan], nodeSelector: role=edge"), {"[public], nodeSelector: role=edge", "[public]"}}, edits{shrink}, false, true},
		"a new router for another pool":      {edits{shrink}, edits{addPeer}, true, true},
		"a new name and AS number":           {edits{forAllPools}, edits{shrink, {"64501", "64502"}, {"name: isp", "name: other"}}, true, true},

		"the IP stays in its pool":       {nil, edits{addPeer}, false, false},
		"the route is not new":           {edits{forAllPools}, edits{shrink}, false, false},
		"another Node sends it today":    {edits{addRoute("pools: [lan]")}, edits{shrink}, false, false},
		"an unrelated edit":              {edits{shrink}, edits{{"113.19", "113.29"}}, false, false},
		"a new router for all pools":     {edits{shrink, forAllPools}, edits{addPeer}, false, false},
		"a route for other Services":     {edits{{"bgp: {}", "serviceSelector: tier=edge, bgp: {}"}}, edits{shrink}, false, false},
		"a corrected AS number":          {edits{forAllPools}, edits{shrink, {"64501", "64502"}}, false, false},
		"a corrected AS number later on": {edits{shrink}, edits{{"64501", "64502"}}, false, false},
	} {
		text := base
		apply := func(changes edits) config.Config {
			for _, change := range changes {
				if !strings.Contains(text, change[0]) {
					t.Fatalf("%s: the configuration lacks %q", name, change[0])
				}
				text = strings.Replace(text, change[0], change[1], 1)
			}
			return loaded(t, text)
		}
		before, after := apply(c.before), apply(c.after)
		for state, labels := range map[string]map[string]string{
			"present":  {"role": "edge"},
			"excluded": {"role": "edge", config.LabelExclude: ""},
			"deleted":  nil,
		} {
			s := Snapshot{Services: []*v1.Service{fakeapi.AllocatedService("web", "192.0.2.10")}, Nodes: []*v1.Node{{}}}
			if labels != nil {
				s.Nodes = append(s.Nodes, &v1.Node{ObjectMeta: metav1.ObjectMeta{Labels: labels}})
			}
			want := c.absent
			if state == "present" {
				want = c.present
			}
			if leaks := s.RouteLeaks(before, after); (len(leaks) > 0) != want {
				t.Errorf("%s, with the Node %s: the leaks are %v", name, state, leaks)
			}
		}
	}
}
