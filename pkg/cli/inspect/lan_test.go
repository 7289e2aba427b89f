package inspect

import (
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestPreviewWarnsIfARPStopsForAKeptAddress(t *testing.T) {
	const (
		lan    = "pools: [{name: lan, addresses: [192.0.2.0/29]}]\n"
		public = "pools: [{name: public, addresses: [203.0.113.0/24]}]\n"
		peer   = "bgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.254, asn: 64501}]}\n"
		routed = peer + "advertisements:\n- {name: tor, bgp: {}}\n"
		subnet = "192.0.2.0/24"
	)
	for name, c := range map[string]struct {
		subnet, before, after string // without a subnet, no announcer has reported
		warns                 bool
	}{
		"a BGP pool replaces the pool":    {subnet, lan, public + routed, true},
		"the subnet is a guess":           {"", lan, public + routed, true},
		"the pool changes to BGP":         {subnet, lan, lan + routed, true},
		"the pool was removed earlier":    {subnet, public, public + routed, true},
		"layer 2 selects other Services":  {subnet, lan, lan + routed + "- {name: l2, serviceSelector: a=b, layer2: {}}\n", true},
		"layer 2 selects no Node":         {subnet, lan, lan + routed + "- {name: l2, nodeSelector: a=b, layer2: {}}\n", true},
		"a VLAN's pool replaces the pool": {subnet, lan, public + "advertisements: [{layer2: {interfaces: [vlan7]}}]\n", true},
		"the interface is named":          {subnet, lan, public + "advertisements: [{layer2: {interfaces: [eth0]}}]\n", false},
		"the interfaces are unknown":      {"", lan, public + "advertisements: [{layer2: {interfaces: [eth0]}}]\n", false},
		"layer 2 stays":                   {subnet, lan, public + routed + "- {name: l2, pools: [public], layer2: {}}\n", false},
		"the address is in no subnet":     {"198.51.100.0/24", lan, public + routed, false},
		"there was no ARP before":         {subnet, lan + routed, public + routed, false},
		"it is listed as unannounced":     {subnet, lan, lan + "advertisements: [{nodeSelector: a=b, layer2: {}}]\n", false},
	} {
		before := checkFile("-", strings.NewReader(fakeapi.Head+c.before))
		after := checkFile("-", strings.NewReader(fakeapi.Head+c.after))
		if !before.OK || !after.OK {
			t.Fatal(name, before.Errors, after.Errors)
		}
		ic := impactChecker{activeConfig: &before.config}
		ic.survey.Services = []*v1.Service{fakeapi.AllocatedService("web", "192.0.2.5")}
		ic.survey.Nodes = []*v1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}}
		ic.election = electionInput(ic.survey, nil, before.config)
		ic.survey.Cluster.NodeAddresses = map[netip.Addr]string{netip.MustParseAddr("192.0.2.11"): "n1"}
		if c.subnet != "" {
			links := []plan.Link{{Name: "eth0", Up: true, Default: true, Prefixes: []netip.Prefix{netip.MustParsePrefix(c.subnet)}}, {Name: "vlan7", Up: true}}
			ic.election.Members[0].Links = links
			ic.hosts.Plan.World = ic.election
		}
		ic.check(&after)
		var out strings.Builder
		after.write(&out)
		for _, text := range []string{"would no longer reach 192.0.2.5 (shop/web)", "0 would change, but 1 would become unreachable"} {
			if strings.Contains(out.String(), text) != c.warns {
				t.Errorf("%s: want %q: %t, got\n%s", name, text, c.warns, &out)
			}
		}
	}
}
