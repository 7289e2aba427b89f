package plan

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// advertisement is a layer 2 advertisement of the configuration, with its node selector evaluated.
type advertisement struct {
	services config.Selector
	pools    map[string]bool // the selected pools; nil selects all
	nodes    []bool          // by node index: the node is selected
	weights  []int           // by node index: the preference weight; nil if no node is preferred
	layer2   config.Layer2
}

// newAdvertisements returns the layer 2 advertisements of c, with their node selectors and
// preferences evaluated for each node.
func newAdvertisements(c config.Config, nodes []node) []advertisement {
	var out []advertisement
	for _, from := range c.Advertisements {
		if from.Layer2 == nil {
			continue
		}
		ad := advertisement{services: from.ServiceSelector, layer2: *from.Layer2, nodes: make([]bool, len(nodes))}
		for i := range nodes {
			ad.nodes[i] = from.NodeSelector.Matches(nodes[i].labels())
			if len(ad.layer2.Prefer) > 0 {
				ad.weights = append(ad.weights, ad.layer2.Weight(nodes[i].labels()))
			}
		}
		for _, name := range from.Pools {
			if ad.pools == nil {
				ad.pools = map[string]bool{}
			}
			ad.pools[name] = true
		}
		out = append(out, ad)
	}
	return out
}

// matching returns the advertisement indices in among that select pool. pool is empty if a Service
// has kept an address whose pool was removed. Such an address matches all advertisements, so that
// removing a pool does not stop any announcement.
func (v *view) matching(among []int, pool string) []int {
	skipsPool := func(i int) bool {
		ad := &v.advertisements[i]
		return pool != "" && ad.pools != nil && !ad.pools[pool]
	}
	if !slices.ContainsFunc(among, skipsPool) {
		return among // the common case needs no copy
	}
	return slices.DeleteFunc(slices.Clone(among), skipsPool)
}

// layer2Settings returns the layer 2 settings of each advertisement in among that selects node.
// Nodes and advertisements are given by index.
func (v *view) layer2Settings(node int, among []int) []config.Layer2 {
	var out []config.Layer2
	for _, i := range among {
		if v.advertisements[i].nodes[node] {
			out = append(out, v.advertisements[i].layer2)
		}
	}
	return out
}

// allLayer2Settings returns the layer 2 settings of every advertisement whose index is in among,
// ignoring node selectors.
func (v *view) allLayer2Settings(among []int) []config.Layer2 {
	out := make([]config.Layer2, len(among))
	for i, ad := range among {
		out[i] = v.advertisements[ad].layer2
	}
	return out
}

// mergeLayer2 combines the settings of several advertisements: the shortest refresh interval and
// the strictest conflict detection win.
func mergeLayer2(settings []config.Layer2) config.Layer2 {
	var out config.Layer2
	for i, w := range settings {
		if i == 0 || w.GratuitousRefresh < out.GratuitousRefresh {
			out.GratuitousRefresh = w.GratuitousRefresh
		}
		if i == 0 || strictness(w.ConflictDetection) > strictness(out.ConflictDetection) {
			out.ConflictDetection = w.ConflictDetection
		}
	}
	return out
}

func strictness(c config.ConflictDetection) int {
	return slices.Index([]config.ConflictDetection{config.ConflictOff, config.ConflictWarn, config.ConflictAuto, config.ConflictRefuse}, c)
}
