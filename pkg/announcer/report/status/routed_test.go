package status

import (
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const noSessionText = "not advertising 192.0.2.101 to routers: no node that should advertise it has a BGP session (kubectl baremetal bgp says why)"

// routedSnapshot returns a snapshot with one Service, a BGP peer, and one member per character of
// members: with a session (s), without a session (.), draining (d), exiting (e), with its announcer
// down (a), or still passive (p).
func routedSnapshot(t *testing.T, advertisement, members string) plan.Snapshot {
	s := testSnapshot(t)
	s.Config, s.Services = routed(t, advertisement), s.Services[:1]
	s.Nodes, s.Members = nil, nil
	for i, letter := range members {
		m := plan.Member{Name: fmt.Sprint("n", i+1), Links: s.Links, Draining: letter == 'd', Away: letter == 'a'}
		m.NoSession = letter == '.'
		m.Passive = letter == 'p'
		m.Ending = letter == 'e'
		m.Draining = m.Draining || m.Ending
		s.Nodes, s.Members = append(s.Nodes, plan.Node{Name: m.Name}), append(s.Members, m)
	}
	return s
}

// reports feeds the writer a pass for s as seen from the node that writes the first Service's
// condition, and then sleeps for the given duration.
func (w *writer) reports(s plan.Snapshot, during time.Duration) {
	w.passes(asSeenBy(s, plan.Reporter(plan.Decide(s)[0], s.Members)))
	time.Sleep(during)
}

func TestAnnouncedFollowsTheBGPSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			for _, step := range []struct{ members, want string }{
				{"sss", "True BGP: 3 nodes advertise 192.0.2.101 to routers"},
				{"s..", "True BGP: 1 node advertises 192.0.2.101 to routers"},
				{"d..", "False NoBGPSession: " + noSessionText},
				{"s.s", "True BGP: 2 nodes advertise 192.0.2.101 to routers"},
			} {
				w.reports(routedSnapshot(t, "{bgp: {}}", step.members), time.Minute)
				w.wantWritten(t, "web/s101 "+step.want)
			}
			if want := []string{"web/s101 NoBGPSession"}; !slices.Equal(w.warnings, want) {
				t.Errorf("warned of %q, want %q", w.warnings, want)
			}
		})
	})
}

// A node that reaches no other announcer cannot see their routes. It may be the only one that is cut off.
func TestIsolatedNodeReportsNoMissingRoute(t *testing.T) {
	for isolated, wantWrites := range map[bool]int{true: 0, false: 1} {
		synctest.Test(t, func(t *testing.T) {
			withConditions(t, newFakeStore(), func(w *writer) {
				s := routedSnapshot(t, "{bgp: {}}", "daa")
				s.Isolated = isolated
				w.reports(s, 2*time.Minute)
				if got := w.lines(); len(got) != wantWrites {
					t.Errorf("isolated: %t, wrote %q", isolated, got)
				}
			})
		})
	}
}

func TestLayer2KeepsAnnouncedTrueWithoutBGPSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			w.reports(routedSnapshot(t, "{layer2: {}, bgp: {}}", "."), time.Minute)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0; "+noSessionText)
		})
	})
}

func TestDrainsAndFlappingSessionsRewriteNoService(t *testing.T) {
	for _, tt := range []struct {
		steady, disturbed string
		during            time.Duration
	}{
		{"sssss", "dssss", time.Hour},
		{"sssss", "ssss.", time.Hour},
		{"ss", "s.", moveDelay - time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			withConditions(t, newFakeStore(), func(w *writer) {
				w.reports(routedSnapshot(t, "{bgp: {}}", tt.steady), time.Minute)
				if first := w.lines(); len(first) != 1 {
					t.Fatalf("%s: wrote %q at first", tt.steady, first)
				}
				for range 3 {
					w.reports(routedSnapshot(t, "{bgp: {}}", tt.disturbed), tt.during)
					w.reports(routedSnapshot(t, "{bgp: {}}", tt.steady), time.Second)
				}
				w.wantWritten(t)
			})
		})
	}
}

func TestAnnouncedOutlastsTheRestartOfTheOnlyAdvertiser(t *testing.T) {
	const noNode = "web/s101 False NoEligibleNode: not announcing 192.0.2.101: every node is left out"
	for _, tt := range []struct {
		members string
		restart time.Duration
		after   time.Duration
		want    string
	}{
		{"da", 30 * time.Second, 30*time.Second + failureDelay, noNode},
		{"dp", 30 * time.Second, 30*time.Second + failureDelay, noNode},
		{"de", 30 * time.Second, 30*time.Second + failureDelay, noNode},
		{".a", time.Minute, time.Minute + failureDelay, "web/s101 False NoBGPSession: " + noSessionText},
		{"da", 0, failureDelay, noNode},
		{"dd", 30 * time.Second, failureDelay, noNode},
	} {
		t.Run(fmt.Sprint(tt.members, " ", tt.restart), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				withConditions(t, newFakeStore(), func(w *writer) {
					w.reports(routedSnapshot(t, "{bgp: {}}", "ds"), time.Minute)
					w.wantWritten(t, "web/s101 True BGP: 1 node advertises 192.0.2.101 to routers")
					s := routedSnapshot(t, "{bgp: {}}", tt.members)
					s.Config.BGP.Peers[0].Implied.GracefulRestart = tt.restart
					w.reports(s, tt.after-time.Second)
					w.wantWritten(t)
					w.reports(s, 2*time.Second)
					w.wantWritten(t, tt.want)
				})
			})
		})
	}
}

// The test measures allocated bytes, which do not depend on CPU load.
func TestRestartOfTheOnlyAdvertiserCostsTheSameForEachService(t *testing.T) {
	bytesPerService := func(services int) uint64 {
		s := routedSnapshot(t, "{bgp: {}}", "da")
		svc := s.Services[0]
		s.Services = nil
		for i := range services {
			svc.Name = fmt.Sprintf("s%04d", i)
			svc.Addresses = []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(i / 200), byte(1 + i%200)})}
			s.Services = append(s.Services, svc)
		}
		f := newConditionInputs(pass(s, nil), nil, nil)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range s.Services {
			svc := &s.Services[i]
			if state, _ := f.addressState(f.verdict(svc.Addresses[0]), svc, ""); state.delay <= failureDelay {
				t.Fatalf("%s does not wait for the restart: %+v", svc.Name, state)
			}
		}
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / uint64(services)
	}
	if few, many := bytesPerService(100), bytesPerService(1000); many > 2*few {
		t.Errorf("a Service costs %d bytes among 100, and %d among 1,000", few, many)
	}
}

func TestAnnouncedFollowsTheSessionsOfEachFamily(t *testing.T) {
	const (
		v4, v6    = "2 nodes advertise 192.0.2.101 to routers", "2 nodes advertise 2001:db8::101 to routers"
		bothWork  = "True BGP: " + v4 + "; " + v6
		lacksIPv4 = "False PartlyAnnounced: " + noSessionText + "; " + v6
	)
	tor, spare := plan.PeerFamily{Peer: "tor", Family: config.IPv4}, plan.PeerFamily{Peer: "spare", Family: config.IPv4}
	for name, tt := range map[string]struct {
		n1, n2 []plan.PeerFamily
		want   string
	}{
		"one of two routers":        {[]plan.PeerFamily{tor}, []plan.PeerFamily{tor}, bothWork},
		"another router on each":    {[]plan.PeerFamily{tor}, []plan.PeerFamily{spare}, bothWork},
		"both routers on one node":  {[]plan.PeerFamily{tor, spare}, nil, "True BGP: 1 node advertises 192.0.2.101 to routers; " + v6},
		"both routers on all nodes": {[]plan.PeerFamily{tor, spare}, []plan.PeerFamily{tor, spare}, lacksIPv4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				withConditions(t, newFakeStore(), func(w *writer) {
					s := routedSnapshot(t, "{bgp: {}}", "ss")
					s.Config.BGP.Peers = []config.Peer{
						{Name: "tor", Families: []config.Family{config.IPv4, config.IPv6}}, {Name: "spare", Families: []config.Family{config.IPv4}},
					}
					s.Services[0].Addresses = append(s.Services[0].Addresses[:1:1], netip.MustParseAddr("2001:db8::101"))
					s.Members[0].LostSessions, s.Members[1].LostSessions = plan.NewPeerFamilies(tt.n1...), plan.NewPeerFamilies(tt.n2...)
					w.reports(s, time.Minute)
					w.wantWritten(t, "web/s101 "+tt.want)
					if outage := w.Unannounced()[s.Services[0].Addresses[0]]; (outage.Reason == "NoBGPSession") != (tt.want == lacksIPv4) {
						t.Errorf("the metric of the critical alert has %+v", outage)
					}
				})
			})
		})
	}
}
