package frr

import (
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// denyAll is the inbound route map: we accept no routes.
const denyAll = "ccm-nothing"

// outMap returns the name of a peer's outbound route map. The name consists of the VRF and the
// neighbour, because a peer that is shutting down may have the same name as a new peer. It is
// unique: VRF and interface names cannot contain a slash, and our other route maps have different
// prefixes.
func outMap(p config.Peer) string {
	if p.VRF != "" {
		return "ccm-to-" + p.VRF + "/" + neighbour(p)
	}
	return "ccm-to-" + neighbour(p)
}

// vrfPrefix is a prefix in a VRF.
type vrfPrefix struct {
	vrf    string
	prefix netip.Prefix
}

// tagPrefixes assigns each prefix a route tag, which the outbound route maps match and which never
// leaves FRR. Prefixes share a tag if every peer gets the same attributes for them. Prefix lists
// would work too, but the time that FRR takes to add an entry grows with the list's length. A
// graceful shutdown changes no tag.
func tagPrefixes(all []Peering) map[vrfPrefix]uint32 {
	policies := map[vrfPrefix][]string{}
	for _, p := range all {
		for _, r := range routes(p) {
			at := vrfPrefix{p.Peer.VRF, r.Prefix}
			policies[at] = append(policies[at], outMap(p.Peer)+" "+setCommands(p.Peer, r))
		}
	}
	whole := func(policies []string) string { return strings.Join(slices.Sorted(slices.Values(policies)), "\n") }
	classes := map[string]uint32{}
	for _, h := range policies {
		classes[whole(h)] = 0
	}
	keys := sortedKeys(classes)
	for i, tag := range hashNumbers(keys, func(key string) string { return key }, maxTag) {
		classes[keys[i]] = tag
	}
	out := map[vrfPrefix]uint32{}
	for at, h := range policies {
		out[at] = classes[whole(h)]
	}
	return out
}

// routes returns the routes of p whose address family is enabled for the peer.
func routes(p Peering) []plan.Route {
	return slices.DeleteFunc(slices.Clone(p.Routes), func(r plan.Route) bool {
		return !slices.Contains(p.Peer.Families, config.FamilyOf(r.Prefix.Addr()))
	})
}

// tagMap returns the name of the route map that sets tag on a route.
func tagMap(tag uint32) string { return "ccm-tag-" + strconv.FormatUint(uint64(tag), 10) }

// tags writes the route maps that give routes their tags.
func (w *writer) tags(of map[vrfPrefix]uint32) {
	for _, tag := range slices.Compact(slices.Sorted(maps.Values(of))) {
		w.line(0, "route-map %s permit 1", tagMap(tag))
		w.line(1, "set tag %d", tag)
		w.line(0, "exit")
	}
}

// policy writes the outbound route map of a peer, given the tag of each prefix. The map permits the
// tags of the peer's routes, sets their attributes, and denies everything else.
func (w *writer) policy(p Peering, of map[vrfPrefix]uint32) {
	name := outMap(p.Peer)
	sets := map[uint32]string{}
	if !p.Closed {
		for _, r := range routes(p) {
			sets[of[vrfPrefix{p.Peer.VRF, r.Prefix}]] = setCommands(p.Peer, effectiveRoute(p, r))
		}
	}
	w.line(0, "route-map %s deny 65535", name)
	w.line(0, "exit")
	tags := slices.Sorted(maps.Keys(sets))
	for i, number := range hashNumbers(tags, tagMap, maxMapNumber) {
		w.line(0, "route-map %s permit %d", name, number)
		w.line(1, "match tag %d", tags[i])
		for set := range strings.SplitSeq(sets[tags[i]], "\n") {
			if set != "" {
				w.line(1, "set %s", set)
			}
		}
		w.line(0, "exit")
	}
}

// effectiveRoute returns r as it is advertised to p. While p is shutting down, the route has the
// community GRACEFUL_SHUTDOWN and the lowest preference (RFC 8326, section 4.2).
func effectiveRoute(p Peering, r plan.Route) plan.Route {
	if p.Leaving != "" {
		return r.Avoided()
	}
	return r
}

// setCommands returns the route map's "set" commands for the attributes of r, one per line and
// without the keyword.
func setCommands(p config.Peer, r plan.Route) string {
	var standard, large []string
	for _, c := range r.Communities {
		if c.Large {
			large = append(large, c.String())
		} else {
			standard = append(standard, communityName(c))
		}
	}
	var out []string
	if r.ASPathPrepend > 0 {
		out = append(out, "as-path prepend"+strings.Repeat(" "+strconv.FormatUint(uint64(p.LocalASN), 10), r.ASPathPrepend))
	}
	if standard != nil {
		out = append(out, "community "+strings.Join(standard, " "))
	}
	if large != nil {
		out = append(out, "large-community "+strings.Join(large, " "))
	}
	if p.Internal() {
		out = append(out, "local-preference "+strconv.FormatUint(uint64(r.LocalPref), 10))
	}
	return strings.Join(out, "\n")
}

// communityNames maps N to the name that FRR prints for the well-known community 65535:N.
var communityNames = map[uint32]string{
	0: "graceful-shutdown", 1: "accept-own", 2: "route-filter-translated-v4", 3: "route-filter-v4", 4: "route-filter-translated-v6",
	5: "route-filter-v6", 6: "llgr-stale", 7: "no-llgr", 8: "accept-own-nexthop", 666: "blackhole",
	65281: "no-export", 65282: "no-advertise", 65283: "local-AS", 65284: "no-peer",
}

func communityName(c config.Community) string {
	if w, ok := communityNames[c.Local1]; ok && c.Global == 65535 {
		return w
	}
	return c.String()
}

// The largest route map sequence number and the largest tag. Sequence number 65535 is reserved for
// the final deny entry.
const (
	maxMapNumber = 65534
	maxTag       = 1<<32 - 1
)

// hashNumbers gives each item a number from 1 to most, from the hash of its key. After a collision
// the later item gets the next free number. There must be fewer items than numbers.
func hashNumbers[T any](all []T, key func(T) string, most uint32) []uint32 {
	taken := map[uint32]bool{}
	out := make([]uint32, len(all))
	for i, one := range all {
		h := fnv.New32a()
		h.Write([]byte(key(one)))
		n := h.Sum32()%most + 1
		for taken[n] {
			n = n%most + 1
		}
		taken[n] = true
		out[i] = n
	}
	return out
}

func sortedKeys[T any](of map[string]T) []string { return slices.Sorted(maps.Keys(of)) }
