package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ttlAnyHops is the highest multihop value that we accept. It is used for multihop peers without a
// hop limit.
const ttlAnyHops = 254

// defaultGracefulRestart is the restart time for a source that enables graceful restart without
// specifying a time.
const defaultGracefulRestart = "120s"

// lastMinorWithAddressPool is the last minor version of MetalLB that reads the kind AddressPool.
const lastMinorWithAddressPool = 13

// metallb imports MetalLB's custom resources, legacy ConfigMap and Helm values.
func (im *importer) metallb() {
	im.metallbMode()
	im.operatorClass()
	im.metallbRelease()
	im.dropIgnoredConfigMaps()
	im.metallbCommunities()
	im.metallbPools()
	for _, o := range im.objectsOf("metallb.io", "BFDProfile") {
		spec := o.part("spec")
		im.metallbProfile(spec, o.name, func(key string) string { return key })
		finish(o, spec)
	}
	im.metallbPeers()
	for _, o := range im.objectsOf("metallb.io", "L2Advertisement") {
		im.l2Advertisement(o)
	}
	for _, o := range im.objectsOf("metallb.io", "BGPAdvertisement") {
		im.bgpAdvertisement(o)
	}
	ofResources := len(im.adverts)
	for _, o := range im.bare {
		switch o.schema {
		case "values":
			im.helmValues(o)
		case "config":
			im.metallbOld(o)
		}
	}
	im.metallbOldFormat = len(im.adverts) > ofResources
	im.noteNativeDefaults()
}

func (im *importer) metallbCommunities() {
	im.communities = map[string]string{}
	for _, o := range im.objectsOf("metallb.io", "Community") {
		spec := o.part("spec")
		for _, c := range spec.items("communities") {
			im.alias(c, c.text("name"), c.text("value"))
			c.done()
		}
		finish(o, spec)
	}
}

// alias registers name as an alias for the BGP community value. It records an error on o if value
// is invalid or name already has a different value.
func (im *importer) alias(o *object, name, value string) {
	value = withoutLeadingZeros(value)
	if _, err := config.ParseCommunity(value); err != nil {
		o.errorf("", "the community %q of %q %v", value, name, err)
		return
	}
	if before, taken := im.communities[name]; taken && before != value {
		o.errorf("", "the alias %q is already defined as %s", name, before)
		return
	}
	im.communities[name] = value
}

// metallbPools imports MetalLB's IPAddressPools and AddressPools, renumbering their priorities so
// that the highest comes first. MetalLB tries the lowest number first, then priority 0, then pools
// without serviceAllocation.
func (im *importer) metallbPools() {
	objects := im.objectsOf("metallb.io", "IPAddressPool", "AddressPool")
	ranks := map[uint64]int{0: 1}
	var numbers []uint64
	for _, o := range objects {
		numbers = append(numbers, o.part("spec").object("serviceAllocation").number("priority", 1<<31-1))
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	slices.Reverse(numbers)
	for _, n := range numbers {
		if n != 0 {
			ranks[n] = len(ranks) + 1
		}
	}
	for _, o := range objects {
		spec := o.part("spec")
		p := pool{sourceName: o.name, product: config.MetalLB, labels: o.labels, from: o}
		p.Addresses = spec.addresses("addresses")
		p.AvoidBuggyIPs = spec.boolean("avoidBuggyIPs", false)
		if !spec.boolean("autoAssign", true) {
			p.AutoAssign = newFalse()
		}
		if a := spec.object("serviceAllocation"); a != nil {
			p.Priority = 10 * ranks[a.number("priority", 1<<31-1)]
			a.restrict(&p)
			a.done()
		}
		if o.kind == "AddressPool" {
			im.addressPoolAdvertisements(o, spec)
		}
		im.addPool(p)
		finish(o, spec)
	}
}

// restrict applies the namespace and Service restrictions in o, a MetalLB serviceAllocation, to p.
func (o *object) restrict(p *pool) {
	p.Namespaces = o.stringList("namespaces")
	p.NamespaceSelector = o.selectors("namespaceSelectors")
	if len(p.NamespaceSelector) == 0 && len(o.items("namespaceSelectors")) > 0 {
		p.Namespaces = nil // an empty selector matches all, and MetalLB takes the union
	}
	p.ServiceSelector = o.selectors("serviceSelectors")
	p.setEnforceNamespaces(true)
	if len(p.ServiceSelector) > 0 {
		o.lose("serviceSelectors", "applies only to automatic allocation: a Service that requests this pool or its addresses gets them regardless of its labels")
	}
}

// addressPoolAdvertisements imports the advertisements embedded in a MetalLB AddressPool, the
// predecessor of IPAddressPool.
func (im *importer) addressPoolAdvertisements(o, spec *object) {
	if im.metallbMinor > lastMinorWithAddressPool {
		o.note("", "imported, although MetalLB has ignored this kind since 0.14: remove the pool if it is a leftover")
	}
	im.oldProtocol(spec, o.name, "protocol", "bgpAdvertisements")
}

func (im *importer) metallbPeers() {
	for _, o := range im.objectsOf("metallb.io", "BGPPeer") {
		spec := o.part("spec")
		p := peer{sourceName: o.name, Address: spec.text("peerAddress"), Interface: spec.text("interface"), VRF: spec.text("vrf"), Port: spec.number("peerPort", 65535)}
		p.LocalASN = spec.requiredASN("myASN")
		spec.peerASN(&p, "peerASN", "dynamicASN")
		im.metallbIdentity(spec, &p)
		p.RouterID, p.ConnectTime = spec.text("routerID"), spec.duration("connectTime")
		spec.timers(&p, "holdTime", "keepaliveTime")
		spec.multihop(&p, "ebgpMultiHop")
		if spec.boolean("enableGracefulRestart", false) {
			p.GracefulRestart = defaultGracefulRestart
		}
		p.NoRestart = !spec.boolean("enableGracefulRestart", true)
		im.metallbFamilies(spec, &p)
		spec.passwords(&p, spec.object("passwordSecret").secretName())
		p.NodeSelector = spec.selectors("nodeSelectors")
		im.bfd(spec, &p, "bfdProfile")
		im.addPeer(spec, p)
		finish(o, spec)
	}
}

// metallbIdentity copies localASN and sourceAddress from a MetalLB BGPPeer spec to p. In frr-k8s
// mode, where MetalLB ignores both, they are reported as losses instead.
func (im *importer) metallbIdentity(spec *object, p *peer) {
	const ignored = "MetalLB up to 0.16 does not use it in frr-k8s mode"
	if im.mode == modeFRRK8s {
		for _, key := range []string{"localASN", "sourceAddress"} {
			if spec.has(key) {
				spec.lose(key, ignored+", so it is left out: add it to the peer if its router does expect it")
			}
		}
		return
	}
	if im.mode == "" {
		for _, key := range []string{"localASN", "sourceAddress"} {
			if spec.has(key) {
				spec.note(key, "kept; but "+ignored+", and the input does not show the mode (METALLB_BGP_TYPE of its speakers): if you use frr-k8s mode, remove the key from the peer")
			}
		}
	}
	if presented := spec.asn("localASN"); presented != 0 {
		p.LocalASN = presented
		spec.note("localASN", "routers see only this AS number, so it replaces myASN")
	}
	p.SourceAddress = spec.text("sourceAddress")
	if p.SourceAddress != "" && p.Interface != "" {
		spec.lose("sourceAddress", "an unnumbered session is between link-local addresses")
		p.SourceAddress = ""
	}
}

// timers sets p's BGP hold and keepalive times from the keys named hold and keepalive. If only the
// keepalive time is set, the hold time is three times as long, as in the source product. A
// keepalive time above a third of the hold time is dropped and reported as a loss.
func (o *object) timers(p *peer, hold, keepalive string) {
	p.HoldTime, p.KeepaliveTime = o.duration(hold), o.duration(keepalive)
	h, _ := time.ParseDuration(p.HoldTime) // both are empty or valid
	k, _ := time.ParseDuration(p.KeepaliveTime)
	switch {
	case h == 0 && o.has(hold):
		p.HoldTime = "90s"
		o.note(hold, "0 is read as MetalLB's default of 90s; newer versions of MetalLB read it as no hold timer")
	case k > 0 && h == 0:
		p.HoldTime = fmt.Sprintf("%ds", int(3*k.Seconds()))
	case 3*k > h:
		o.lose(keepalive, "more than a third of the hold time of %s, so one lost packet would end the session: a third is used", p.HoldTime)
		p.KeepaliveTime = ""
	}
}

// secretName returns the name in a reference to a Secret.
func (o *object) secretName() string {
	defer o.done()
	return o.text("name")
}

// asn returns the 32-bit AS number under key, or 0 if it is missing. Dotted notation is an error.
func (o *object) asn(key string) uint64 { return o.number(key, 1<<32-1) }

// requiredASN returns the AS number under key, and records an error if it is missing.
func (o *object) requiredASN(key string) uint64 {
	if o.scalar(key) == "" {
		o.errorf(key, "the AS number is missing")
	}
	return o.asn(key)
}

// peerASN sets p.ASN from the number under key, or from "internal" or "external" under the key
// named dynamic. It records an error unless exactly one of them is set.
func (o *object) peerASN(p *peer, key, dynamic string) {
	kind := o.text(dynamic)
	if kind == "" {
		p.ASN = o.requiredASN(key)
		return
	}
	p.ASN = kind
	if o.asn(key) != 0 {
		o.errorf(dynamic, "%s is set too, and MetalLB refuses both together: remove one", key)
	}
}

// multihop gives p the maximum TTL if the boolean under key is true. For iBGP and unnumbered peers,
// where that has no effect, it reports a loss instead.
func (o *object) multihop(p *peer, key string) {
	if !o.boolean(key, false) {
		return
	}
	switch {
	case p.internal():
		o.lose(key, "has no effect on an iBGP peer, which may be any number of hops away")
	case p.Interface != "":
		o.lose(key, "has no effect on an unnumbered session, which is always one hop")
	default:
		p.Multihop = ttlAnyHops
	}
}

// passwords sets p's password Secret to secret, or to a generated name if o has an inline password.
// Having both is an error. The password itself is never copied.
func (o *object) passwords(p *peer, secret string) {
	switch plain := o.has("password"); {
	case plain && secret != "":
		o.errorf("password", "password and passwordSecret are both set: remove one")
	case plain:
		p.PasswordSecret = uniqueName("bgp-"+p.sourceName, map[string]bool{})
		p.password, p.plainPassword = o.at("password"), true
	case secret != "":
		p.PasswordSecret, p.password = secret, o.at("passwordSecret")
	}
}

// addPeer adds the BGP peer p, which o defines, under a unique name. A peer with neither address
// nor interface is skipped as a loss, and a peer with both is an error.
func (im *importer) addPeer(o *object, p peer) {
	switch {
	case p.Address == "" && p.Interface == "":
		o.lose("", "the router has no address, so there is no session with it")
		im.lostPeers[p.sourceName] = true
		return
	case p.Address != "" && p.Interface != "":
		o.errorf("interface", "peerAddress is set too: remove one")
		return
	}
	if len(p.NodeSelector) == 0 && (p.RouterID != "" || p.SourceAddress != "") {
		o.note("", "the router ID or source address is fixed, but no node selector limits the session to one Node: Nodes with the same router ID conflict")
	}
	if p.Multihop > 0 && p.isOnLink() {
		p.Multihop = 0
		o.note("", "multihop is left out, because a session between link-local addresses is always one hop")
	}
	p.from = o
	p.VRF = config.NormalizeVRF(p.VRF)
	p.Name = uniqueName(cmp.Or(p.sourceName, "peer-"+strings.ReplaceAll(p.Address, ":", "-")), im.peerNames)
	if p.sourceName != "" && p.Name != p.sourceName {
		o.note("", "the peer %q is renamed to %q", p.sourceName, p.Name)
	}
	im.peers = append(im.peers, p)
}

// renamedPeers maps the peer names listed under key in o to their names in the new configuration.
// Unknown peers are skipped with a note.
func (im *importer) renamedPeers(o *object, key string) []string {
	var out []string
	for _, name := range o.stringList(key) {
		i := slices.IndexFunc(im.peers, func(p peer) bool { return p.sourceName == name })
		switch {
		case i >= 0:
			out = append(out, im.peers[i].Name)
		case !im.lostPeers[name]:
			o.note(key, "there is no peer %q: the name is ignored, as in MetalLB", name)
		}
	}
	return out
}

// selectPools sets a's pools from ipAddressPools and ipAddressPoolSelectors in the spec of a
// MetalLB advertisement.
func (im *importer) selectPools(spec *object, a *advertisement) {
	names := spec.stringList("ipAddressPools")
	var selectors []string
	for _, s := range spec.items("ipAddressPoolSelectors") {
		selectors = append(selectors, s.selector())
	}
	a.allPools = slices.Contains(selectors, "") || len(names)+len(selectors) == 0
	slices.Sort(names)
	for _, p := range im.pools {
		_, named := slices.BinarySearch(names, p.sourceName)
		if p.product == config.MetalLB && (named || im.selectors.matches(selectors, p.labels)) {
			a.Pools = append(a.Pools, p.sourceName)
		}
	}
	for _, name := range names {
		if im.poolOrigins[poolKey{config.MetalLB, name}] == nil {
			spec.note("ipAddressPools", "there is no pool %q in the input: the name is ignored, as in MetalLB", name)
		}
	}
	if len(a.Pools) == 0 && !a.allPools {
		spec.note("", "it selects no pool, so it announces nothing")
	}
	if a.allPools {
		a.Pools = nil
	}
}

func (im *importer) l2Advertisement(o *object) {
	if im.exceedsLimits() != "" {
		return
	}
	spec := o.part("spec")
	a := advertisement{Name: o.name, product: config.MetalLB, Layer2: &layer2{}, from: spec}
	im.selectPools(spec, &a)
	a.NodeSelector = spec.selectors("nodeSelectors")
	a.ServiceSelector = spec.selectors("serviceSelectors")
	a.Layer2.Interfaces = distinct(spec.stringList("interfaces"))
	a.Layer2.Prefer = spec.preferences("preferredNodeSelectors")
	if len(a.Layer2.Interfaces) == 0 {
		spec.note("", "MetalLB announces on every interface; ccm-baremetal uses only the interface whose subnet contains the address, so that there is one MAC per address")
	}
	im.adverts = append(im.adverts, a)
	finish(o, spec)
}

func (im *importer) bgpAdvertisement(o *object) {
	if im.exceedsLimits() != "" {
		return
	}
	spec := o.part("spec")
	a := advertisement{Name: o.name, product: config.MetalLB, BGP: &bgpRule{}, from: spec}
	im.selectPools(spec, &a)
	a.NodeSelector = spec.selectors("nodeSelectors")
	a.ServiceSelector = spec.selectors("serviceSelectors")
	named := spec.stringList("peers")
	a.BGP.Peers = im.renamedPeers(spec, "peers")
	im.route(spec, a.BGP, "aggregationLength", "aggregationLengthV6", "localPref")
	a.BGP.ASPathPrepend = spec.number("asPathPrepend", 255)
	finish(o, spec)
	if len(named) > 0 && len(a.BGP.Peers) == 0 {
		spec.note("peers", "none of its peers is in the configuration, so it advertises nothing")
		return
	}
	im.adverts = append(im.adverts, a)
}

// route fills r with the aggregation lengths, local preference and communities of the MetalLB BGP
// advertisement o. The string arguments are key names, which differ between MetalLB's formats.
func (im *importer) route(o *object, r *bgpRule, length, lengthV6, preference string) {
	r.AggregationLength, r.AggregationLengthV6 = o.number(length, 32), o.number(lengthV6, 128)
	r.LocalPref = o.number(preference, 1<<32-1)
	r.Communities = im.readCommunities(o, "communities")
	for _, p := range im.peers {
		if r.LocalPref != 0 && !p.internal() && r.appliesTo(p) {
			o.note(preference, "the peer %s is external, so it gets no local preference", p.Name)
		}
	}
}

// readCommunities returns the BGP communities under key, with MetalLB's aliases resolved so that
// the new configuration needs none. An undefined alias is reported as a loss.
func (im *importer) readCommunities(o *object, key string) []string {
	var out []string
	for _, text := range o.stringList(key) {
		number, alias := im.communities[text]
		community := withoutLeadingZeros(text)
		_, err := config.ParseCommunity(community)
		switch {
		case alias:
			out = append(out, number)
		case err == nil:
			out = append(out, community)
		case strings.Contains(text, ":"):
			o.errorf(key, "%q %v", text, err)
		default:
			o.lose(key, "%q is neither a community nor an alias in the input, so it is left out. Import its Community too; the defined names are %s",
				text, cmp.Or(quoted(slices.Sorted(maps.Keys(im.communities))), "none"))
		}
	}
	return distinct(out)
}

// withoutLeadingZeros turns the community "64500:007", which MetalLB reads as decimal, into "64500:7".
func withoutLeadingZeros(community string) string {
	parts := strings.Split(community, ":")
	for i, part := range parts {
		if n, err := strconv.ParseUint(part, 10, 32); err == nil {
			parts[i] = strconv.FormatUint(n, 10)
		}
	}
	return strings.Join(parts, ":")
}
