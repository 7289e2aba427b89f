package journal

import (
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const routedDocument = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{name: public, addresses: [192.0.2.0/24]}]
advertisements: [{bgp: {}}]
bgp: {localASN: 64500, peers: [{name: a, address: 198.51.100.1, asn: 64501}, {name: b, address: 198.51.100.2, asn: 64501}]}
`

var epoch = time.Date(2026, 1, 1, 3, 0, 0, 0, time.UTC)

func at(seconds int) time.Time { return epoch.Add(time.Duration(seconds) * time.Second) }

// routedPass returns a reconcile pass of n1 in which three nodes advertise one address by BGP. It
// applies changes to the snapshot before the election.
func routedPass(t *testing.T, changes ...func(*plan.Snapshot)) announcer.Pass {
	p := atRest()
	s := &p.Snapshot
	var err error
	if s.Config, err = config.Load([]byte(routedDocument)); err != nil {
		t.Fatal(err)
	}
	for i := range s.Nodes {
		s.Nodes[i].Ready = true
	}
	s.Services = []plan.Service{{Namespace: "shop", Name: "web", Allocated: true, Addresses: []netip.Addr{address}, Endpoints: plan.Endpoints{Ready: []string{"n3"}}}}
	for _, change := range changes {
		change(s)
	}
	p.Started = epoch
	p.Verdicts = plan.Decide(*s)
	return p
}

func openRouted(t *testing.T, file string) *Journal {
	j := Open(Options{Node: "n1", File: file, Log: slog.New(slog.DiscardHandler)})
	j.Observe(routedPass(t), nil)
	return j
}

func session(peer string, state SessionState, since int) Session {
	s := Session{Peer: peer, State: state, Since: at(since), Routes: []plan.Route{{Prefix: netip.PrefixFrom(address, 32)}}}
	if state == SessionDown {
		s.Why = "refused"
	}
	return s
}

func (s Session) lost(seconds int) Session {
	s.LostAt = at(seconds)
	s.LostBecause = "reset"
	return s
}

// bgpEntries describes the entries about sessions and routes. An address appears as [ADVERTISERS].
func bgpEntries(j *Journal) string {
	var out []string
	for _, l := range j.lines {
		e, _ := parse(l.text)
		if e.Peer == "" && e.Kind != debugapi.NoRoute && e.Kind != debugapi.NoRouteEnded {
			continue
		}
		text := fmt.Sprintf("%.0f %s %s %s %s", e.Time.Sub(epoch).Seconds(), e.Kind, e.Peer, e.Cause, e.Detail)
		for _, affected := range e.Addresses {
			text += fmt.Sprintf(" [%d]", affected.Advertisers)
		}
		out = append(out, strings.Join(strings.Fields(text), " "))
	}
	return strings.Join(out, ", ")
}

func TestSessionEntries(t *testing.T) {
	const up, down, unknown = SessionUp, SessionDown, SessionUnknown
	type polls map[int][]Session // by second; a state lasts until the next one
	keepsRoutes := session("a", down, 5).lost(5)
	keepsRoutes.RouterKeepsRoutes = true
	for name, tt := range map[string]struct {
		polls polls
		want  string
	}{
		"a start":             {polls{0: {session("a", down, 0)}, 9: {session("a", up, 9)}}, ""},
		"a planned reconnect": {polls{0: {session("a", up, 0)}, 5: {session("a", down, 5)}, 8: {session("a", up, 8)}}, ""},
		"a drain":             {polls{0: {session("a", up, 0)}, 5: {}}, ""},
		"a dry run":           {polls{0: {session("a", unknown, 0)}}, ""},
		"it never comes up":   {polls{0: {session("a", down, 0)}}, "0 session-down a refused"},
		"a loss and retries": {
			polls{0: {session("a", up, 0)}, 5: {session("a", down, 5).lost(5)}, 20: {session("a", down, 20).lost(19)}, 40: {session("a", up, 40).lost(19)}},
			"5 session-down a reset [3], 40 session-up a [0]",
		},
		"a loss between two polls": {polls{0: {session("a", up, 0)}, 5: {session("a", up, 5).lost(4)}}, "4 session-down a reset [3], 5 session-up a [0]"},
		"one of two peers": {
			polls{0: {session("a", up, 0), session("b", up, 0)}, 5: {session("a", down, 5).lost(5), session("b", up, 0)}},
			"5 session-down a reset",
		},
		"both peers, and the first returns": {
			polls{
				0: {session("a", up, 0), session("b", up, 0)},
				5: {session("a", down, 4).lost(4), session("b", down, 5).lost(5)},
				9: {session("a", up, 9).lost(4), session("b", down, 5).lost(5)},
			},
			"4 session-down a reset, 5 session-down b reset [3], 9 session-up a [0]",
		},
		"a configured graceful restart": {polls{0: {session("a", up, 0)}, 5: {keepsRoutes}}, "5 session-down a reset"},
		"a peer is removed while down":  {polls{0: {session("a", down, 0)}, 30: {}}, "0 session-down a refused, 30 session-removed a"},
	} {
		t.Run(name, func(t *testing.T) {
			j := openRouted(t, "")
			var sessions []Session
			for second := range 60 {
				if next, changes := tt.polls[second]; changes {
					sessions = next
				}
				j.ObserveSessions(at(second), sessions)
			}
			if got := bgpEntries(j); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestSessionOutageContinuesInTheNextProcess(t *testing.T) {
	file := filepath.Join(t.TempDir(), "journal")
	j := openRouted(t, file)
	j.ObserveSessions(at(0), []Session{session("a", SessionUp, 0)})
	j.ObserveSessions(at(5), []Session{session("a", SessionDown, 5).lost(5)})
	if err := j.write(); err != nil {
		t.Fatal(err)
	}
	j = openRouted(t, file)
	j.ObserveSessions(at(10), []Session{session("a", SessionDown, 10)})
	j.ObserveSessions(at(30), []Session{session("a", SessionDown, 10)})
	j.ObserveSessions(at(40), []Session{session("a", SessionUp, 40)})
	if got, want := bgpEntries(j), "5 session-down a reset [3], 40 session-up a [0]"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A node that is cut off sees itself as the only advertiser.
func TestCutOffNodeKeepsItsCountOfAdvertisers(t *testing.T) {
	j := openRouted(t, "")
	j.ObserveSessions(at(0), []Session{session("a", SessionUp, 0)})
	j.Observe(routedPass(t, func(s *plan.Snapshot) { s.Members, s.Isolated = s.Members[:1], true }), nil)
	j.ObserveSessions(at(9), []Session{session("a", SessionDown, 9).lost(9)})
	j.Observe(routedPass(t, func(s *plan.Snapshot) { s.Members, s.Isolated = s.Members[:1], true }, withoutSessions), nil)
	if got, want := bgpEntries(j), "9 session-down a reset [3]"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func withoutSessions(s *plan.Snapshot) {
	s.Self.NoSession = true
	for i := range s.Members {
		s.Members[i].NoSession = true
	}
}

func TestRouteEntries(t *testing.T) {
	type change = func(*plan.Snapshot)
	local := func(s *plan.Snapshot) { s.Services[0].Local = true }
	noEndpoints := func(s *plan.Snapshot) { s.Services[0].Endpoints = plan.Endpoints{} }
	released := func(s *plan.Snapshot) { s.Services = nil }
	for name, tt := range map[string]struct {
		passes [][]change
		want   string
	}{
		"no session": {[][]change{{withoutSessions}, {withoutSessions}, {}}, "0 no-route no BGP session [0], 0 no-route-ended no BGP session [0]"},
		"no pod, and then deleted": {
			[][]change{{noEndpoints}, {released}}, "0 no-route no endpoints [0], 0 no-route-ended released [0]",
		},
		"the node of the only pod dies": {
			[][]change{{local, func(s *plan.Snapshot) { s.Members = s.Members[:2] }}}, "0 no-route no eligible node [0]",
		},
		"the announcer beside the only pod restarts": {
			[][]change{{local, func(s *plan.Snapshot) { s.Members[2].Draining, s.Members[2].Ending = true, true }}, {local, func(s *plan.Snapshot) { s.Members[2].Away = true }}}, "",
		},
		"one node has no session":      {[][]change{{func(s *plan.Snapshot) { s.Members[1].NoSession = true }}}, ""},
		"deleted":                      {[][]change{{func(s *plan.Snapshot) { s.Services[0].Deleting = true }}, {released}}, ""},
		"a new Service waits for pods": {[][]change{{released}, {noEndpoints}, {}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			j := openRouted(t, "")
			for _, changes := range tt.passes {
				j.Observe(routedPass(t, changes...), nil)
			}
			if got := bgpEntries(j); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestFlappingSessionDisplacesOnlyItsOwnEntries(t *testing.T) {
	j := openRouted(t, "")
	j.Observe(death(12000), nil)
	j.Observe(routedPass(t), nil)
	j.ObserveSessions(at(0), []Session{session("a", SessionUp, 0), session("b", SessionUp, 0)})
	quiet := session("b", SessionDown, 1).lost(1)
	j.ObserveSessions(at(1), []Session{session("a", SessionUp, 0), quiet})
	before := slices.Clone(j.lines)
	if j.usage.total < maxBytes/2 {
		t.Fatalf("the other entries have only %d bytes, which any trim would keep", j.usage.total)
	}

	const flaps = 10000 // several times maxBytes
	for i := 2; i <= flaps; i++ {
		j.ObserveSessions(at(i), []Session{session("a", SessionUp, i).lost(i), quiet})
	}
	if string(join(j.lines[:len(before)])) != string(join(before)) || j.usage.total > maxBytes {
		t.Errorf("earlier entries were dropped, or the journal is too large: %d bytes", j.usage.total)
	}
	if want := fmt.Sprint(flaps, " session-up a [0]"); !strings.HasSuffix(bgpEntries(j), want) {
		t.Errorf("the journal does not end with %q", want)
	}
}
