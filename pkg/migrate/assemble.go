package migrate

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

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
