package datapath

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// routers are the router's IPs in the nodes' LAN, which clientsRanges exclude.
var routers = addresses("192.0.2.1", "2001:db8:1::1")

// excludedSYN returns a frame from an excluded client to a node's node port.
func (n *node) excludedSYN(family int) []byte {
	p := testPacket{from: netip.AddrPortFrom(routers[family], 40000), to: netip.AddrPortFrom(n.own[family], nodePort), protocol: plan.TCP}
	return p.frame(n.links[0].MAC)
}

func TestSourceRangesHoldWithCilium(t *testing.T) {
	l := newCiliumLAN(t, 2, "")
	n1, n2, all := l.nodes[0], l.nodes[1], l.sockets(0, 1)
	gets(l.router, served, all...)

	l.restrict(clientsRanges...)
	l.apply(time.Now(), l.nodes...)
	check := func() {
		t.Helper()
		gets(l.client, served, all...)
		gets(l.router, dropped, all...)
	}
	check()
	load(n2.Host, "table inet cni { chain cni { type nat hook postrouting priority srcnat; iifname veth masquerade; }; }")
	for _, address := range n1.own {
		gets(n2.Host, served, netip.AddrPortFrom(address, nodePort))
		gets(n2.pod, served, netip.AddrPortFrom(address, nodePort))
		gets(l.router, served, netip.AddrPortFrom(address, 8080))
	}
	l.restart()
	check()

	l.restrict("203.0.113.2/32")
	l.apply(time.Now(), l.nodes...)
	gets(l.client, served, l.sockets(0)...)
	gets(l.client, refused, l.sockets(1)...)

	l.snapshot.Services[0].Exposure = nil
	l.apply(time.Now(), l.nodes...)
	gets(l.router, served, all...)
}

func TestProgramPuntsExactlyThePacketsThatTheRulesRefuse(t *testing.T) {
	l := newExposedLAN(t, 2, "")
	n1 := l.nodes[0]
	l.restrict(clientsRanges...)
	sctp := func(port uint16) plan.Port { return plan.Port{Protocol: unix.IPPROTO_SCTP, Number: port} }
	web := &l.snapshot.Services[0]
	web.Ports = append(web.Ports, sctp(80))
	web.Exposure.NodePorts = append(web.Exposure.NodePorts, sctp(nodePort))
	open, ipv4Only := addresses("198.51.100.101", "2001:db8:2::101"), addresses("198.51.100.102", "2001:db8:2::102")
	l.snapshot.Services = append(l.snapshot.Services,
		plan.Service{Name: "open", Addresses: open, Allocated: true, Ports: tcpAndUDP(nodePort)},
		plan.Service{Name: "ipv4-only", Addresses: ipv4Only, Allocated: true, Ports: tcpAndUDP(80)[:1], Exposure: &plan.Exposure{
			NodePorts: tcpAndUDP(nodePort + 1)[:1], Admitted: admitting("192.0.2.0/31"),
		}})
	second := addresses("192.0.2.99", "2001:db8:1::99") // such as the control plane's IP
	ip(n1.Host, "addr add 192.0.2.99/32 dev lo", "addr add 2001:db8:1::99/128 dev lo")
	l.apply(time.Now(), n1)

	var packets []testPacket
	for family := range 2 {
		neighbour := outside[family].Next().Next() // just outside the client's range
		for _, from := range []netip.Addr{outside[family], neighbour, routers[family], l.nodes[1].own[family]} {
			for _, to := range [][]netip.Addr{service, external, open, ipv4Only, n1.own, second, n1.pods, l.nodes[1].own} {
				packets = append(packets, packetVariants(from, to[family], l.nodes[1].links[0].MAC)...)
			}
		}
	}
	for i := range packets { // the source port identifies a packet
		packets[i].from = netip.AddrPortFrom(packets[i].from.Addr(), uint16(1+i))
	}

	n1.Sh("nft delete table inet proxy")
	n1.Sysctl("net/netfilter/nf_conntrack_checksum", "0")
	arrived, accepted := l.feed(packets)
	if len(arrived) != len(packets) {
		t.Fatalf("%d of %d packets reach the rules", len(arrived), len(packets))
	}

	// Now Cilium takes every packet that the program does not punt.
	ip(n1.Host, "link add cilium_host type veth peer cilium_net", "link set cilium_host up")
	n1.divertAll("eth0")
	n1.maintain()
	punted, _ := l.feed(packets)
	for _, p := range packets {
		if port := p.from.Port(); punted[port] == accepted[port] {
			t.Errorf("%s: the program punts it: %v, and the rules accept it: %v", p, punted[port], accepted[port])
		}
	}

	// Excluded are 4 clients at the 12 sockets of web, and 5 clients at the 3 sockets of ipv4-only. Each
	// sends 3 packets without a node's MAC.
	if want := (4*12 + 5*3) * 3; len(punted) != want {
		t.Errorf("%d packets are punted, want %d", len(punted), want)
	}
}

// packetVariants returns packets with each protocol, port, source MAC and chain of extension headers.
func packetVariants(from, to netip.Addr, nodeMAC string) (out []testPacket) {
	const udpLite = 136 // it has ports, but no Service has it
	chains := [][]byte{nil, {unix.IPPROTO_DSTOPTS}, {unix.IPPROTO_HOPOPTS, unix.IPPROTO_DSTOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_FRAGMENT}}
	for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP, udpLite} {
		for _, port := range []uint16{80, 81, nodePort, nodePort + 1} {
			p := testPacket{from: netip.AddrPortFrom(from, 0), to: netip.AddrPortFrom(to, port), protocol: protocol}
			for _, p.extensions = range chains {
				out = append(out, p)
			}
			p.fromMAC = nodeMAC
			out = append(out, p)
		}
	}
	return out
}

// feed sends packets to the first node. It returns the source ports of the packets that reach the rules
// for source ranges, and of the packets that those rules accept.
func (l *lan) feed(packets []testPacket) (arrived, accepted map[uint16]bool) {
	n1 := l.nodes[0]
	const watch = `set %[1]s { type inet_service; flags dynamic; size 65535; }
		chain %[1]s { type filter hook prerouting priority %[2]d; iifname eth0 th sport 1-%[3]d meta l4proto != { icmp, icmpv6 } add @%[1]s { th sport }; }
	`
	priority := beforeNAT().Hook.Priority
	load(n1.Host, "table inet watch {\n"+fmt.Sprintf(watch, "arrived", priority-1, len(packets))+fmt.Sprintf(watch, "accepted", priority+1, len(packets))+
		"chain end { type filter hook prerouting priority 0; iifname eth0 drop; }\n}")
	var frames [][]byte
	for _, p := range packets {
		frames = append(frames, p.frame(n1.links[0].MAC))
	}
	l.sendTo(n1, frames...)
	ports := func(set string) map[uint16]bool {
		_, elements, _ := strings.Cut(n1.Sh("nft -n list set inet watch "+set), "elements")
		out := map[uint16]bool{}
		for _, number := range regexp.MustCompile(`\d+`).FindAllString(elements, -1) {
			port, err := strconv.Atoi(number)
			n1.Must(err)
			out[uint16(port)] = true
		}
		return out
	}
	arrived, accepted = ports("arrived"), ports("accepted")
	n1.Sh("nft delete table inet watch")
	return arrived, accepted
}

// sendTo sends frames to a node's eth0. A veth delivers each frame before the call returns.
func (l *lan) sendTo(n *node, frames ...[]byte) {
	port := &net.Interface{Index: l.router.Link("lan" + n.Name[1:]).Attrs().Index}
	var conn *packet.Conn
	var err error
	l.router.Do(func() { conn, err = packet.Listen(port, packet.Raw, 0, nil) })
	l.router.Must(err)
	defer conn.Close()
	for _, frame := range frames {
		_, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]})
		l.router.Must(err)
	}
}

func TestProgramLeavesOtherPacketsWithCilium(t *testing.T) {
	l := newCiliumLAN(t, 1, "")
	n := l.nodes[0]
	l.restrict("203.0.113.2/32", "2001:db8:3::2/128")
	l.apply(time.Now(), n)
	for family := range 2 {
		p := testPacket{from: netip.AddrPortFrom(routers[family], 40000), to: netip.AddrPortFrom(n.own[family], nodePort), protocol: plan.TCP}
		p.extensions = []byte{unix.IPPROTO_FRAGMENT}
		whole := p.frame(n.links[0].MAC)
		if !n.punts("eth0", whole) {
			t.Errorf("%s stays with Cilium", p)
		}
		if withoutPorts := whole[:len(whole)-17]; n.punts("eth0", withoutPorts) {
			t.Errorf("%s is punted without its ports", p)
		}
		p.laterFragment = true
		if n.punts("eth0", p.frame(n.links[0].MAC)) {
			t.Errorf("%s is punted as a later fragment", p)
		}
	}
	for _, from := range slices.Concat(addresses("::ffff:203.0.113.2", "cb00:7102::"), addresses("::ffff:192.0.2.11", "c000:20b::")) {
		p := testPacket{from: netip.AddrPortFrom(from, 40000), to: netip.AddrPortFrom(n.own[1], nodePort), protocol: plan.TCP}
		if !n.punts("eth0", p.frame(n.links[0].MAC)) {
			t.Errorf("%s counts as an admitted IPv4 address", from)
		}
	}

	// Only a frame that has a priority and no VLAN belongs to eth0.
	n.divertAll("eth0")
	load(n.Host, "table netdev watch { chain in { type filter hook ingress device eth0 priority 0; tcp sport 40000 counter; }; }")
	for _, tag := range []uint16{7, 5 << 13} {
		l.sendTo(n, slices.Insert(n.excludedSYN(0), 12, slices.Concat(nft.Port(unix.ETH_P_8021Q), nft.Port(tag))...))
		want := map[uint16]string{7: "packets 0 ", 5 << 13: "packets 1 "}[tag]
		if got := n.Sh("nft list table netdev watch"); !strings.Contains(got, want) {
			t.Errorf("after a frame with the tag %#x, the stack lacks %q:\n%s", tag, want, got)
		}
	}
}

// hasProgramOn checks that exactly the named interfaces have a program.
func (n *node) hasProgramOn(when string, attached ...string) {
	n.T.Helper()
	links, err := n.Net.LinkList()
	n.Must(err)
	for _, link := range links {
		name := link.Attrs().Name
		if has := len(n.programs(name)) > 0; has != slices.Contains(attached, name) {
			n.T.Errorf("%s, %s has a program: %v", when, name, has)
		}
	}
}

func TestProgramFollowsInterfacesAndTheirIPs(t *testing.T) {
	l := newExposedLAN(t, 1, "")
	n := l.nodes[0]
	l.restrict(clientsRanges...)
	l.apply(time.Now(), n)
	check := func(when string, runs bool, attached ...string) {
		t.Helper()
		if limits := n.maintain(); limits.ProgramRuns != runs || limits.ProgramError != "" {
			t.Errorf("%s, the limits are %+v", when, limits)
		}
		n.hasProgramOn(when, attached...)
	}
	check("without Cilium", false)

	other, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, -1), asm.Return()}})
	n.Must(err)
	defer other.Close()
	var ciliums link.Link
	n.Do(func() {
		ciliums, err = link.AttachTCX(link.TCXOptions{Interface: n.links[0].Index, Program: other, Attach: ebpf.AttachTCXIngress})
	})
	n.Must(err)
	ip(n.Host, "link add cilium_host type veth peer cilium_net")
	check("with Cilium", true, "eth0", "eth1")
	if !n.punts("eth0", n.excludedSYN(0)) {
		t.Error("the first program on eth0 is not ours")
	}
	n.Must(ciliums.Close())

	added := testPacket{from: netip.AddrPortFrom(routers[0], 40000), to: netip.MustParseAddrPort("192.0.2.99:30080"), protocol: plan.TCP}.frame(n.links[0].MAC)
	if n.punts("eth0", added) {
		t.Error("the node port is filtered at another host's IP")
	}
	ip(n.Host, "addr add 192.0.2.99/32 dev eth0", "tuntap add tap0 mode tap", "tuntap add tun0 mode tun", "tuntap add cilium_wg0 mode tun")
	check("with tunnels", true, "eth0", "eth1", "tap0", "tun0")
	if !n.punts("eth0", added) || !n.punts("tap0", added) {
		t.Error("the node port is open at a new IP")
	}

	ip(n.Host, "link delete tap0", "link delete eth1")
	check("without two interfaces", true, "eth0", "tun0")
	ip(n.Host, "link delete cilium_host")
	check("after Cilium", false)
}

// A tc filter stands for Cilium on the tunnel, where packets have no Ethernet header.
func TestProgramFiltersInWireGuard(t *testing.T) {
	l := newCiliumLAN(t, 2, "")
	n1 := l.nodes[0]
	endpoint := netip.MustParseAddrPort("192.0.2.51:51820")
	ip(n1.Host, fmt.Sprintf("addr add %s/24 dev eth0", endpoint.Addr()))
	ip(l.client, fmt.Sprintf("route add %s via 203.0.113.1", endpoint.Addr()))
	onNode, onClient := wire.WireGuard(n1.Host, l.client, endpoint)
	l.routeThroughTunnel(onNode, onClient)
	n1.divertAll(onNode)
	ports := []netip.AddrPort{netip.AddrPortFrom(n1.own[0], nodePort), netip.AddrPortFrom(n1.own[1], nodePort)}

	// Only the rules can refuse a connection, and only if they receive its packet.
	l.restrict("172.16.0.0/24")
	l.apply(time.Now(), n1)
	gets(l.client, dropped, ports[0])
	gets(l.client, refused, ports[1])
	l.restrict("2001:db8:7::/64")
	l.apply(time.Now(), n1)
	gets(l.client, refused, ports[0])
	gets(l.client, dropped, ports[1])
}

func TestProgramPuntsClientsOnlyWhileTheRulesAreInstalled(t *testing.T) {
	l := newCiliumLAN(t, 1, "")
	n := l.nodes[0]
	l.restrict(clientsRanges...)
	l.apply(time.Now(), n)
	check := func(when string, want bool) {
		t.Helper()
		if got := n.punts("eth0", n.excludedSYN(0)); got != want {
			t.Errorf("%s, an excluded client is punted: %v, want %v", when, got, want)
		}
	}
	failToWrite := func(now time.Time) {
		t.Helper()
		want := *n.kernel.want
		want.Cluster = append(slices.Clone(want.Cluster), outside[0])
		want.Entries = slices.Clone(want.Entries)
		want.Entries[0].First = outside[1] // does not fit into the IPv4 map
		var err error
		n.Do(func() { err = n.kernel.Set(now, want) })
		if err == nil {
			t.Fatal("the kernel accepts an invalid element")
		}
	}
	failToWrite(time.Now())
	check("while the earlier rules remain", true)
	failToWrite(time.Now().Add(elementTimeout))
	check("while only the node ports' elements remain", true)
	failToWrite(time.Now().Add(nodePortTimeout))
	check("once they have expired too", false)
	l.apply(time.Now(), n)
	check("after a successful write", true)
	n.Sh("nft flush ruleset")
	failToWrite(time.Now())
	check("once they are deleted", false)

	l.apply(time.Now(), n)
	n.keepOnly(debugapi.PartPing)
	n.Do(func() { n.kernel.program.set(n.kernel.programConfig) })
	check("without that part", false)
}

// The capabilities of the announcer's container, with the Helm value bpf=false and by default.
const (
	capabilitiesWithoutBPF = 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW
	podCapabilities        = capabilitiesWithoutBPF | 1<<unix.CAP_BPF
)

// keepCapabilities drops the other capabilities of the thread on which the node's Kernel runs.
func (n *node) keepCapabilities(capabilities uint64) {
	var sets [2]unix.CapUserData
	for i := range sets {
		sets[i].Permitted = uint32(capabilities >> (32 * i))
		sets[i].Effective = sets[i].Permitted
	}
	var err error
	n.Do(func() { err = unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]) })
	n.Must(err)
}

func TestProgramNeedsOnlyThePodsCapabilities(t *testing.T) {
	for name, capabilities := range map[string]uint64{"with BPF": podCapabilities, "without BPF": capabilitiesWithoutBPF} {
		t.Run(name, func(t *testing.T) {
			l := newCiliumLAN(t, 1, "")
			n := l.nodes[0]
			l.restrict(clientsRanges...)
			n.keepCapabilities(capabilities)
			l.restart()

			limits, want := n.maintain(), dropped
			if capabilities == capabilitiesWithoutBPF {
				want = served
				if !strings.Contains(limits.ProgramError, "the capability BPF") || !strings.Contains(limits.ProgramError, "SELinux") {
					t.Errorf("the error is %q", limits.ProgramError)
				}
			}
			if limits.ProgramRuns != (want == dropped) || len(limits.LeftOut) > 0 {
				t.Errorf("the limits are %+v", limits)
			}
			gets(l.router, want, l.sockets(0, 1)...)
			gets(l.client, served, l.sockets(0, 1)...)
		})
	}
}

// Each kernel has its own verifier, so the program also runs on that of Debian 13.
func TestRealKernelRunsTheProgram(t *testing.T) {
	if kernel.EmulateAlways(t) {
		return
	}
	t.Run("SpeculationChecks", verifierChecksSpeculation)
	t.Run("Capabilities", TestProgramNeedsOnlyThePodsCapabilities)
	t.Run("Draining", TestConnectionsSurviveAMoveWithCilium)
}

// verifierChecksSpeculation fails if the kernel would accept a program that users' kernels reject. It
// loads a program that only the speculation checks object to, for its variable offset into the stack.
func verifierChecksSpeculation(t *testing.T) {
	spec := &ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{
		asm.LoadMem(asm.R2, asm.R1, 0, asm.Word),
		asm.And.Imm(asm.R2, 8),
		asm.Sub.Imm(asm.R2, 16),
		asm.Mov.Reg(asm.R3, asm.RFP),
		asm.Add.Reg(asm.R3, asm.R2),
		asm.Mov.Imm(asm.R0, 0),
		asm.Return(),
	}}
	n := &node{Host: wire.NewHost(t, "node")}
	n.keepCapabilities(podCapabilities)
	var program *ebpf.Program
	var err error
	n.Do(func() { program, err = ebpf.NewProgram(spec) })
	defer program.Close()
	if err == nil || !strings.Contains(err.Error(), "variable stack access prohibited") {
		t.Errorf("the verifier returns %v, so it skips its speculation checks", err)
	}
}

// BenchmarkProgram reports the program's time for one packet, and the time to load it.
func BenchmarkProgram(b *testing.B) {
	for _, restricted := range []int{0, 2000} {
		l := newCiliumLAN(b, 1, "")
		n := l.nodes[0]
		for i := range restricted {
			l.snapshot.Services = append(l.snapshot.Services, plan.Service{
				Name: fmt.Sprint("web", i), Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 10, byte(i >> 8), byte(i)})}, Allocated: true, Ports: tcpAndUDP(80),
				Exposure: &plan.Exposure{NodePorts: tcpAndUDP(uint16(30000 + i)), Admitted: admitting("203.0.113.2/31", fmt.Sprintf("172.16.%d.%d/32", i>>8, i%256))},
			})
		}
		n.keepCapabilities(podCapabilities) // the verifier then adds barriers against speculation
		l.restart()
		to := netip.AddrPortFrom(n.own[0], nodePort)
		for _, c := range []struct {
			name string
			from netip.Addr
			to   netip.AddrPort
		}{{"other", outside[0], netip.AddrPortFrom(n.pods[0], 8080)}, {"admitted", outside[0], to}, {"excluded", routers[0], to}} {
			frame := testPacket{from: netip.AddrPortFrom(c.from, 40000), to: c.to, protocol: plan.TCP, tcpFlags: nft.ACK}.frame(n.links[0].MAC)
			program := n.programs("eth0")[0]
			b.Run(fmt.Sprintf("restricted=%d/%s", restricted, c.name), func(b *testing.B) {
				n.run(program, "eth0", &ebpf.RunOptions{Data: frame, Repeat: uint32(b.N)})
			})
		}
		b.Run(fmt.Sprintf("restricted=%d/load", restricted), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				n.kernel.program.loaded.Close()
				b.StartTimer()
				n.Do(func() { n.kernel.program.set(n.kernel.programConfig) })
			}
		})
	}
}
