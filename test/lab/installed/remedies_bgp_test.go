package installed

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
)

// bgpRemedies are the remedies for BGP sessions and routes.
var bgpRemedies = []remedy{
	{"DefaultPolicyOfFRR", remedyCluster.defaultPolicyOfFRR},
	{"FilteredHostRoute", remedyCluster.filteredHostRoute},
	{"ListenRange", remedyCluster.listenRange},
	{"SecondSourceAddress", remedyCluster.secondSourceAddress},
	{"OtherNodesAreDrained", remedyCluster.otherNodesAreDrained},
	{"TurningBFDOff", remedyCluster.turningBFDOff},
	{"WrongLocalASNBehindBIRD", remedyCluster.wrongLocalASNBehindBIRD},
	{"RouterWithoutHoldTime", remedyCluster.routerWithoutHoldTime},
	{"RouterWithMinimumHoldTime", remedyCluster.routerWithMinimumHoldTime},
	{"RouterRefusesDefaultHoldTime", remedyCluster.routerRefusesDefaultHoldTime},
}

// routedRemedyConfiguration adds a pool that clients reach only through the router.
var routedRemedyConfiguration = strings.Replace(remedyConfiguration, "membership:", `- {name: routed, addresses: [203.0.113.0/24]}
advertisements:
- {name: lan, pools: [default], layer2: {}}
- {name: tor, pools: [routed], bgp: {}}
bgp:
  localASN: 64500
  bfdProfiles: [{name: patient, detectMultiplier: 30}]
  peers: [{name: tor, address: 198.51.100.1, asn: 64501}]
membership:`, 1)

// routedAddress is the IP of the Service that advertise creates.
var routedAddress = netip.MustParseAddr("203.0.113.1")

func (c remedyCluster) defaultPolicyOfFRR(t *testing.T) {
	router := ecmp.Start(t, c.Lab, strings.Replace(ecmp.RouterConfig(t), " no bgp ebgp-requires-policy\n", "", 1))
	c.advertise(t, routedRemedyConfiguration)
	c.waitRejected(t, router, 1)

	router.Enter(t, manual.InlineCommands(t, "bgp.md", "If requests fail", "no bgp", "clear bgp")...)
	c.waitRouted(t, router)
}

func (c remedyCluster) filteredHostRoute(t *testing.T) {
	router := ecmp.Start(t, c.Lab, "ip prefix-list pools permit 203.0.113.0/24\n"+
		strings.Replace(ecmp.RouterConfig(t), " exit-address-family", "  neighbor nodes prefix-list pools in\n exit-address-family", 1))
	c.advertise(t, strings.Replace(routedRemedyConfiguration, "bgp: {}", "bgp: {aggregationLength: 24}", 1))
	c.waitRejected(t, router, 2) // the aggregate and the host route

	router.Enter(t, "ip prefix-list pools permit 203.0.113.0/24 ge 32")
	router.Enter(t, manual.InlineCommands(t, "bgp.md", "If requests fail", "clear bgp")...)
	c.waitRouted(t, router)
}

func (c remedyCluster) listenRange(t *testing.T) {
	withoutNeighbours := regexp.MustCompile(` neighbor 198\..*\n`).ReplaceAllString(ecmp.RouterConfig(t), "")
	router := ecmp.Start(t, c.Lab, withoutNeighbours+" bgp listen range 198.51.100.0/24 peer-group nodes\n")
	c.advertise(t, routedRemedyConfiguration)
	c.waitRouted(t, router)

	commands := manual.InlineCommands(t, "routers.md", "FRR and listen ranges", "no bgp", "neighbor")
	for i, command := range commands {
		commands[i] = asLabIPv4.Replace(command)
	}
	commands = append(commands, "neighbor 198.51.100.12 peer-group nodes", "neighbor 198.51.100.13 peer-group nodes")
	router.Enter(t, commands...)
	c.waitRouted(t, router)
	if neighbours := router.Enter(t, "show bgp summary"); strings.Contains(neighbours, "dynamic") {
		t.Errorf("FRR still uses the range:\n%s", neighbours)
	}
}

// The old address is no neighbour of the router, as if another program had its session.
func (c remedyCluster) secondSourceAddress(t *testing.T) {
	router := ecmp.Start(t, c.Lab, strings.Replace(ecmp.RouterConfig(t), "198.51.100.11", "198.51.100.21", 1))
	c.run(t, "n1", "ip address add 198.51.100.21/24 dev eth0")
	t.Cleanup(func() { c.run(t, "n1", "ip address delete 198.51.100.21/24 dev eth0") })
	c.advertise(t, routedRemedyConfiguration)
	router.WaitNextHops(t, 2, routedAddress)

	peers := regexp.MustCompile(`(?m)^  peers:.*\n(  .*\n)*`)
	example := peers.FindString(asLabIPv4.Replace(manual.YAMLBlocks(t, "bgp.md", "A second address for the session")[0]))
	c.configure(t, peers.ReplaceAllLiteralString(routedRemedyConfiguration, example))
	c.waitRouted(t, router)
}

func (c remedyCluster) otherNodesAreDrained(t *testing.T) {
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
	c.advertise(t, routedRemedyConfiguration)
	c.waitRouted(t, router)
	t.Cleanup(func() { c.kubectl(t, "annotate", "nodes", "--all", "ccm-baremetal.io/drain-") })
	c.Enter(t, checkout(t), "kubectl baremetal drain n1; kubectl baremetal drain n2")
	router.WaitNextHops(t, 1, routedAddress)

	refusal := c.Enter(t, checkout(t), "if kubectl baremetal drain n3 2>&1; then exit 1; fi")
	wantInOrder(t, refusal, `cut clients off: undrain another node \(n1 and n2 are drained: [^)]*\), or drain with --force`)
	undrain, _, _ := strings.Cut(commandIn(t, refusal, "kubectl baremetal undrain"), ")")
	c.Enter(t, checkout(t), undrain)
	router.WaitNextHops(t, 2, routedAddress)
	c.Enter(t, checkout(t), "kubectl baremetal drain n3")
	router.WaitNextHops(t, 1, routedAddress)
	expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(routedAddress)))
}

func (c remedyCluster) turningBFDOff(t *testing.T) {
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
	router.StartBFD(t)
	c.advertise(t, withPeerSetting("bfdProfile: patient"))
	router.Enter(t, "bfd", "profile patient", "detect-multiplier 30", "router bgp 64501", "neighbor nodes bfd profile patient")
	waitBFD := func(state string) { c.waitShown(t, "bgp", `(n\d +tor +\S+ +Established .* `+state+`\n){3}`) }
	waitBFD("up")
	c.waitRouted(t, router)
	time.Sleep(5 * time.Second) // in a younger BGP session, the announcer ignores a BFD Down
	sessionCounts := func() []string {
		return regexp.MustCompile(`Connections established.*`).FindAllString(router.Enter(t, "show bgp neighbors"), -1)
	}
	before := sessionCounts()

	router.Enter(t, strings.Split(strings.TrimSpace(manual.TextBlocks(t, "bgp.md", "BFD")[0]), "\n")...)
	waitBFD("down")
	router.Enter(t, manual.InlineCommands(t, "bgp.md", "BFD", "no neighbor")...)
	c.configure(t, routedRemedyConfiguration)
	waitBFD("-")
	if after := sessionCounts(); len(after) != len(c.Nodes()) || !slices.Equal(after, before) {
		t.Errorf("the router reports %q, and before %q", after, before)
	}
}

func (c remedyCluster) wrongLocalASNBehindBIRD(t *testing.T) {
	example := asLabIPv4.Replace(manual.TextBlocks(t, "routers.md", "BIRD")[0])
	socket := filepath.Join(c.Dir(), "bird.ctl")
	bird, err := c.Start(lab.Router, "bird", []string{"bird", "-f", "-c", writeFile(t, example), "-s", socket}, nil)
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, bird.Stop(expect.Bounded(t))) })
	c.advertise(t, strings.Replace(routedRemedyConfiguration, "localASN: 64500", "localASN: 64499", 1))
	c.waitShown(t, "bgp", `tor on n1, n2 and n3: .*Bad Peer AS, it expects a different localASN; last attempt: `)

	c.configure(t, routedRemedyConfiguration)
	c.waitShown(t, "bgp", `tor on n1, n2 and n3: [^;]*wait if it pauses`)
	for _, command := range manual.InlineCommands(t, "bgp.md", "Looking at sessions", "birdc") {
		for _, n := range c.Nodes() {
			c.run(t, lab.Router, strings.NewReplacer("birdc", "birdc -s "+socket, "n1", n.Name).Replace(command))
		}
	}
	const shorterThanBIRDsPause = 30 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), shorterThanBIRDsPause)
	defer cancel()
	expect.Must(t, c.WaitSteady(ctx, urlOf(routedAddress)))
}

func (c remedyCluster) routerWithoutHoldTime(t *testing.T) {
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t)+" neighbor nodes timers 0 0\n")
	c.advertise(t, routedRemedyConfiguration)
	c.waitRouted(t, router)
	advice := c.waitAdvice(t, "doctor", `^warn hold-time .*no limit`)

	router.Enter(t, "neighbor nodes timers 3 9")
	if strings.Contains(advice, "then clear") {
		for _, n := range c.Nodes() {
			router.Enter(t, "clear bgp "+n.IPv4.String())
			c.waitRouted(t, router)
		}
	}
	c.waitRouted(t, router)
	c.waitCured(t, "doctor", `^warn hold-time`)
}

func (c remedyCluster) routerWithMinimumHoldTime(t *testing.T) {
	c.advertise(t, withPeerSetting("holdTime: 60s"))
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t)+" bgp minimum-holdtime 60\n")
	c.waitRouted(t, router)
	advice := c.waitAdvice(t, "doctor", `^warn hold-time .*\(60s\)`)

	if strings.Contains(advice, "first lower the router's minimum") {
		router.Enter(t, "bgp minimum-holdtime 9")
	}
	c.configure(t, withPeerSetting(regexp.MustCompile(`holdTime: \w+`).FindString(advice)))
	c.waitShown(t, "bgp --node n1", `hold time 9s`)
	c.waitRouted(t, router)
	c.waitCured(t, "doctor", `^warn hold-time`)
}

func (c remedyCluster) routerRefusesDefaultHoldTime(t *testing.T) {
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t)+" bgp minimum-holdtime 20\n")
	c.advertise(t, routedRemedyConfiguration)
	c.waitRouted(t, router)
	advice := c.waitAdvice(t, "doctor", `^warn hold-time .*refused the default`)
	wantInOrder(t, advice, "set holdTime to the router's minimum", "bgp.md#timers")

	c.configure(t, withPeerSetting("holdTime: 20s"))
	c.waitShown(t, "bgp --node n1", `hold time 20s`)
	c.waitRouted(t, router)
	c.waitCured(t, "doctor", `^warn hold-time`)
}

// withPeerSetting returns routedRemedyConfiguration with one more setting of its peer.
func withPeerSetting(setting string) string {
	return strings.Replace(routedRemedyConfiguration, "asn: 64501", "asn: 64501, "+setting, 1)
}

// advertise applies a configuration, and gives routedAddress to a Service with the policy Local.
// Both last until the test ends.
func (c remedyCluster) advertise(t *testing.T, configuration string) {
	t.Helper()
	c.configure(t, configuration)
	object := lab.LoadBalancer("shop", "routed", "web")
	object.Spec.LoadBalancerIP = routedAddress.String()
	object.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "service", "routed") })
	c.exposeAs(t, object)
}

// waitRejected waits until every node has sent a number of routes, and checks that the router has no
// host route to routedAddress.
func (c remedyCluster) waitRejected(t *testing.T, router *ecmp.Router, routes int) {
	t.Helper()
	c.waitShown(t, "bgp", fmt.Sprintf(`(n\d +tor +\S+ +Established +\w+ +%[1]d/%[1]d +-\n){3}`, routes))
	// A route that FRR processes only after the filter has changed would need no remedy.
	time.Sleep(10 * time.Second)
	router.WaitNextHops(t, 0, routedAddress)
}

// waitRouted waits until the router has a route from every node, and clients are served.
func (c remedyCluster) waitRouted(t *testing.T, router *ecmp.Router) {
	t.Helper()
	router.WaitNextHops(t, len(c.Nodes()), routedAddress)
	expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(routedAddress)))
}
