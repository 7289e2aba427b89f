package migrate

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// document is the generated configuration. Its fields are in output order.
type document struct {
	APIVersion     string          `yaml:"apiVersion"`
	Kind           string          `yaml:"kind"`
	ExcludeLabel   string          `yaml:"excludeLabel,omitempty"`
	Services       *services       `yaml:"services,omitempty"`
	Nodes          *nodes          `yaml:"nodes,omitempty"`
	Pools          []pool          `yaml:"pools"`
	Advertisements []advertisement `yaml:"advertisements,omitempty"`
	BGP            *bgp            `yaml:"bgp,omitempty"`
}

type services struct {
	Class           string `yaml:"loadBalancerClass"`
	HandleUnclassed bool   `yaml:"handleUnclassed"`
}

type nodes struct {
	Exclude []string `yaml:"excludeAddresses,flow"`
}

type pool struct {
	Name              string   `yaml:"name"`
	Addresses         []string `yaml:"addresses,flow"`
	Exclude           []string `yaml:"exclude,omitempty,flow"`
	Priority          int      `yaml:"priority,omitempty"`
	AutoAssign        *bool    `yaml:"autoAssign,omitempty"`
	State             string   `yaml:"state,omitempty"`
	Order             string   `yaml:"order,omitempty"`
	AvoidBuggyIPs     bool     `yaml:"avoidBuggyIPs,omitempty"`
	Namespaces        []string `yaml:"namespaces,omitempty,flow"`
	NamespaceSelector []string `yaml:"namespaceSelector,omitempty,flow"`
	ServiceSelector   []string `yaml:"serviceSelector,omitempty,flow"`
	EnforceNamespaces *bool    `yaml:"enforceNamespaces,omitempty"`
	Egress            bool     `yaml:"egress,omitempty"`
	AnnouncedByOthers bool     `yaml:"announcedByOthers,omitempty"`

	product    config.Dialect    // the product that it was imported from
	sourceName string            // its name in that product
	labels     map[string]string // the source object's labels
	from       *object
}

// setEnforceNamespaces sets whether the namespace limits of p, if it has any, apply to requests. It
// is always explicit, because no product behaves like the default.
func (p *pool) setEnforceNamespaces(enforced bool) {
	if len(p.Namespaces)+len(p.NamespaceSelector) > 0 {
		p.EnforceNamespaces = &enforced
	}
}

type advertisement struct {
	Name            string   `yaml:"name"`
	Pools           []string `yaml:"pools,omitempty,flow"`
	ServiceSelector []string `yaml:"serviceSelector,omitempty,flow"`
	NodeSelector    []string `yaml:"nodeSelector,omitempty,flow"`
	Layer2          *layer2  `yaml:"layer2,omitempty"`
	BGP             *bgpRule `yaml:"bgp,omitempty"`

	product  config.Dialect
	allPools bool // applies to all pools imported from product
	from     *object
}

type layer2 struct {
	Interfaces []string     `yaml:"interfaces,omitempty,flow"`
	Prefer     []preference `yaml:"prefer,omitempty"`
}

type preference struct {
	Weight       uint64 `yaml:"weight"`
	NodeSelector string `yaml:"nodeSelector"`
}

type bgpRule struct {
	Peers               []string `yaml:"peers,omitempty,flow"`
	Communities         []string `yaml:"communities,omitempty,flow"`
	LocalPref           uint64   `yaml:"localPref,omitempty"`
	ASPathPrepend       uint64   `yaml:"asPathPrepend,omitempty"`
	AggregationLength   uint64   `yaml:"aggregationLength,omitempty"`
	AggregationLengthV6 uint64   `yaml:"aggregationLengthV6,omitempty"`
}

type bgp struct {
	Backend     config.Backend `yaml:"backend,omitempty"`
	LocalASN    uint64         `yaml:"localASN,omitempty"`
	BFDProfiles []bfdProfile   `yaml:"bfdProfiles,omitempty"`
	Peers       []peer         `yaml:"peers,omitempty"`
}

type peer struct {
	Name            string   `yaml:"name"`
	Address         string   `yaml:"address,omitempty"`
	Interface       string   `yaml:"interface,omitempty"`
	VRF             string   `yaml:"vrf,omitempty"`
	ASN             any      `yaml:"asn"`
	Port            uint64   `yaml:"port,omitempty"`
	LocalASN        uint64   `yaml:"localASN,omitempty"`
	RouterID        string   `yaml:"routerID,omitempty"`
	SourceAddress   string   `yaml:"sourceAddress,omitempty"`
	HoldTime        string   `yaml:"holdTime,omitempty"`
	KeepaliveTime   string   `yaml:"keepaliveTime,omitempty"`
	ConnectTime     string   `yaml:"connectTime,omitempty"`
	Multihop        uint64   `yaml:"multihop,omitempty"`
	PasswordSecret  string   `yaml:"passwordSecret,omitempty"`
	GracefulRestart string   `yaml:"gracefulRestart,omitempty"`
	NoRestart       bool     `yaml:"disableGracefulRestart,omitempty"`
	BFDProfile      string   `yaml:"bfdProfile,omitempty"`
	Families        []string `yaml:"families,omitempty,flow"`
	NodeSelector    []string `yaml:"nodeSelector,omitempty,flow"`

	sourceName    string // its name in the source
	password      Remark // position of the password or Secret reference; Message is filled in later
	plainPassword bool   // the source contains the password inline
	from          *object

	mayCarryBoth bool // the sources do not show whether the session carries one address family or both
}

// perNodePeers is the advice for BGP settings that differ between Nodes.
const perNodePeers = "for per-Node settings, add a peer for each Node, with a nodeSelector and that Node's localASN, routerID or sourceAddress"

// internal reports whether the peer is in the local AS (iBGP).
func (p peer) internal() bool {
	return p.ASN == p.LocalASN || p.ASN == string(config.Internal)
}

// isOnLink reports whether the session is unnumbered, or the peer has an IPv6 link-local address.
func (p peer) isOnLink() bool {
	address, _ := netip.ParseAddr(p.Address) // an invalid address fails the import later
	return p.Interface != "" || address.Is6() && address.IsLinkLocalUnicast()
}

// document assembles everything imported into the new configuration. It returns the YAML, and a map
// from its entries back to the source objects.
func (im *importer) document() ([]byte, sourceMap, error) {
	im.namePools()
	im.markAdvertisedByCalico()
	calicoAdvertises := im.leavesPoolsToOthers()
	im.markAnnouncedByOthers()
	d := document{APIVersion: config.APIVersion, Kind: config.Kind, Pools: im.pools, Advertisements: im.finalAdvertisements()}
	kubeVIPIsLost := im.loseKubeVIPAnnouncements(calicoAdvertises || len(d.Advertisements) > 0)
	if len(d.Advertisements) == 0 {
		d.Advertisements = im.announceNothing(kubeVIPIsLost || len(im.lostPeers) > 0)
	}
	im.fitRoutes(d.Advertisements)
	d.ExcludeLabel = string(im.excludeLabel(d.Advertisements))
	w := sourceMap{d.Pools, d.Advertisements, im.peers, im.profiles}
	if im.class != "" {
		d.Services = &services{Class: im.class, HandleUnclassed: im.handleUnclassed}
	}
	if reserved := im.reserved(); len(reserved) > 0 {
		d.Nodes = &nodes{Exclude: reserved}
	}
	if len(im.peers)+len(im.profiles) > 0 {
		d.BGP = im.bgpSection()
	}
	var b bytes.Buffer
	out := yaml.NewEncoder(&b)
	out.SetIndent(2)
	if err := out.Encode(d); err != nil {
		return nil, w, err
	}
	return b.Bytes(), w, out.Close()
}

// bgpSection builds the bgp section. The most common local ASN becomes bgp.localASN, and only peers
// with a different ASN override it. FRR uses that value for its BGP instance, so it must not depend
// on which sessions a node has.
func (im *importer) bgpSection() *bgp {
	b := &bgp{Backend: im.backend, BFDProfiles: im.profiles, Peers: slices.Clone(im.peers)}
	count := map[uint64]int{}
	for _, p := range im.peers {
		count[p.LocalASN]++
		if count[p.LocalASN] > count[b.LocalASN] {
			b.LocalASN = p.LocalASN
		}
	}
	for i := range b.Peers {
		if b.Peers[i].LocalASN == b.LocalASN {
			b.Peers[i].LocalASN = 0
		}
	}
	return b
}

// markAdvertisedByCalico sets announcedByOthers on the pools that have no advertisement, and lie
// entirely in Calico's serviceLoadBalancerIPs.
func (im *importer) markAdvertisedByCalico() {
	var cidrs []string
	for _, group := range calicoGroups {
		for _, o := range im.objectsOf(group, "BGPConfiguration") {
			cidrs = append(cidrs, calicoPrefixes(o)...)
		}
	}
	if len(cidrs) == 0 {
		return
	}
	advertised := setOf(cidrs)
	for i, p := range im.pools {
		covers := func(a advertisement) bool {
			return a.allPools && a.product == p.product || slices.Contains(a.Pools, p.Name)
		}
		if len(without(setOf(p.Addresses), advertised).Ranges()) == 0 && !slices.ContainsFunc(im.adverts, covers) {
			im.pools[i].AnnouncedByOthers = true
			p.from.note("", "Calico advertises these addresses, so the pool has announcedByOthers")
		}
	}
}

// markAnnouncedByOthers sets announcedByOthers on MetalLB's pools if there are no MetalLB
// advertisements and no BGP peers, as when Calico or kube-router announces. If only some pools lack
// an advertisement, that is more likely an oversight, so nothing changes.
func (im *importer) markAnnouncedByOthers() {
	ofMetalLB := func(a advertisement) bool { return a.product == config.MetalLB }
	if len(im.peers)+len(im.lostPeers) > 0 || slices.ContainsFunc(im.adverts, ofMetalLB) {
		return
	}
	for i := range im.pools {
		if p := &im.pools[i]; p.product == config.MetalLB && !p.AnnouncedByOthers {
			p.AnnouncedByOthers = true
			p.from.note("", "the input has no MetalLB advertisement, so the pool has announcedByOthers; unless another program such as Calico or kube-router announces it, import the advertisements too")
		}
	}
}

// routersAreLost is the note on an advertisement that is dropped because none of its peers could be
// imported.
const routersAreLost = "left out, because none of its routers could be imported: give them addresses, and import again"

// finalAdvertisements returns the final advertisements, with unique names, dropping any that have
// no pools or peers. If several products were imported, "all pools" becomes a list of the product's
// own pools.
func (im *importer) finalAdvertisements() []advertisement {
	products := map[config.Dialect]bool{}
	for _, p := range im.pools {
		products[p.product] = true
	}
	var out []advertisement
	taken := map[string]bool{}
	for _, a := range im.adverts {
		names := a.Pools
		if a.allPools {
			names = im.poolsOf(a.product)
			if len(products) > 1 {
				a.Pools = names
			}
		}
		if a.BGP != nil && len(im.peers) == 0 {
			why := "the input has no router, so it advertises nothing: import the routers (BGPPeers, for MetalLB) too"
			if len(im.lostPeers) > 0 {
				why = routersAreLost
			}
			a.from.note("", "%s", why)
			continue
		}
		if len(names) == 0 {
			continue
		}
		a.Name = uniqueName(a.Name, taken)
		out = append(out, a)
	}
	return out
}

// announceNothing returns a placeholder advertisement that selects no Node, because the default would
// announce everything, and explains it in a note. isLoss is true if the input does announce IPs.
func (im *importer) announceNothing(isLoss bool) []advertisement {
	remove := "the key advertisements. If another program announces a pool, set announcedByOthers on the pool instead"
	if im.leavesPoolsToOthers() {
		remove = "the keys advertisements and announcedByOthers"
	}
	why := "the input announces nothing"
	if isLoss {
		why = "no advertisement is carried over"
	}
	im.note(Remark{Message: why + ", so the configuration has an advertisement that selects no Node. " +
		"To announce every pool by layer 2 from all nodes, remove " + remove})
	return []advertisement{{Name: "nobody", NodeSelector: []string{config.NoNode}, Layer2: &layer2{}}}
}

// leavesPoolsToOthers reports whether any pool has announcedByOthers.
func (im *importer) leavesPoolsToOthers() bool {
	return slices.ContainsFunc(im.pools, func(p pool) bool { return p.AnnouncedByOthers })
}

// poolsOf returns the sorted names of the pools imported from product.
func (im *importer) poolsOf(product config.Dialect) []string {
	var out []string
	for _, p := range im.pools {
		if p.product == product {
			out = append(out, p.Name)
		}
	}
	slices.Sort(out)
	return out
}

// poolKey identifies a pool by its product and original name.
type poolKey struct {
	product config.Dialect
	name    string
}

// addPool adds p under its original name, which namePools may change later. It records an error
// instead if the same product already has a pool with that name.
func (im *importer) addPool(p pool) {
	key := poolKey{p.product, p.sourceName}
	if other, taken := im.poolOrigins[key]; taken {
		p.from.errorf("", "the pool %q is also defined in %s: names must be unique", p.sourceName, other.at("").where())
		return
	}
	im.poolOrigins[key] = p.from
	im.poolBytes += p.minBytes()
	p.Name = p.sourceName
	im.pools = append(im.pools, p)
}

// namePools gives each pool a valid, unique name, and updates the references in advertisements.
// Names that are already valid take precedence over generated names. It also sorts the pools stably
// by descending priority, so that they are listed in allocation order.
func (im *importer) namePools() {
	slices.SortStableFunc(im.pools, func(a, b pool) int { return cmp.Compare(b.Priority, a.Priority) })
	taken := map[string]bool{}
	stays := make([]bool, len(im.pools))
	for i, p := range im.pools {
		stays[i] = !taken[p.sourceName] && uniqueName(p.sourceName, map[string]bool{}) == p.sourceName
		if stays[i] {
			taken[p.sourceName] = true
		}
	}
	renamed := map[string]string{}
	for i := range im.pools {
		p := &im.pools[i]
		p.Name = p.sourceName
		if !stays[i] {
			p.Name = uniqueName(p.sourceName, taken)
			p.from.note("", "the pool %q is renamed to %q, because pool names must be unique and consist of lower-case letters, digits, - and .: update Services that request it by name", p.sourceName, p.Name)
		}
		renamed[string(p.product)+"/"+p.sourceName] = p.Name
	}
	for i := range im.adverts {
		a := &im.adverts[i]
		for j, name := range a.Pools {
			a.Pools[j] = renamed[string(a.product)+"/"+name]
		}
		slices.Sort(a.Pools)
		a.Pools = slices.Compact(a.Pools)
	}
}

// uniqueName converts name to a valid name that is not in taken, and adds the result to taken. It
// converts to lower case, replaces invalid characters with hyphens, and appends a number if
// necessary.
func uniqueName(name string, taken map[string]bool) string {
	base := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9', r == '-', r == '.':
			return r
		}
		return '-'
	}, strings.ToLower(name))
	base = strings.Trim(base[:min(len(base), 200)], "-.")
	for strings.Contains(base, "..") || strings.Contains(base, ".-") || strings.Contains(base, "-.") {
		base = strings.NewReplacer("..", ".", ".-", "-", "-.", "-").Replace(base)
	}
	if base == "" {
		base = "unnamed"
	}
	out := base
	for n := 2; taken[out]; n++ {
		out = fmt.Sprintf("%s-%d", base, n)
	}
	taken[out] = true
	return out
}
