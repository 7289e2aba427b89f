package detector

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Gossip keeps the timers of a large cluster even if the cluster has shrunk.
func TestGossipTimesFollowTheMembers(t *testing.T) {
	for members, want := range map[int]plan.GossipTimes{
		5:   {Detection: 10 * time.Second},
		100: {Detection: 12 * time.Second},
		500: {Detection: 14800 * time.Millisecond, Spread: time.Second},
	} {
		r, _ := rigAmong(members - 1)
		r.settings.ProbeInterval = time.Second
		r.settings.GossipInterval = 200 * time.Millisecond
		r.settings.SuspicionTimeout = 4 * time.Second
		got := r.view().Gossip
		got.Detection = got.Detection.Round(100 * time.Millisecond)
		if got != want {
			t.Errorf("among %d members: %+v, want %+v", members, got, want)
		}
	}
}
