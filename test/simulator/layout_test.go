package simulator

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// layout describes a cluster. The zero value of a field is the product's default.
type layout struct {
	workers       int // run an announcer, and are selected
	controlPlanes int // run an announcer, and have kubeadm's labels
	bystanders    int // are not selected, and run no announcer

	majority   bool // membership.quorum
	noStandIns bool
	hash       bool // no homes
	noSettling bool
	onlyUDP    bool // no Service has a TCP port
	gateway    bool // the clients' LAN has one

	drainOnCordon bool

	// bareLinks: addresses are announced on two links without addresses, whose
	// names depend on the machine's vendor. Gossip has a third link.
	bareLinks bool
}

func drawLayout(r *rand.Rand) layout {
	l := layout{workers: 2 + r.IntN(5), majority: r.IntN(2) == 0, noStandIns: r.IntN(5) == 0, hash: r.IntN(5) == 0, bareLinks: r.IntN(4) == 0}
	switch r.IntN(6) {
	case 0, 1:
		l.workers, l.controlPlanes = 2+r.IntN(2), 3
	case 2:
		l.workers, l.bystanders = 1+r.IntN(3), 2
	}
	return l
}

const edgeLabel = "edge"

// document returns the configuration.
func (l layout) document() string {
	var membership []string
	text := "apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools: [{name: lan, addresses: [192.0.2.100-192.0.2.199]}]\n"
	if l.majority {
		membership = append(membership, "quorum: majority")
	}
	if l.noStandIns {
		membership = append(membership, "standIn: 0s")
	}
	if l.noSettling {
		membership = append(membership, "settle: 0s")
	}
	if l.hash {
		text += "placement: hash\n"
	}
	if l.drainOnCordon {
		text += "drainOnCordon: true\n"
	}
	advertisement := "name: lan, layer2: {}"
	if l.bareLinks {
		advertisement = "name: lan, layer2: {interfaces: ['en*']}"
	}
	if l.bystanders > 0 {
		advertisement += ", nodeSelector: " + edgeLabel
	}
	return text + fmt.Sprintf("membership: {%s}\nadvertisements: [{%s}]\n", strings.Join(membership, ", "), advertisement)
}

// linksOf returns the links of a machine.
func (l layout) linksOf(m *machine) []links.Link {
	link := func(name string, index int) links.Link {
		return links.Link{MTU: 1500, Link: plan.Link{Name: name, Index: index, MAC: m.mac(index), Up: true}}
	}
	first := link("eth0", clientLAN)
	var bare []links.Link
	if l.bareLinks {
		vendor := [...]string{"eno", "ens", "enp1s"}[min(m.address.As4()[3]-1, 2)] // only the last kind has twins
		first, bare = link("eth0", 4), []links.Link{link(vendor+"1", clientLAN), link(vendor+"2", 3)}
	}
	first.Default, first.Address, first.Addresses = true, m.address, []netip.Addr{m.address}
	first.Prefixes = []netip.Prefix{netip.PrefixFrom(m.address, 24).Masked()}
	all := append(bare, first)
	if l.gateway {
		all[0].Gateway = gatewayAddress
	}
	return all
}
