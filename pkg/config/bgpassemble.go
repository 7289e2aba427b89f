package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// bgp builds the bgp section from doc, and runs the checks that span several keys. detection
// affects the default hold time.
func (d *decoder) bgp(doc bgpDoc, detection Detection) BGP {
	b := doc.BGP
	b.Backend = doc.backend.value
	profiles := d.profiles(doc.profiles)
	for i, name := range d.names("peer", peerEntities(doc.peers)) {
		p := d.peer(doc.peers[i], b, profiles)
		p.Name = name
		if b.Backend == Embedded {
			p.Implied = impliedTimes(doc.peers[i].value, p, detection)
		}
		b.Peers = append(b.Peers, p)
	}
	b.Peers = d.mergeDefaultVRF(doc.peers, b.Peers, b.Backend)
	d.checkPeers(doc.peers, b.Peers, b.Backend)
	return b
}

// NormalizeVRF returns "" for "default", which is FRR's name for no VRF, and otherwise name.
func NormalizeVRF(name string) string {
	if name == "default" {
		return ""
	}
	return name
}

// mergeDefaultVRF returns peers with their VRFs normalized.
//
// A stored configuration must always load, and may have been accepted while "default" counted as a
// VRF of its own. If its peers would conflict in one VRF, they are returned unchanged.
func (d *decoder) mergeDefaultVRF(docs []placed[peerDoc], peers []Peer, backend Backend) []Peer {
	if !slices.ContainsFunc(peers, func(p Peer) bool { return p.VRF != NormalizeVRF(p.VRF) }) {
		return peers
	}
	merged := slices.Clone(peers)
	for i := range merged {
		merged[i].VRF = NormalizeVRF(merged[i].VRF)
	}
	if d.lenient {
		var scratch decoder
		scratch.checkPeers(docs, merged, backend)
		if scratch.count() > 0 {
			return peers
		}
	}
	return merged
}

// checkPeers records errors for peers that conflict with each other, or that backend does not
// support. allDocs and all are parallel.
func (d *decoder) checkPeers(allDocs []placed[peerDoc], all []Peer, backend Backend) {
	docs, peers := d.peersWithValid(allDocs, all, "address", "interface", "vrf", "port", "nodeSelector")
	d.checkDuplicatePeers(docs, peers)
	d.checkSharedBFD(docs, peers)
	if d.readOK("bgp", "backend", "localASN", "routerID") {
		docs, peers = d.peersWithValid(docs, peers, "asn", "localASN", "routerID")
		d.checkCapabilities(docs, peers, backend)
	}
}

func peerEntities(peers []placed[peerDoc]) []entity {
	var entities []entity
	for _, p := range peers {
		entities = append(entities, entity{p.place, p.value.name})
	}
	return entities
}

// peersWithValid filters the parallel slices allDocs and all down to the peers that have no
// decoding error in any of keys.
func (d *decoder) peersWithValid(allDocs []placed[peerDoc], all []Peer, keys ...string) (docs []placed[peerDoc], peers []Peer) {
	for i, doc := range allDocs {
		if d.readOK(doc.path, keys...) {
			docs, peers = append(docs, doc), append(peers, all[i])
		}
	}
	return docs, peers
}

// peer builds a Peer from doc, inheriting defaults from b and looking up its BFD profile. It
// records errors for incompatible settings.
func (d *decoder) peer(doc placed[peerDoc], b BGP, profiles profileSet) Peer {
	v := doc.value
	p := v.Peer
	p.Address, p.Interface, p.VRF, p.Port = v.address.value, v.link.value, v.vrf.value, v.port.value
	p.ASN, p.Kind, p.Passive, p.GracefulRestart = v.asn.number, v.asn.kind, v.passive.value, v.restart.value
	p.SourceAddress, p.Multihop, p.TTLSecurity = v.source.value, v.multihop.value, v.security.value
	p.LocalASN = cmp.Or(v.localASN.value, b.LocalASN)
	if p.RouterID = v.routerID.value; !p.RouterID.IsValid() {
		p.RouterID = b.RouterID
	}
	slices.Sort(p.Families)
	switch {
	case p.Families != nil:
	case p.Interface != "":
		p.Families = []Family{IPv4, IPv6}
	case p.Address.IsValid():
		p.Families = []Family{FamilyOf(p.Address)}
	}
	d.checkPeerAddress(doc, p)
	d.setTimers(doc, &p, b.Backend)
	if p.LocalASN == 0 && d.readOK(doc.path, "localASN") && d.readOK("bgp", "localASN") {
		d.fail(doc.place, "the local AS number is missing: set bgp.localASN, or localASN here")
	}
	d.checkHops(doc, p)
	d.bfd(v, &p, profiles)
	return p
}

// checkPeerAddress checks that a peer has exactly one of address and interface, and that
// sourceAddress is compatible with it.
func (d *decoder) checkPeerAddress(doc placed[peerDoc], p Peer) {
	v := doc.value
	switch {
	case !d.readOK(doc.path, "address", "interface"):
	case v.address.path == "" && v.link.path == "":
		at := doc.place
		at.path = join(at.path, "address")
		d.fail(at, "is missing; for example address: 192.0.2.1")
	case v.address.path != "" && v.link.path != "":
		d.fail(v.link.place, "cannot be combined with address: an unnumbered session needs none, so remove one")
	case v.link.path != "" && v.source.path != "":
		d.fail(v.source.place, "cannot be combined with interface: an unnumbered session uses link-local addresses")
	case p.SourceAddress.IsValid() && p.Address.IsValid() && FamilyOf(p.SourceAddress) != FamilyOf(p.Address):
		d.fail(v.source.place, "%s is not in the same family as the peer's address %s", p.SourceAddress, p.Address)
	}
}

// frrConnectTime is the default connectTime of the frr backend. Its sidecar does not listen, so a
// router that returns must wait for the node's next attempt.
const frrConnectTime = 5 * time.Second

// setTimers sets the hold, keepalive and connect times of p from doc, and records errors for
// conflicting timer settings. The keepalive time defaults to a third of the hold time.
func (d *decoder) setTimers(doc placed[peerDoc], p *Peer, backend Backend) {
	v := doc.value
	p.HoldTime, p.KeepaliveTime = v.hold.value, v.keep.value
	p.HoldTimeWritten = v.hold.path != "" || v.keep.path != ""
	p.ConnectTime = v.connect.value
	if backend == FRR && v.connect.path == "" {
		p.ConnectTime = frrConnectTime
	}
	if p.DisableGracefulRestart && p.GracefulRestart > 0 {
		d.fail(v.restart.place, "cannot be combined with disableGracefulRestart: remove one")
	}
	switch {
	case p.KeepaliveTime == 0:
		p.KeepaliveTime = p.HoldTime / 3
	case d.readOK(doc.path, "holdTime") && 3*p.KeepaliveTime > p.HoldTime:
		d.fail(v.keep.place, "%s is more than a third of the hold time of %s: one lost packet would end the session", seconds(p.KeepaliveTime), seconds(p.HoldTime))
	}
}

// checkHops validates a peer's multihop and ttlSecurity settings.
func (d *decoder) checkHops(doc placed[peerDoc], p Peer) {
	v := doc.value
	onLink := isIPv6LinkLocal(p.Address) || p.Interface != ""
	if onLink && p.TTLSecurity > 1 {
		d.fail(v.security.place, "%d is not valid for a router on the link, which is one hop away", p.TTLSecurity)
	}
	switch far := v.multihop; {
	case far.path == "":
	case v.security.path != "":
		d.fail(far.place, "cannot be combined with ttlSecurity, which also sets the hop count: remove one")
	case p.LocalASN != 0 && p.Internal() && d.readOK(doc.path, "localASN"):
		d.fail(far.place, "applies only to external peers: an internal peer may be any number of hops away")
	case onLink:
		d.fail(far.place, "is not valid for a link-local address, which is one hop away")
	}
}

// checkDuplicatePeers records an error for peers with the same router, VRF and port whose node
// selectors may match the same Node. It names only the first conflict of each peer, because listing
// all pairs would flood the output.
func (d *decoder) checkDuplicatePeers(docs []placed[peerDoc], peers []Peer) {
	type router struct {
		address   netip.Addr
		link, vrf string
		port      int
	}
	there := map[router][]int{} // peer indexes by router
	for i, p := range peers {
		if !p.Address.IsValid() && p.Interface == "" {
			continue
		}
		at := router{p.Address, p.Interface, p.VRF, p.Port}
		if j := slices.IndexFunc(there[at], func(j int) bool { return !disjoint(p.NodeSelector, peers[j].NodeSelector) }); j >= 0 {
			d.fail(docs[i].value.addressPlace(), "%s port %d is the router of %s too, and a Node may match both node selectors: make them exclude each other by a label",
				p.Router(), p.Port, docs[there[at][j]].place)
		}
		there[at] = append(there[at], i)
	}
}

// addressPlace returns the position in the file of the peer's interface, if set, or else of its
// address.
func (d peerDoc) addressPlace() place {
	if d.link.path != "" {
		return d.link.place
	}
	return d.address.place
}

// sameRouter reports whether p and other have the same address or interface in the same VRF. It
// ignores the port.
func (p Peer) sameRouter(other Peer) bool {
	there := p.Address.IsValid() || p.Interface != ""
	return there && p.Address == other.Address && p.Interface == other.Interface && p.VRF == other.VRF
}

// disjoint reports whether a and b provably never match the same label set. False means that they
// might.
func disjoint(a, b Selector) bool {
	if len(a) == 0 || len(b) == 0 {
		return false
	}
	for _, x := range a {
		for _, y := range b {
			if !exclusive(x, y) {
				return false
			}
		}
	}
	return true
}

// exclusive reports whether a and b have contradictory requirements on some label.
func exclusive(a, b labels.Selector) bool {
	left, _ := a.Requirements()
	right, _ := b.Requirements()
	for _, x := range left {
		for _, y := range right {
			if x.Key() == y.Key() && (contradicts(x, y) || contradicts(y, x)) {
				return true
			}
		}
	}
	return false
}

// contradicts reports whether two requirements on the same label cannot both be met. It is not
// symmetric, so callers must try both orders.
func contradicts(x, y labels.Requirement) bool {
	switch {
	case isAnyOf(x) && isAnyOf(y):
		return !x.Values().HasAny(y.ValuesUnsorted()...)
	case isAnyOf(x) && isNoneOf(y):
		return y.Values().IsSuperset(x.Values())
	default:
		return y.Operator() == selection.DoesNotExist && (isAnyOf(x) || x.Operator() == selection.Exists)
	}
}

func isAnyOf(r labels.Requirement) bool {
	return slices.Contains([]selection.Operator{selection.In, selection.Equals, selection.DoubleEquals}, r.Operator())
}

func isNoneOf(r labels.Requirement) bool {
	return slices.Contains([]selection.Operator{selection.NotIn, selection.NotEquals}, r.Operator())
}

// bgpWarnings returns warnings about BGP settings that are valid but probably unintended.
func bgpWarnings(c Config) []Error {
	var out []Error
	used := slices.ContainsFunc(c.Advertisements, func(a Advertisement) bool { return a.BGP != nil })
	if len(c.BGP.Peers) > 0 && !used {
		out = append(out, Error{Path: "bgp.peers", Message: "no advertisement has bgp: the sessions come up and nothing is advertised"})
	}
	if c.BGP.RouterID.IsValid() {
		out = append(out, Error{Path: "bgp.routerID", Message: "all nodes would have this router ID, and routers refuse the second one: set it only if one node speaks BGP"})
	}
	for i, p := range c.BGP.Peers {
		if p.BFD != nil && p.BFD.EchoMode && p.TTLSecurity > 1 {
			out = append(out, Error{
				Path:    fmt.Sprintf("bgp.peers[%d] (%s).bfdProfile", i, p.Name),
				Message: "has echoMode, which is for routers on the same link (RFC 5883, section 4.3), and ttlSecurity says that this one may be further away",
			})
		}
	}
	for i, a := range c.Advertisements {
		if a.BGP == nil {
			continue
		}
		if key, why := ineffectivePreference(*a.BGP, c.BGP.Peers); key != "" {
			out = append(out, Error{Path: fmt.Sprintf("advertisements[%d] (%s).bgp.%s", i, a.Name, key), Message: "has no effect: " + why})
		}
	}
	return out
}

// ineffectivePreference finds a localPref or asPathPrepend in a that has no effect on any of its
// peers. It returns the key and the reason, or empty strings. Setting both keys is always fine,
// because each peer gets one of them.
func ineffectivePreference(a BGPAdvertisement, peers []Peer) (key, why string) {
	reaches := func(internal bool) bool {
		return slices.ContainsFunc(peers, func(p Peer) bool {
			return p.Internal() == internal && (len(a.Peers) == 0 || slices.Contains(a.Peers, p.Name))
		})
	}
	forInternal, forExternal := a.LocalPref != nil, a.ASPathPrepend > 0
	switch {
	case forInternal && forExternal:
	case forInternal && !reaches(true):
		return "localPref", "no peer is in the local AS"
	case forExternal && !reaches(false):
		return "asPathPrepend", "all peers are in the local AS; use localPref"
	}
	return "", ""
}
