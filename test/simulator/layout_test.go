package simulator

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// layout describes a cluster. The zero value of a field is the product's default.
type layout struct {
	seed   uint64  // of latency and loss
	losing float64 // the loss rate of gossip, pings and unicast frames between machines

	workers       int // run an announcer, and are selected
	controlPlanes int // run an announcer, and have kubeadm's labels
	bystanders    int // are not selected, and run no announcer
	gossipers     int // are not selected, and run only the membership of an announcer, which is cheaper

	majority   bool // membership.quorum
	noStandIns bool
	hash       bool // no homes
	noSettling bool
	onlyUDP    bool // no Service has a TCP port
	ipv6       bool // the Services have IPv6 addresses; gossip and the Nodes stay on IPv4
	gateway    bool // the clients' LAN has a gateway

	hosts hostModel // what a lost carrier does to the addresses

	podNetworkDelay time.Duration // how long after a boot a machine gets its routes to other nodes' pods

	protocols protocols
	aggregate bool // BGP advertises an aggregate for all Services

	bonded       int    // the interfaces of the first n machines are bonds with copper ports
	withoutProxy int    // the first n machines have never run kube-proxy
	sourceRange  string // in the loadBalancerSourceRanges of all Services
	nodePorts    bool   // the Services have node ports, which work only with IPv4
	settings     string // more lines of the configuration

	drainOnCordon bool
	preferred     int              // the first n workers are preferred
	detection     config.Detection // the preset
	inspection    bool             // the switch drops ARP that names another MAC than its sender's

	// bareLinks: addresses are announced on two links without addresses, whose
	// names depend on the machine's vendor. Gossip has a third link.
	bareLinks bool

	// secondLink: addresses are announced on a link with an address. Gossip has another.
	secondLink bool
}

// protocols says how a cluster announces its addresses.
type protocols int

const (
	onlyLayer2 protocols = iota
	onlyBGP
	layer2AndBGP
)

// separateLink reports whether gossip uses a different interface than the clients.
func (l layout) separateLink() bool { return l.bareLinks || l.secondLink }

func drawLayout(r *rand.Rand) layout {
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	l := layout{
		seed: r.Uint64(), losing: [...]float64{0, 0, 0.01, 0.05}[r.IntN(4)], workers: 2 + r.IntN(5),
		majority: oneIn(3), noStandIns: oneIn(5), hash: oneIn(5), onlyUDP: oneIn(5), gateway: oneIn(2), drainOnCordon: oneIn(3),
	}
	l.ipv6 = l.seed%4 == 0
	switch r.IntN(4) {
	case 0:
		l.bareLinks = true
	case 1:
		l.secondLink = true
	}
	switch r.IntN(6) {
	case 0, 1:
		l.workers, l.controlPlanes = 2+r.IntN(2), 3
	case 2:
		l.workers, l.bystanders = 1+r.IntN(3), 2
	}
	l.drawOptions(rand.New(rand.NewPCG(l.seed, 2)))
	return l
}

// slowGossipNodes is a number of Nodes with which announcers choose the slow gossip.
const slowGossipNodes = 40

// drawOptions randomly sets the uncommon options. It uses a separate generator, so that adding an
// option does not change a seed's faults.
func (l *layout) drawOptions(r *rand.Rand) {
	if r.IntN(6) == 0 {
		l.preferred = 1 + r.IntN(2)
	}
	if r.IntN(4) == 0 {
		l.detection = [...]config.Detection{config.Rapid, config.Rapid, config.VM, config.VM, config.LAN, config.WAN}[r.IntN(6)]
	}
	if l.inspection = r.IntN(6) == 0 && !l.ipv6; l.inspection && (l.bareLinks || l.workers+l.controlPlanes < 3) {
		l.noStandIns = true // no third node could cancel a stand-in whose replies are dropped
	}
	if r.IntN(8) == 0 {
		l.bystanders = slowGossipNodes - l.workers - l.controlPlanes
	}
}

// drawHosts returns a random kind of host. Like drawOptions, it uses a separate generator.
func (l layout) drawHosts() hostModel {
	r := rand.New(rand.NewPCG(l.seed, 3))
	h := hostModel{manager: [...]networkDaemon{keepsAddresses, networkd, networkManager}[r.IntN(3)]}
	if h.manager != keepsAddresses && r.IntN(2) == 0 {
		h.addressDelay = slowDHCP
	}
	return h
}

const (
	edgeLabel      = "edge"
	preferredLabel = "preferred"
)

// document returns the configuration.
func (l layout) document() string {
	var membership, layer2 []string
	text := "apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools: [{name: lan, addresses: [" + l.pool() + "]}]\n"
	if l.majority {
		membership = append(membership, "quorum: majority")
	}
	if l.noStandIns {
		membership = append(membership, "standIn: 0s")
	}
	if l.noSettling {
		membership = append(membership, "settle: 0s")
	}
	if l.detection != "" {
		membership = append(membership, "detection: "+string(l.detection))
	}
	if l.hash {
		text += "placement: hash\n"
	}
	if l.drainOnCordon {
		text += "drainOnCordon: true\n"
	}
	if l.bareLinks {
		layer2 = append(layer2, "interfaces: ['en*']")
	}
	if l.preferred > 0 {
		layer2 = append(layer2, "prefer: "+preferredLabel)
	}
	advertisement := "name: lan"
	if l.protocols != onlyBGP {
		advertisement += ", layer2: {" + strings.Join(layer2, ", ") + "}"
	}
	if l.protocols != onlyLayer2 {
		text += fmt.Sprintf("bgp: {localASN: 64500, peers: [{name: tor, address: %s, asn: %d, families: [%s]}]}\n",
			gatewayAddress, routerASN, config.FamilyOf(l.lanAddress(0)))
		advertisement += ", bgp: " + l.routeSettings()
	}
	if l.bystanders+l.gossipers > 0 {
		advertisement += ", nodeSelector: " + edgeLabel
	}
	return text + l.settings + fmt.Sprintf("membership: {%s}\nadvertisements: [{%s}]\n", strings.Join(membership, ", "), advertisement)
}

// pool returns the addresses of the only pool.
func (l layout) pool() string {
	if l.aggregate {
		return "192.0.2.96/28"
	}
	return "192.0.2.100-192.0.2.199, '2001:db8::64-2001:db8::c7'"
}

// routeSettings returns the BGP settings of the advertisement.
func (l layout) routeSettings() string {
	if l.aggregate {
		return "{aggregationLength: 28}"
	}
	return "{}"
}

// lanAddress returns an address of the clients' LAN, in the family of the Services.
func (l layout) lanAddress(last byte) netip.Addr {
	if l.ipv6 {
		return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: last})
	}
	return netip.AddrFrom4([4]byte{192, 0, 2, last})
}

// prefixLength returns the prefix length of the machines' IPv4 subnets.
func (l layout) prefixLength() int {
	if l.workers+l.controlPlanes+l.bystanders+l.gossipers >= machinesPerBlock {
		return 16
	}
	return 24
}

// connect gives a machine its links.
func (l layout) connect(m *machine) {
	link := func(name string, index int, address netip.Addr) links.Link {
		out := links.Link{MTU: 1500, Link: plan.Link{Name: name, Index: index, MAC: m.mac(index), Up: true}}
		if m.number <= l.bonded {
			out.Silence = bondFailoverTime
		}
		if address.IsValid() {
			out.Default, out.Address, out.Addresses = address == m.address, address, []netip.Addr{address}
			out.Prefixes = []netip.Prefix{netip.PrefixFrom(address, l.prefixLength()).Masked()}
		}
		return out
	}
	switch number := m.address.As4()[3]; {
	case l.bareLinks:
		vendor := [...]string{"eno", "ens", "enp1s"}[min(number-1, 2)] // only the last name is shared by several machines
		m.links = []links.Link{link(vendor+"1", clientLAN, netip.Addr{}), link(vendor+"2", 3, netip.Addr{}), link("eth0", managementLAN, m.address)}
	case l.secondLink:
		m.lan, m.address = m.address, netip.AddrFrom4([4]byte{198, 51, 100, number})
		m.links = []links.Link{link("eth1", clientLAN, m.lan), link("eth0", managementLAN, m.address)}
	default:
		m.links = []links.Link{link("eth0", clientLAN, m.address)}
	}
	if lan := &m.links[0]; l.ipv6 && !l.bareLinks {
		own := l.lanAddress(m.address.As4()[3])
		lan.Addresses, lan.Prefixes = append(lan.Addresses, own), append(lan.Prefixes, netip.PrefixFrom(own, 64).Masked())
	}
	if l.gateway {
		m.links[0].Gateway = gatewayAddress
	}
}
