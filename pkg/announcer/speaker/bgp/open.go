package bgp

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// asTrans is AS_TRANS, the placeholder for an AS number that does not fit in two bytes (RFC 6793).
const asTrans = 23456

// families maps the configuration's address families to their AFI and SAFI.
var families = map[config.Family]bgp.Family{config.IPv4: bgp.RF_IPv4_UC, config.IPv6: bgp.RF_IPv6_UC}

// negotiated contains the session parameters that result from the OPEN exchange.
type negotiated struct {
	asn             uint32        // the router's AS number
	routerID        netip.Addr    // the router's BGP Identifier
	hold            time.Duration // 0 disables KEEPALIVEs and the hold timer
	keepalive       time.Duration
	fourByteASN     bool // AS numbers have four bytes
	families        []config.Family
	extendedNextHop bool // IPv4 routes may have an IPv6 next hop (RFC 8950)

	// restart is how long the router retains our routes while we restart (RFC 4724). It is 0
	// without graceful restart.
	restart time.Duration

	// readTimeout is how long we wait for a message from the router. The implied hold time does not
	// shorten it, because some routers accept that hold time and still send KEEPALIVEs at their
	// configured interval.
	readTimeout time.Duration
}

// offer contains the values of our OPEN that can differ between sessions with the same peer.
type offer struct {
	hold    time.Duration
	restart time.Duration // 0 disables graceful restart

	// restarted is the Restart State bit: the router may have kept routes of an earlier session.
	restarted bool

	// longLived adds the capability of long-lived graceful restart.
	longLived bool
}

// offer returns the hold time and the graceful restart settings for the next OPEN.
func (p *peer) offer() offer {
	w, ending := p.wanted()
	o := offer{
		hold:      w.Peer.OfferedHoldTime(),
		restart:   w.Peer.UnplannedRestartTime(),
		restarted: p.neverEstablished || ending == restarting,
		longLived: w.Peer.Implied.GracefulRestart > 0,
	}
	if p.refused[HoldTimeRefused] {
		o.hold = w.Peer.HoldTime
	}
	if ending == restarting || p.refused[ReconnectRefused] {
		o.restart = w.Peer.RestartTime()
	}
	return o
}

// openMessage builds this node's OPEN message from the peer's configuration and ours.
func (p *peer) openMessage(ours offer) (*bgp.BGPMessage, error) {
	c := p.config
	var capabilities []bgp.ParameterCapabilityInterface
	for _, f := range c.Families {
		capabilities = append(capabilities, bgp.NewCapMultiProtocol(families[f]))
	}
	capabilities = append(capabilities, bgp.NewCapRouteRefresh())
	if c.Address.Is6() && slices.Contains(c.Families, config.IPv4) {
		capabilities = append(capabilities, bgp.NewCapExtendedNexthop(
			[]*bgp.CapExtendedNexthopTuple{bgp.NewCapExtendedNexthopTuple(bgp.RF_IPv4_UC, bgp.AFI_IP6)}))
	}
	if ours.restart > 0 {
		var kept []*bgp.CapGracefulRestartTuple
		for _, f := range c.Families {
			// Set the Forwarding State bit: the kernel keeps forwarding while the announcer is
			// down.
			kept = append(kept, bgp.NewCapGracefulRestartTuple(families[f], true))
		}
		// The N bit (RFC 8538) stays clear, so a NOTIFICATION makes the router drop the routes.
		// Graceful shutdowns and the failover of dead nodes depend on that.
		capabilities = append(capabilities, bgp.NewCapGracefulRestart(ours.restarted, false, uint16(ours.restart/time.Second), kept))
	}
	if ours.longLived {
		capabilities = append(capabilities, longLivedRestart(c.Families))
	}
	capabilities = append(capabilities, bgp.NewCapFourOctetASNumber(c.LocalASN))
	short := uint16(asTrans)
	if c.LocalASN <= math.MaxUint16 {
		short = uint16(c.LocalASN)
	}
	id := RouterID(p.o.Node, c)
	return bgp.NewBGPOpenMessage(short, uint16(ours.hold/time.Second), id,
		[]bgp.OptionParameterInterface{bgp.NewOptionParameterCapability(capabilities)})
}

// longLivedRestart returns the long-lived graceful restart capability (RFC 9494) for the given
// families, with a stale time of 0.
//
// With this capability, BIRD treats an expired hold timer as a restart. Without it, BIRD sees an
// error and refuses the node for a minute or more. A router retains routes for the restart time
// plus the stale time (section 4.2). With 0, no route becomes long-lived stale, so we do not depend
// on every router along the path giving such routes the lowest preference.
//
// Offering the capability by default deviates from section 5, which requires it to be off unless
// it is configured.
func longLivedRestart(of []config.Family) bgp.ParameterCapabilityInterface {
	var kept []*bgp.CapLongLivedGracefulRestartTuple
	for _, f := range of {
		kept = append(kept, bgp.NewCapLongLivedGracefulRestartTuple(families[f], true, 0))
	}
	return bgp.NewCapLongLivedGracefulRestart(kept)
}

// negotiate parses body, the router's OPEN, and combines it with our offer into the session's
// parameters. It returns a *protocolError if the OPEN is unacceptable.
func (p *peer) negotiate(ours offer, body []byte) (negotiated, error) {
	o, err := parseOpen(body)
	if err != nil {
		return negotiated{}, err
	}
	t := negotiated{asn: uint32(o.asn), routerID: o.id, hold: min(ours.hold, o.hold), readTimeout: min(p.config.HoldTime, o.hold)}
	supported := map[bgp.Family]bool{}
	multiprotocol := false
	for _, c := range o.capabilities {
		if mp, ok := c.(*bgp.CapMultiProtocol); ok {
			multiprotocol = true
			supported[mp.CapValue] = true
		}
		t.addCapability(ours, c)
	}
	// A router without the multiprotocol capability supports only IPv4 (RFC 4760, section 8).
	supported[bgp.RF_IPv4_UC] = supported[bgp.RF_IPv4_UC] || !multiprotocol
	for _, f := range p.config.Families {
		if supported[families[f]] {
			t.families = append(t.families, f)
		}
	}
	t.keepalive = min(p.config.KeepaliveTime, t.hold/3)
	return t, p.validateOpen(o, t)
}

// addCapability updates n from one capability in the router's OPEN.
func (n *negotiated) addCapability(ours offer, c bgp.ParameterCapabilityInterface) {
	switch c := c.(type) {
	case *bgp.CapFourOctetASNumber:
		n.fourByteASN = true
		n.asn = c.CapValue
	case *bgp.CapExtendedNexthop:
		n.extendedNextHop = slices.ContainsFunc(c.Tuples, func(x *bgp.CapExtendedNexthopTuple) bool {
			return x.NLRIAFI == bgp.AFI_IP && x.NLRISAFI == uint16(bgp.SAFI_UNICAST) && x.NexthopAFI == bgp.AFI_IP6
		})
	case *bgp.CapGracefulRestart:
		n.restart = ours.restart
	}
}

// validateOpen returns a *protocolError if the router's OPEN is unacceptable (RFC 4271, section
// 6.2).
func (p *peer) validateOpen(o peerOpen, t negotiated) error {
	c := p.config
	ours := t.asn == c.LocalASN
	switch {
	case t.asn == 0: // RFC 7607
		return openError(bgp.BGP_ERROR_SUB_BAD_PEER_AS, "the router has AS 0")
	case c.Kind == config.ByNumber && t.asn != c.ASN:
		return openError(bgp.BGP_ERROR_SUB_BAD_PEER_AS, "the router has AS %d, not %d", t.asn, c.ASN)
	case c.Kind == config.Internal && !ours:
		return openError(bgp.BGP_ERROR_SUB_BAD_PEER_AS, "the router has AS %d, but the peer is internal", t.asn)
	case c.Kind == config.External && ours:
		return openError(bgp.BGP_ERROR_SUB_BAD_PEER_AS, "the router has our AS %d, but the peer is external", t.asn)
	case o.hold > 0 && o.hold < 3*time.Second:
		return openError(bgp.BGP_ERROR_SUB_UNACCEPTABLE_HOLD_TIME, "the router wants a hold time of %s", o.hold)
	case o.id.IsUnspecified():
		return openError(bgp.BGP_ERROR_SUB_BAD_BGP_IDENTIFIER, "the router has no router ID")
	case ours && o.id == RouterID(p.o.Node, c):
		return openError(bgp.BGP_ERROR_SUB_BAD_BGP_IDENTIFIER, "Bad BGP Identifier: the router has our router ID %s", o.id)
	case len(t.families) == 0:
		return p.unsupportedFamilies()
	}
	return nil
}

// unsupportedFamilies returns the error for a router that supports none of the configured address
// families. Its NOTIFICATION lists the missing capabilities (RFC 5492, section 5).
func (p *peer) unsupportedFamilies() error {
	var missing []byte
	for _, f := range p.config.Families {
		b, err := bgp.NewCapMultiProtocol(families[f]).Serialize()
		if err != nil {
			return fmt.Errorf("encode a capability: %w", err)
		}
		missing = append(missing, b...)
	}
	text := fmt.Sprintf("the router supports none of the families %v", p.config.Families)
	return &protocolError{bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, bgp.BGP_ERROR_SUB_UNSUPPORTED_CAPABILITY, missing, text}
}
