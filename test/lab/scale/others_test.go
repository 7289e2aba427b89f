package scale

import (
	"fmt"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// others is enough announcers to fill each address's list of candidates.
const others = plan.Ranked + 1

// An announcer also keeps the candidates and the nftables elements of the addresses that others
// own. The others get a cluster without Services, so that two cores can run them all.
func TestAnnouncerOfABigClusterAmongOthers(t *testing.T) {
	if !promises.Soak() {
		t.Skip("needs a big cluster and many announcers: set CCM_SOAK=1")
	}
	_, machines := switched(t)
	empty := cluster(fewHere, 0, members)
	for i := 1; i <= others; i++ {
		start(t, machines[i], empty, i).reports(t, fmt.Sprint("announcer_members ", i))
	}
	for _, c := range []struct {
		name  string
		flags []string
		bound int // of the known fault; a little above what was measured
	}{
		{"WithoutRules", nil, 76 << 20},
		{"WithRules", []string{"--datapath"}, 88 << 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := start(t, machines[0], bigCluster(), 0, c.flags...)
			a.reports(t, fmt.Sprint("announcer_members ", others+1))
			time.Sleep(firstAnnouncements)
			m := a.memory(t)
			t.Log(m)
			if m.peak > c.bound {
				t.Fatalf("want at most %d MiB", c.bound>>20)
			}
			if err := promises.AnnouncerMemory.Check(m.peak >> 20); err != nil {
				promises.Known("memory-among-other-announcers").Seen(t, err)
			}
		})
	}
}
