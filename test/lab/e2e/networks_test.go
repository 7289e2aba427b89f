package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// secondPool is in the LAN of addSecondLAN.
const secondPool = "- {name: second, autoAssign: false, addresses: [192.0.2.100-192.0.2.109, \"2001:db8:2::100/124\"]}\n"

// namedLinks returns advertisements that announce secondPool on the named interface.
func namedLinks(link string) string {
	return "advertisements: [{name: lan, pools: [lan], layer2: {}}, {name: second, pools: [second], layer2: {interfaces: [" + link + "]}}]\n"
}

// TestRequestsOnUnusualNetworks gives the nodes interfaces that could mislead the choice of an
// interface or an owner, and checks that a client is still served.
func TestRequestsOnUnusualNetworks(t *testing.T) {
	suite.Slow(t, "takes minutes")
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t); startMissing(t) })
	restore(t)
	serve(t, "networks", "web")
	t.Run("BridgeOfContainers", testBridgeOfContainers)
	t.Run("OnLinkRoute", testOnLinkRoute)
	t.Run("AllStartWithASecondLink", testAllStartWithASecondLink)
	t.Run("BridgeLosesItsUplink", testBridgeLosesItsUplink)
	t.Run("AnycastGateway", testAnycastGateway)
}

// addSecondLAN gives each node a link eth1 without addresses, to a LAN in which the router is
// 192.0.2.1 and 2001:db8:2::1. The switch port of a node is the router's link to-NODE.
func addSecondLAN(t *testing.T) {
	ipOn(t, lab.Router, "link add second up address "+lab.RouterBridgeMAC+" type bridge", "address add 192.0.2.1/24 dev second", "address add 2001:db8:2::1/64 dev second nodad")
	t.Cleanup(func() { ipOn(t, lab.Router, "link delete second") })
	reversePath(t, lab.Router, "eth0", 0) // replies come back by the first LAN
	for _, n := range names() {
		ipOn(t, lab.Router, fmt.Sprintf("link add to-%[1]s up master second type veth peer name eth1 netns @%[1]s", n))
		t.Cleanup(func() { ipOn(t, lab.Router, "link delete to-"+n) })
		ipOn(t, n, "link set eth1 up")
		reversePath(t, n, "eth1", 0)
	}
}

// reversePath sets the effective rp_filter mode of an interface on host.
func reversePath(t *testing.T, host, link string, mode int) {
	_, err := cluster.Run(bounded(t), host, "sh", "-c", fmt.Sprintf("cd /proc/sys/net/ipv4/conf; echo 0 >all/rp_filter; echo %d >%s/rp_filter", mode, link))
	must(t, err)
}

// oneForEachNode creates as many Services of a pool as there are nodes, and waits until the
// client reaches them.
func oneForEachNode(t *testing.T, prefix, pool string, family corev1.IPFamily) map[netip.Addr]*corev1.Service {
	t.Helper()
	all := map[netip.Addr]*corev1.Service{}
	for i := range nodes {
		s := lab.LoadBalancer("networks", fmt.Sprint(prefix, i), "web")
		s.Annotations, s.Spec.IPFamilies = map[string]string{"ccm-baremetal.io/pool": pool}, []corev1.IPFamily{family}
		all[address(t, create(t, s))] = s
	}
	for a := range all {
		reachable(t, a)
	}
	return all
}

// testBridgeOfContainers runs a scenario in which a node gets a bridge as docker compose makes one,
// and its subnet covers a routed pool.
func testBridgeOfContainers(t *testing.T) {
	const bridge = "br-1a2b3c4d5e6f"
	enforce(t, withHomes(document))
	ipOn(t, lab.Router, "route add 203.0.113.0/24 dev eth0")
	defer ipOn(t, lab.Router, "route delete 203.0.113.0/24")
	var connections []func() error
	before := oneForEachNode(t, "before", "wide", corev1.IPv4Protocol)
	for a := range before {
		echo := dialEcho(t, a)
		must(t, echo())
		connections = append(connections, echo)
	}

	ipOn(t, "n2", "link add "+bridge+" up type bridge", "address add 203.0.113.254/24 dev "+bridge,
		"link add veth12ab up master "+bridge+" type veth peer name veth34cd", "link set veth34cd up")
	defer ipOn(t, "n2", "link delete veth12ab", "link delete "+bridge)
	eventually(t, "n2 to see the bridge", func(ctx context.Context) error {
		page, err := installed.Debug(ctx, "n2", "/debug/plan")
		if err == nil && !strings.Contains(page, bridge) {
			err = fmt.Errorf("its page does not name %s", bridge)
		}
		return err
	})
	time.Sleep(healBound)
	oneForEachNode(t, "after", "wide", corev1.IPv4Protocol)
	for _, echo := range connections {
		must(t, echo())
	}
	for a, s := range before {
		reachable(t, a)
		saysAnnounced(t, s, metav1.ConditionTrue, "Layer2", ", eth0")
	}
}

// testOnLinkRoute tests a link with an on-link route. No advertisement names the second link. It
// has no IPv4 address, and a /128 as from DHCPv6.
func testOnLinkRoute(t *testing.T) {
	addSecondLAN(t)
	for i, n := range names() {
		ipOn(t, n, "route add 192.0.2.0/24 dev eth1", "route add 2001:db8:2::/64 dev eth1", fmt.Sprintf("address add 2001:db8:2::1%d/128 dev eth1 nodad", i))
	}
	enforce(t, withHomes(document)+secondPool)
	for _, family := range []corev1.IPFamily{corev1.IPv4Protocol, corev1.IPv6Protocol} {
		for _, s := range oneForEachNode(t, strings.ToLower(string(family))+"-", "second", family) {
			saysAnnounced(t, s, metav1.ConditionTrue, "Layer2", ", eth1")
		}
	}
}

// testAllStartWithASecondLink starts all announcers with a second interface. Its MACs are not in
// the kernels' neighbour tables, so an announcer may receive another's frames before it can
// recognize the sender as a member.
func testAllStartWithASecondLink(t *testing.T) {
	addSecondLAN(t)
	enforce(t, withPlainHash(withHomes(document)+secondPool+namedLinks("eth1")))
	services := oneForEachNode(t, "start", "second", corev1.IPv4Protocol)
	for range 5 {
		kill(t)(names()...)
		forgetThePast(t)
		revive(t)(names()...)
		whole(t)
		time.Sleep(healBound) // conditions are written by then
		ipOn(t, lab.Router, "neighbour flush dev second")
		for a, s := range services {
			reachable(t, a)
			saysAnnounced(t, s, metav1.ConditionTrue, "Layer2", ", eth1")
		}
	}
	for _, s := range services {
		if all := events(t, s.Namespace, s.Name); slices.ContainsFunc(all, func(e string) bool { return strings.Contains(e, "Conflict") }) {
			t.Errorf("%s has the events %q", s.Name, all)
		}
	}
}

// testBridgeLosesItsUplink pulls the cable of a bridge. A second port keeps the bridge up when the
// cable is pulled. Gossip has another link.
func testBridgeLosesItsUplink(t *testing.T) {
	addSecondLAN(t)
	for _, n := range names() {
		ipOn(t, n, "link add br-ex up type bridge", "link set eth1 master br-ex",
			"link add veth12ab up master br-ex type veth peer name veth34cd", "link set veth34cd up")
		defer ipOn(t, n, "link delete veth12ab", "link delete br-ex")
		reversePath(t, n, "br-ex", 0)
		// With br_netfilter, any node would serve the frames that the switch floods.
		ipOn(t, lab.Router, "link set to-"+n+" type bridge_slave flood off")
	}
	enforce(t, withHomes(document)+secondPool+namedLinks("br-ex"))
	services := oneForEachNode(t, "uplink", "second", corev1.IPv4Protocol)
	time.Sleep(healBound) // the nodes have exchanged hellos on br-ex
	var longest time.Duration
	var stops []func()
	for a := range services {
		requests := cluster.Connects(lab.Client, pageOf(a), 100*time.Millisecond, 900*time.Millisecond)
		stops = append(stops, func() { reachable(t, a); longest = max(longest, outage(requests)) })
	}
	ipOn(t, lab.Router, "link set to-n2 down")
	for _, stop := range stops {
		stop()
	}
	if t.Logf("requests failed for %s after the cable of n2 was pulled", longest.Round(100*time.Millisecond)); longest < time.Second || longest > 4*maxOutage {
		t.Error("want about 6 s")
	}
}

// testAnycastGateway makes the router imitate an EVPN leaf with an anycast gateway, whose ARP
// requests do not reach the stand-in. No node can detect this, so doctor must name the cause, and
// its remedy must work.
func testAnycastGateway(t *testing.T) {
	p := newPlugin(t)
	addRack(t)
	enforce(t, withMembership("settle: 0s, standIn: 10m")+secondPool)
	a := address(t, create(t, lab.LoadBalancer("networks", "anycast", "web")))
	reachableFromBothSubnets(t, a)
	node := owner(t, watch(t, a))
	terminate(t, node)
	defer whole(t)
	defer revive(t)(node)
	stoodInFor(t, node)
	reachableFromBothSubnets(t, a)
	if out, _ := p.run("doctor"); strings.Contains(out, "has lasted") {
		t.Errorf("when a stand-in begins, doctor says\n%s", out)
	}

	time.Sleep(30 * time.Second)
	defer plug(t)(lab.Router)
	must(t, cluster.Drop(bounded(t), fmt.Sprintf("ether saddr %s arp daddr ip %s", macOf(lab.Router), a), lab.Router))
	ipOn(t, lab.Router, "neighbour flush to "+a.String()) // its probes have failed
	requests := cluster.Connects(rackClient, pageOf(a), 100*time.Millisecond, 900*time.Millisecond)
	p.shows([]string{"doctor"}, -1, `warn +stand-ins +the stand-in for `+node+` has lasted.*EVPN`, `membership.standIn: 30s`)
	if attempts := requests.Stop(); len(attempts.Failed()) == 0 {
		t.Errorf("the routed client is served all the same: %s", attempts)
	}
	must(t, installed.Configure(bounded(t), withMembership("settle: 0s, standIn: 30s")+secondPool))
	reachableFromBothSubnets(t, a)
}
