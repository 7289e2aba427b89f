package frr

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Comments by which a file declares what none of its peers needs. The FRR sidecar shares the node's
// network with the CNI, which may need port 179 itself, so it takes only what a peer needs.
//
// reload.py reads the comments, so changing one is an API change. They are not settings, because the
// port is a command-line option, and only some releases of FRR can turn the advertisements off.
const (
	noPort           = "! no peer needs port 179"
	noAdvertisements = "! no peer needs router advertisements"
)

// NeedsPort reports whether FRR must listen on port 179 for the session with p. FRR 8.4 does not
// connect to a link-local address. An unnumbered router connects as soon as it has found the node.
func NeedsPort(p config.Peer) bool { return p.Passive || NeedsAdvertisements(p) }

// NeedsAdvertisements reports whether p is unnumbered or has an IPv6 link-local address. Such a
// router may depend on IPv6 router advertisements to learn the node's address and MAC.
func NeedsAdvertisements(p config.Peer) bool { return p.Interface != "" || p.Address.Zone() != "" }

// ExtendedNextHop reports whether the session with p carries IPv4 routes to an IPv6 address (RFC
// 8950). By default, FRR then sends router advertisements on the interface that leads to p.
func ExtendedNextHop(p config.Peer) bool {
	return p.Address.Is6() && slices.Contains(p.Families, config.IPv4)
}

// needs writes the comments that declare what no peer needs.
func (w *writer) needs(in Input) {
	peers := slices.Clone(in.Planned)
	for _, p := range in.Peerings {
		peers = append(peers, p.Peer)
	}
	if !slices.ContainsFunc(peers, NeedsPort) {
		w.line(0, noPort)
	}
	if !slices.ContainsFunc(peers, NeedsAdvertisements) {
		w.line(0, noAdvertisements)
	}
}
