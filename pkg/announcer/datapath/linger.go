package datapath

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/tcx"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// The sets for lingering (connection draining). All except the first are filled by rules.
const (
	setRelayed = "relayed" // the keys of mapFirst: before Linux 6.5 a map cannot serve as a set
	setFlows   = "flows"   // client . port of the connections that this node relays
	setSent    = "sent"    // addresses for which a relayed packet has just left this node
	setBlocked = "blocked" // addresses for which a relayed packet could not leave
	setFlooded = "flooded" // addresses whose packets have exceeded flowRate
)

// relayedTTL is the highest TTL of a packet that another node has relayed. Packets from clients
// arrive with a higher TTL. No rule raises a TTL, and after decide.MaxChain nodes enough is left to
// reach a pod.
//
// A relayed packet cannot loop: the first node lowers its TTL to this value, and from then on it
// goes only to nodes whose name sorts later, even if the nodes' views differ. See decide.Entry.
const relayedTTL = tcx.RelayedTTL

// A stray ACK looks like a packet of a connection that has moved, and crosses all nodes of the
// relay chain. A node therefore starts relaying at most flowRate connections per second, after an
// initial burst. If a real connection is over the limit, its client retransmits.
const (
	flowRate        = 2000
	flowBurst       = 20000
	flowIdleTimeout = 30 * time.Second
)

const (
	sentTimeout     = 3 * time.Second // outlasts a pause of a virtual machine between two rules
	evidenceTimeout = time.Hour       // for setBlocked and setFlooded; the messages in resets mention it
)

// addLingering adds the rules for connection draining. They relay packets of TCP connections that
// are not in this node's conntrack table to other nodes that serve or used to serve the IP. Packets
// of known connections cause no set lookup.
func (r rules) addLingering(l *nft.Layout) {
	l.Declare(nft.Set{Name: setRelayed, Key: r.Address})
	relay := nft.All(r.ours(), nft.Meta(expr.MetaKeyIIFNAME), in(setLinks), r.addRelay(l))
	if r.host.cilium {
		r.addTaggedRelay(l, relay)
	}
	for _, bridge := range r.host.blindBridges[familyOf(r.Family)] {
		relay = nft.All(nft.Meta(expr.MetaKeyIIFNAME), nft.Differs(nft.LinkName(bridge)...), relay)
	}
	tcp, invalid := nft.Protocol(unix.IPPROTO_TCP), state(expr.CtStateBitINVALID)
	l.Add(beforeNAT(), state(expr.CtStateBitNEW), midStream(), lacksStatus(statusConfirmed), relay)
	if r.host.strictTCP {
		l.Add(beforeNAT(), invalid, midStream(), relay)
	} else { // other invalid packets may belong to a local connection, which another node would reset
		l.Add(beforeNAT(), invalid, tcp, nft.TCPFlags(nft.FIN|nft.RST), nft.Differs(0), relay)
	}
	l.Add(beforeNAT(), invalid, r.ICMPType(r.TooBig), relay) // path MTU discovery
	if r.host.strictPath && r.Size == 4 {
		r.addReversePathReset(l)
	}
	if r.host.cilium {
		r.addCiliumMarkRemoval(l)
	}
}

// addTaggedRelay adds the rule that relays the packets that the tcx program has tagged, also if they are
// untracked or arrive on a filtering bridge.
//
// Beside kube-proxy, an idle connection of this node may lack a note. Its packets are established, or
// rarely invalid, and another node would reset them.
func (r rules) addTaggedRelay(l *nft.Layout, relay nft.Expr) {
	unknown := expr.CtStateBitNEW | expr.CtStateBitUNTRACKED
	if r.want.CiliumReplacesKubeProxy {
		unknown |= expr.CtStateBitINVALID
	}
	l.Add(beforeNAT(), hasPriority(tcx.RelayTag), clearPriority(), state(unknown), relay)
}

// relayedCopy returns an expression that matches the copy of a packet that this node is relaying.
func (r rules) relayedCopy() nft.Expr {
	relayed := nft.All(nft.Load(nft.Network, r.TTL, 1), nft.AtMost(relayedTTL)) // excludes retried SYNs
	return nft.All(state(expr.CtStateBitUNTRACKED), relayed, r.ours())
}

// addCiliumMarkRemoval adds a rule that keeps Cilium from taking relayed packets for the host's own.
//
// A copy passes through the output hook, where Cilium marks it as the host's. Cilium 1.20 reserves a NAT
// port for each connection with that mark. If two CPUs send the first packets at once, the second finds
// the client's port taken and chooses another, which then applies to all later packets.
func (r rules) addCiliumMarkRemoval(l *nft.Layout) {
	fromHost := mark{value: 0xc00, mask: 0xf00} // MARK_MAGIC_HOST in Cilium's source
	l.Add(beforeSending(), r.relayedCopy(), fromHost.clearFromPacket())
}

// addRelay adds the chain that relays a packet to the next node that may have its connection, and
// returns a jump to that chain. dup decrements the TTL. If no node is left, a node that serves the
// IP processes the packet normally. Any other node resets the connection, because its kube-proxy
// may drop the packet.
func (r rules) addRelay(l *nft.Layout) nft.Expr {
	relay, ttl := nft.Chain{Name: "relay"}, nft.Load(nft.Network, r.TTL, 1)
	relayed, dropIfSent := nft.All(r.destination(), in(setRelayed)), r.addSentCheck(l)
	passTo := func(nodes string) nft.Expr {
		return nft.All(r.destination(), mapped(nodes), nft.Expr{&expr.Dup{RegAddr: nft.Register}}, dropIfSent)
	}
	l.Add(relay, relayed, r.addFlowLimit(l))
	l.Add(relay, ttl, nft.AtMost(relayedTTL), ttl, nft.Exceeds(1), passTo(mapNext))
	l.Add(relay, ttl, nft.AtMost(relayedTTL), state(expr.CtStateBitNEW), r.destination(), notIn(setServed), nft.Protocol(unix.IPPROTO_TCP), nft.Reset())
	l.Add(relay, ttl, nft.Exceeds(relayedTTL), relayed,
		nft.Value(relayedTTL), nft.Store(nft.Network, r.TTL, 1, nft.Checksums{At: r.Checksum}), passTo(mapFirst))
	return nft.Jump(relay.Name)
}

// addFlowLimit adds the chain that limits newly relayed connections to flowRate per second, and
// drops the excess. It returns a jump to that chain.
func (r rules) addFlowLimit(l *nft.Layout) nft.Expr {
	l.Declare(nft.Set{Name: setFlows, Key: nftables.MustConcatSetType(r.Address, nftables.TypeInetService), Dynamic: flowIdleTimeout},
		nft.Set{Name: setFlooded, Key: r.Address, Dynamic: evidenceTimeout})
	flow := r.sourcePort()
	over := nft.Expr{&expr.Limit{Type: expr.LimitTypePkts, Over: true, Rate: flowRate, Unit: expr.LimitTimeSecond, Burst: flowBurst}}
	c := nft.Chain{Name: "limit-flows"}
	l.Add(c, flow, notIn(setFlows), over, r.destination(), remember(setFlooded), nft.Drop())
	l.Add(c, flow, remember(setFlows))
	return nft.Jump(c.Name)
}

// addSentCheck adds the chain that drops the original of a relayed packet if its copy has left the
// node, and returns a jump to that chain.
//
// The copy passes untracked through the host's output rules before dup returns. If a firewall drops
// it there, the original continues, so its connection is reset instead of hanging.
func (r rules) addSentCheck(l *nft.Layout) nft.Expr {
	l.Declare(nft.Set{Name: setSent, Key: r.Address, Dynamic: sentTimeout}, nft.Set{Name: setBlocked, Key: r.Address, Dynamic: evidenceTimeout})
	l.Add(beforeSending(), r.relayedCopy(), r.destination(), remember(setSent))
	c := nft.Chain{Name: "drop-if-sent"}
	l.Add(c, r.destination(), in(setSent), nft.Drop())
	l.Add(c, r.destination(), remember(setBlocked))
	return nft.Jump(c.Name)
}

// addReversePathReset adds a rule that resets a draining connection on this node if strict
// rp_filter is about to drop a packet that another node has relayed for it.
func (r rules) addReversePathReset(l *nft.Layout) {
	noRouteBack := nft.All(nft.Expr{&expr.Fib{Register: nft.Register, FlagSADDR: true, FlagIIF: true, FlagMARK: r.host.sourceMarks, ResultOIF: true}},
		nft.Equals(nft.Native(0)...))
	l.Add(beforeNAT(), nft.Load(nft.Network, r.TTL, 1), nft.AtMost(relayedTTL), arrivesOn(r.want.RelayLink), state(expr.CtStateBitESTABLISHED),
		r.ours(), noRouteBack, nft.Protocol(unix.IPPROTO_TCP), nft.Reset())
}

// resets returns the reasons, each with a remedy, why some draining connections end early on this
// node.
func (k *Kernel) resets() (causes []debugapi.ResetCause) {
	lingers := slices.ContainsFunc(k.tables(), func(t *table) bool { return t.layout.Has(setRelayed) })
	if lingers && k.host.strictPath && k.want.ClientLink != "" {
		causes = append(causes, debugapi.ResetCause{
			Cause:  fmt.Sprintf("rp_filter is 1 on %s, where other nodes pass packets on, so IPv4 clients behind %s are reset", k.want.RelayLink, k.want.ClientLink),
			Remedy: fmt.Sprintf("set net/ipv4/conf/%s/rp_filter to 2", k.want.RelayLink),
		})
	}
	if lingers {
		causes = append(causes, k.bridgeResets()...)
	}
	for _, family := range k.want.Unrelayable {
		causes = append(causes, debugapi.ResetCause{
			Cause:  fmt.Sprintf("the nodes that take over cannot relay %[1]s packets to this Node, which has no %[1]s address in their Ethernet subnets", family),
			Remedy: fmt.Sprintf("give the Nodes %s addresses in one such subnet (the kubelet's --node-ip), or accept the resets with linger: 0s", family),
		})
	}
	if k.hasElements(setBlocked) {
		// firewalld drops untracked packets while it reloads, which looks the same as a missing rule.
		causes = append(causes, debugapi.ResetCause{
			Cause:  "within the last hour the host's firewall dropped packets that this node passed on",
			Remedy: `accept "ct state untracked" in its output rules, unless firewalld was only reloading; see docs/datapath.md#connection-draining`,
		})
	}
	if k.hasElements(setFlooded) {
		causes = append(causes, debugapi.ResetCause{
			Cause:  fmt.Sprintf("within the last hour packets arrived for more than %d unknown connections a second, and the excess was dropped", flowRate),
			Remedy: "look for a flood of ACKs",
		})
	}
	return causes
}

// hasElements reports whether the named nftables set is non-empty in any address family. A set that
// cannot be read counts as empty.
func (k *Kernel) hasElements(set string) bool {
	return slices.ContainsFunc(k.tables(), func(t *table) bool {
		if !t.layout.Has(set) {
			return false
		}
		contents, err := t.Read(set)
		return err == nil && len(contents) > 0
	})
}
