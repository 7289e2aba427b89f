package datapath

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/nft"
)

// A routing rule by source address cannot select a gateway, because kube-proxy gives a
// reply its source only after routing. So a connection gets a mark, and hands it to its
// packets.

// marks are the values that select one gateway.
type marks struct {
	mask    uint32
	replies uint32 // of a connection that came by its link
	egress  uint32 // of one that a pod makes with an address of its advertisement
}

func marksOf(want *decide.Table, number int) marks {
	mask := uint32(1)<<bits.Len(uint(2*want.Numbers+1)) - 1
	return marks{mask << want.MarkBit, uint32(2*number) << want.MarkBit, uint32(2*number+1) << want.MarkBit}
}

// The sets of one gateway: the addresses of its advertisement, and their pods with egress.
func setVia(number int) string     { return fmt.Sprint("via-", number) }
func setPodsVia(number int) string { return fmt.Sprint("pods-via-", number) }

// addGateways adds what marks connections and packets to a layout and its base chains.
func (r rules) addGateways(l *nft.Layout, before, after, output *nft.Chain) {
	const original, reply = 0, 1
	isNew := state(expr.CtStateBitNEW)
	route := nft.Chain{Name: "route"}
	for _, g := range r.want.Gateways {
		if !r.Has(g.Address) {
			continue
		}
		m := marksOf(r.want, g.Number)
		l.Sets = append(l.Sets, nft.Set{Name: setVia(g.Number), Key: r.Address}, nft.Set{Name: setPodsVia(g.Number), Key: r.Address})
		before.Add(isNew, nft.Meta(expr.MetaKeyIIFNAME), nft.Equals(nft.LinkName(g.Link.Name)...),
			r.destination(), in(setVia(g.Number)), m.markConnection(m.replies))
		route.Add(m.handOn(reply, m.replies))
		output.Add(r.ICMPType(r.Unreachable), m.has(m.replies), lacksStatus(statusDNAT), r.refuseAsAddress())
		if r.want.AllowsEgress {
			for _, link := range r.want.DefaultLinks { // an overlay would hand the mark to its own packets
				byLink := nft.All(nft.Expr{&expr.Fib{Register: nft.Register, FlagDADDR: true, ResultOIFNAME: true}}, nft.Equals(nft.LinkName(link)...))
				after.Add(isNew, lacksStatus(statusDNAT), r.source(), in(setPodsVia(g.Number)), r.leavesCluster(), byLink, m.markConnection(m.egress))
			}
			route.Add(m.handOn(original, m.egress))
		}
	}
	if len(route.Rules) == 0 {
		return
	}
	l.Chains = append(l.Chains, route)
	for _, c := range []*nft.Chain{after, output} {
		c.Add(connection(expr.CtKeyMARK), masked(marksOf(r.want, 0).mask), nft.Differs(nft.Native(0)...), nft.Jump(route.Name))
	}
}

// refuseAsAddress gives an ICMP error the source that the packet in it was for. The kernel
// takes an address of the node, which the gateway may not expect on its link.
func (r rules) refuseAsAddress() nft.Expr {
	const quote = 8
	return nft.All(nft.Load(nft.Transport, quote+r.Destination, r.Size), r.storeAddress(r.Source))
}

// has matches the mark of a connection.
func (m marks) has(value uint32) nft.Expr {
	return nft.All(connection(expr.CtKeyMARK), masked(m.mask), nft.Equals(nft.Native(value)...))
}

// with changes our bits of the mark that is loaded.
func (m marks) with(value uint32) nft.Expr { return nft.Bits(nft.Native(^m.mask), nft.Native(value)) }

func (m marks) markConnection(value uint32) nft.Expr {
	return nft.All(connection(expr.CtKeyMARK), m.with(value), nft.Expr{&expr.Ct{Key: expr.CtKeyMARK, Register: nft.Register, SourceRegister: true}})
}

// handOn gives the mark of a connection to its packets in one direction.
func (m marks) handOn(direction byte, value uint32) nft.Expr {
	return nft.All(connection(expr.CtKeyDIRECTION), nft.Equals(direction), m.has(value), nft.Meta(expr.MetaKeyMARK), m.with(value), nft.SetMeta(expr.MetaKeyMARK))
}

// arpTable makes the kernel ask for a gateway without a sender (RFC 5227), on links that
// have no address. It would name that of another link, which a router that checks sources
// ignores.
func arpTable(want *decide.Table) (nft.Layout, nft.Elements) {
	const setGateways = "gateways"
	c, elements := nft.Chain{Name: "output", Hook: nft.Filter(nft.ARPOutput, 0)}, nft.Elements{}
	for _, g := range slices.DeleteFunc(slices.Clone(want.Gateways), func(g decide.Gateway) bool { return !g.Unnumbered || !g.Address.Is4() }) {
		c.Add(nft.Meta(expr.MetaKeyOIFNAME), nft.Equals(nft.LinkName(g.Link.Name)...), nft.Field(nft.Network, nft.ARPOperation, 0, nft.ARPRequest),
			nft.Load(nft.Network, nft.ARPTarget, 4), in(setGateways), nft.Value(0, 0, 0, 0), nft.Store(nft.Network, nft.ARPSender, 4, nft.Checksums{}))
		elements.Add(setGateways, g.Address.AsSlice(), nil, lapse+want.Hold)
	}
	if len(c.Rules) == 0 {
		return nft.Layout{}, nil
	}
	return nft.Layout{Sets: []nft.Set{{Name: setGateways, Key: nftables.TypeIPAddr}}, Chains: []nft.Chain{c}}, elements
}
