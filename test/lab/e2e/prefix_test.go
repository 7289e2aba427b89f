package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// The prefixes that the router advertises, without their length of 64.
const (
	firstPrefix  = "2001:db8:f0a::"
	secondPrefix = "2001:db8:f0b::"
	ulaPrefix    = "fd57:1::"
)

// hostPartIPv4 is the only IPv4 address of hostPartPools.
const hostPartIPv4 = "198.51.100.230"

const hostPartPools = `- name: global
  autoAssign: false
  hostParts: [0.0.0.230, "::100-::1ff"]
- name: ula
  autoAssign: false
  hostParts: ["::100"]
  subnet: {within: ["fd57::/16"]}
`

func TestPoolFollowsARouterThatDeprecatesItsPrefix(t *testing.T) {
	s := newSite(t, "deprecating", func(s *site) { s.advertise(firstPrefix, "DeprecatePrefix on;") })
	must(t, s.router.Stop(bounded(t))) // its last advertisement deprecates the prefix
	s.advertise(secondPrefix, "")
	s.follows(patience)
	s.plugin.says([]string{"explain", secondPrefix + "180"}, "global, with host parts ::100-::1ff in "+secondPrefix+"/64")
}

// Each node had a second interface in the LAN. It was unplugged, and lost its addresses as it does
// under systemd-networkd.
func TestPoolFollowsThePrefixBesideUnpluggedInterfaces(t *testing.T) {
	suite.Slow(t, "repeats a quicker test")
	atRest(t)
	for i, node := range names() {
		ipOn(t, node, "link add eth7 up type veth peer name far7", "link set far7 up",
			fmt.Sprintf("address add 198.51.100.%d/24 dev eth7 noprefixroute", 51+i),
			fmt.Sprintf("address add %s%d/64 dev eth7 noprefixroute nodad", firstPrefix, 51+i))
		t.Cleanup(func() { ipOn(t, node, "link del eth7") })
	}
	time.Sleep(2 * time.Second) // an announcer can remember only the addresses that it has read
	for _, node := range names() {
		ipOn(t, node, "link set far7 down", "address flush dev eth7")
	}
	s := newSite(t, "unplugged", func(s *site) { s.advertise(firstPrefix, "DeprecatePrefix on;") })
	must(t, s.router.Stop(bounded(t)))
	s.advertise(secondPrefix, "")
	s.follows(patience)
}

func TestPoolFollowsARouterThatOnlyAdvertisesANewPrefix(t *testing.T) {
	suite.Slow(t, "waits for a preferred lifetime")
	const lifetime = time.Minute
	s := newSite(t, "cheap", func(s *site) { s.advertise(firstPrefix, fmt.Sprintf("AdvPreferredLifetime %.0f;", lifetime.Seconds())) })
	must(t, s.router.Kill())
	killed := time.Now()
	s.advertise(secondPrefix, "")
	eventually(t, "status to warn", func(context.Context) error {
		return s.statusSays("two preferred prefixes, " + firstPrefix + "/64 and " + secondPrefix + "/64")
	})
	stopped := leading(t) // the other replica has to finish
	must(t, stopped.Stop(bounded(t)))
	_, err := cluster.Restart(stopped)
	must(t, err)

	s.follows(lifetime + patience)
	if waited := s.moved.Sub(killed); waited < lifetime/2 {
		t.Errorf("the pool has moved after %s, while its prefix was still preferred", waited)
	}
}

func TestPoolFollowsARouterWithSLAACAndDHCPv6(t *testing.T) {
	suite.Slow(t, "needs dnsmasq and dhclient")
	for _, prefix := range []string{firstPrefix, secondPrefix, ulaPrefix} { // dnsmasq serves only its own subnets
		ipOn(t, lab.Router, "address add "+prefix+"1/64 dev eth0 nodad")
		t.Cleanup(func() { ipOn(t, lab.Router, "address del "+prefix+"1/64 dev eth0") })
	}
	s := newSite(t, "leasing", func(s *site) { s.startDnsmasq(map[string]string{firstPrefix: "12h"}) })
	for _, node := range names() {
		s.startDHClient(node)
	}
	eventually(t, "each node to have a lease", haveLeases)

	must(t, s.router.Stop(bounded(t)))
	s.startDnsmasq(map[string]string{firstPrefix: "deprecated", secondPrefix: "12h"})
	s.follows(patience)
	must(t, haveLeases(bounded(t)))
}

// haveLeases checks that each node has a preferred /128 in the first prefix.
func haveLeases(ctx context.Context) error {
	for _, node := range names() {
		out, err := cluster.Run(ctx, node, "ip", "-6", "address", "show", "dev", "eth0", "to", firstPrefix+"/64", "-deprecated")
		if err != nil {
			return err
		}
		if !strings.Contains(out, "/128") {
			return fmt.Errorf("%s has no preferred lease: %s", node, out)
		}
	}
	return nil
}

// A site is the lab's LAN with a router that advertises a global prefix and a ULA, and with
// a Service in each.
type site struct {
	t      *testing.T
	plugin *plugin
	router *lab.Process // sends the advertisements

	global, ula *corev1.Service
	connections []func() error // to the IPv4 address of global
	moved       time.Time      // when global was first seen with its new address
}

// newSite returns when the client reaches both Services. Its router begins with the first prefix.
func newSite(t *testing.T, namespace string, startRouter func(*site)) *site {
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t) })
	s := &site{t: t, plugin: newPlugin(t)}
	acceptAdvertisements(t)
	startRouter(s)
	restore(t)
	must(t, installed.Configure(bounded(t), document+hostPartPools))

	serve(t, namespace, "web")
	s.global = lab.LoadBalancer(namespace, "global", "web")
	s.global.Annotations = map[string]string{"ccm-baremetal.io/pool": "global", "ccm-baremetal.io/addresses": "::180"}
	s.global.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol, corev1.IPv6Protocol}
	s.global.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
	s.global.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal // no connection survives a move
	s.ula = lab.LoadBalancer(namespace, "ula", "web")
	s.ula.Annotations = map[string]string{"ccm-baremetal.io/pool": "ula"}
	s.ula.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv6Protocol}
	create(t, s.global)
	create(t, s.ula)
	s.servedAt(patience, s.global, hostPartIPv4, firstPrefix+"180")
	s.servedAt(patience, s.ula, ulaPrefix+"100")

	for range 5 {
		echo := dialEcho(t, netip.MustParseAddr(hostPartIPv4))
		must(t, echo())
		s.connections = append(s.connections, echo)
	}
	return s
}

// acceptAdvertisements lets the nodes and the client configure addresses from the router. It
// deprecates their static IPv6 addresses, which go on working, so that the router's global
// prefix is the only preferred one.
func acceptAdvertisements(t *testing.T) {
	for _, name := range append(names(), lab.Client) {
		host, err := cluster.Host(name)
		must(t, err)
		_, static := ownAddresses(host)
		set := func(acceptRA int, preferred string) {
			_, err := cluster.Run(context.Background(), name, "sh", "-c", fmt.Sprintf("echo %d >/proc/sys/net/ipv6/conf/eth0/accept_ra", acceptRA))
			must(t, err)
			ipOn(t, name, fmt.Sprintf("address change %s dev eth0 nodad preferred_lft %s", static, preferred))
		}
		set(2, "0") // 2: although it forwards
		t.Cleanup(func() {
			set(1, "forever")
			for _, prefix := range []string{firstPrefix, secondPrefix, ulaPrefix} {
				ipOn(t, name, "-6 address flush dev eth0 to "+prefix+"/64", "-6 route flush "+prefix+"/64")
			}
		})
	}
}

// advertise starts radvd with a global prefix and the ULA.
func (s *site) advertise(prefix, options string) {
	dir := s.t.TempDir()
	file := filepath.Join(dir, "radvd.conf")
	must(s.t, os.WriteFile(file, fmt.Appendf(nil, `interface eth0 {
	AdvSendAdvert on; MinRtrAdvInterval 3; MaxRtrAdvInterval 4; AdvDefaultLifetime 0;
	prefix %s/64 { %s };
	prefix %s/64 {};
};
`, prefix, options, ulaPrefix), 0o600))
	s.router = s.start(lab.Router, "radvd", "--nodaemon", "--logmethod=stderr", "--config="+file, "--pidfile="+filepath.Join(dir, "pid"))
}

// startDnsmasq advertises the ULA, and global prefixes with both SLAAC and DHCPv6.
func (s *site) startDnsmasq(leaseTimes map[string]string) {
	command := []string{
		"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--leasefile-ro", "--interface=eth0",
		"--ra-param=eth0,4,0", "--dhcp-range=" + ulaPrefix + ",ra-only",
	}
	for prefix, leaseTime := range leaseTimes {
		command = append(command, fmt.Sprintf("--dhcp-range=%[1]s1000,%[1]s1fff,slaac,64,%s", prefix, leaseTime))
	}
	s.router = s.start(lab.Router, command...)
}

// startDHClient has a node lease an address. Debian's script would also write this machine's
// resolv.conf.
func (s *site) startDHClient(node string) {
	dir := s.t.TempDir()
	script := filepath.Join(dir, "script")
	must(s.t, os.WriteFile(script, []byte(`#!/bin/sh
[ "$reason" = BOUND6 ] || exit 0
ip address add "$new_ip6_address/$new_ip6_prefixlen" dev "$interface" valid_lft "$new_max_life" preferred_lft "$new_preferred_life"
`), 0o700))
	s.start(node, "dhclient", "-6", "-d", "--no-pid", "-cf", "/dev/null", "-lf", filepath.Join(dir, "leases"), "-sf", script, "eth0")
}

// start runs a program on a host until the test ends.
func (s *site) start(host string, command ...string) *lab.Process {
	if _, err := exec.LookPath(command[0]); err != nil {
		lab.Missing(s.t, err)
	}
	process, err := cluster.Start(host, command[0], command, nil)
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, process.Kill()) })
	return process
}

// servedAt waits until a Service has exactly these addresses, and the client reaches each. It
// returns the time at which the status showed them.
func (s *site) servedAt(limit time.Duration, service *corev1.Service, addresses ...string) time.Time {
	s.t.Helper()
	eventuallyWithin(s.t, limit, fmt.Sprintf("%s to have %v", service.Name, addresses), func(context.Context) error {
		now := get(s.t, service)
		var has []string
		for _, ingress := range now.Status.LoadBalancer.Ingress {
			has = append(has, ingress.IP)
		}
		if !slices.Equal(has, addresses) {
			return fmt.Errorf("it has %v: %+v\nthe router says:\n%s", has, condition(now), s.router.Log())
		}
		return nil
	})
	shown := time.Now()
	for _, a := range addresses {
		reachable(s.t, netip.MustParseAddr(a))
	}
	return shown
}

// follows checks that the global Service gets its host part in the second prefix, and that
// nothing else changes.
func (s *site) follows(limit time.Duration) {
	t := s.t
	began := time.Now()
	s.moved = s.servedAt(limit, s.global, hostPartIPv4, secondPrefix+"180")
	t.Logf("the status has the new address after %.1f s, and the client reaches it after %.1f s", s.moved.Sub(began).Seconds(), time.Since(began).Seconds())
	waitEvent(t, s.global.Namespace, s.global.Name, "Normal Renumbered", secondPrefix+"180 replaces "+firstPrefix+"180")
	s.servedAt(patience, s.ula, ulaPrefix+"100")
	for _, echo := range s.connections {
		if err := echo(); err != nil {
			t.Errorf("an IPv4 connection has ended: %v", err)
		}
	}

	resolved := "pool global has host parts ::100-::1ff in " + secondPrefix + "/64"
	must(t, s.statusSays(resolved))
	file := filepath.Join(t.TempDir(), "config.yaml")
	added := "- {name: added, autoAssign: false, hostParts: [0.0.0.235-0.0.0.239]}\n"
	must(t, os.WriteFile(file, []byte(document+hostPartPools+added), 0o600))
	s.plugin.says([]string{"check-config", "--cluster", file}, resolved, "pool added has host parts 0.0.0.235-0.0.0.239 in 198.51.100.0/24", "0 would change")
}

func (s *site) statusSays(text string) error {
	if out, _ := s.plugin.run("status"); !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
		return fmt.Errorf("status does not say %q:\n%s", text, out)
	}
	return nil
}
