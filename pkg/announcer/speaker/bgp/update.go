package bgp

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sender builds the UPDATE messages of one session.
type sender struct {
	localASN        uint32
	internal        bool
	fourByteASN     bool // AS numbers have four bytes
	extendedNextHop bool // IPv4 routes have an IPv6 next hop (RFC 8950)
	hops            map[config.Family][]netip.Addr
}

// newSender returns the UPDATE builder for a session, with the next hops for each address family.
// omitted maps each configured family that cannot be sent to the reason.
func newSender(c config.Peer, t negotiated, via NextHops) (s sender, omitted map[config.Family]string) {
	s = sender{localASN: c.LocalASN, internal: t.asn == c.LocalASN, fourByteASN: t.fourByteASN, hops: map[config.Family][]netip.Addr{}}
	omitted = map[config.Family]string{}
	for _, f := range c.Families {
		switch {
		case !slices.Contains(t.families, f):
			omitted[f] = "the router does not support it"
		case f == config.IPv4 && via.IPv4.IsValid():
			s.hops[f] = []netip.Addr{via.IPv4}
		case f == config.IPv4 && t.extendedNextHop && via.ipv6() != nil:
			s.hops[f] = via.ipv6()
			s.extendedNextHop = true
		case f == config.IPv6 && via.ipv6() != nil:
			s.hops[f] = via.ipv6()
		default:
			omitted[f] = NoNextHop
		}
	}
	return s, omitted
}

// ipv6 returns the IPv6 next hops, or nil if there are none: the global address, followed by the
// link-local address if the router is directly connected (RFC 2545, section 3). Without a global
// address, the link-local address fills both places, as is usual on unnumbered interfaces.
func (h NextHops) ipv6() []netip.Addr {
	switch {
	case h.IPv6.IsValid() && h.LinkLocal.IsValid():
		return []netip.Addr{h.IPv6, h.LinkLocal}
	case h.IPv6.IsValid():
		return []netip.Addr{h.IPv6}
	case h.LinkLocal.IsValid():
		return []netip.Addr{h.LinkLocal, h.LinkLocal}
	}
	return nil
}

// sends reports whether the session can advertise routes of family f.
func (s sender) sends(f config.Family) bool { return len(s.hops[f]) > 0 }

// withdrawals returns the encoded UPDATE messages that withdraw prefixes.
func (s sender) withdrawals(prefixes []netip.Prefix) ([][]byte, error) {
	var out [][]byte
	for _, f := range []config.Family{config.IPv4, config.IPv6} {
		of := slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return config.FamilyOf(p.Addr()) != f })
		for len(of) > 0 {
			var some []netip.Prefix
			some, of = splitToFit(of, headerSize+16)
			b, err := s.withdrawal(f, some)
			if err != nil {
				return nil, err
			}
			out = append(out, b)
		}
	}
	return out, nil
}

func (s sender) withdrawal(f config.Family, prefixes []netip.Prefix) ([]byte, error) {
	nlri, err := toNLRI(prefixes)
	if err != nil {
		return nil, err
	}
	if f == config.IPv4 && !s.extendedNextHop {
		return pack(bgp.NewBGPUpdateMessage(nlri, nil, nil), prefixes)
	}
	gone, err := bgp.NewPathAttributeMpUnreachNLRI(families[f], nlri)
	if err != nil {
		return nil, fmt.Errorf("build a withdrawal: %w", err)
	}
	return pack(bgp.NewBGPUpdateMessage(nil, []bgp.PathAttributeInterface{gone}, nil), prefixes)
}

// announcements returns the encoded UPDATE messages that advertise routes. Routes with equal
// attributes share a message, up to the size limit.
func (s sender) announcements(routes []plan.Route) ([][]byte, error) {
	routes = slices.Clone(routes)
	slices.SortStableFunc(routes, compareAttributes)
	var out [][]byte
	for len(routes) > 0 {
		n := 1
		for n < len(routes) && compareAttributes(routes[0], routes[n]) == 0 {
			n++
		}
		some, err := s.announcement(routes[0], prefixesOf(routes[:n]))
		if err != nil {
			return nil, err
		}
		out, routes = append(out, some...), routes[n:]
	}
	return out, nil
}

// compareAttributes orders routes by address family and path attributes. Routes that compare equal
// can share an UPDATE.
func compareAttributes(a, b plan.Route) int {
	return cmp.Or(
		cmp.Compare(config.FamilyOf(a.Prefix.Addr()), config.FamilyOf(b.Prefix.Addr())),
		cmp.Compare(a.LocalPref, b.LocalPref),
		cmp.Compare(a.ASPathPrepend, b.ASPathPrepend),
		slices.CompareFunc(a.Communities, b.Communities, config.Community.Compare))
}

// announcement returns the encoded UPDATE messages that advertise prefixes, with the path
// attributes taken from like.
func (s sender) announcement(like plan.Route, prefixes []netip.Prefix) ([][]byte, error) {
	f := config.FamilyOf(like.Prefix.Addr())
	attributes := s.attributes(like)
	size := headerSize + 4 + 64 // two length fields, and the next hop with its framing
	for _, a := range attributes {
		b, err := a.Serialize()
		if err != nil {
			return nil, fmt.Errorf("encode an attribute: %w", err)
		}
		size += len(b)
	}
	var out [][]byte
	for len(prefixes) > 0 {
		var some []netip.Prefix
		some, prefixes = splitToFit(prefixes, size)
		b, err := s.encodeUpdate(f, attributes, some)
		if err != nil {
			return nil, err
		}
		out = append(out, b)
	}
	return out, nil
}

// encodeUpdate encodes one UPDATE that advertises prefixes with the given attributes and the
// session's next hop.
func (s sender) encodeUpdate(f config.Family, attributes []bgp.PathAttributeInterface, prefixes []netip.Prefix) ([]byte, error) {
	nlri, err := toNLRI(prefixes)
	if err != nil {
		return nil, err
	}
	if f == config.IPv4 && !s.extendedNextHop {
		hop, err := bgp.NewPathAttributeNextHop(s.hops[f][0])
		if err != nil {
			return nil, fmt.Errorf("build a next hop: %w", err)
		}
		return pack(bgp.NewBGPUpdateMessage(nil, ordered(attributes, hop), nlri), prefixes)
	}
	reach, err := bgp.NewPathAttributeMpReachNLRI(families[f], nlri, s.hops[f]...)
	if err != nil {
		return nil, fmt.Errorf("build an announcement: %w", err)
	}
	return pack(bgp.NewBGPUpdateMessage(nil, ordered(attributes, reach), nil), prefixes)
}

// ordered returns the given path attributes in one new slice, sorted by type code (RFC 4271,
// section 5).
func ordered(some []bgp.PathAttributeInterface, another bgp.PathAttributeInterface) []bgp.PathAttributeInterface {
	all := append(slices.Clone(some), another)
	slices.SortFunc(all, func(a, b bgp.PathAttributeInterface) int { return cmp.Compare(a.GetType(), b.GetType()) })
	return all
}

// attributes returns the path attributes of r, except the next hop. They are equal on every node,
// so that routers can balance traffic across the nodes (ECMP).
func (s sender) attributes(r plan.Route) []bgp.PathAttributeInterface {
	out := append([]bgp.PathAttributeInterface{bgp.NewPathAttributeOrigin(bgp.BGP_ORIGIN_ATTR_TYPE_IGP)}, s.path(1+r.ASPathPrepend)...)
	if s.internal {
		// RFC 4271, section 5.1.5: LOCAL_PREF must be sent to internal peers, and must not be sent
		// to others.
		out = append(out, bgp.NewPathAttributeLocalPref(r.LocalPref))
	}
	var standard []uint32
	var large []*bgp.LargeCommunity
	for _, c := range r.Communities {
		if c.Large {
			large = append(large, bgp.NewLargeCommunity(c.Global, c.Local1, c.Local2))
		} else {
			standard = append(standard, c.Global<<16|c.Local1)
		}
	}
	if standard != nil {
		out = append(out, bgp.NewPathAttributeCommunities(standard))
	}
	if large != nil {
		out = append(out, bgp.NewPathAttributeLargeCommunities(large))
	}
	return out
}

// path returns the AS path attributes: length copies of the local AS number for an external peer,
// and an empty path for an internal peer. If the router lacks four-byte AS numbers, a four-byte
// number is sent in AS4_PATH (RFC 6793, section 4.2.2).
func (s sender) path(length int) []bgp.PathAttributeInterface {
	numbers := slices.Repeat([]uint32{s.localASN}, length)
	switch {
	case s.internal:
		return []bgp.PathAttributeInterface{bgp.NewPathAttributeAsPath(nil)}
	case s.fourByteASN:
		return []bgp.PathAttributeInterface{bgp.NewPathAttributeAsPath(
			[]bgp.AsPathParamInterface{bgp.NewAs4PathParam(bgp.BGP_ASPATH_ATTR_TYPE_SEQ, numbers)})}
	}
	short := uint16(asTrans)
	if s.localASN <= math.MaxUint16 {
		short = uint16(s.localASN)
	}
	out := []bgp.PathAttributeInterface{bgp.NewPathAttributeAsPath(
		[]bgp.AsPathParamInterface{bgp.NewAsPathParam(bgp.BGP_ASPATH_ATTR_TYPE_SEQ, slices.Repeat([]uint16{short}, length))})}
	if short == asTrans {
		out = append(out, bgp.NewPathAttributeAs4Path(
			[]*bgp.As4PathParam{bgp.NewAs4PathParam(bgp.BGP_ASPATH_ATTR_TYPE_SEQ, numbers)}))
	}
	return out
}

// endOfRIB returns the marker that ends the initial routes of a family (RFC 4724, section 2).
func (s sender) endOfRIB(f config.Family) ([]byte, error) {
	return pack(bgp.NewEndOfRib(families[f]), nil)
}

func prefixesOf(routes []plan.Route) []netip.Prefix {
	out := make([]netip.Prefix, len(routes))
	for i, r := range routes {
		out[i] = r.Prefix
	}
	return out
}

// splitToFit splits off the leading prefixes that fit in one message, of which taken bytes are
// already used. It always splits off at least one.
func splitToFit(prefixes []netip.Prefix, taken int) (some, rest []netip.Prefix) {
	n := 0
	for n < len(prefixes) {
		taken += 1 + (prefixes[n].Bits()+7)/8
		if taken > maxMessageSize && n > 0 {
			break
		}
		n++
	}
	return prefixes[:n], prefixes[n:]
}

func toNLRI(prefixes []netip.Prefix) ([]bgp.PathNLRI, error) {
	out := make([]bgp.PathNLRI, len(prefixes))
	for i, p := range prefixes {
		nlri, err := bgp.NewIPAddrPrefix(p)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", p, err)
		}
		out[i] = bgp.PathNLRI{NLRI: nlri}
	}
	return out, nil
}

// pack encodes an UPDATE, and fails if it exceeds the size limit. prefixes is used only in the
// error message.
func pack(m *bgp.BGPMessage, prefixes []netip.Prefix) ([]byte, error) {
	b, err := m.Serialize()
	if err != nil {
		return nil, fmt.Errorf("encode an UPDATE: %w", err)
	}
	if len(b) > maxMessageSize || int(binary.BigEndian.Uint16(b[16:])) != len(b) {
		return nil, fmt.Errorf("an UPDATE of %d prefixes has %d bytes", len(prefixes), len(b))
	}
	return b, nil
}
