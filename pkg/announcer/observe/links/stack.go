package links

import (
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// arpIntervals is how many intervals a bond's ARP monitor may need: up to four to give
// up the active port with the default arp_missed_max, and two to try another.
const arpIntervals = 6

// copperCarrierDelay is how long a copper port may keep its carrier after its cable is pulled.
// 1000BASE-T waits 350 ms at one end of the cable, and 750 ms at the other.
const copperCarrierDelay = 750 * time.Millisecond

// stack describes how interfaces are layered: the ports of each bond, team and bridge, and the
// parent of each VLAN.
type stack struct {
	links map[int]netlink.Link
	ports map[int][]netlink.Link // by the index of their master

	// ovsPorts contains all Open vSwitch ports. The kernel does not record which bridge each
	// belongs to.
	ovsPorts []netlink.Link

	connectors map[int]connector // see readConnectors

	hasNIC bool // the node has an Ethernet device, so it is not a container
}

func newStack(links []netlink.Link, connectors map[int]connector) stack {
	s := stack{links: map[int]netlink.Link{}, ports: map[int][]netlink.Link{}, connectors: connectors}
	for _, l := range links {
		s.links[l.Attrs().Index] = l
		s.hasNIC = s.hasNIC || l.Type() == "device" && l.Attrs().EncapType == "ether"
	}
	for _, l := range links {
		master := l.Attrs().MasterIndex
		if s.kind(master) == "openvswitch" {
			s.ovsPorts = append(s.ovsPorts, l)
		} else {
			s.ports[master] = append(s.ports[master], l)
		}
	}
	return s
}

// kind returns the type of the interface with the given index, such as "bond", or "" if there is no
// such interface.
func (s stack) kind(index int) string {
	if l := s.links[index]; l != nil {
		return l.Type()
	}
	return ""
}

// below returns the interfaces directly beneath l: the ports of a bond, team or bridge, or the
// parent of a VLAN, macvlan or ipvlan.
func (s stack) below(l netlink.Link) []netlink.Link {
	a := l.Attrs()
	if hasPorts(l.Type()) {
		return s.ports[a.Index]
	}
	switch l.Type() {
	case "openvswitch":
		return s.ovsPorts
	case "vlan", "macvlan", "ipvlan":
		if parent := s.links[a.ParentIndex]; parent != nil && a.NetNsID < 0 { // otherwise the parent is in another namespace
			return []netlink.Link{parent}
		}
	}
	return nil
}

// walk returns l and, recursively, all the ports and parent interfaces beneath it, without
// duplicates.
func (s stack) walk(l netlink.Link) []netlink.Link {
	all := []netlink.Link{l}
	seen := map[int]bool{l.Attrs().Index: true}
	for i := 0; i < len(all); i++ {
		for _, lower := range s.below(all[i]) {
			if index := lower.Attrs().Index; !seen[index] {
				all = append(all, lower)
				seen[index] = true
			}
		}
	}
	return all
}

// describe sets the fields of l that depend on other interfaces: whether it is in a VRF, whether it
// is virtual, and the port MACs and failover time of its bonds.
func (s stack) describe(l *Link) {
	top := s.links[l.Index]
	l.VRF = s.kind(top.Attrs().MasterIndex) == "vrf"
	bridged, uplink := false, false
	for _, part := range s.walk(top) {
		switch kind := part.Type(); {
		case kind == "bridge" || kind == "openvswitch":
			bridged = true
		case len(s.below(part)) == 0:
			uplink = uplink || s.mayBeUplink(part)
		case kind == "bond" || kind == "team":
			l.addBond(part, s.below(part))
			l.Silence = max(l.Silence, s.failoverTime(part))
		}
	}
	l.Virtual = bridged && !uplink && !l.Default
}

// mayBeUplink reports whether port may be an uplink to other hosts, as opposed to a dummy, a tap or
// a pod's veth.
func (s stack) mayBeUplink(port netlink.Link) bool {
	a := port.Attrs()
	switch port.Type() {
	case "dummy", "tuntap":
		return false
	case "veth":
		if peer := s.links[a.ParentIndex]; peer != nil && a.NetNsID < 0 {
			return peer.Attrs().MasterIndex != 0 // the pair connects two bridges
		}
		return !s.hasNIC && !plan.IsVirtual(a.Name) // the eth0 of a node that is a container
	}
	return true
}

// Port describes an interface at any depth beneath a bond, team or bridge.
type Port struct {
	Top         netlink.Link // the topmost of those
	MayBeUplink bool         // it is not a pod's or a guest's
}

// Ports returns the ports among all, by index.
func Ports(all []netlink.Link) map[int]Port {
	s, ports := newStack(all, nil), map[int]Port{}
	for _, port := range all {
		for master := port.Attrs().MasterIndex; hasPorts(s.kind(master)); master = s.links[master].Attrs().MasterIndex {
			ports[port.Attrs().Index] = Port{s.links[master], s.mayBeUplink(port)}
		}
	}
	return ports
}

func hasPorts(kind string) bool { return kind == "bond" || kind == "team" || kind == "bridge" }

// addBond records in l the index and port MACs of a bond or team, which is either l itself or
// beneath l.
func (l *Link) addBond(bond netlink.Link, ports []netlink.Link) {
	l.bonds = append(l.bonds, bond.Attrs().Index)
	for _, port := range ports {
		if mac := port.Attrs().HardwareAddr.String(); mac != l.MAC && mac != "" {
			l.PortMACs = append(l.PortMACs, mac)
		}
	}
	slices.Sort(l.PortMACs)
	l.PortMACs = slices.Compact(l.PortMACs)
}

// failoverTime returns how long a bond may keep using a dead port, based on its MII or ARP monitor
// settings. It ignores the LACP timeout of 3 or 90 s, which applies only if a port fails with its
// carrier up. It returns 0 for a team, whose timers are in teamd.
func (s stack) failoverTime(l netlink.Link) time.Duration {
	b, isBond := l.(*netlink.Bond)
	ports := s.below(l)
	if !isBond || len(ports) < 2 {
		return 0
	}
	if b.Miimon <= 0 { // the ARP monitor does not wait for the loss of the carrier
		return time.Duration(arpIntervals*max(b.ArpInterval, 0)) * time.Millisecond
	}
	monitorDelay := time.Duration(b.Miimon+max(b.DownDelay, 0)) * time.Millisecond
	if slices.ContainsFunc(ports, s.mayBeCopper) {
		return copperCarrierDelay + monitorDelay
	}
	return monitorDelay
}

// mayBeCopper reports whether port may need copperCarrierDelay to report a pulled cable. Only a NIC
// with fibre or a direct attach cable is known to report it at once.
func (s stack) mayBeCopper(port netlink.Link) bool {
	switch s.connectors[port.Attrs().Index] {
	case fibre, directAttach:
		return port.Type() != "device"
	}
	return true
}
