package config

import "fmt"

// coverage summarizes how a pool is announced, across all advertisements.
type coverage struct {
	layer2, bgp bool
	ipv4, ipv6  bool // some BGP session that receives the pool's routes carries this family
}

func (c coverage) plus(other coverage) coverage {
	return coverage{
		layer2: c.layer2 || other.layer2,
		bgp:    c.bgp || other.bgp,
		ipv4:   c.ipv4 || other.ipv4,
		ipv6:   c.ipv6 || other.ipv6,
	}
}

func (c coverage) carries(f Family) bool {
	if f == IPv4 {
		return c.ipv4
	}
	return c.ipv6
}

// coverages returns, for each entry of c.Pools, whether it is announced by layer 2 or BGP, and
// which families its BGP sessions carry.
func (c Config) coverages() []coverage {
	var allPeers coverage
	peers := map[string]coverage{}
	for _, p := range c.BGP.Peers {
		for _, f := range p.Families {
			peers[p.Name] = peers[p.Name].plus(coverage{ipv4: f == IPv4, ipv6: f == IPv6})
		}
		allPeers = allPeers.plus(peers[p.Name])
	}

	var allPools coverage
	named := map[string]coverage{}
	for _, a := range c.Advertisements {
		own := coverage{layer2: a.Layer2 != nil, bgp: a.BGP != nil}
		if a.BGP != nil {
			if len(a.BGP.Peers) == 0 {
				own = own.plus(allPeers)
			}
			for _, name := range a.BGP.Peers {
				own = own.plus(peers[name])
			}
		}
		if len(a.Pools) == 0 {
			allPools = allPools.plus(own)
		}
		for _, name := range a.Pools {
			named[name] = named[name].plus(own)
		}
	}

	out := make([]coverage, len(c.Pools))
	for i := range c.Pools {
		out[i] = allPools.plus(named[c.Pools[i].Name])
	}
	return out
}

// UnroutedFamily is an address family in a BGP-advertised pool that none of the pool's sessions
// carries.
type UnroutedFamily struct {
	Pool    string
	Family  Family
	Layer2  bool  // the pool is also announced by layer 2, so this may be intended
	Warning Error // also returned by Warnings, unless Layer2 is true
}

// UnroutedFamilies returns the address families of BGP-advertised pools that no session carries, in
// pool order.
func UnroutedFamilies(c Config) []UnroutedFamily {
	var out []UnroutedFamily
	for i, covered := range c.coverages() {
		p := c.Pools[i]
		for _, f := range []Family{IPv4, IPv6} {
			if !covered.bgp || covered.carries(f) || p.AnnouncedByOthers || p.Size(f) == 0 {
				continue
			}
			message := fmt.Sprintf("its %[1]s addresses are not advertised, because none of its BGP sessions carries %[1]s: "+
				"add families: [IPv4, IPv6] to a peer whose router takes both, or add an %[1]s peer", f)
			out = append(out, UnroutedFamily{Pool: p.Name, Family: f, Layer2: covered.layer2, Warning: Error{Path: poolPath(i, p), Message: message}})
		}
	}
	return out
}

// poolPath returns the path that identifies pool p at index i in a warning, such as "pools[2]
// (gold)".
func poolPath(i int, p Pool) string { return fmt.Sprintf("pools[%d] (%s)", i, p.Name) }
