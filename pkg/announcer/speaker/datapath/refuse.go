package datapath

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
)

const (
	setPorts = "ports" // address . protocol . port
	setOwned = "owned" // the addresses that this node owns in layer 2 mode
)

// addClosedPorts refuses what no NAT has taken. A declared port goes on: IPVS and transparent
// proxies take it later. So does any port of a local address: IPVS may have it for a Service
// that is not ours, and the kernel refuses the others. Only the node that a client has
// reached refuses, because a pod may mean a foreign host that has the address too.
func (r rules) addClosedPorts(l *nft.Layout) {
	l.Declare(r.portSet(setPorts))
	c := nft.Chain{Name: "requests"}
	l.Add(afterNAT(), state(expr.CtStateBitNEW), r.ours(), nft.Jump(c.Name))
	l.Add(c, r.destinationPort(), in(setPorts), nft.Return())
	l.Add(c, nft.ToLocal(), nft.Return())
	l.Add(c, nft.Meta(expr.MetaKeyIIFNAME), notIn(setLinks), nft.Return())
	l.Add(c, nft.Protocol(unix.IPPROTO_TCP), nft.Reset())
	l.Add(c, nft.Unreachable(r.PortUnreachable))
	r.addUntranslatedReset(l)
}

// addUntranslatedReset resets a connection that the service proxy has left alone. kube-proxy gives
// a packet of an unknown connection to some pod, which resets it. Calico's eBPF mode translates only
// after a SYN, so a client would hang after a failover.
//
// The owner is about to send such a packet back to the network, where no other node has the
// address. No working connection matches: lingering has taken its packets before routing, IPVS
// takes them in the input hook, and a proxy that translates later is behind no link of setLinks.
// Invalid packets are spared, because NAT also skips those of a connection that works.
func (r rules) addUntranslatedReset(l *nft.Layout) {
	l.Declare(nft.Set{Name: setOwned, Key: r.Address})
	backToNetwork := nft.All(nft.Meta(expr.MetaKeyIIFNAME), in(setLinks), nft.Meta(expr.MetaKeyOIFNAME), in(setLinks))
	l.Add(forward(), state(expr.CtStateBitNEW), midStream(), r.destination(), in(setOwned), backToNetwork, nft.Reset())
}
