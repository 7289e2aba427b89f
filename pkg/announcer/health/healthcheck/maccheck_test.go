package healthcheck

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestUnicastEndsAHoldOnlyIfItHasWorked(t *testing.T) {
	type phase struct {
		long           time.Duration
		away, answered bool
	}
	sound, broken := phase{time.Minute, false, true}, phase{time.Minute, true, false}
	for name, test := range map[string]struct {
		phases []phase
		after  time.Duration // from the beginning of the last phase; zero: the hold goes on
		most   int           // the maximum number of probe rounds
	}{
		"at rest":                       {[]phase{{time.Hour, false, true}}, 0, 6},
		"the MAC stays":                 {[]phase{sound, {time.Minute, true, true}}, 0, 61},
		"it changes as the hold begins": {[]phase{sound, broken}, 3 * time.Second, 7},
		"it changes without a baseline": {[]phase{{time.Second, true, true}, broken}, 3 * time.Second, 7},
		"it changes during a baseline":  {[]phase{{maxBaselineInterval, false, true}, {time.Second, false, false}, broken}, 3 * time.Second, 8},
		"a bond fails over":             {[]phase{sound, {2 * time.Second, true, false}, {time.Minute, true, true}}, 0, 65},
		"it never worked":               {[]phase{{time.Hour, false, false}, broken}, 0, 20},
		"ports were isolated long ago":  {[]phase{sound, {time.Hour, false, false}, broken}, 0, 20},
	} {
		var u MACCheck
		var after time.Duration
		now, probed := time.Unix(0, 0), 0
		for _, p := range test.phases {
			for began := now; now.Sub(began) < p.long && after == 0; now = now.Add(2 * TickInterval) {
				if !u.Due(now, p.away) {
					continue
				}
				if probed++; u.Record(now, p.answered) {
					after = now.Add(2 * TickInterval).Sub(began)
				}
			}
		}
		if after != test.after || probed > test.most {
			t.Errorf("%s: ends after %s and %d rounds, want %s and at most %d", name, after, probed, test.after, test.most)
		}
	}
}

func TestOwnerIsProbedForAnAddressThatItHasThere(t *testing.T) {
	v6, v4, second := netip.MustParseAddr("2001:db8::1"), address(1), netip.MustParseAddr("198.51.100.1")
	for subnet, want := range map[string]netip.Addr{"2001:db8::/64": v6, "198.51.100.0/24": second, "203.0.113.0/24": v4} {
		link := plan.Link{Prefixes: []netip.Prefix{netip.MustParsePrefix(subnet)}}
		if got := addressOn(link, []netip.Addr{v6, v4, second}); got != want {
			t.Errorf("in %s: %s, want %s", subnet, got, want)
		}
	}
	if got := addressOn(plan.Link{}, []netip.Addr{v6}); got.IsValid() {
		t.Errorf("on a link without addresses: %s, but NDP is answered only on the address's own link", got)
	}
}

func TestAnsweredSYNVouchesOnlyForItsOwnPath(t *testing.T) {
	path := func(link int, mac string) plan.Path { return plan.Path{Link: plan.Link{Index: link}, MAC: mac} }
	to, now := netip.AddrPortFrom(address(100), 80), time.Unix(0, 0)
	o := Owner{Away: true, Targets: []Target{{Path: path(1, "a"), To: to}}}
	var h ForwardingCheck
	vouches := func(p plan.Path) bool { return h.ForwardsVia(o, OwnerMAC{Path: p}) }
	h.Next(now, o)
	if vouches(path(1, "a")) {
		t.Error("before any answer")
	}
	h.Record(now, o, ForwardingResult{Forwarded: to})
	if own, mac, link := vouches(path(1, "a")), vouches(path(1, "b")), vouches(path(2, "a")); !own || mac || link {
		t.Errorf("for its own path: %t, for another MAC: %t, for another link: %t", own, mac, link)
	}
	if h.Record(now, o, ForwardingResult{}); vouches(path(1, "a")) {
		t.Error("after a SYN without an answer")
	}
}
