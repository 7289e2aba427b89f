package config

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
)

// bgpAdvertisement builds and validates the bgp section of an advertisement, resolving peer names
// and community aliases in s. at is the section's position, for errors.
func (d *decoder) bgpAdvertisement(at place, doc bgpAdvertisementDoc, s *scope) *BGPAdvertisement {
	a := doc.BGPAdvertisement
	a.AggregationLength, a.AggregationLengthV6 = doc.length4.value, doc.length6.value
	a.ASPathPrepend = doc.prepend.value
	d.checkRouteCapabilities(doc, s.backend)
	if len(s.peers.known) == 0 && d.readOK("", "bgp") {
		d.fail(at, "there are no peers to advertise to: list them in bgp.peers")
	}
	for _, name := range doc.peers {
		d.checkReference("peer", name, s.peers)
		a.Peers = append(a.Peers, name.value)
	}
	for _, text := range doc.communities {
		if c, ok := d.community(text, s.aliases); ok {
			a.Communities = append(a.Communities, c)
		}
	}
	slices.SortFunc(a.Communities, Community.Compare)
	a.Communities = slices.Compact(a.Communities)
	return &a
}

// community resolves text as an alias, a well-known name or a numeric BGP community. On failure it
// returns false, and records an error unless the aliases themselves failed to decode.
func (d *decoder) community(text placed[string], aliases map[string]Community) (Community, bool) {
	if c, ok := aliases[text.value]; ok {
		return c, true
	}
	c, err := ParseCommunity(text.value)
	switch {
	case err == nil:
		return c, true
	case text.value == "" || strings.Contains(text.value, ":"):
		d.fail(text.place, "%s %v", quote(text.value), err)
	case d.allAliasesRead(aliases):
		names := slices.Concat(slices.Sorted(maps.Keys(aliases)), slices.Sorted(maps.Keys(wellKnown)))
		d.fail(text.place, "there is no community %s: it is neither in bgp.communityAliases nor well-known; known names: %s",
			quote(text.value), strings.Join(names, ", "))
	}
	return Community{}, false
}

// allAliasesRead reports whether aliases is complete, that is, no community alias was dropped
// because of a decoding error.
func (d *decoder) allAliasesRead(aliases map[string]Community) bool {
	if aliases == nil {
		return d.readOK("", "bgp")
	}
	return !d.incomplete["bgp.communityAliases"]
}

// maxCommunities limits the communities on one route. An UPDATE message has at most 4,096 bytes,
// and the attributes must leave room for the prefix.
const maxCommunities = 100

// checkCommunityCount records an error if all advertisements together use more than maxCommunities
// distinct communities. One route could carry them all, and must fit in an UPDATE message.
func (d *decoder) checkCommunityCount(docs []placed[advertisementDoc], advertisements []Advertisement) {
	all := map[Community]bool{}
	for i, a := range advertisements {
		if a.BGP == nil {
			continue
		}
		for _, c := range a.BGP.Communities {
			all[c] = true
		}
		if len(all) > maxCommunities {
			d.fail(docs[i].place, "this makes more than %d different communities in all advertisements, and one route could carry them all", maxCommunities)
			return
		}
	}
}

// aggregation is the prefix length to which the routes of one family are aggregated.
type aggregation struct {
	family Family
	length int
}

// partialAggregate is an aggregate prefix that a pool covers only in part.
type partialAggregate struct {
	pool   string
	prefix netip.Prefix
}

// checkAggregates records an error if the aggregation lengths in doc yield a prefix that extends
// beyond one of the named pools (all pools, if none is named). Such a route would attract other
// hosts' traffic.
func (d *decoder) checkAggregates(doc bgpAdvertisementDoc, pools []string, s *scope) {
	for _, f := range []struct {
		family Family
		length placed[int]
		whole  int
	}{{IPv4, doc.length4, 32}, {IPv6, doc.length6, 128}} {
		if f.length.path == "" || f.length.value == f.whole {
			continue
		}
		for _, t := range s.partialAggregates(aggregation{f.family, f.length.value}) {
			if len(pools) == 0 || slices.Contains(pools, t.pool) {
				d.fail(f.length.place, "%s would reach beyond pool %s: the whole prefix must be in the pool", t.prefix, quote(t.pool))
			}
		}
	}
}

// partialAggregates returns each pool for which aggregation a yields a prefix that extends beyond
// the pool, along with that prefix. Results are cached.
func (s *scope) partialAggregates(a aggregation) []partialAggregate {
	found, known := s.partial[a]
	if known {
		return found
	}
	for i, whole := range s.poolRanges {
		if prefix, reaches := straddlingPrefix(whole, a.family, a.length); reaches {
			found = append(found, partialAggregate{s.pools.names[i], prefix})
		}
	}
	if s.partial == nil {
		s.partial = map[aggregation][]partialAggregate{}
	}
	s.partial[a] = found
	return found
}

// straddlingPrefix returns a prefix of the given family and length that lies partly inside and
// partly outside ranges, if there is one. The ranges must not overlap or be adjacent.
func straddlingPrefix(ranges []netipx.IPRange, family Family, length int) (netip.Prefix, bool) {
	for _, r := range ranges {
		if FamilyOf(r.From()) != family {
			continue
		}
		for _, end := range []netip.Addr{r.From(), r.To()} {
			prefix := netip.PrefixFrom(end, length).Masked()
			if span := netipx.RangeOfPrefix(prefix); !r.Contains(span.From()) || !r.Contains(span.To()) {
				return prefix, true
			}
		}
	}
	return netip.Prefix{}, false
}

// checkLocalPrefs records an error for each pair of advertisements that is certain to give the same
// route different BGP local preferences.
func (d *decoder) checkLocalPrefs(docs []placed[advertisementDoc], c Config) {
	var before, forAll []int // indexes of earlier advertisements with localPref, and the subset that covers all pools
	byPool := map[string][]int{}
	for i, a := range c.Advertisements {
		if a.BGP == nil || a.BGP.LocalPref == nil || d.invalid[docs[i].path] {
			continue
		}
		others := before
		if len(a.Pools) > 0 {
			others = slices.Clone(forAll)
			for _, pool := range a.Pools {
				others = append(others, byPool[pool]...)
				byPool[pool] = append(byPool[pool], i)
			}
			slices.Sort(others)
		} else {
			forAll = append(forAll, i)
		}
		for _, j := range slices.Compact(others) {
			if b := c.Advertisements[j]; c.localPrefsConflict(a, b) {
				d.fail(docs[i].place, "has local preference %d, and %s has %d for the same routes to the same peers",
					*a.BGP.LocalPref, docs[j].place, *b.BGP.LocalPref)
			}
		}
		before = append(before, i)
	}
}

// localPrefsConflict reports whether a and b are certain to send the same route to the same peer
// with different local preferences. It returns false if either has a selector, because the result
// then depends on the cluster's Services and Nodes.
func (c Config) localPrefsConflict(a, b Advertisement) bool {
	x, y := a.BGP, b.BGP
	plain := len(a.ServiceSelector)+len(b.ServiceSelector)+len(a.NodeSelector)+len(b.NodeSelector) == 0
	return plain && x.LocalPref != nil && y.LocalPref != nil && *x.LocalPref != *y.LocalPref && namesIntersect(x.Peers, y.Peers) &&
		slices.ContainsFunc([]Family{IPv4, IPv6}, func(f Family) bool {
			return x.Length(f) == y.Length(f) && c.sharePoolAndPeer(a, b, f)
		})
}

// sharePoolAndPeer reports whether a and b have in common both a pool with addresses of family f
// and a peer that carries f.
func (c Config) sharePoolAndPeer(a, b Advertisement, f Family) bool {
	both := func(a, b []string, name string) bool {
		return (len(a) == 0 || slices.Contains(a, name)) && (len(b) == 0 || slices.Contains(b, name))
	}
	return slices.ContainsFunc(c.Pools, func(p Pool) bool {
		return both(a.Pools, b.Pools, p.Name) && slices.ContainsFunc(p.Ranges, func(r netipx.IPRange) bool { return FamilyOf(r.From()) == f })
	}) && slices.ContainsFunc(c.BGP.Peers, func(p Peer) bool {
		return both(a.BGP.Peers, b.BGP.Peers, p.Name) && slices.Contains(p.Families, f)
	})
}

// namesIntersect reports whether two lists have a name in common. An empty list means all names.
func namesIntersect(a, b []string) bool {
	return len(a) == 0 || len(b) == 0 || slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}
