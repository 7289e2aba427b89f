package bgp_test

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Each letter is five seconds of the session with r1: Up, up with graceful Restart, down (.),
// Leaving, unknown (?), or the node is drained (d). The session with r2 never comes up.
func TestOutageIsReportedWhenNoRouterCanHaveRoutes(t *testing.T) {
	for _, tt := range []struct {
		name           string
		backend        config.Backend
		restart        time.Duration
		states, outage string
	}{
		{"never up", config.Embedded, 0, "....", "--XX"},
		{"one of two is up", config.Embedded, 0, "UUUU", "----"},
		{"a session that is being replaced", config.Embedded, 0, "ULLL..", "-----X"},
		{"flapping", config.Embedded, 0, "U.U.U.U", "-------"},
		{"lost and back", config.Embedded, 0, "U...U.", "--XX--"},
		{"FRR cannot be asked", config.FRR, 0, "U????..?", "------X-"},
		{"drained and back", config.Embedded, 0, "...ddd...", "--X-----X"},
		{"graceful restart", config.Embedded, 10 * time.Second, "R......", "-----XX"},
		{"routes of the announcer before", config.Embedded, 10 * time.Second, ".......", "-----XX"},
		{"the router refused graceful restart", config.Embedded, 10 * time.Second, "UUUUUU..", "-------X"},
		{"frr-k8s lags", config.FRRK8s, 0, "U..........................", "--------------------------X"},
	} {
		var o bgp.Outage
		now, got := time.Unix(0, 0), ""
		for _, state := range tt.states {
			want := []plan.Peering{{Peer: config.Peer{Name: "removed"}, Leaving: plan.NotSelected}}
			for _, name := range []string{"r1", "r2"} {
				w := plan.Peering{Backend: tt.backend, Peer: config.Peer{Name: name, HoldTime: 5 * time.Second, GracefulRestart: tt.restart}}
				both(&w.Peer)
				if state == 'd' {
					w.Leaving = plan.Draining
				}
				want = append(want, w)
			}
			r1 := bgp.Session{Peer: "r1", State: bgp.Connecting, Restarting: state == 'R', Unknown: state == '?'}
			if state == 'U' || state == 'R' {
				r1.State = bgp.Established
			}
			if state == 'L' {
				r1.State = bgp.Leaving
			}
			sessions := []bgp.Session{{Peer: "removed", State: bgp.Leaving}, r1, {Peer: "r2", State: bgp.Idle}}
			got += map[bool]string{false: "-", true: "X"}[o.Step(now, want, sessions)]
			now = now.Add(5 * time.Second)
		}
		if got != tt.outage {
			t.Errorf("%s: %s gives %s, want %s", tt.name, tt.states, got, tt.outage)
		}
	}
}

func TestSessionThatCanCarryNoRouteDoesNotCount(t *testing.T) {
	const v4, v6 = "198.51.100.1/32", "2001:db8:1::1/128"
	noIPv6 := map[config.Family]string{config.IPv6: bgp.NoNextHop}
	neither := map[config.Family]string{config.IPv4: bgp.NoNextHop, config.IPv6: bgp.NoNextHop}
	for _, tt := range []struct {
		omitted map[config.Family]string
		routes  []string
		outage  bool
	}{
		{noIPv6, nil, false},
		{noIPv6, []string{v4, v6}, false},
		{noIPv6, []string{v6}, true},
		{neither, nil, true},
	} {
		var o bgp.Outage
		want := []plan.Peering{peering("r1", "192.0.2.1", both, tt.routes...)}
		sessions := []bgp.Session{{Peer: "r1", State: bgp.Established, OmittedFamilies: tt.omitted}}
		start := time.Unix(0, 0)
		o.Step(start, want, sessions)
		if got := o.Step(start.Add(time.Minute), want, sessions); got != tt.outage {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}

func TestNodeWithoutPeersHasNoOutage(t *testing.T) {
	var o bgp.Outage
	if start := time.Unix(0, 0); o.Step(start, nil, nil) || o.Step(start.Add(time.Hour), nil, nil) {
		t.Error("it reports one")
	}
}

// Each letter is five seconds of the session with r1: Up, up with graceful Restart, up without IPv6 (4),
// down (.), unknown (?), or the node is drained (d). The result is what r1 has lost: nothing (-), IPv6
// (6) or both families (X). The session with r2 is always up.
func TestEachPeerAndFamilyIsLostOnItsOwn(t *testing.T) {
	v4, v6 := plan.PeerFamily{Peer: "r1", Family: config.IPv4}, plan.PeerFamily{Peer: "r1", Family: config.IPv6}
	letters := map[plan.PeerFamilies]string{"": "-", plan.NewPeerFamilies(v6): "6", plan.NewPeerFamilies(v4, v6): "X"}
	for _, tt := range []struct {
		name         string
		backend      config.Backend
		restart      time.Duration
		states, lost string
	}{
		{"never up", config.Embedded, 0, "....", "--XX"},
		{"flapping", config.Embedded, 0, "U.U.U.U", "-------"},
		{"lost and back", config.Embedded, 0, "U...U.", "--XX--"},
		{"a family is not activated", config.Embedded, 0, "4444..U", "--666X-"},
		{"FRR cannot be queried", config.FRR, 0, "U????..?", "------X-"},
		{"drained and back", config.Embedded, 0, "...ddd...", "--X-----X"},
		{"graceful restart", config.Embedded, 10 * time.Second, "R......", "-----XX"},
		{"routes of the announcer before", config.Embedded, 10 * time.Second, ".......", "-----XX"},
		{"frr-k8s lags", config.FRRK8s, 0, "U..........................", "--------------------------X"},
	} {
		var o bgp.Outage
		now, got := time.Unix(0, 0), ""
		for _, state := range tt.states {
			var want []plan.Peering
			for _, name := range []string{"r1", "r2"} {
				w := plan.Peering{Backend: tt.backend, Peer: config.Peer{Name: name, HoldTime: 5 * time.Second, GracefulRestart: tt.restart}}
				both(&w.Peer)
				if state == 'd' {
					w.Leaving = plan.Draining
				}
				want = append(want, w)
			}
			r1 := bgp.Session{Peer: "r1", State: bgp.Established, Restarting: state == 'R', Unknown: state == '?'}
			switch state {
			case '.', '?':
				r1.State = bgp.Connecting
			case '4':
				r1.OmittedFamilies = map[config.Family]string{config.IPv6: "the router does not support it"}
			}
			if o.Step(now, want, []bgp.Session{r1, {Peer: "r2", State: bgp.Established}}) {
				t.Errorf("%s: NoSession is set beside a session with r2", tt.name)
			}
			got += letters[plan.NewPeerFamilies(o.Lost(now)...)]
			now = now.Add(5 * time.Second)
		}
		if got != tt.lost {
			t.Errorf("%s: %s gives %s, want %s", tt.name, tt.states, got, tt.lost)
		}
	}
}
