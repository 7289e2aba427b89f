package l2

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestRealKernelLinks(t *testing.T) {
	if kernel.Emulate(t, kernel.Bond, kernel.VLAN, kernel.Bridge, kernel.VRF, kernel.OpenVSwitch) {
		return
	}
	for name, test := range map[string]func(*testing.T, family){
		"BondAndVLAN":                bondAndVLAN,
		"ParentIgnoresItsVLAN":       parentIgnoresItsVLAN,
		"BondFailoverIsAnnounced":    bondFailoverIsAnnounced,
		"BalancingBondKnowsItsPorts": balancingBondKnowsItsPorts,
		"BridgeOnABond":              bridgeOnABond,
		"VRF":                        memberOfAVRF,
	} {
		t.Run(name, func(t *testing.T) { eachFamily(t, test) })
	}
	t.Run("OpenVSwitch", func(t *testing.T) { openVSwitch(t, families[0]) })
}

// bondAndVLAN checks that a bond answers with its own MAC, its ports are silent, and a VLAN on it
// answers on that VLAN only.
func bondAndVLAN(t *testing.T, f family) {
	p := newPair(t, f)
	p.node.bond(netlink.BOND_MODE_ACTIVE_BACKUP, "eth0")
	p.answersOn(f, "bond0", "eth0")

	p.node.vlan("bond0")
	p.client.vlan("eth0")
	tagged := f.station(p.client, "vlan20")
	set(t, p.speaker, own(f.vip, p.node.link("bond0")), own(f.vip2, p.node.link("vlan20")))
	tagged.resolve(f.vip2)
	tagged.unanswered(f.vip, f.vip2)
	p.station.unanswered(f.vip2, f.vip)
}

// parentIgnoresItsVLAN checks that a parent interface ignores the frames of a VLAN on top of it.
func parentIgnoresItsVLAN(t *testing.T, f family) {
	p := newPair(t, f)
	p.node.vlan("eth0")
	p.client.vlan("eth0")
	tagged := f.station(p.client, "vlan20")
	set(t, p.speaker, p.own(f.vip), own(f.vip2, p.node.link("vlan20")))
	tagged.send(f.protocol.frame(request, tagged.mac, f.vip))
	tagged.resolve(f.vip2)
	p.station.resolve(f.vip) // through the same socket as the frames before
	if got := p.speaker.Conflicts(); len(got) > 0 {
		t.Errorf("conflicts with another VLAN: %+v", got)
	}
}

// bondFailoverIsAnnounced checks the announcements after a bond's failover. The kernel announces a
// failover only on interfaces that have an address. The test's switch has one MAC table for all
// VLANs, so only the announcements themselves can be checked.
func bondFailoverIsAnnounced(t *testing.T, f family) {
	node, client := bondedPair(t, netlink.BOND_MODE_ACTIVE_BACKUP)
	node.vlan("bond0")
	client.vlan("eth0")
	tagged, mac := f.station(client, "vlan20"), node.mac("vlan20")
	node.announceWatched(f.vip, "vlan20")
	tagged.resolve(f.vip)
	time.Sleep(6 * time.Second) // until the initial announcements are over
	before := len(tagged.announcements(f.vip, mac))

	node.Down("eth0")
	wire.Eventually(t, 20*time.Second, 10*time.Millisecond, func() error { // without the failover, the next round comes after 35 s
		if len(tagged.announcements(f.vip, mac)) < before+4 {
			return errors.New("the address was not announced again")
		}
		return nil
	})
}

// balancingBondKnowsItsPorts checks that a load-balancing bond recognizes its own frames. Such a
// bond sends with the MACs of its ports, and receives those frames back through the switch.
func balancingBondKnowsItsPorts(t *testing.T, f family) {
	node, client := bondedPair(t, netlink.BOND_MODE_BALANCE_ALB)
	st := f.station(client, "eth0")
	s := node.announceWatched(f.vip, "bond0")
	st.resolve(f.vip)
	for _, port := range []string{"eth0", "eth1"} {
		frame := f.protocol.frame(request, node.mac(port), f.vip)
		sender := newStation(node, port, f.vip, f.protocol.etherType())
		sender.send(frame)
	}
	time.Sleep(time.Second)
	if by := st.resolve(f.vip); by != node.mac("eth0") && by != node.mac("eth1") {
		t.Errorf("answered by %s", by)
	}
	if got := s.Conflicts(); len(got) > 0 {
		t.Errorf("conflicts with its own ports: %+v", got)
	}
}

func bridgeOnABond(t *testing.T, f family) {
	p := newPair(t, f)
	p.node.bond(netlink.BOND_MODE_ACTIVE_BACKUP, "eth0")
	p.node.Must(p.node.Net.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0", HardwareAddr: []byte{2, 0xbb, 0, 0, 0, 1}}}))
	p.node.Must(p.node.Net.LinkSetMaster(p.node.Link("bond0"), p.node.Link("br0")))
	p.node.raise("br0")
	p.answersOn(f, "br0", "bond0")
}

func memberOfAVRF(t *testing.T, f family) {
	p := newPair(t, f)
	p.node.Must(p.node.Net.LinkAdd(&netlink.Vrf{Table: 10, LinkAttrs: netlink.LinkAttrs{Name: "red"}}))
	p.node.Up("red")
	p.node.Must(p.node.Net.LinkSetMaster(p.node.Link("eth0"), p.node.Link("red")))
	p.node.raise("eth0")
	p.answersOn(f, "eth0")
}

func openVSwitch(t *testing.T, f family) {
	p := newPair(t, f)
	kernel.StartOpenVSwitch(p.node.Host)("add-br", "br-ex", "--", "add-port", "br-ex", "eth0")
	p.node.raise("br-ex")
	p.node.announceWatched(f.vip, "br-ex")
	newTalker(p.client).resolves("eth0", f.vip, p.node.mac("br-ex"))
}

// bondedPair returns a node with a bond of two ports and a client, on one switch. The node's
// interfaces have no addresses.
func bondedPair(t *testing.T, mode netlink.BondMode) (node, client *host) {
	sw := newLAN(t)
	node, client = newHost(t, "node"), newHost(t, "client")
	node.Sysctl("net/ipv6/conf/default/addr_gen_mode", "1")
	sw.plug(node, "eth0")
	sw.plug(node, "eth1")
	sw.plug(client, "eth0")
	node.bond(mode, "eth0", "eth1")
	return node, client
}

// announceWatched announces a on the named interface until the test ends, and feeds the speaker the
// interface's state from a real links.Watcher.
func (h *host) announceWatched(a netip.Addr, name string) *Speaker {
	s, ctx := h.speaker(), h.T.Context()
	var w *links.Watcher
	w = links.NewWatcher(func() {
		table, _ := w.Table() // always available in the callback
		for _, l := range table.Links {
			if l.Name == name && !l.Virtual {
				_ = s.Set(ctx, []plan.Announcement{own(a, l.Link)}) // the client notices any failure
			}
		}
	}, slog.New(slog.DiscardHandler))
	h.Go(w.Run)
	h.eventually("the address to be answered for", func() bool { return len(s.Answering()) > 0 })
	return s
}

// bond creates bond0 with the given ports.
func (h *host) bond(mode netlink.BondMode, ports ...string) {
	h.T.Helper()
	bond := netlink.NewLinkBond(netlink.LinkAttrs{Name: "bond0"})
	bond.Mode, bond.Miimon = mode, 100
	h.Must(h.Net.LinkAdd(bond))
	for _, port := range ports {
		h.Down(port)
		h.Must(h.Net.LinkSetMaster(h.Link(port), h.Link("bond0")))
	}
	h.raise("bond0")
}

// vlan creates vlan20 on the parent interface.
func (h *host) vlan(parent string) {
	h.T.Helper()
	h.Must(h.Net.LinkAdd(&netlink.Vlan{VlanId: 20, LinkAttrs: netlink.LinkAttrs{Name: "vlan20", ParentIndex: h.Link(parent).Attrs().Index}}))
	h.raise("vlan20")
}

// raise sets an interface up and waits for its carrier.
func (h *host) raise(name string) {
	h.T.Helper()
	h.Up(name)
	h.eventually("carrier of "+name, func() bool { return h.link(name).Up })
}
