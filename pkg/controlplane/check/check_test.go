package check

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// If one peer took longer to detect the outage, a faster peer would conclude that it is itself cut
// off.
func TestOutageIsFoundInTimeThoughItInterruptsAHandshake(t *testing.T) {
	for _, handshake := range []time.Duration{0, owner.CheckInterval} {
		synctest.Test(t, func(t *testing.T) {
			c, subject, outage := New(netip.MustParseAddrPort("192.0.2.10:6443")), Subject{Term: 2}, time.Now()
			c.ResultFor(subject)
			<-c.changed
			go c.repeat(t.Context(), func() owner.Check {
				if time.Now().After(outage) {
					pause(t, connectTimeout)
					return owner.Silent
				}
				pause(t, handshake)
				return owner.Works
			})
			time.Sleep(owner.CheckInterval + failureThreshold*connectTimeout - time.Millisecond)
			early := c.ResultFor(subject)
			time.Sleep(2 * time.Millisecond)
			if got := c.ResultFor(subject); early != owner.Works || got != owner.Unreachable {
				t.Errorf("after a handshake of %s: first %d, then %d", handshake, early, got)
			}
		})
	}
}

func pause(t *testing.T, d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}
