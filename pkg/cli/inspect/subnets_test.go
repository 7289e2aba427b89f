package inspect

import (
	"fmt"
	"net/netip"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestWhatIsInNoSubnetIsNamed(t *testing.T) {
	web := fakeapi.AllocatedService("web", "192.0.2.5")
	web.Status.Conditions = append(web.Status.Conditions, metav1.Condition{
		Type: config.ConditionAnnounced, Message: "announcing 192.0.2.1 from n1, eth0; announcing 192.0.2.5 from n1, eth0" + condition.InNoSubnet,
	})
	const named = "advertisements: [{layer2: {interfaces: [eth1]}}]\n"
	const routed = "advertisements: [{bgp: {}}]\nbgp: {localASN: 64500, peers: [{name: tor, address: 198.51.100.1, asn: 64501}]}\n"
	for name, c := range map[string]struct{ subnet, more, want string }{
		"all inside":                 {"192.0.2.0/24", "", "[]"},
		"half outside":               {"192.0.2.0/30", "", "[pools[0] (lan): has addresses in no node's subnet, such as 192.0.2.4, so clients need a route to them]"},
		"named links":                {"192.0.2.0/30", named, "[]"},
		"only BGP":                   {"198.51.100.0/24", routed, "[]"},
		"by conditions":              {"", "", "[pools: have addresses in no subnet of the nodes that may announce them, so clients need a route to them: 192.0.2.5 (shop/web)]"},
		"by conditions, named links": {"", named, "[]"},
	} {
		cfg, err := config.Load([]byte(fakeapi.Head + "pools: [{name: lan, addresses: [192.0.2.0/29]}]\n" + c.more))
		if err != nil {
			t.Fatal(err)
		}
		j := impactChecker{survey: balancer.Snapshot{Services: []*v1.Service{web}}}
		if c.subnet != "" {
			j.hosts.Plan.World.Links = []plan.Link{{Name: "eth0", Prefixes: []netip.Prefix{netip.MustParsePrefix(c.subnet)}}}
		}
		if got := fmt.Sprint(j.subnetWarnings(cfg)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestPoolFarFromAllNodesIsNamedBeforeItIsUsed(t *testing.T) {
	cfg, err := config.Load([]byte(fakeapi.Head + "pools: [{name: lan, addresses: [192.0.2.0/29]}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]int{"192.0.2.200": 0, "198.51.100.1": 1} {
		var j impactChecker
		j.survey.Cluster.NodeAddresses = map[netip.Addr]string{netip.MustParseAddr(node): "n1"}
		if got := j.subnetWarnings(cfg); len(got) != want {
			t.Errorf("a Node at %s: %v", node, got)
		}
	}
}

func TestPoolThatOthersAnnounceMayBeFarFromAllNodes(t *testing.T) {
	cfg, err := config.Load([]byte(fakeapi.Head + "pools: [{name: routed, addresses: [192.0.2.0/29], announcedByOthers: true}]\n" +
		"advertisements: [{nodeSelector: '" + config.NoNode + "', layer2: {}}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	var j impactChecker
	j.survey.Cluster.NodeAddresses = map[netip.Addr]string{netip.MustParseAddr("198.51.100.1"): "n1"}
	if got := j.subnetWarnings(cfg); len(got) != 0 {
		t.Errorf("warnings: %v", got)
	}
}
