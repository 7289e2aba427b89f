package installed

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
)

// serviceRemedies are the remedies for pending Services, and for IPs that layer 2 does not announce.
var serviceRemedies = []remedy{
	{"AddressInUse", remedyCluster.moveTheHolder},
	{"AddressOfAnotherPool", remedyCluster.requestTheAddressesPool},
	{"SharingRefused", remedyCluster.shareWithEqualPolicies},
	{"FamilyUnavailable", remedyCluster.preferDualStack},
	{"RetiredNetwork", remedyCluster.retireSecondLink},
	{"ReversePathFilter", remedyCluster.disableReversePathFilter},
}

const (
	addressesAnnotation = "ccm-baremetal.io/addresses"
	poolAnnotation      = "ccm-baremetal.io/pool"
)

// dmzConfiguration adds an IPv4 pool in the LAN of the second links. dmzAddress is its only IP.
var (
	dmzConfiguration = strings.Replace(remedyConfiguration, "membership:", "- {name: dmz, addresses: [192.0.2.100/32], autoAssign: false}\nmembership:", 1)
	dmzAddress       = netip.MustParseAddr("192.0.2.100")
)

// requestingService returns a Service of the application with the given annotations.
func requestingService(name string, annotations map[string]string) *corev1.Service {
	object := lab.LoadBalancer("shop", name, "web")
	object.Annotations = annotations
	return object
}

// createService creates a Service until the test ends. It does not wait for an IP.
func (c remedyCluster) createService(t *testing.T, object *corev1.Service) {
	t.Helper()
	_, err := c.CreateService(expect.Bounded(t), object)
	expect.Must(t, err)
	t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "service", object.Name) })
}

// createAllocated is like createService, but waits for the Service's first IP and returns it.
func (c remedyCluster) createAllocated(t *testing.T, object *corev1.Service) netip.Addr {
	t.Helper()
	c.createService(t, object)
	addresses, err := c.WaitIngress(expect.Bounded(t), object)
	expect.Must(t, err)
	return addresses[0]
}

// The two Services have the same ports, so they cannot share the IP.
func (c remedyCluster) moveTheHolder(t *testing.T) {
	wanted := c.createAllocated(t, requestingService("holder", nil))
	c.createService(t, requestingService("late", map[string]string{addressesAnnotation: wanted.String()}))
	advice := c.waitAdvice(t, "status", `shop/late: .* in use by shop/holder`)
	wantInOrder(t, advice, "breaks its connections and DNS records", "troubleshooting.md#another-service-has-the-requested-ip")

	free := netip.MustParseAddr("198.51.100.150")
	annotate := manual.Blocks(t, "troubleshooting.md", "Change a Service's IP")[0] // that section links here
	c.Enter(t, checkout(t), strings.NewReplacer("NAME", "holder -n shop", "FREE_ADDRESS", free.String()).Replace(annotate))
	c.waitCured(t, "status", `shop/late`, wanted, free)
}

func (c remedyCluster) requestTheAddressesPool(t *testing.T) {
	c.configure(t, dmzConfiguration)
	c.createService(t, requestingService("dmz", map[string]string{addressesAnnotation: dmzAddress.String(), poolAnnotation: "default"}))
	wantInOrder(t, c.waitAdvice(t, "status", `shop/dmz: .* is in pool "dmz"`), "the address must be in that pool")

	c.kubectl(t, "-n", "shop", "annotate", "service", "dmz", "--overwrite", poolAnnotation+"=dmz")
	c.waitCured(t, "status", `shop/dmz`, dmzAddress)
}

// The two Services already have the same sharing key and different ports.
func (c remedyCluster) shareWithEqualPolicies(t *testing.T) {
	annotations := map[string]string{addressesAnnotation: "198.51.100.151", "ccm-baremetal.io/sharing-key": "shop"}
	first, second := requestingService("first", annotations), requestingService("second", annotations)
	first.Spec.Ports, second.Spec.Ports = first.Spec.Ports[1:], second.Spec.Ports[:1] // only second has port 80
	second.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	shared := c.createAllocated(t, first)
	c.createService(t, second)
	wantInOrder(t, c.waitAdvice(t, "status", `shop/second: .* in use by shop/first`), "the same externalTrafficPolicy")

	c.kubectl(t, "-n", "shop", "patch", "service", "second", "-p", `{"spec": {"externalTrafficPolicy": "Cluster"}}`)
	c.waitCured(t, "status", `shop/second`, shared)
}

// The API server refuses to change only the ipFamilies of this Service.
func (c remedyCluster) preferDualStack(t *testing.T) {
	c.configure(t, dmzConfiguration)
	object := requestingService("dmz", map[string]string{poolAnnotation: "dmz"})
	object.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
	c.createService(t, object)
	wantInOrder(t, c.waitAdvice(t, "status", `shop/dmz: .* no IPv6 addresses`), "set its ipFamilyPolicy to PreferDualStack")

	c.kubectl(t, "-n", "shop", "patch", "service", "dmz", "-p", `{"spec": {"ipFamilyPolicy": "PreferDualStack"}}`)
	c.waitCured(t, "status", `shop/dmz`, dmzAddress)
}

// The lab's hosts keep the IPv4 address of an interface that is set down.
func (c remedyCluster) retireSecondLink(t *testing.T) {
	c.configure(t, dmzConfiguration)
	c.createAllocated(t, requestingService("dmz", map[string]string{poolAnnotation: "dmz"}))
	for _, n := range c.Nodes() {
		t.Cleanup(func() { c.restoreSecondLink(t, n) })
		expect.Must(t, c.CutLink(expect.Bounded(t), lab.SecondLink, n.Name))
	}
	for host, route := range map[string]string{lab.Client: "192.0.2.100 via 198.51.100.1", lab.Router: "192.0.2.100 dev eth0"} {
		c.run(t, host, "ip route add "+route)
		t.Cleanup(func() { c.run(t, host, "ip route delete "+route) })
	}
	for command, pattern := range map[string]string{"status": `shop/dmz: not announcing`, "doctor": `clients 192\.0\.2\.100: .* is down`} {
		wantInOrder(t, c.waitAdvice(t, command, pattern), "eth1", "its cable", "only if that network is retired for good", "layer2.md#retire-an-interface")
	}

	const section = "Changing a node's network" // contains "Retire an interface"
	listInterfaces := manual.InlineCommands(t, "layer2.md", section, "ip")[0]
	retire := manual.Blocks(t, "layer2.md", section)[0]
	for _, n := range c.Nodes() {
		wantInOrder(t, c.run(t, n.Name, listInterfaces), `(?m)^eth1\b.*NO-CARRIER`)
		c.run(t, n.Name, retire)
	}
	c.waitCured(t, "status", `shop/dmz|LinkDown`, dmzAddress)
	c.configure(t, dmzConfiguration+"advertisements: [{layer2: {interfaces: [eth0]}}]\n")
	c.waitCured(t, "status", `shop/dmz|no node's subnet`, dmzAddress)
}

// If only the owner is corrected, requests fail again after a failover.
func (c remedyCluster) disableReversePathFilter(t *testing.T) {
	for _, n := range c.Nodes() {
		before := c.run(t, n.Name, "sysctl net.ipv4.conf.all.rp_filter net.ipv4.conf.eth1.rp_filter")
		t.Cleanup(func() {
			c.run(t, n.Name, "sysctl -w "+strings.NewReplacer(" ", "", "\n", " ").Replace(before))
			c.restoreSecondLink(t, n)
		})
		c.run(t, n.Name, "sysctl -w net.ipv4.conf.eth1.rp_filter=2; ip -4 address flush dev eth1")
	}
	c.configure(t, dmzConfiguration+"advertisements: [{name: lan, pools: [default], layer2: {}}, {name: dmz, pools: [dmz], layer2: {interfaces: [eth1]}}]\n")
	c.createAllocated(t, requestingService("dmz", map[string]string{poolAnnotation: "dmz"}))
	advice := c.waitAdvice(t, "check dmz -n shop", `rp_filter drops all IPv4`)
	wantInOrder(t, advice, "on each node")

	for _, n := range c.Nodes() {
		c.run(t, n.Name, commandIn(t, advice, "sysctl "))
	}
	c.waitCured(t, "check dmz -n shop", `^(fail|warn) `, dmzAddress)
}

// restoreSecondLink plugs a node's second link in, sets it up, and gives it its addresses.
func (c remedyCluster) restoreSecondLink(t *testing.T, n lab.Host) {
	t.Helper()
	expect.Must(t, c.Heal(expect.Bounded(t), n.Name))
	c.run(t, n.Name, fmt.Sprintf("ip link set eth1 up; ip address replace %s/24 dev eth1; ip address replace %s/64 dev eth1 nodad", n.Second.IPv4, n.Second.IPv6))
}
