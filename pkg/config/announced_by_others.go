package config

import (
	"net/netip"
	"slices"
)

// AnnouncedByOthers is the reason of the condition Announced, with status Unknown, on
// a Service whose addresses are all in pools with announcedByOthers. The controller
// writes it, because there may be no announcers. Changing it is an API change.
const AnnouncedByOthers = "AnnouncedByOthers"

// NoNode is a label selector that matches nothing.
const NoNode = "kubernetes.io/hostname,!kubernetes.io/hostname"

// OthersAnnounce reports whether address is in a pool with announcedByOthers, which another program
// announces.
func (c Config) OthersAnnounce(address netip.Addr) bool {
	for i := range c.Pools {
		if c.Pools[i].AnnouncedByOthers && c.Pools[i].Contains(address) {
			return true
		}
	}
	return false
}

// NeedsAnnouncers reports whether any pool relies on our announcers, that is, does not set
// announcedByOthers.
func (c Config) NeedsAnnouncers() bool {
	return slices.ContainsFunc(c.Pools, func(p Pool) bool { return !p.AnnouncedByOthers })
}

// checkAnnouncedByOthers records an error if an advertisement covers a pool with announcedByOthers.
// That includes the default advertisement, which covers all pools. The two settings would
// contradict each other.
func (d *decoder) checkAnnouncedByOthers(doc documentDoc, c Config) {
	remedy := "list the other pools under its pools"
	if !c.NeedsAnnouncers() {
		remedy = `to announce nothing, write advertisements: [{name: nobody, nodeSelector: "` + NoNode + `", layer2: {}}]`
	}
	for i, p := range c.Pools {
		if !p.AnnouncedByOthers {
			continue
		}
		if len(c.Advertisements) == 0 && d.readOK("", "advertisements") {
			d.fail(doc.pools[i].place, "has announcedByOthers, so it needs an explicit advertisement that leaves it out: %s", remedy)
		}
		for j, a := range c.Advertisements {
			known := p.Name != "" && d.readOK(doc.advertisements[j].path, "pools", "nodeSelector")
			if known && a.CoversPool(p.Name) && !disjoint(a.NodeSelector, a.NodeSelector) {
				d.fail(doc.advertisements[j].place, "announces pool %s, which has announcedByOthers: %s", quote(p.Name), remedy)
			}
		}
	}
}
