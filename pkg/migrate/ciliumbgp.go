package migrate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// everyService is the selector that Cilium's documentation uses to match all Services.
const everyService = "somekey notin (never-used-value)"

// readAsAllServices is the note on everyService.
const readAsAllServices = "read as all Services"

// ciliumPeering imports the peers and advertisements of a CiliumBGPPeeringPolicy (BGP v1).
func (im *importer) ciliumPeering(o *object) {
	spec := o.part("spec")
	nodes := spec.ciliumNodes()
	for i, router := range spec.items("virtualRouters") {
		local := router.asn("localASN")
		a := advertisement{Name: o.name, product: config.Cilium, allPools: true, NodeSelector: nodes, BGP: &bgpRule{}, from: router}
		for j, n := range router.items("neighbors") {
			p := n.ciliumNeighbor(local)
			p.sourceName, p.NodeSelector = fmt.Sprintf("%s-%d-%d", o.name, i+1, j+1), nodes
			before := len(im.peers)
			im.addPeer(n, p)
			for _, added := range im.peers[before:] {
				a.BGP.Peers = append(a.BGP.Peers, added.Name)
			}
			n.done()
		}
		advertised := im.ciliumSelector(router, "serviceSelector", &a)
		if kinds := router.stringList("serviceAdvertisements"); len(kinds) > 0 {
			advertised = router.includesLoadBalancerIP("serviceAdvertisements", kinds) && advertised
		}
		router.done()
		if advertised && len(a.BGP.Peers) > 0 {
			im.adverts = append(im.adverts, a)
		}
	}
	finish(o, spec)
}

// ciliumSelector applies the Service selector under key in o to a. It returns false if the selector
// is missing, in which case Cilium advertises no Service.
func (im *importer) ciliumSelector(o *object, key string, a *advertisement) bool {
	s := o.object(key)
	if s == nil {
		o.note(key, "not set, so it advertises no Service and is not imported")
		return false
	}
	text := s.selector()
	switch text {
	case everyService:
		o.note(key, readAsAllServices)
		text = ""
	case "":
		o.note(key, "empty, which is read as all Services. Cilium's versions differ on this: check the routers' tables")
	}
	im.ciliumSelected(o, key, text, a)
	return true
}

// includesLoadBalancerIP reports whether kinds, a list of Cilium address types, includes
// LoadBalancerIP. Every other type is reported as a loss at key.
func (o *object) includesLoadBalancerIP(key string, kinds []string) bool {
	for _, kind := range kinds {
		if kind != "LoadBalancerIP" {
			o.lose(key, "%s: only load balancer IPs are advertised", kind)
		}
	}
	return slices.Contains(kinds, "LoadBalancerIP")
}

func (o *object) ciliumNeighbor(local uint64) peer {
	p := peer{LocalASN: local, ASN: o.asn("peerASN"), Port: o.number("peerPort", 65535)}
	p.Address = o.text("peerAddress")
	if prefix, err := netip.ParsePrefix(p.Address); err == nil {
		p.Address = prefix.Addr().String() // Cilium requires a prefix length, and ignores it
	}
	if o.has("peerASN") {
		o.ciliumAnyASN(&p)
	}
	p.Multihop = o.number("eBGPMultihopTTL", 255)
	o.ciliumHops(&p)
	o.ciliumTimers(&p)
	o.ciliumRestart(&p)
	o.ciliumPassword(&p)
	if p.Families = o.ciliumFamilies(); len(p.Families) == 0 && slices.ContainsFunc(o.im.pools, pool.hasIPv6) {
		p.Families = []string{"IPv4", "IPv6"}
	}
	return p
}

// ciliumHops normalizes p.Multihop: it clears the value for iBGP peers and for a TTL of 1, and caps
// it at ttlAnyHops.
func (o *object) ciliumHops(p *peer) {
	if p.ASN == p.LocalASN || p.Multihop == 1 {
		p.Multihop = 0 // the default has the same effect
	}
	p.Multihop = min(p.Multihop, ttlAnyHops)
}

func (o *object) ciliumTimers(p *peer) {
	p.ConnectTime = o.duration("connectRetryTimeSeconds")
	o.timers(p, "holdTimeSeconds", "keepAliveTimeSeconds")
}

func (o *object) ciliumRestart(p *peer) {
	restart := o.object("gracefulRestart")
	if restart.boolean("enabled", false) {
		p.GracefulRestart = restart.duration("restartTimeSeconds")
		if p.GracefulRestart == "" {
			p.GracefulRestart = defaultGracefulRestart
		}
	}
	p.NoRestart = !restart.boolean("enabled", true)
	restart.skip("restartTimeSeconds")
	restart.done()
}

func (o *object) ciliumPassword(p *peer) {
	if p.PasswordSecret = o.text("authSecretRef"); p.PasswordSecret != "" {
		p.password = o.at("authSecretRef")
	}
}

// ciliumFamilies returns the address families in a Cilium peer's settings, as sorted "IPv4" and
// "IPv6". Other AFIs and SAFIs are reported as losses.
func (o *object) ciliumFamilies() []string {
	var out []string
	for _, f := range o.items("families") {
		family, kind := f.text("afi"), f.text("safi")
		f.skip("advertisements")
		f.done()
		switch {
		case kind != "unicast" && kind != "":
			f.lose("safi", "%s: only unicast routes are advertised", kind)
		case family == "ipv4":
			out = append(out, "IPv4")
		case family == "ipv6":
			out = append(out, "IPv6")
		default:
			f.lose("afi", "only ipv4 and ipv6 are supported")
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// ciliumSession is a peer's name with the label selectors for its CiliumBGPAdvertisements.
type ciliumSession struct {
	peer      string              // empty if the peer was not imported
	selectors map[string][]string // by Cilium's name of the address family, such as "ipv4"
	carried   []string            // the session's families, as in peer.Families
}

// sessionSelects reports whether any family of s selects a CiliumBGPAdvertisement with the labels.
func (im *importer) sessionSelects(s ciliumSession, labels map[string]string) bool {
	for _, selectors := range s.selectors {
		if im.selectors.matches(selectors, labels) {
			return true
		}
	}
	return false
}

// ciliumBGP imports Cilium's BGP v2 resources, resolving the references between cluster configs,
// peer configs and advertisements.
func (im *importer) ciliumBGP() {
	configs := map[string]*object{}
	for _, o := range im.objectsOf("cilium.io", "CiliumBGPPeerConfig") {
		configs[o.name] = o.part("spec")
	}
	var sessions []ciliumSession
	for _, o := range im.objectsOf("cilium.io", "CiliumBGPClusterConfig") {
		spec := o.part("spec")
		nodes := spec.ciliumNodes()
		for _, instance := range spec.items("bgpInstances") {
			local := instance.asn("localASN")
			for _, p := range instance.items("peers") {
				sessions = append(sessions, im.ciliumPeer(p, local, nodes, configs))
			}
			instance.done()
		}
		finish(o, spec)
	}
	for _, o := range im.objectsOf("cilium.io", "CiliumBGPPeerConfig") {
		finish(o, configs[o.name])
	}
	var imported []labelledAdvertisement
	for _, o := range im.objectsOf("cilium.io", "CiliumBGPAdvertisement") {
		for _, a := range im.ciliumAdvertisement(o, sessions) {
			im.adverts = append(im.adverts, a)
			imported = append(imported, labelledAdvertisement{a, o.labels})
		}
	}
	im.loseExtraFamilies(imported, sessions)
	for _, o := range im.objectsOf("cilium.io", "CiliumBGPNodeConfigOverride") {
		o.lose("", perNodePeers)
	}
}

func (im *importer) ciliumPeer(o *object, local uint64, nodes []string, configs map[string]*object) ciliumSession {
	p := peer{sourceName: o.text("name"), LocalASN: local, ASN: o.asn("peerASN"), Address: o.text("peerAddress"), NodeSelector: nodes}
	o.ciliumRouter(&p)
	ref := o.object("peerConfigRef")
	name := ref.text("name")
	ref.skip("group", "kind")
	ref.done()
	o.done()
	settings := configs[name]
	if settings == nil && name != "" {
		o.lose("peerConfigRef", "there is no CiliumBGPPeerConfig %q in the input: the session uses the defaults, and advertises nothing", name)
	}
	var selectors map[string][]string
	if settings != nil {
		selectors = settings.ciliumSettings(&p)
	}
	before := len(im.peers)
	im.addPeer(o, p)
	if len(im.peers) == before {
		return ciliumSession{selectors: selectors}
	}
	return ciliumSession{peer: im.peers[before].Name, selectors: selectors, carried: p.Families}
}

// ciliumRouter completes p from a Cilium peer that is not fully identified by address and ASN. It
// handles peerInterface, autoDiscovery and a missing peerASN, which becomes "external".
func (o *object) ciliumRouter(p *peer) {
	if link := o.text("peerInterface"); link != "" {
		p.Address += "%" + link
	}
	discovery := o.object("autoDiscovery")
	p.Interface = discovery.object("unnumbered").text("interface")
	if discovery != nil && p.Interface == "" {
		o.lose("autoDiscovery", "router discovery is not supported: specify the default gateway's address")
	}
	o.ciliumAnyASN(p)
}

// ciliumAnyASN replaces the AS number 0, with which Cilium does not check the router's AS.
func (o *object) ciliumAnyASN(p *peer) {
	if p.ASN == uint64(0) {
		p.ASN = string(config.External)
		o.lose("peerASN", "Cilium accepts any AS number, but the new peer accepts only an external AS: set asn: internal if the router is in the local AS")
	}
}

// ciliumBFD gives p a BFD profile if o, a CiliumBGPPeerConfig spec, enables BFD.
func (o *object) ciliumBFD(p *peer) {
	bfd := o.object("bfd")
	if bfd.boolean("enabled", false) {
		interval := func(key string) string { return cmp.Or(bfd.milliseconds(key), "100ms") }
		p.BFDProfile = o.im.addProfile(bfdProfile{
			Name: o.im.profileName("cilium"), from: bfd, DetectMultiplier: bfd.number("detectionMultiplier", 255),
			TransmitInterval: interval("transmitIntervalMilliseconds"), ReceiveInterval: interval("receiveIntervalMilliseconds"),
		})
	}
	bfd.skip("transmitIntervalMilliseconds", "receiveIntervalMilliseconds", "detectionMultiplier")
	bfd.done()
}

// ciliumSettings applies o, a CiliumBGPPeerConfig spec, to p. It returns the label selectors for
// the peer's CiliumBGPAdvertisements, as in ciliumSession.
func (o *object) ciliumSettings(p *peer) map[string][]string {
	timers := o.object("timers")
	timers.ciliumTimers(p)
	timers.done()
	o.ciliumPassword(p)
	p.Multihop = o.number("ebgpMultihop", 255)
	o.ciliumHops(p)
	o.ciliumRestart(p)
	o.ciliumBFD(p)
	transport := o.object("transport")
	p.Port = transport.number("peerPort", 65535)
	transport.done()
	selectors := map[string][]string{}
	for _, f := range o.items("families") {
		if s := f.object("advertisements"); s != nil {
			afi := f.text("afi")
			selectors[afi] = append(selectors[afi], s.selector())
		}
	}
	p.Families = o.ciliumFamilies()
	return selectors
}

// ciliumAdvertisement converts the CiliumBGPAdvertisement o, for the sessions that select it.
func (im *importer) ciliumAdvertisement(o *object, sessions []ciliumSession) []advertisement {
	var peers []string
	whyNone := "no session selects it by its labels, so it advertises nothing"
	for _, s := range sessions {
		switch {
		case !im.sessionSelects(s, o.labels):
		case s.peer == "":
			whyNone = routersAreLost
		default:
			peers = append(peers, s.peer)
		}
	}
	spec := o.part("spec")
	var out []advertisement
	for _, item := range spec.items("advertisements") {
		if kind := item.text("advertisementType"); kind != "Service" {
			item.lose("advertisementType", "%s: only Service IPs are advertised", kind)
			continue
		}
		a := advertisement{Name: o.name, product: config.Cilium, allPools: true, BGP: &bgpRule{Peers: peers}, from: item}
		which := item.object("service")
		advertised := which.advertisesLoadBalancerIP()
		advertised = im.ciliumSelector(item, "selector", &a) && advertised
		which.ciliumLengths(a.BGP)
		which.done()
		item.ciliumAttributes(a.BGP)
		item.done()
		if len(peers) == 0 {
			item.note("", "%s", whyNone)
		}
		if advertised && len(peers) > 0 {
			out = append(out, a)
		}
	}
	finish(o, spec)
	return out
}

func (o *object) advertisesLoadBalancerIP() bool {
	return o != nil && o.includesLoadBalancerIP("addresses", o.stringList("addresses"))
}

func (o *object) ciliumLengths(r *bgpRule) {
	r.AggregationLength, r.AggregationLengthV6 = o.number("aggregationLengthIPv4", 32), o.number("aggregationLengthIPv6", 128)
}

// ciliumCommunities maps the community names that Cilium accepts, and we do not, to numbers.
var ciliumCommunities = map[string]string{
	"internet": "0:0", "planned-shut": "65535:0", "route-filter-translated-v4": "65535:2", "route-filter-v4": "65535:3",
	"route-filter-translated-v6": "65535:4", "route-filter-v6": "65535:5",
}

// ciliumCommunity converts a BGP community given as a 32-bit number or a Cilium-only name to
// "high:low" form. Other text is returned unchanged.
func ciliumCommunity(text string) string {
	if n, err := strconv.ParseUint(text, 10, 32); err == nil {
		return fmt.Sprintf("%d:%d", n>>16, n&0xffff)
	}
	return cmp.Or(ciliumCommunities[text], text)
}

func (o *object) ciliumAttributes(r *bgpRule) {
	attributes := o.object("attributes")
	r.LocalPref = attributes.number("localPreference", 1<<32-1)
	communities := attributes.object("communities")
	for _, text := range slices.Concat(communities.stringList("standard"), communities.stringList("large"), communities.stringList("wellKnown")) {
		r.Communities = append(r.Communities, ciliumCommunity(text))
	}
	r.Communities = distinct(r.Communities)
	communities.done()
	attributes.done()
}
