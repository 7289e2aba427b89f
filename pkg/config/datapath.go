package config

import (
	"net/netip"
	"time"

	"go4.org/netipx"
)

// defaultLinger matches the connection draining timeout of cloud load balancers.
const defaultLinger = 5 * time.Minute

// MaxGateways is the maximum number of advertisements with gateways. Each needs two values of an
// 8-bit field in the packet mark.
const MaxGateways = 127

// KubeVIPEgress is kube-vip's equivalent of AnnotationEgress.
const KubeVIPEgress = "kube-vip.io/egress"

// Datapath contains the settings of the announcer's nftables rules that are not specific to a pool
// or advertisement.
type Datapath struct {
	MarkBit      int              // the lowest bit of the marks that select a gateway
	EgressExcept []netipx.IPRange // destinations exempt from egress SNAT; disjoint, ascending

	// EgressInterfaces are names or globs of additional interfaces for egress SNAT. It always
	// applies on the interfaces of the Service IP and of the default route.
	EgressInterfaces []string `json:",omitempty"`

	AvoidDeadNodes bool // new connections avoid the pods of a dead node
}

// Gateway is the router through which a layer 2 advertisement's replies are sent.
type Gateway struct {
	Address netip.Addr
	Subnet  netip.Prefix // directly reachable; if invalid, only the interface's own subnets are
}

type datapathDoc struct {
	markBit          int
	egressExcept     itemList
	egressInterfaces []string
	avoidDeadNodes   bool
}

func defaultDatapath() datapathDoc { return datapathDoc{avoidDeadNodes: true} }

var datapathShape = object(
	"a mapping", "{markBit: 4}", defaultDatapath,
	field("markBit", integer(0, 24, "4"), func(d *datapathDoc) *int { return &d.markBit },
		"The lowest bit of the packet and conntrack marks used for `gateways`. One advertisement needs 2 bits, three need 3, and 127 need 8. If all these bits are below 0x1000, packets are also marked with 0x1000."),
	field("egressExcept", addresses("[10.244.0.0/16]", listRules{maxItems: 16}), func(d *datapathDoc) *itemList { return &d.egressExcept },
		"Destinations that are exempt from egress SNAT, such as pod networks behind a router."),
	field("egressInterfaces", list("a list of interface names or globs", `["eth2", "vlan*"]`, interfacePattern(),
		listRules{empty: "remove the key to use only the interfaces of the address and of the default route", distinct: true}),
		func(d *datapathDoc) *[]string { return &d.egressInterfaces },
		"Additional interfaces for egress SNAT. It always applies on the interfaces of the Service IP and of the default route."),
	field("avoidDeadNodes", boolean(), func(d *datapathDoc) *bool { return &d.avoidDeadNodes },
		"Keep new connections away from [the pods of a dead node](failover.md#the-table-avoids-dead-nodes), and reset established ones after 10 to 15 s."),
)

func gateways() shape[[]Gateway] {
	written := text("the address of a router", "192.0.2.1", func(s string) string {
		_, problem := parseGateway(s)
		return problem
	}, map[string]any{"pattern": `^[0-9A-Fa-f.:]+(/[0-9]+)?$`})
	one := shape[Gateway]{
		spec:  written.spec,
		plain: func(g Gateway) any { return g.Address.String() },
		read: func(d *decoder, n node) (Gateway, bool) {
			s, _ := written.read(d, n)
			g, problem := parseGateway(s)
			return g, problem == ""
		},
	}
	return list("a list of routers", `[192.0.2.1, "2001:db8::1"]`, one, listRules{empty: "remove the key to reply by the node's routes", maxItems: 2})
}

// parseGateway parses a router address with an optional prefix length. problem explains why s is
// invalid, and is empty on success.
func parseGateway(s string) (g Gateway, problem string) {
	if prefix, err := netip.ParsePrefix(s); err == nil {
		g = Gateway{prefix.Addr(), prefix.Masked()}
	} else if g.Address, err = netip.ParseAddr(s); err != nil {
		return Gateway{}, "is not an address: write it like 192.0.2.1 or 192.0.2.1/24"
	}
	a := g.Address
	if a.Zone() != "" || a.Is4In6() || !a.IsGlobalUnicast() && !a.IsLinkLocalUnicast() {
		return Gateway{}, "cannot be a router: write a unicast address without a zone"
	}
	return g, ""
}

// datapath builds the datapath section from doc. It also checks that no advertisement has two
// gateways of one family, and that at most MaxGateways advertisements have any.
func (d *decoder) datapath(doc datapathDoc, advertisements []placed[advertisementDoc]) Datapath {
	count := 0
	for _, a := range advertisements {
		layer2 := a.value.layer2
		if layer2.value == nil || len(layer2.value.Gateways) == 0 {
			continue
		}
		if g := layer2.value.Gateways; len(g) == 2 && g[0].Address.Is4() == g[1].Address.Is4() {
			d.fail(layer2.place, "has two gateways of one family, %s and %s: keep one", g[0].Address, g[1].Address)
		}
		if count++; count == MaxGateways+1 {
			d.fail(layer2.place, "has gateways, and at most %d advertisements may", MaxGateways)
		}
	}
	out := Datapath{MarkBit: doc.markBit, EgressInterfaces: doc.egressInterfaces, AvoidDeadNodes: doc.avoidDeadNodes}
	if items := doc.egressExcept.items; len(items) > 0 {
		out.EgressExcept = union(items).Ranges()
	}
	return out
}
