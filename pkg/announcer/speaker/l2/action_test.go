package l2

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestAnnouncementWithoutAnActionIsRefused(t *testing.T) {
	for _, action := range []plan.Action{"", plan.Silent, plan.Wait} {
		inBubble(t, func(b *bench) {
			err := b.s.Set(b.t.Context(), []plan.Announcement{withAction(own(vip, eth(1)), action), own(vip2, eth(1))})
			if err == nil || !strings.Contains(err.Error(), "invalid action") {
				b.t.Errorf("%q: got the error %v", action, err)
			}
			if got := b.s.Answering(); len(got) != 1 || got[0].Address != vip2 {
				b.t.Errorf("%q: it answers for %v, want only %s", action, got, vip2)
			}
		})
	}
}
