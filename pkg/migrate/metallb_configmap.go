package migrate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// firstMinorWithoutConfigMap is the first minor version of MetalLB that ignores its legacy ConfigMap.
const firstMinorWithoutConfigMap = 13

// legacyPattern matches text in MetalLB's legacy format, even if it is not valid YAML.
var legacyPattern = regexp.MustCompile(`(?:address-pools|peer-address)"?:`)

func (o *object) isLegacyConfigMap() bool {
	content := scalarUnder(under(o.node, "data"), "config")
	return o.kind == "ConfigMap" && legacyPattern.MatchString(content)
}

// addLegacyConfigMap collects the configuration in o. It sets the remarks aside, because MetalLB's
// version is not known until all sources have been read.
func (im *importer) addLegacyConfigMap(o *object, at place) {
	before := len(im.errs)
	o.containsConfig = im.searchMapping(at, o.node)
	im.legacyErrors = append(im.legacyErrors, im.errs[before:]...)
	im.errs = im.errs[:before]
	im.objects = append(im.objects, o)
	if o.containsConfig && o.name != "config" {
		im.legacyNotes = append(im.legacyNotes, o.remark("", importedAsApplied))
	}
}

// dropIgnoredConfigMaps removes the legacy ConfigMaps from the input if MetalLB is known to ignore
// them. An upgrade of MetalLB leaves them behind, with pools that may have been retired since.
func (im *importer) dropIgnoredConfigMaps() {
	isLegacy := func(o *object) bool { return o.schema == "config" }
	places := slices.Clone(im.legacyErrors)
	for _, o := range im.bare {
		if isLegacy(o) {
			places = append(places, o.at(""))
		}
	}
	noteEach := func(message string) {
		for _, r := range places {
			r.Message = message
			im.note(r)
		}
	}
	if im.metallbMinor >= firstMinorWithoutConfigMap {
		noteEach(fmt.Sprintf("not imported, because MetalLB 0.%d ignores this ConfigMap", im.metallbMinor))
		im.bare = slices.DeleteFunc(im.bare, isLegacy)
		return
	}
	if im.metallbMinor == 0 && len(im.objectsOf("metallb.io", "IPAddressPool")) > 0 {
		noteEach("MetalLB has ignored this ConfigMap since 0.13, but the input does not show its version (the image tag of its speakers): if the ConfigMap is a leftover, remove it and import again")
	}
	im.errs = append(im.errs, im.legacyErrors...)
	im.notes = append(im.notes, im.legacyNotes...)
}

// helmValues imports MetalLB's Helm values, which up to 0.12 may contain the whole configuration
// inline.
func (im *importer) helmValues(o *object) {
	if o.has("existingConfigMap") && o.has("configInline") {
		o.errorf("configInline", "existingConfigMap is set too: remove the one that is not used")
		return
	}
	if name := o.text("existingConfigMap"); !slices.ContainsFunc(im.objects, func(o *object) bool { return o.kind == "ConfigMap" && o.name == name }) {
		delete(o.visited, "existingConfigMap") // so that it is reported as a loss
	}
	im.metallbOld(o.object("configInline").as("config"))
	if text := o.text("arpAddresses"); text != "" {
		im.addPool(pool{sourceName: "default", product: config.MetalLB, from: o, Addresses: o.address("arpAddresses", text)})
		im.adverts = append(im.adverts, advertisement{Name: "layer2", Pools: []string{"default"}, product: config.MetalLB, Layer2: &layer2{}, from: o})
	}
	im.useClass(config.MetalLB, o, "loadBalancerClass", o.text("loadBalancerClass"))
	if speaker := o.object("speaker"); speaker != nil {
		im.metallbIgnoresLabel = im.metallbIgnoresLabel || speaker.boolean("ignoreExcludeLB", false)
		im.speakerNodes(speaker, speaker.node)
	}
	o.done()
}

// metallbOld imports the legacy ConfigMap format of MetalLB up to 0.12. o may be nil.
func (im *importer) metallbOld(o *object) {
	if o == nil {
		return
	}
	aliases := o.object("bgp-communities")
	for _, name := range aliases.keys() {
		im.alias(o, name, aliases.text(name))
	}
	for _, profile := range o.items("bfd-profiles") {
		im.mode = cmp.Or(im.mode, modeFRR) // BFD required FRR, and frr-k8s did not exist yet
		im.metallbProfile(profile, profile.text("name"), dashed)
		profile.done()
	}
	firstPeer := len(im.peers)
	for i, p := range o.items("peers") {
		im.oldPeer(p, i)
	}
	for _, p := range o.items("address-pools") {
		im.oldPool(p)
	}
	for i := firstPeer; i < len(im.peers); i++ {
		im.familiesBefore015(im.peers[i].from, &im.peers[i])
	}
	o.done()
}

func (im *importer) oldPeer(o *object, i int) {
	p := peer{sourceName: fmt.Sprintf("peer-%d", i+1), Address: o.text("peer-address"), Port: o.number("peer-port", 65535)}
	p.LocalASN = o.requiredASN("my-asn")
	p.ASN = o.requiredASN("peer-asn")
	p.RouterID, p.SourceAddress = o.text("router-id"), o.text("source-address")
	o.timers(&p, "hold-time", "keepalive-time")
	o.multihop(&p, "ebgp-multihop")
	o.passwords(&p, "")
	p.NodeSelector = o.selectors("node-selectors")
	im.bfd(o, &p, "bfd-profile")
	im.addPeer(o, p)
	o.done()
}

func (im *importer) oldPool(o *object) {
	p := pool{sourceName: o.text("name"), product: config.MetalLB, from: o}
	if p.sourceName == "" {
		o.errorf("name", "the pool has no name")
	}
	if o.has("cidr") {
		o.note("cidr", "MetalLB renamed this key to addresses in 0.3")
		p.Addresses = o.addresses("cidr")
	}
	if o.has("addresses") || !o.has("cidr") {
		p.Addresses = append(p.Addresses, o.addresses("addresses")...)
	}
	p.AvoidBuggyIPs = o.boolean("avoid-buggy-ips", false)
	if !o.boolean("auto-assign", true) {
		p.AutoAssign = newFalse()
	}
	im.oldProtocol(o, p.sourceName, "protocol", "bgp-advertisements")
	im.addPool(p)
	o.done()
}

// oldProtocol adds the layer 2 or BGP advertisements for the legacy MetalLB pool o, which specifies
// its own protocol. name is the pool's name; protocol and advertisements are the names of the keys
// to read.
func (im *importer) oldProtocol(o *object, name, protocol, advertisements string) {
	switch p := o.text(protocol); p {
	case "layer2":
		im.adverts = append(im.adverts, advertisement{Name: name, Pools: []string{name}, product: config.MetalLB, Layer2: &layer2{}, from: o})
	case "bgp":
		im.oldRoutes(o, name, advertisements)
	default:
		o.errorf(protocol, "expected layer2 or bgp")
	}
}

func (im *importer) oldRoutes(o *object, name, advertisements string) {
	items := o.items(advertisements)
	if len(items) == 0 {
		im.adverts = append(im.adverts, advertisement{Name: name, Pools: []string{name}, product: config.MetalLB, BGP: &bgpRule{}, from: o})
	}
	for _, item := range items {
		a := advertisement{Name: name, Pools: []string{name}, product: config.MetalLB, BGP: &bgpRule{}, from: item}
		if advertisements == "bgpAdvertisements" {
			im.route(item, a.BGP, "aggregationLength", "aggregationLengthV6", "localPref")
		} else {
			im.route(item, a.BGP, "aggregation-length", "aggregation-length-v6", "localpref")
		}
		item.done()
		im.adverts = append(im.adverts, a)
	}
}
