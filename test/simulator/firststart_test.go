package simulator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// As after a migration, clients use the homes already. One announcer's image takes longer to pull.
func TestMachineKeepsItsHomesUntilItsFirstAnnouncerStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &scenario{cluster: newCluster(t, layout{workers: 3}, 6)}
		late, homes := crash(s.cluster, s.nodes[2], nil), map[*service]string{}
		s.change(func() {
			late.begin()
			for _, svc := range s.services {
				homes[svc] = config.ParseHomes(s.condition(svc, config.ConditionPlaced).Message)[0].Node
			}
		})
		for _, then := range []func(){func() {}, late.end, func() {}} {
			time.Sleep(7 * sec)
			owners := s.owners()
			s.change(func() {
				for svc, home := range homes {
					if owner := owners[svc.address]; owner == nil || owner.name != home {
						t.Errorf("%s is on %s, and its home was %s", svc.address, owner, home)
					}
				}
				then()
			})
		}
	})
}
