package bgp_test

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// An intermediate router either sends Time Exceeded, which Linux reports as EHOSTUNREACH, or sends
// nothing.
func TestDistantRouterGetsTheMultihopHint(t *testing.T) {
	const hint = "needs multihop"
	refused, away := syscall.ECONNREFUSED, syscall.EHOSTUNREACH
	for name, test := range map[string]struct {
		address string
		edit    func(*config.Peer)
		err     error
		want    string // suffix of the error
	}{
		"NoRoute":     {"192.0.2.1", nil, away, hint},
		"Silence":     {"192.0.2.1", nil, os.ErrDeadlineExceeded, hint},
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
