package bgp_test

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// An intermediate router either sends Time Exceeded, which Linux reports as EHOSTUNREACH, or sends
// nothing. A router on the link that is down causes the same errors, so that cause comes first.
func TestDistantRouterGetsTheMultihopHint(t *testing.T) {
	const hint = "; a router that is not on this link needs multihop"
	refused, away := syscall.ECONNREFUSED, syscall.EHOSTUNREACH
	for name, test := range map[string]struct {
		address string
		edit    func(*config.Peer)
		err     error
		want    string // suffix of the error
	}{
		"NoRoute":     {"192.0.2.1", nil, away, "no route to host: the router may be down" + hint},
		"Silence":     {"192.0.2.1", nil, os.ErrDeadlineExceeded, "the router is down, drops our packets, or expects a password" + hint},
		"Refused":     {"192.0.2.1", nil, refused, "connection refused"},
		"HasMultihop": {"192.0.2.1", func(p *config.Peer) { p.Multihop = 2 }, away, "no route to host"},
		"Internal":    {"192.0.2.1", internal, away, "no route to host"},
		"OnTheLink":   {"fe80::1%eth0", nil, away, "no route to host"},
		"TTLSecurity": {"192.0.2.1", func(p *config.Peer) { p.TTLSecurity = 1 }, os.ErrDeadlineExceeded, "more hops away than ttlSecurity allows"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSpeaker(t, func(context.Context, bgp.Target) (bgp.Transport, error) {
					return bgp.Transport{}, &net.OpError{Op: "dial", Net: "tcp", Err: test.err}
				})
				defer s.Close()
				s.Set([]plan.Peering{peering("r1", test.address, test.edit)})
				synctest.Wait()
				if got := s.Sessions()[0].Why; !strings.HasSuffix(got, test.want) {
					t.Errorf("it says %q, want %q at the end", got, test.want)
				}
			})
		})
	}
}

func TestRouterThatSendsNoOpenGetsTheHintForItsTTL(t *testing.T) {
	for name, test := range map[string]struct {
		edit func(*config.Peer)
		want string // suffix of the reason
	}{
		"OnTheLink":   {nil, "does not answer"},
		"Multihop":    {func(p *config.Peer) { p.Multihop = 2 }, "needs its own multihop setting"},
		"Internal":    {func(p *config.Peer) { internal(p); p.Multihop = 2 }, "does not answer"},
		"TTLSecurity": {func(p *config.Peer) { p.TTLSecurity = 1 }, "must enable TTL security too"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
				check := func(when string) {
					if got := s.Sessions()[0].Why; !strings.HasSuffix(got, test.want) {
						t.Errorf("%s: got %q, want %q at the end", when, got, test.want)
					}
				}
				s.Set([]plan.Peering{peering("r1", "192.0.2.1", test.edit)})
				f := <-ends
				f.expect(wire.BGP_MSG_OPEN)
				time.Sleep(11 * time.Second)
				check("while it waits")
				f.expectNotification(wire.BGP_ERROR_HOLD_TIMER_EXPIRED, 0)
				synctest.Wait()
				check("after the timeout")
			})
		})
	}
}
