package datapath

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/nft"
)

// The sets. The next process reads some of them, so their names and types must stay.
const (
	setAddresses = "addresses" // all that are announced, or linger
	setPorts     = "ports"     // address . protocol . port
	setLinks     = "links"     // see decide.Table
	setServed    = "served"    // by this node
	mapFirst     = "first"     // address : node; see decide.Entry
	mapNext      = "next"      // the same
	setFormer    = "former"    // address . node, until it ends to linger; no rule reads it
	mapPings     = "pings"     // see pingKey : address
	mapEgress    = "egress"    // pod : address
	setLeaving   = "leaving"   // the same pods: before Linux 6.5 a map cannot serve as a set
	setCluster   = "cluster"   // see decide.Table
)

// Priorities of the base chains. conntrack has -200, and kube-proxy translates
// destinations at -100. It and CNIs translate sources at 100.
const (
	beforeConntrack = -350
	beforeNAT       = -150
	afterNAT        = -90
	beforeSourceNAT = 90
)

// relayedTTL tells a packet that a node has passed on from a client's, which comes with
// more. No rule raises a TTL, and after decide.MaxChain nodes enough is left to reach a pod.
const relayedTTL = 24

// Bits of a connection's status.
const statusConfirmed, statusDNAT = 1 << 3, 1 << 5

// rules makes the table of one family.
type rules struct {
	nft.Family
	want *decide.Table
}

// layout returns no table for a family without addresses.
//
// A packet of a known connection meets no lookup. The first one meets one, in addresses.
func (r rules) layout() nft.Layout {
	if !slices.ContainsFunc(r.want.Entries, func(e decide.Entry) bool { return r.Has(e.Address) }) {
		return nft.Layout{}
	}
	ours := nft.All(r.destination(), in(setAddresses))
	fromOutside := nft.All(nft.Meta(expr.MetaKeyIIFNAME), in(setLinks))
	tcp, isNew, invalid := nft.Protocol(unix.IPPROTO_TCP), state(expr.CtStateBitNEW), state(expr.CtStateBitINVALID)
	relay, ping, requests := r.relay(), r.ping(), r.requests()

	// Other invalid packets stay: they may be of a connection here, which another node would reset.
	before := nft.Chain{Name: "before-nat", Hook: nft.Filter(unix.NF_INET_PRE_ROUTING, beforeNAT)}
	before.Add(isNew, tcp, nft.TCPFlags(nft.SYN), nft.Equals(0), lacksStatus(statusConfirmed), ours, fromOutside, nft.Jump(relay.Name))
	before.Add(invalid, tcp, nft.TCPFlags(nft.FIN|nft.RST), nft.Differs(0), ours, fromOutside, nft.Jump(relay.Name))
	before.Add(invalid, r.ICMPType(r.TooBig), ours, fromOutside, nft.Jump(relay.Name)) // path MTU discovery

	after := nft.Chain{Name: "after-nat", Hook: nft.Filter(unix.NF_INET_PRE_ROUTING, afterNAT)}
	after.Add(isNew, ours, nft.Jump(requests.Name))
	after.Add(state(expr.CtStateBitESTABLISHED), r.ICMPType(r.EchoRequest), ours, nft.Jump(ping.Name))

	output := nft.Chain{Name: "output", Hook: &nft.Hook{Type: nftables.ChainTypeRoute, Number: unix.NF_INET_LOCAL_OUT, Priority: afterNAT}}
	output.Add(r.ICMPType(r.EchoRequest), ours, nft.Jump(ping.Name))

	l := nft.Layout{Sets: r.sets(), Chains: []nft.Chain{relay, ping, requests}}
	r.addGateways(&l, &before, &after, &output)
	l.Chains = append(l.Chains, before, after, output, r.pong())
	if r.want.AllowsEgress {
		l.Chains = append(l.Chains, r.egress())
	}
	return l
}

func (r rules) sets() []nft.Set {
	a := r.Address
	return []nft.Set{
		{Name: setAddresses, Key: a},
		{Name: setPorts, Key: nftables.MustConcatSetType(a, nftables.TypeInetProto, nftables.TypeInetService)},
		{Name: setLinks, Key: nftables.TypeIFName},
		{Name: setServed, Key: a},
		{Name: mapFirst, Key: a, Value: a},
		{Name: mapNext, Key: a, Value: a},
		{Name: setFormer, Key: nftables.MustConcatSetType(a, a)},
		{Name: mapPings, Key: nftables.TypeClassID, Value: a, Dynamic: time.Second},
		{Name: mapEgress, Key: a, Value: a},
		{Name: setLeaving, Key: a},
		{Name: setCluster, Key: a},
	}
}

// relay passes on a packet of a connection that this node does not know. dup takes one
// from its TTL. At the end of the chain a node that serves treats the packet as it would
// without the table. Any other resets it, because its kube-proxy may drop it.
func (r rules) relay() nft.Chain {
	ttl := nft.Load(nft.Network, r.TTL, 1)
	passTo := func(nodes string) nft.Expr {
		return nft.All(r.destination(), mapped(nodes), nft.Expr{&expr.Dup{RegAddr: nft.Register}}, nft.Drop())
	}
	c := nft.Chain{Name: "relay"}
	c.Add(ttl, nft.AtMost(relayedTTL), ttl, nft.Exceeds(1), passTo(mapNext))
	c.Add(ttl, nft.AtMost(relayedTTL), state(expr.CtStateBitNEW), r.destination(), notIn(setServed), nft.Protocol(unix.IPPROTO_TCP), nft.Reset())
	c.Add(ttl, nft.Exceeds(relayedTTL), nft.Value(relayedTTL), nft.Store(nft.Network, r.TTL, 1, nft.Checksums{At: r.Checksum}), passTo(mapFirst))
	return c
}

// requests gets what no NAT has taken. A declared port goes on: IPVS and transparent
// proxies take it later. So does any port of a local address: IPVS may have it for a Service
// that is not ours, and the kernel refuses the others. Only the node that a client has
// reached refuses, because a pod may mean a foreign host that has the address too.
func (r rules) requests() nft.Chain {
	c := nft.Chain{Name: "requests"}
	c.Add(r.ICMPType(r.EchoRequest), nft.Jump("ping"))
	c.Add(r.destination(), nft.Expr{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: r.behindAddress()},
		&expr.Payload{DestRegister: r.behindAddress() + 1, Base: nft.Transport, Offset: 2, Len: 2},
	}, in(setPorts), nft.Accept())
	c.Add(nft.ToLocal(), nft.Accept())
	c.Add(nft.Meta(expr.MetaKeyIIFNAME), notIn(setLinks), nft.Accept())
	c.Add(nft.Protocol(unix.IPPROTO_TCP), nft.Reset())
	c.Add(nft.Unreachable(r.PortUnreachable))
	return c
}

// ping readdresses an echo request to the node, so that the host's firewall judges it.
// That must not be NAT, because firewalld accepts whatever conntrack has translated.
func (r rules) ping() nft.Chain {
	c := nft.Chain{Name: "ping"}
	if i := slices.IndexFunc(r.want.Own, r.Has); i >= 0 {
		c.Add(r.pingKey(r.Source), r.changePings(unix.NFT_DYNSET_OP_UPDATE, r.Destination), clearPriority(),
			nft.Value(r.want.Own[i].AsSlice()...), r.storeAddress(r.Destination), nft.Accept())
	}
	return c
}

// pong gives the kernel's reply the address that was asked for.
func (r rules) pong() nft.Chain {
	const opDelete = 2 // NFT_DYNSET_OP_DELETE
	c := nft.Chain{Name: "pong", Hook: nft.Filter(unix.NF_INET_LOCAL_OUT, beforeConntrack)}
	c.Add(r.ICMPType(r.EchoReply), r.pingKey(r.Destination), mapped(mapPings), r.storeAddress(r.Source),
		nft.Meta(expr.MetaKeyPRIORITY), r.changePings(opDelete, r.Source))
	c.Add(r.ICMPType(r.EchoReply), clearPriority())
	return c
}

// pingKey loads the key of an echo message: a hash of its client, identifier and sequence
// number. It passes through the packet's priority, because nft 1.0 could load no saved
// ruleset that has those three as a key.
func (r rules) pingKey(client uint32) nft.Expr {
	hash := &expr.Hash{Type: expr.HashTypeJenkins, SourceRegister: nft.Register, DestRegister: nft.Register, Length: uint32(r.Size + 4), Modulus: 1<<31 - 1, Seed: 1}
	return nft.All(nft.Load(nft.Transport, 4, 4), nft.SetMeta(expr.MetaKeyPRIORITY),
		nft.Load(nft.Network, client, r.Size), nft.Expr{&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: r.behindAddress()}, hash},
		nft.SetMeta(expr.MetaKeyPRIORITY), nft.Meta(expr.MetaKeyPRIORITY))
}

func clearPriority() nft.Expr {
	return nft.All(nft.Value(nft.Native(0)...), nft.SetMeta(expr.MetaKeyPRIORITY))
}

// changePings adds or deletes the key that is loaded, with an address of the packet.
func (r rules) changePings(operation, address uint32) nft.Expr {
	return nft.Expr{
		&expr.Payload{DestRegister: unix.NFT_REG_2, Base: nft.Network, Offset: address, Len: uint32(r.Size)},
		&expr.Dynset{SetName: mapPings, Operation: operation, SrcRegKey: nft.Register, SrcRegData: unix.NFT_REG_2},
	}
}

// egress translates what leaves by a real link, and not by way of a node. That needs no
// list of the cluster's networks: overlays have links of their own.
func (r rules) egress() nft.Chain {
	nextHop := &expr.Rt{Register: nft.Register, Key: expr.RtNexthop6}
	if r.Size == 4 {
		nextHop.Key = expr.RtNexthop4
	}
	leaving := nft.All(r.leavesCluster(), nft.Meta(expr.MetaKeyOIFNAME), in(setLinks), nft.Expr{nextHop}, notIn(setCluster))
	c := nft.Chain{Name: "egress", Hook: &nft.Hook{Type: nftables.ChainTypeNAT, Number: unix.NF_INET_POST_ROUTING, Priority: beforeSourceNAT}}
	c.Add(lacksStatus(statusDNAT), r.source(), in(setLeaving), leaving, r.source(), mapped(mapEgress),
		nft.Expr{&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(r.Table), RegAddrMin: nft.Register}})
	return c
}

// leavesCluster matches the destinations that egress is for.
func (r rules) leavesCluster() nft.Expr {
	e := nft.All(r.destination(), notIn(setCluster))
	for _, span := range r.want.EgressExcept {
		if r.Has(span.From()) {
			outside := &expr.Range{Op: expr.CmpOpNeq, Register: nft.Register, FromData: span.From().AsSlice(), ToData: span.To().AsSlice()}
			e = nft.All(e, r.destination(), nft.Expr{outside})
		}
	}
	return e
}

func (r rules) source() nft.Expr      { return nft.Load(nft.Network, r.Source, r.Size) }
func (r rules) destination() nft.Expr { return nft.Load(nft.Network, r.Destination, r.Size) }

func (r rules) storeAddress(offset uint32) nft.Expr {
	return nft.Store(nft.Network, offset, r.Size, nft.Checksums{At: r.Checksum, Pseudo: r.ICMP == unix.IPPROTO_ICMPV6})
}

// behindAddress is the register for the second part of a key that begins with an address.
func (r rules) behindAddress() uint32 { return unix.NFT_REG32_00 + uint32(r.Size/4) }

func families() []nft.Family {
	return []nft.Family{nft.FamilyOf(netip.IPv4Unspecified()), nft.FamilyOf(netip.IPv6Unspecified())}
}

func in(set string) nft.Expr {
	return nft.Expr{&expr.Lookup{SourceRegister: nft.Register, SetName: set}}
}

func notIn(set string) nft.Expr {
	return nft.Expr{&expr.Lookup{SourceRegister: nft.Register, SetName: set, Invert: true}}
}

// mapped loads what a map has for the key that is loaded, and ends the rule if it has nothing.
func mapped(name string) nft.Expr {
	return nft.Expr{&expr.Lookup{SourceRegister: nft.Register, SetName: name, DestRegister: nft.Register, IsDestRegSet: true}}
}

func connection(key expr.CtKey) nft.Expr { return nft.Expr{&expr.Ct{Key: key, Register: nft.Register}} }

func masked(mask uint32) nft.Expr { return nft.Bits(nft.Native(mask), nft.Native(0)) }

func state(bit uint32) nft.Expr {
	return nft.All(connection(expr.CtKeySTATE), masked(bit), nft.Differs(nft.Native(0)...))
}

func lacksStatus(bit uint32) nft.Expr {
	return nft.All(connection(expr.CtKeySTATUS), masked(bit), nft.Equals(nft.Native(0)...))
}
