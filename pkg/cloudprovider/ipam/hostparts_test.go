package ipam

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// subnets runs the scenario step "subnets". Each word is POOL=SUBNET,FORMER..., or "stuck" if the
// pools cannot determine their subnet, or "unseen" if no controller is running.
func (s *stage) subnets(pools string, words []string) {
	var subnets []config.PoolSubnet
	for _, word := range words {
		pool, list, isSubnet := strings.Cut(word, "=")
		if !isSubnet {
			continue
		}
		var prefixes []netip.Prefix
		for text := range strings.SplitSeq(list, ",") {
			prefixes = append(prefixes, netip.MustParsePrefix(text))
		}
		subnets = append(subnets, config.PoolSubnet{Pool: pool, Subnet: prefixes[0], Former: prefixes[1:]})
	}
	c, _, err := config.Resolve([]byte("apiVersion: "+config.APIVersion+"\nkind: "+config.Kind+"\npools:\n"+pools), subnets)
	if err != nil {
		s.t.Fatal(err)
	}
	if slices.Contains(words, "stuck") {
		c = c.WithWaiting(func(string, config.Family) string { return "the nodes have several" })
	}
	s.pools = c.Pools
	if !slices.Contains(words, "unseen") {
		s.reconfigure()
	}
}
