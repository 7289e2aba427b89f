package l2

import (
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
)

func TestRealKernelLinks(t *testing.T) {
	if kernel.Emulate(t, kernel.Bond, kernel.VLAN, kernel.Bridge, kernel.VRF, kernel.OpenVSwitch) {
		return
	}
	for name, test := range map[string]func(*testing.T, family){
		"BondAndVLAN": bondAndVLAN,
	} {
		t.Run(name, func(t *testing.T) { eachFamily(t, test) })
	}
}

// A bond answers with its own MAC, its ports are silent, and a VLAN on it answers on
// that VLAN only.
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

// bond makes bond0 of some links.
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

// vlan makes vlan20 on a link.
func (h *host) vlan(parent string) {
	h.T.Helper()
	h.Must(h.Net.LinkAdd(&netlink.Vlan{VlanId: 20, LinkAttrs: netlink.LinkAttrs{Name: "vlan20", ParentIndex: h.Link(parent).Attrs().Index}}))
	h.raise("vlan20")
}

// raise sets a link up and waits for its carrier.
func (h *host) raise(name string) {
	h.T.Helper()
	h.Up(name)
	h.eventually("carrier of "+name, func() bool { return h.link(name).Up })
}
