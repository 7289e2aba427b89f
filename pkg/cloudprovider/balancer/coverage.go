package balancer

import (
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A NoNodeReason explains why no Node is selected to announce an IP or pool. Changing a value is an
// API change.
type NoNodeReason string

// The values of NoNodeReason.
const (
	NotSelected  NoNodeReason = "NotSelected"  // the selectors of advertisements and peers match no Node
	ExcludeLabel NoNodeReason = "ExcludeLabel" // every matching Node has the exclude label
)

// Explain returns the reason as a clause about an address or a pool.
func (r NoNodeReason) Explain() string {
	if r == ExcludeLabel {
		return "every Node that is selected for it has the label " + config.LabelExclude + "; remove that from a Node, or set excludeLabel: ignore"
	}
	return "no advertisement for it selects a Node"
}

// NobodyAnnounces returns the reason why no Node would announce any pool of c. It returns "" if
// some Node would, if other software announces all pools, or if the snapshot has no Nodes.
func (s Snapshot) NobodyAnnounces(c config.Config) NoNodeReason {
	covered := newCoverage(c, s.Nodes)
	switch {
	case covered.hasPool(), !c.NeedsAnnouncers(), len(s.Nodes) == 0:
		return ""
	case covered.withoutLabel(s.Nodes).hasPool():
		return ExcludeLabel
	}
	return NotSelected
}

// A coverage determines which IPs some Node is selected to announce. It uses only the configuration
// and labels, and ignores transient state such as taints or Node health. Otherwise the same
// configuration could be refused today and accepted tomorrow.
type coverage struct {
	config         config.Config
	advertisements []config.Advertisement // only advertisements that select a Node
}

func newCoverage(c config.Config, nodes []*v1.Node) coverage {
	a := coverage{config: c}
	for _, ad := range c.Advertisements {
		if slices.ContainsFunc(nodes, func(n *v1.Node) bool {
			return ad.SelectsNode(n.Labels, c.ExcludeLabel) && (ad.Layer2 != nil || advertises(n, ad, c.BGP.Peers))
		}) {
			a.advertisements = append(a.advertisements, ad)
		}
	}
	return a
}

// withoutLabel recomputes the coverage as if no Node had the exclude-from-external-load-balancers
// label.
func (c coverage) withoutLabel(nodes []*v1.Node) coverage {
	ignoring := c.config
	ignoring.ExcludeLabel = config.IgnoreLabel
	return newCoverage(ignoring, nodes)
}

// hasPool reports whether some Node is selected to announce at least one pool.
func (c coverage) hasPool() bool {
	return slices.ContainsFunc(c.advertisements, func(ad config.Advertisement) bool {
		return slices.ContainsFunc(c.config.Pools, func(p config.Pool) bool { return ad.CoversPool(p.Name) })
	})
}

// advertises reports whether ad is a BGP advertisement and one of its peers selects n.
func advertises(n *v1.Node, ad config.Advertisement, peers []config.Peer) bool {
	return slices.ContainsFunc(peers, func(p config.Peer) bool { return ad.SendsTo(p) && p.NodeSelector.Matches(n.Labels) })
}

// has reports whether some Node is selected to announce address for at least one of the given
// Services, which share it. One is enough, because announcers serve a subset if they cannot serve
// all. An IP outside all pools matches every advertisement's pool list.
func (c coverage) has(address netip.Addr, holders []*v1.Service) bool {
	pool, _ := c.config.PoolOf(address)
	return slices.ContainsFunc(c.advertisements, func(ad config.Advertisement) bool {
		return slices.ContainsFunc(holders, func(svc *v1.Service) bool { return ad.Selects(pool.Name, svc.Labels) })
	})
}
