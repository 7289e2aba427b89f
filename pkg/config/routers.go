package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// RouterAddresses returns the configured BGP peer addresses, BGP source addresses and gateways,
// none of which may be allocated to a Service. Each maps to a description, such as `the address of
// BGP peer "tor"`.
func (c Config) RouterAddresses() map[netip.Addr]string {
	out := map[netip.Addr]string{}
	add := func(address netip.Addr, what, name string) {
		if address.IsValid() && out[address] == "" {
			out[address] = fmt.Sprintf("%s %q", what, name)
		}
	}
	for _, p := range c.BGP.Peers {
		add(p.Address, "the address of BGP peer", p.Name)
		add(p.SourceAddress, "the source address for BGP peer", p.Name)
	}
	for _, a := range c.Advertisements {
		if a.Layer2 == nil {
			continue
		}
		for _, g := range a.Layer2.Gateways {
			add(g.Address, "the gateway of advertisement", a.Name)
		}
	}
	return out
}

// routersByPool maps pool names to a comma-separated description of the RouterAddresses inside that
// pool. Pools without any are omitted.
func (c Config) routersByPool() map[string]string {
	routers, pools, lists := c.RouterAddresses(), newPoolIndex(c.Pools), map[string][]string{}
	for _, address := range slices.SortedFunc(maps.Keys(routers), netip.Addr.Compare) {
		if pool, found := pools.find(address); found {
			lists[pool] = append(lists[pool], fmt.Sprintf("%s (%s)", address, routers[address]))
		}
	}
	out := map[string]string{}
	for pool, list := range lists {
		out[pool] = strings.Join(list, ", ")
	}
	return out
}
