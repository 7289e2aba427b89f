package frrhost

import (
	"cmp"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/reconciler"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// dropIPv6 removes the IPv6 family, in place, from the peerings that have no IPv6 next hop, and
// records their names in s.noIPv6. It skips sessions that are already established with IPv6.
func (s *Speaker) dropIPv6(peerings []frr.Peering, now time.Time) (err error) {
	s.noIPv6 = map[string]bool{}
	for i := range peerings {
		p := &peerings[i].Peer
		if s.sendsIPv6(*p, now) {
			continue
		}
		lacks, failure := s.links.LacksIPv6(*p, now)
		err = cmp.Or(err, failure)
		if lacks {
			p.Families = []config.Family{config.IPv4}
			s.noIPv6[p.Name] = true
		}
	}
	return err
}

func (s *Speaker) sendsIPv6(p config.Peer, now time.Time) bool {
	n, _ := s.neighbour(p, now)
	return reconciler.StateOf(n.State) == bgp.Established && n.Families[familyNames[config.IPv6]].Sent != nil
}
