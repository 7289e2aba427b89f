package frrhost

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// rereadLinks is how long a reading of the node's addresses is used.
const rereadLinks = 10 * time.Second

// dropIPv6 takes IPv6 from the sessions over IPv4 whose link has no IPv6 address:
// FRR 9.1 and newer would refuse the whole session. It leaves a session alone
// that is up with IPv6. If the links cannot be read, the last reading counts.
func (s *Speaker) dropIPv6(peerings []frr.Peering, now time.Time) (err error) {
	s.noIPv6 = map[string]bool{}
	for i := range peerings {
		p := &peerings[i].Peer
		if !p.Address.Is4() || len(p.Families) < 2 || s.sendsIPv6(*p, now) {
			continue
		}
		if err == nil {
			err = s.readLinks(now)
		}
		if lacksIPv6(*p, s.links) {
			p.Families, s.noIPv6[p.Name] = []config.Family{config.IPv4}, true
		}
	}
	return err
}

func (s *Speaker) sendsIPv6(p config.Peer, now time.Time) bool {
	n, _ := s.neighbour(p, now)
	return states[n.State] == bgp.Established && n.Families[familyNames[config.IPv6]].Sent != nil
}

func (s *Speaker) readLinks(now time.Time) error {
	if now.Sub(s.linksRead) < rereadLinks {
		return nil
	}
	links, err := s.o.LinkAddresses()
	if err == nil {
		s.links, s.linksRead = links, now
	}
	return err
}

// lacksIPv6 tells whether the link of a session is known to have no IPv6 address.
// That is the link with the source address, or else with the router's subnet. A
// router further away may be behind any link that has IPv4.
func lacksIPv6(p config.Peer, links [][]netip.Prefix) bool {
	candidates := linksWith(links, func(a netip.Prefix) bool {
		return a.Addr() == p.SourceAddress || !p.SourceAddress.IsValid() && a.Contains(p.Address)
	})
	if len(candidates) == 0 {
		candidates = linksWith(links, func(a netip.Prefix) bool { return a.Addr().Is4() })
	}
	return len(candidates) > 0 && len(linksWith(candidates, func(a netip.Prefix) bool { return a.Addr().Is6() })) == 0
}

// linksWith returns the links with a matching address. Loopback addresses never match.
func linksWith(links [][]netip.Prefix, match func(netip.Prefix) bool) [][]netip.Prefix {
	return slices.DeleteFunc(slices.Clone(links), func(link []netip.Prefix) bool {
		return !slices.ContainsFunc(link, func(a netip.Prefix) bool { return !a.Addr().IsLoopback() && match(a) })
	})
}
