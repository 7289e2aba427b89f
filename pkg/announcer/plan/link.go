package plan

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// virtualLinkNames lists the names of the interfaces that CNI plugins, hypervisors and tunnels
// create. A trailing star matches any suffix.
var virtualLinkNames = [...]string{
	"cilium_*", "lxc*", "cali*", "vxlan.calico", "vxlan-v6.calico", "flannel*", "cni*", "veth*", "docker*", "kube-ipvs0", "ovn*", "ovs*",
	"br-int", "antrea*", "genev*", "weave", "wg*", "tun*", "tap*", "virbr*", "podman*",
}

// chooseLinks returns the interfaces on which a node announces address, sorted by name. A setting
// with interface patterns selects all matching interfaces, and a setting without patterns selects
// the result of defaultLink. Only the best interface in each LAN is kept, so that a LAN sees one
// MAC per address. Interfaces that are down are returned only if no selected interface is up.
func chooseLinks(links []Link, address netip.Addr, settings []config.Layer2) []Link {
	best := slices.Clone(links)
	slices.SortFunc(best, preference(address))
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
	for i, link := range best { // interfaces that are up come first
		anyChosenUp := len(chosen) > 0 && chosen[0].Up
		usable := wanted[i] && (link.Up || !anyChosenUp)
		if usable && !slices.ContainsFunc(chosen, link.sameLAN) {
			chosen = append(chosen, link)
		}
	}
	slices.SortFunc(chosen, func(a, b Link) int { return cmp.Compare(a.Name, b.Name) })
	return chosen
}

// preference returns a comparison function that sorts the best interface for address first. In
// order, it prefers an interface that is up, has the narrowest subnet containing address, has the
// Node's IP, has the lowest route metric, and has the lowest index.
func preference(address netip.Addr) func(a, b Link) int {
	return func(a, b Link) int {
		return cmp.Or(
			trueFirst(a.Up, b.Up),
			cmp.Compare(b.subnetBits(address), a.subnetBits(address)),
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

// defaultLink returns the index in best of the interface to use for address when none is
// configured: the first non-virtual interface whose subnet contains address, or else the first with
// a default route, or -1. An interface in the subnet is chosen even if it is down, because the
// clients are in that LAN.
func defaultLink(best []Link, address netip.Addr) int {
	real := func(l Link) bool { return !IsVirtual(l.Name) }
	i := slices.IndexFunc(best, func(l Link) bool { return l.inSubnet(address) && real(l) })
	if i >= 0 {
		return i
	}
	return slices.IndexFunc(best, func(l Link) bool { return l.Default && real(l) })
}

// inSubnet reports whether one of the interface's subnets contains address.
func (l Link) inSubnet(address netip.Addr) bool { return l.subnetBits(address) >= 0 }

// subnetBits returns the prefix length of the interface's narrowest subnet that contains address,
// or -1 if there is none.
func (l Link) subnetBits(address netip.Addr) int {
	bits := -1
	for _, p := range l.Prefixes {
		if p.Contains(address) {
			bits = max(bits, p.Bits())
		}
	}
	return bits
}

// narrowerIsDown reports whether chosen was picked automatically for address only because an
// interface in all with a narrower matching subnet is down. The wider subnet is then probably a
// different LAN. It returns false if settings name any interfaces.
func narrowerIsDown(all []Link, chosen Link, address netip.Addr, settings []config.Layer2) bool {
	if slices.ContainsFunc(settings, func(w config.Layer2) bool { return len(w.Interfaces) > 0 }) {
		return false
	}
	return slices.ContainsFunc(all, func(l Link) bool {
		return l.subnetBits(address) > chosen.subnetBits(address) && !IsVirtual(l.Name)
	})
}

// sameLAN reports whether two interfaces share a subnet. It ignores link-local prefixes, which
// every interface has, and /32 and /128 prefixes.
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

// matches reports whether any glob in patterns matches the interface name. A pattern that begins
// with a wildcard never matches a virtual interface.
func matches(patterns []string, name string) bool {
	return match(patterns, name, IsVirtual(name))
}

// Matches reports whether any glob in patterns matches the interface's name. As in an
// advertisement, a pattern that begins with a wildcard never matches a virtual interface.
func (l Link) Matches(patterns []string) bool { return matches(patterns, l.Name) }

// match reports whether any glob in patterns matches the interface name. If virtual is true, it
// skips patterns that begin with a wildcard.
func match(patterns []string, name string, virtual bool) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if virtual && (pattern == "" || strings.ContainsRune(`*?[\`, rune(pattern[0]))) {
			return false
		}
		matched, err := path.Match(pattern, name)
		return err == nil && matched
	})
}

// MayUse reports whether an advertisement in c could ever announce on the named interface. Other
// interfaces are not gossiped, because on a busy node hundreds of virtual interfaces come and go
// with the pods.
func MayUse(c config.Config, name string) bool {
	return !IsVirtual(name) || Names(c, name)
}

// Names reports whether an advertisement in c selects the named interface explicitly, by a pattern
// that does not begin with a wildcard. A virtual interface is used only if it is selected this way.
func Names(c config.Config, link string) bool {
	return slices.ContainsFunc(c.Advertisements, func(ad config.Advertisement) bool {
		return ad.Layer2 != nil && match(ad.Layer2.Interfaces, link, true)
	})
}

// IsVirtual reports whether name is a typical name for an interface of a CNI plugin, hypervisor or
// tunnel.
func IsVirtual(name string) bool {
	return slices.ContainsFunc(virtualLinkNames[:], func(pattern string) bool {
		start, open := strings.CutSuffix(pattern, "*")
		return name == start || open && strings.HasPrefix(name, start)
	})
}
