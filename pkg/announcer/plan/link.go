package plan

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// virtualLinkNames has the names of the links that container networks, hypervisors and tunnels create. A
// star at the end matches any suffix.
var virtualLinkNames = [...]string{
	"cilium_*", "lxc*", "cali*", "vxlan.calico", "vxlan-v6.calico", "flannel*", "cni*", "veth*", "docker*", "kube-ipvs0", "ovn*", "ovs*",
	"br-int", "antrea*", "genev*", "weave", "wg*", "tun*", "tap*", "virbr*", "podman*",
}

// chooseLinks returns the links of a node on which it announces address,
// sorted by name: for each setting with patterns all links that they match, for
// one without the link that the address belongs to. Of several links in one
// LAN only the best is left, so that a LAN sees one MAC per address. Links
// that are down are left out, unless none of those wanted is up.
func chooseLinks(links []Link, address netip.Addr, settings []config.Layer2, rules int) []Link {
	best := slices.Clone(links)
	slices.SortFunc(best, preference(address, rules))
	wanted := make([]bool, len(best))
	for _, w := range settings {
		if len(w.Interfaces) == 0 {
			if i := defaultLink(best, address); i >= 0 {
				wanted[i] = true
			}
			continue
		}
		for i, link := range best {
			wanted[i] = wanted[i] || matches(w.Interfaces, link.Name)
		}
	}
	var chosen []Link
	for i, link := range best { // those that are up come first
		anyChosenUp := len(chosen) > 0 && chosen[0].Up
		usable := wanted[i] && (link.Up || !anyChosenUp)
		if usable && !slices.ContainsFunc(chosen, link.sameLAN) {
			chosen = append(chosen, link)
		}
	}
	slices.SortFunc(chosen, func(a, b Link) int { return cmp.Compare(a.Name, b.Name) })
	return chosen
}

// preference sorts links that are up first, then those with the narrowest subnet that
// holds address, the one with the Node's address, the lowest metric, the lowest index.
// Rules before the fourth take all subnets that hold it as equal.
func preference(address netip.Addr, rules int) func(a, b Link) int {
	fit := func(l Link) int {
		if rules < narrowestSubnetRules {
			return min(l.subnetBits(address), 0)
		}
		return l.subnetBits(address)
	}
	return func(a, b Link) int {
		return cmp.Or(
			trueFirst(a.Up, b.Up),
			cmp.Compare(fit(b), fit(a)),
			trueFirst(a.NodeIP, b.NodeIP),
			cmp.Compare(a.Metric, b.Metric),
			cmp.Compare(a.Index, b.Index),
		)
	}
}

// trueFirst compares booleans for sorting, with true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// defaultLink returns the position in best of the link that an address belongs to if nobody
// names one: the link whose subnet holds it, else the default route's. It is
// -1 if there is none. If all links in the address's subnet are down, it
// still returns one of them, because clients are not in another LAN.
func defaultLink(best []Link, address netip.Addr) int {
	real := func(l Link) bool { return !IsVirtual(l.Name) }
	i := slices.IndexFunc(best, func(l Link) bool { return l.holds(address) && real(l) })
	if i >= 0 {
		return i
	}
	return slices.IndexFunc(best, func(l Link) bool { return l.Default && real(l) })
}

// holds tells whether one of the link's subnets contains address.
func (l Link) holds(address netip.Addr) bool { return l.subnetBits(address) >= 0 }

// subnetBits returns the length of the link's narrowest subnet that holds address, or -1.
func (l Link) subnetBits(address netip.Addr) int {
	bits := -1
	for _, p := range l.Prefixes {
		if p.Contains(address) {
			bits = max(bits, p.Bits())
		}
	}
	return bits
}

// narrowerIsDown tells whether the subnet rule has chosen a link only because one with a
// narrower subnet is down. The wider subnet is probably another LAN.
func narrowerIsDown(all []Link, chosen Link, address netip.Addr, settings []config.Layer2) bool {
	if slices.ContainsFunc(settings, func(w config.Layer2) bool { return len(w.Interfaces) > 0 }) {
		return false
	}
	return slices.ContainsFunc(all, func(l Link) bool {
		return l.subnetBits(address) > chosen.subnetBits(address) && !IsVirtual(l.Name)
	})
}

// sameLAN tells whether two links share a subnet. A link-local prefix is on
// every link, and that of a single address is no subnet.
func (l Link) sameLAN(other Link) bool {
	for _, p := range l.Prefixes {
		if p.IsSingleIP() || p.Addr().IsLinkLocalUnicast() {
			continue
		}
		shares := func(q netip.Prefix) bool { return !q.IsSingleIP() && p.Overlaps(q) }
		if slices.ContainsFunc(other.Prefixes, shares) {
			return true
		}
	}
	return false
}

// matches tells whether any pattern matches the name of a link. A pattern that begins with a
// wildcard matches no virtual link.
func matches(patterns []string, name string) bool {
	return match(patterns, name, IsVirtual(name))
}

// Matches tells whether patterns select the link, as those of an advertisement would.
func (l Link) Matches(patterns []string) bool { return matches(patterns, l.Name) }

// match is matches for a caller that says whether the link counts as virtual.
func match(patterns []string, name string, virtual bool) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if virtual && (pattern == "" || strings.ContainsRune(`*?[\`, rune(pattern[0]))) {
			return false
		}
		matched, err := path.Match(pattern, name)
		return err == nil && matched
	})
}

// MayUse tells whether an advertisement of c could ever announce on a link of that name. Other
// links are not gossiped: on a busy node, hundreds of virtual links come and go with its pods.
func MayUse(c config.Config, name string) bool {
	return !IsVirtual(name) || Names(c, name)
}

// Names tells whether an advertisement of c selects a link by a pattern that does not begin with a
// wildcard. A virtual link needs that.
func Names(c config.Config, link string) bool {
	return slices.ContainsFunc(c.Advertisements, func(ad config.Advertisement) bool {
		return ad.Layer2 != nil && match(ad.Layer2.Interfaces, link, true)
	})
}

// IsVirtual tells whether container networks, hypervisors or tunnels give links such a name.
func IsVirtual(name string) bool {
	return slices.ContainsFunc(virtualLinkNames[:], func(pattern string) bool {
		start, open := strings.CutSuffix(pattern, "*")
		return name == start || open && strings.HasPrefix(name, start)
	})
}
