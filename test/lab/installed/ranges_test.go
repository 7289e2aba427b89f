package installed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// In these tests, the source ranges admit the lab's client and exclude its router.
const admitted, excluded = lab.Client, lab.Router

// A socket leads to the TCP or UDP echo of the application.
type socket struct {
	network string
	to      netip.AddrPort
}

// echoPorts gives a Service only the TCP echo at port, and the UDP echo at the next port.
func echoPorts(port int32) edit {
	return func(s *corev1.Service) {
		s.Spec.Ports = []corev1.ServicePort{
			{Name: "tcp", Port: port, TargetPort: intstr.FromInt32(lab.PodTCPPort)},
			{Name: "udp", Port: port + 1, TargetPort: intstr.FromInt32(lab.PodUDPPort), Protocol: corev1.ProtocolUDP},
		}
	}
}

// socketsOf returns the ports of s at each address, or its node ports.
func socketsOf(s *corev1.Service, addresses []netip.Addr, nodePorts bool) (out []socket) {
	for _, address := range addresses {
		for _, p := range s.Spec.Ports {
			port := p.Port
			if nodePorts {
				port = p.NodePort
			}
			out = append(out, socket{strings.ToLower(string(p.Protocol)), netip.AddrPortFrom(address, uint16(port))})
		}
	}
	return out
}

// echoOnce sends one byte from a network namespace over a new connection, and waits for the echo until
// ctx's deadline.
func (s socket) echoOnce(ctx context.Context, namespace string) error {
	conn, err := netns.Dialer(namespace)(ctx, s.network, s.to.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := conn.Write([]byte("?")); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	return err
}

// waitOutcomes waits until all sockets serve host, or until all let its attempts time out.
func (c *cluster) waitOutcomes(t *testing.T, host string, served bool, sockets []socket) {
	t.Helper()
	namespace := c.host(t, host).Namespace
	expect.Eventually(t, fmt.Sprintf("%s to be served (%t) at %d sockets", host, served, len(sockets)), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		errs := make([]error, len(sockets))
		var attempts sync.WaitGroup
		for i, s := range sockets {
			attempts.Go(func() {
				err := s.echoOnce(ctx, namespace)
				timeout, isNetError := errors.AsType[net.Error](err)
				if dropped := isNetError && timeout.Timeout(); served && err != nil || !served && !dropped {
					errs[i] = fmt.Errorf("%s to %s gets the error %v", s.network, s.to, err)
				}
			})
		}
		attempts.Wait()
		return errors.Join(errs...)
	})
}

// restrictedServices are the sockets of dual-stack Services with both policies.
type restrictedServices struct {
	names  []string
	ips    []netip.Addr
	open   []socket // of Services without ranges, at ips
	shared []socket // of Services with ranges in the field, at the same IPs
	others []socket // node ports and external IPs of Services with ranges, which kube-proxy does not filter
}

// createRestricted creates restrictedServices, and waits until they serve exactly the admitted client.
func (c *cluster) createRestricted(t *testing.T) (r restrictedServices) {
	client := c.host(t, admitted)
	ranges := []string{"10.99.0.0/16", client.IPv4.String() + "/32", client.IPv6.String() + "/127"}
	var nodeIPs []netip.Addr
	for _, n := range c.Nodes() {
		nodeIPs = append(nodeIPs, n.IPv4, n.IPv6)
	}
	create := func(name string, edits ...edit) *corev1.Service {
		r.names = append(r.names, name)
		return c.createEdited(t, "shop", name, append(edits, dualStack)...)
	}
	var healthCheckPort int32
	for _, policy := range []corev1.ServiceExternalTrafficPolicy{"Cluster", "Local"} {
		name := strings.ToLower(string(policy))
		sharing := annotated("ccm-baremetal.io/sharing-key", name)
		withPolicy := func(s *corev1.Service) { s.Spec.ExternalTrafficPolicy = policy }
		open := create("open-"+name, sharing, withPolicy, echoPorts(7000))
		ips := c.waitIPs(t, open)
		restricted := create("restricted-"+name, sharing, withPolicy, echoPorts(7100), limitedTo(ranges...))
		if got := c.waitIPs(t, restricted); !slices.Equal(got, ips) {
			t.Fatalf("%s has %s, want to share %s", restricted.Name, got, ips)
		}
		waiting := create("waiting-"+name, withPolicy, withExternalIPs(ips), echoPorts(7200), annotated(rangesAnnotation, strings.Join(ranges, ",")))

		r.ips = append(r.ips, ips...)
		r.open = append(r.open, socketsOf(open, ips, false)...)
		r.shared = append(r.shared, socketsOf(restricted, ips, false)...)
		r.others = slices.Concat(r.others, socketsOf(restricted, nodeIPs, true), socketsOf(waiting, nodeIPs, true), socketsOf(waiting, ips, false))
		healthCheckPort = restricted.Spec.HealthCheckNodePort
	}
	c.waitOutcomes(t, admitted, true, slices.Concat(r.open, r.shared, r.others))
	c.waitOutcomes(t, excluded, true, r.open)
	c.waitOutcomes(t, excluded, false, slices.Concat(r.shared, r.others))
	c.waitRequest(t, excluded, fmt.Sprintf("http://%s:%d/", nodeIPs[0], healthCheckPort), nil)
	return r
}

// sourceRanges checks source ranges with real clients, and removes its Services again.
func (c *cluster) sourceRanges(t *testing.T) {
	r := c.createRestricted(t)
	c.kubectl(t, append([]string{"-n", "shop", "delete", "service"}, r.names...)...)
}

const dualStackBGP = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools: [{addresses: [203.0.113.1-203.0.113.99, "2001:db8:113::100/120"]}]
advertisements: [{bgp: {}}]
bgp:
  localASN: 64500
  peers: [{name: tor, address: 198.51.100.1, asn: 64501}, {name: tor6, address: "2001:db8:51::1", asn: 64501}]
`

// startDualStackRouter starts the router for dualStackBGP.
func (c *cluster) startDualStackRouter(t *testing.T) {
	text := "router bgp 64501\n no bgp ebgp-requires-policy\n no bgp default ipv4-unicast\n"
	for _, n := range c.Nodes() {
		for family, address := range map[string]netip.Addr{"ipv4": n.IPv4, "ipv6": n.IPv6} {
			text += fmt.Sprintf(" neighbor %s remote-as 64500\n address-family %s unicast\n  neighbor %[1]s activate\n exit-address-family\n", address, family)
		}
	}
	ecmp.Start(t, c.Lab, text)
	// A redirect would tie the client to one node.
	c.run(t, admitted, "echo 0 > /proc/sys/net/ipv6/conf/"+lab.FirstLink+"/accept_redirects")
}

func TestSourceRangesHoldThroughFaults(t *testing.T) {
	suite.Slow(t, "needs four clusters of its own")
	for _, mode := range []string{lab.NFTables, lab.IPTables} {
		for name, configuration := range map[string]string{"Layer2": dualStackConfiguration, "BGP": dualStackBGP} {
			t.Run(mode+"-"+name, func(t *testing.T) {
				c := &tableCluster{cluster: newCluster(t, lab.Options{Nodes: 3, ProxyMode: mode}), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
				expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
				if name == "BGP" {
					c.startDualStackRouter(t)
				}
				c.deploy(t, product.Options{Config: configuration})
				c.runApplication(t)
				c.waitReady(t)
				r := c.createRestricted(t)
				c.rangesThroughFaults(t, r, func(t *testing.T) string {
					if name == "BGP" {
						return "n3"
					}
					return c.owner(t, r.ips[0])
				})
			})
		}
	}
}

// rangesThroughFaults restarts the announcers, drains a node and cuts the power of one, while both
// clients keep connecting. serving returns a node that receives their traffic.
func (c *tableCluster) rangesThroughFaults(t *testing.T, r restrictedServices, serving func(*testing.T) string) {
	during := func(name string, lossless bool, fault func(t *testing.T, victim string)) {
		step(t, name, func(t *testing.T) {
			victim, lost := serving(t), ""
			if !lossless {
				lost = victim
			}
			c.rangesHoldDuring(t, r, r.shared, lost, func() { fault(t, victim) })
		})
	}
	during("Restart", true, func(t *testing.T, _ string) {
		c.kubectl(t, "-n", product.Namespace, "rollout", "restart", "daemonset/"+product.Announcer)
		c.waitReady(t)
	})
	during("Crash", true, func(t *testing.T, victim string) {
		expect.Must(t, c.KillProgram(victim, product.Announcer))
		time.Sleep(5 * time.Second) // until the kubelet has noticed
		c.waitReady(t)
	})
	during("Drain", true, func(t *testing.T, victim string) {
		c.baremetal(t, "drained", "drain", victim)
		c.baremetal(t, "is gone", "undrain", victim)
	})
	during("PowerCut", false, func(t *testing.T, victim string) {
		expect.Must(t, c.Cut(expect.Bounded(t), victim))
		expect.Must(t, c.KillNode(expect.Bounded(t), victim))
	})
}

// rangesHoldDuring runs change while both clients keep connecting. lost names the node that the change
// takes down, if any. Otherwise, every TCP connection of the admitted client to steady must succeed.
func (c *cluster) rangesHoldDuring(t *testing.T, r restrictedServices, steady []socket, lost string, change func()) {
	isUDP := func(s socket) bool { return s.network == "udp" }
	countDrops := c.countAdmittedDrops(t)
	intruder := c.keepConnecting(t, excluded, 500*time.Millisecond, time.Second, slices.Concat(r.shared, r.others))
	open := c.keepConnecting(t, admitted, 200*time.Millisecond, time.Second, r.open)
	shared := c.keepConnecting(t, admitted, 200*time.Millisecond, time.Second, r.shared)
	patient := c.keepConnecting(t, admitted, 200*time.Millisecond, 10*time.Second, slices.DeleteFunc(slices.Clone(steady), isUDP))
	change()
	c.waitOutcomes(t, admitted, true, r.shared)
	time.Sleep(3 * time.Second)
	observe.StopAll(slices.Concat(intruder, open, shared, patient)...) // at the same moment
	intrusions, withoutRanges, withRanges := observe.StopAll(intruder...), observe.StopAll(open...), observe.StopAll(shared...)
	t.Logf("without ranges: %s\nwith ranges: %s\nexcluded attempts: %d", withoutRanges, withRanges, len(intrusions))
	if served := len(intrusions) - len(intrusions.Failed()); served > 0 {
		t.Errorf("the excluded client was served in %d of %d attempts", served, len(intrusions))
	}
	if connections := observe.StopAll(patient...); lost == "" && len(connections.Failed()) > 0 {
		t.Errorf("TCP connections of the admitted client: %s", connections)
	}
	for _, n := range c.Nodes() {
		if n.Name != lost {
			countDrops(t, n.Name)
		}
	}
}

// keepConnecting starts a series of attempts from host to each socket.
func (c *cluster) keepConnecting(t *testing.T, host string, interval, timeout time.Duration, sockets []socket) (all []*observe.Series) {
	namespace := c.host(t, host).Namespace
	for _, s := range sockets {
		all = append(all, observe.Repeat(interval, timeout, func(ctx context.Context) error { return s.echoOnce(ctx, namespace) }))
	}
	t.Cleanup(func() { observe.StopAll(all...) })
	return all
}

// countAdmittedDrops counts, on each node, the admitted client's first packets just before and just
// after the chain with our filter. The returned function fails the test if a node's counts differ. That
// is exact, whereas what a client loses at a fault depends on chance.
func (c *cluster) countAdmittedDrops(t *testing.T) (check func(t *testing.T, node string)) {
	client := c.host(t, admitted)
	script := "table inet admitted; delete table inet admitted; table inet admitted {\n"
	for name, priority := range map[string]int{"before": -151, "after": -149} {
		script += fmt.Sprintf(`chain count-%[1]s { tcp flags syn counter name %[1]s; meta l4proto udp counter name %[1]s; }
			chain %[1]s { type filter hook prerouting priority %d; ip saddr %s jump count-%[1]s; ip6 saddr %[4]s jump count-%[1]s; }
			counter %[1]s {}
			`, name, priority, client.IPv4, client.IPv6)
	}
	for _, n := range c.Nodes() {
		c.run(t, n.Name, "nft '"+script+"}'")
	}
	return func(t *testing.T, node string) {
		counts := regexp.MustCompile(`packets \d+`).FindAllString(c.run(t, node, "nft list counters table inet admitted"), -1)
		if t.Logf("%s: %q", node, counts); len(counts) != 2 || counts[0] != counts[1] {
			t.Errorf("%s has dropped packets of the admitted client", node)
		}
	}
}
