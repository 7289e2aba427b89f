package datapath

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// uplink is the former eth0 of a node whose eth0 is a bridge or a VLAN.
const uplink = "uplink0"

// addLink adds an interface that leads nowhere.
func (n *node) addLink(name string) {
	ip(n.Host, "link add "+name+" type veth peer peer-"+name[:3])
}

// stackEth0 renames each node's eth0 to uplink, and runs commands of ip(8) that make a new eth0 on top of
// it. The new interface gets the MAC, the IPs and the default routes.
func (l *lan) stackEth0(commands ...string) *lan {
	for i, n := range l.nodes {
		ip(n.Host, slices.Concat(
			[]string{"link set eth0 down", "addr flush dev eth0", fmt.Sprintf("link set eth0 name %s address 02:00:00:00:09:0%d", uplink, i)},
			commands,
			[]string{
				"link set " + uplink + " up", "link set eth0 up address " + n.links[0].MAC,
				fmt.Sprintf("addr add %s/24 dev eth0", n.own[0]), fmt.Sprintf("addr add %s/64 dev eth0", n.own[1]),
				"route add default via 192.0.2.1", "route add default via 2001:db8:1::1",
			})...)
		n.links[0].Index = n.Link("eth0").Attrs().Index
	}
	return l
}

// filterBridges sets the sysctls of br_netfilter on each node.
func (l *lan) filterBridges(value string) {
	for _, n := range l.nodes {
		for _, settings := range bridgeFilters {
			n.Sysctl("net/"+settings.sysctl, value)
		}
	}
}

// newBridgedLAN returns a LAN in which each node's eth0 is a filtering bridge.
func newBridgedLAN(t *testing.T, nodes int, configYAML string) *lan {
	l := newExposedLAN(t, nodes, configYAML).stackEth0("link add eth0 type bridge", "link set "+uplink+" master eth0")
	if sysctl("bridge/bridge-nf-call-iptables") < 0 {
		wire.Lacks(t, "the module br_netfilter")
	}
	l.filterBridges("1")
	return l
}

// drains checks that old and new connections work after a move from the first node to the second.
func (l *lan) drains() {
	l.t.Helper()
	talks := l.open(2)
	l.moveTo(l.nodes[1])
	l.alive("with new connections", l.open(2))
	l.alive("after the move", talks)
}

// hasResetCause checks that the node reports one cause with the text in its remedy, or none for "".
func (n *node) hasResetCause(remedy string) {
	n.T.Helper()
	causes := n.maintain().Resets
	if len(causes) != min(len(remedy), 1) || remedy != "" && !strings.Contains(causes[0].Remedy, remedy) {
		n.T.Errorf("the causes of resets are %v, want the remedy %q", causes, remedy)
	}
}

func TestConnectionsSurviveAMoveOnABridgeWithCilium(t *testing.T) {
	for _, device := range []string{"eth0", uplink} {
		for name, configure := range map[string]func(*lan){
			"filtered":   func(*lan) {},
			"unfiltered": func(l *lan) { l.filterBridges("0") },
			"filtered by its own options": func(l *lan) {
				l.filterBridges("0")
				for _, n := range l.nodes {
					ip(n.Host, "link set eth0 type bridge nf_call_iptables 1 nf_call_ip6tables 1")
				}
			},
		} {
			t.Run(name+"/Cilium on "+device, func(t *testing.T) {
				l := newBridgedLAN(t, 2, "")
				configure(l)
				l.withStandIn(ciliumInterface, device).drains()
				l.nodes[1].hasResetCause("")
			})
		}
	}
}

func TestFilteringBridgeKeepsOwnConnectionsWithoutTags(t *testing.T) {
	t.Run("Cilium with BGP", func(t *testing.T) {
		l := newBridgedLAN(t, 2, byBGP).withStandIn(ciliumInterface, "eth0")
		l.moveTo(l.nodes...)
		for _, n := range l.nodes {
			l.route(n)
			l.alive("on "+n.Name, l.open(2))
		}
	})
	t.Run("Calico", func(t *testing.T) {
		l := newBridgedLAN(t, 2, "").withStandIn(calicoInterface, "eth0")
		l.moveTo(l.nodes[1])
		l.alive("after the move", l.open(2))
	})
	for name, remedy := range map[string]string{ciliumInterface: "let the eBPF program run", calicoInterface: "bridge-nf-call-iptables"} {
		t.Run(name+" without the program", func(t *testing.T) {
			l := newBridgedLAN(t, 2, "").withStandIn(name, "eth0")
			l.nodes[1].keepCapabilities(capabilitiesWithoutBPF)
			l.restart()
			l.moveTo(l.nodes[1])
			l.alive("after the move", l.open(2))
			l.nodes[1].hasResetCause(remedy)
		})
	}
}

// In each case, conntrack has the node's connections, or a packet's path is as without a bridge.
func TestBridgeStillDrainsWithoutTheProgram(t *testing.T) {
	for name, change := range map[string]func(*lan, *node){
		"without Cilium": func(*lan, *node) {},
		"Cilium beside kube-proxy": func(l *lan, n *node) {
			n.addLink(ciliumInterface)
			l.snapshot.Self.Proxy = plan.ProxyAnswers
		},
		"Calico on an unfiltered bridge": func(l *lan, n *node) {
			n.addLink(calicoInterface)
			l.filterBridges("0")
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newBridgedLAN(t, 2, "")
			l.nodes[1].keepCapabilities(capabilitiesWithoutBPF)
			change(l, l.nodes[1])
			l.drains()
			l.nodes[1].hasResetCause("")
		})
	}
}

func TestBridgeDrainsAgainOnceCalicoHasLeftEBPFMode(t *testing.T) {
	l := newBridgedLAN(t, 2, "")
	n2 := l.nodes[1]
	n2.addLink(calicoInterface)
	lost, idle := l.open(1), l.open(1)
	l.moveTo(n2)
	l.reset("in eBPF mode", lost)
	n2.hasResetCause("bridge-nf-call-iptables")

	ip(n2.Host, "link delete "+calicoInterface)
	n2.hasResetCause("")
	n2.hasProgramOn("without eBPF mode")
	l.alive("without eBPF mode", idle)
}

func TestBridgeIsNoCauseOfResetsIfNothingDrainsThere(t *testing.T) {
	for name, change := range map[string]func(*lan, *node){
		"draining is off": func(l *lan, _ *node) { l.configure("advertisements: [{layer2: {}, linger: 0s}]") },
		"the bridge is for guests": func(_ *lan, n *node) {
			n.links[0].Name, n.links[1].Name = n.links[1].Name, n.links[0].Name
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newBridgedLAN(t, 1, "")
			l.nodes[0].addLink(calicoInterface)
			l.nodes[0].hasResetCause("bridge-nf-call-iptables")
			change(l, l.nodes[0])
			l.apply(time.Now(), l.nodes...)
			l.nodes[0].hasResetCause("")
		})
	}
}

// holdsRanges checks that only the admitted client is served, at every socket.
func (l *lan) holdsRanges() {
	l.t.Helper()
	gets(l.router, served, l.sockets(0, 1)...)
	l.restrict(clientsRanges...)
	l.apply(time.Now(), l.nodes...)
	gets(l.client, served, l.sockets(0, 1)...)
	gets(l.router, dropped, l.sockets(0, 1)...)
}

func TestSourceRangesHoldOnABridgesPort(t *testing.T) {
	for _, name := range []string{ciliumInterface, calicoInterface} {
		for _, filters := range []string{"0", "1"} {
			t.Run(name+"/filters="+filters, func(t *testing.T) {
				l := newBridgedLAN(t, 1, "")
				l.filterBridges(filters)
				l.withStandIn(name, uplink).holdsRanges()
			})
		}
	}
}

func TestProgramOnlyFiltersBesideCalico(t *testing.T) {
	l := newExposedLAN(t, 2, "")
	n2 := l.nodes[1]
	l.withStandIn(calicoInterface, "eth0")
	n2.links = append(n2.links, n2.link(calicoInterface)) // as in a real snapshot
	ip(n2.Host, "tuntap add wireguard.cali mode tun", "tuntap add tun0 mode tun")
	l.holdsRanges()
	n2.hasProgramOn("beside Calico", "eth0", "eth1", "tun0")

	l.moveTo(n2)
	if e := n2.kernel.want.Entries[0]; e.Task != decide.Ignore || !e.First.IsValid() || !n2.maintain().ProgramRuns {
		t.Errorf("the entry is %+v, and the limits are %+v", e, n2.kernel.Limits())
	}
}

func TestProgramRunsOnlyOnUplinkPorts(t *testing.T) {
	l := newBridgedLAN(t, 1, "").withStandIn(ciliumInterface, "eth0")
	n := l.nodes[0]
	join(n.Host, "vethpod", n.pod, "eth1")
	join(n.Host, "other0", l.router, "other0")
	ip(n.Host, "link set vethpod master eth0", "tuntap add tap0 mode tap", "link set tap0 master eth0",
		"link add unused type bridge", "link set other0 master unused")
	n.maintain()
	n.hasProgramOn("at first", "eth0", "eth1", uplink, "tap0")

	ip(n.Host, "link set other0 master eth0", "link set "+uplink+" nomaster")
	n.maintain()
	n.hasProgramOn("with another port", "eth0", "eth1", "other0", "tap0")
}

func TestPortLeavesSwitchedConnectionsAlone(t *testing.T) {
	for _, port := range []string{uplink, "tap0"} {
		t.Run(port, func(t *testing.T) { leavesSwitchedConnectionsAlone(t, port) })
	}
}

func leavesSwitchedConnectionsAlone(t *testing.T, port string) {
	l := newBridgedLAN(t, 2, "").withStandIn(ciliumInterface, "eth0")
	n2 := l.nodes[1]
	ip(n2.Host, "tuntap add tap0 mode tap", "link set tap0 master eth0")
	l.restrict(clientsRanges...)
	l.moveTo(n2)
	own := n2.links[0].MAC
	for family := range service {
		for position := range 6 {
			segment := segmentFrom(family, uint16(1+position))
			syn := segment
			syn.tcpFlags = nft.SYN
			switched := func(frame []byte) []byte {
				frame[position] ^= 0x10
				return frame
			}
			if n2.punts(port, switched(segment.frame(own))) || n2.punts(port, switched(syn.frame(own))) {
				t.Errorf("%s is punted for another MAC", segment)
			}
			if !n2.punts(port, segment.frame(own)) {
				t.Errorf("%s was noted for another MAC", segment)
			}
			if n2.punts(port, syn.frame(own)) || n2.punts("eth0", segment.frame(own)) {
				t.Errorf("%s is not noted at the port", segment)
			}
			if !n2.punts(port, switched(n2.excludedSYN(family))) {
				t.Error("an excluded client stays with Cilium for another MAC")
			}
		}
	}
}

func TestRealKernelRunsTheProgramBeneathBonds(t *testing.T) {
	if kernel.Emulate(t, kernel.Bond, kernel.VLAN) {
		return
	}
	bond := func(name string) []string {
		return []string{"link add " + name + " type bond mode active-backup", "link set " + uplink + " master " + name, "link set " + name + " up"}
	}
	t.Run("Bond", func(t *testing.T) {
		l := newExposedLAN(t, 2, "").stackEth0(bond("eth0")...).withStandIn(ciliumInterface, uplink)
		l.holdsRanges()
		l.drains()
	})
	t.Run("BridgeOnBond", func(t *testing.T) {
		l := newExposedLAN(t, 2, "").stackEth0(append(bond("bond0"), "link add eth0 type bridge", "link set bond0 master eth0")...)
		l.withStandIn(ciliumInterface, uplink).holdsRanges()
		l.nodes[0].hasProgramOn("with a bridge", "eth0", "eth1", "bond0", uplink)
		l.drains()
	})
	t.Run("VLANOnBond", func(t *testing.T) {
		l := newExposedLAN(t, 2, "").stackEth0(append(bond("bond0"), "link add eth0 link bond0 type vlan id 7")...)
		for i, n := range l.nodes {
			n.links = append(n.links, n.link("bond0"))
			port := fmt.Sprint("lan", i+1)
			ip(l.router, "link set "+port+" nomaster", fmt.Sprintf("link add %s.7 link %[1]s up master lan type vlan id 7", port))
		}
		l.withStandIn(ciliumInterface, "eth0").holdsRanges()
		l.nodes[0].hasProgramOn("with a VLAN", "eth0", "eth1", "bond0", uplink)
		l.drains()
	})
}
