package replay

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const seeds = 40

var (
	plain    = Rule{}
	settled  = Rule{Settle: 30 * time.Second}
	defaults = Rule{Settle: 30 * time.Second, StandIn: 10 * time.Minute}
	addressA = netip.MustParseAddr("192.0.2.10")
)

// random returns a deterministic generator of random durations for Incident.Random.
func random(seed int) func(time.Duration) time.Duration {
	r := rand.New(rand.NewPCG(uint64(seed), 3))
	return func(most time.Duration) time.Duration { return time.Duration(r.Int64N(int64(most))) }
}

// TestIncident replays the incident with many seeds and failing nodes, and expects no moves.
// Without stand-ins, it expects a bounded number. It logs the result of plain hashing for
// comparison.
func TestIncident(t *testing.T) {
	for _, c := range []struct {
		what   string
		bursts int
		second bool
		most   int
	}{
		{"one node, spread over the day", 0, false, 30},
		{"one node, in six bursts", 6, false, 60},
		{"two nodes, spread over the day", 0, true, 50},
		{"two nodes, in six bursts", 6, true, 100},
	} {
		for _, kind := range []Kind{Restart, Stall} {
			worst, naive := 0, 0
			for seed := range seeds {
				for bad := range 8 {
					if !thorough && bad != seed%8 {
						continue
					}
					i := Incident{Kind: kind, Bursts: c.bursts, Bad: []int{bad}, Random: random(seed)}
					if c.second {
						i.Bad = append(i.Bad, (bad+1+seed%7)%8)
					}
					trace := i.Trace()
					if moves := Moves(trace, defaults); len(moves) > 0 {
						t.Fatalf("360 %ss, %s, seed %d: %d moves with stand-ins", kind, c.what, seed, len(moves))
					}
					worst = max(worst, len(Moves(trace, settled)))
					if seed < seeds/10 { // only for the log
						naive = max(naive, len(Moves(trace, plain)))
					}
				}
			}
			t.Logf("360 %ss, %s: no move; without stand-ins at most %d, plain hash %d", kind, c.what, worst, naive)
			if worst > c.most {
				t.Errorf("360 %ss, %s: %d moves, want at most %d", kind, c.what, worst, c.most)
			}
			if naive < 10*worst {
				t.Errorf("360 %ss, %s: %d moves by the plain hash: the trace is too tame", kind, c.what, naive)
			}
		}
	}
}

// A node whose interface flaps gets no stand-in. For the first 90 minutes its IPs return quickly,
// and after that they stay away.
func TestMachineThatFlapsAllDayIsDamped(t *testing.T) {
	worst := 0
	for seed := range seeds {
		moves := Moves(Incident{Kind: Outage, Bad: []int{seed % 8}, Random: random(seed)}.Trace(), defaults)
		worst = max(worst, len(moves))
		if i := slices.IndexFunc(moves, func(m Move) bool { return m.At > 3*time.Hour && m.At < day }); i >= 0 {
			t.Errorf("seed %d: %+v is one of %d moves", seed, moves[i], len(moves))
		}
	}
	t.Logf("360 outages: at most %d moves", worst)
	if worst == 0 {
		t.Error("the trace is too tame")
	}
}

// three returns a trace of events in a cluster with three nodes and one IP.
func three(events ...Event) Trace {
	return Trace{
		Nodes: []string{"a", "b", "c"}, Addresses: []netip.Addr{addressA},
		Events: events, Detection: time.Second, Sync: time.Second,
	}
}

// owner returns the node that announces the IP of the three-node test cluster while all nodes are
// healthy.
func owner(t *testing.T) string {
	t.Helper()
	return newCluster(three(), settled).owners()[0]
}

func TestMoves(t *testing.T) {
	o := owner(t)
	for _, c := range []struct {
		what   string
		events []Event
		want   []time.Duration // the times of the moves
	}{
		{"nothing", nil, nil},
		{"a crash", []Event{{time.Minute, o, Restart, 5 * time.Second}}, []time.Duration{61 * time.Second, 96 * time.Second}},
		{"a restart faster than detection", []Event{{time.Minute, o, Restart, 200 * time.Millisecond}}, []time.Duration{60200 * time.Millisecond, 91200 * time.Millisecond}},
		{"a stall", []Event{{time.Minute, o, Stall, 2 * time.Second}}, []time.Duration{61 * time.Second, 92 * time.Second}},
		{"a stall that nobody notices", []Event{{time.Minute, o, Stall, 900 * time.Millisecond}}, nil},
		{"a crash while it settles", []Event{{time.Minute, o, Restart, 5 * time.Second}, {80 * time.Second, o, Restart, 5 * time.Second}},
			[]time.Duration{61 * time.Second, 206 * time.Second}},
		{"two crashes", []Event{{time.Minute, o, Restart, 5 * time.Second}, {time.Hour, o, Restart, 5 * time.Second}},
			[]time.Duration{61 * time.Second, 96 * time.Second, time.Hour + time.Second, time.Hour + 126*time.Second}},
	} {
		var got []time.Duration
		for _, m := range Moves(three(c.events...), settled) {
			got = append(got, m.At)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: moves at %s, want %s", c.what, got, c.want)
		}
	}
}

func TestStandInEndsWithItsTime(t *testing.T) {
	got := Moves(three(Event{time.Minute, owner(t), Restart, time.Hour}), defaults)
	if len(got) != 2 || got[0].At != 11*time.Minute+time.Second || got[1].At != 61*time.Minute+31*time.Second {
		t.Errorf("moves are %v", got)
	}
}

func TestNobodyIsLeftWhenAllAreAway(t *testing.T) {
	var all []Event
	for _, name := range []string{"a", "b", "c"} {
		all = append(all, Event{time.Minute, name, Restart, 5 * time.Second})
	}
	got := Moves(three(all...), settled)
	o := owner(t)
	want := []Move{
		{61 * time.Second, addressA, o, ""},
		{66 * time.Second, addressA, "", o}, // all settle, so nobody is preferred
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("moves are %v, want %v", got, want)
	}
}

func TestEqualTracesMoveEqually(t *testing.T) {
	i := Incident{Kind: Restart, Bad: []int{2}, Random: random(1)}
	j := Incident{Kind: Restart, Bad: []int{2}, Random: random(1)}
	if a, b := Moves(i.Trace(), settled), Moves(j.Trace(), settled); !slices.Equal(a, b) {
		t.Error("they differ")
	}
}

// Repeated failures of three nodes out of four do not indicate a flapping node. The fourth node
// must not keep all IPs during an hour-long hold-down of the others.
func TestAddressesAreSpreadAgainAfterFaultsOfMany(t *testing.T) {
	for name, rule := range map[string]Rule{"stand-ins": defaults, "settling": settled} {
		t.Run(name, func(t *testing.T) { testSpreadAgain(t, rule) })
	}
}

func testSpreadAgain(t *testing.T, rule Rule) {
	trace := Incident{Nodes: 4, Addresses: 40}.Trace()
	last := time.Duration(0)
	for fault := range 4 {
		for n, name := range trace.Nodes[1:] {
			last = time.Duration(fault)*3*time.Minute + time.Duration(n)*time.Minute
			trace.Events = append(trace.Events, Event{last, name, Outage, 2 * time.Second})
		}
	}
	owners := map[netip.Addr]string{}
	for i, owner := range newCluster(trace, settled).owners() {
		owners[trace.Addresses[i]] = owner
	}
	want := fmt.Sprint(owners)
	spread := time.Duration(0)
	for _, m := range Moves(trace, rule) {
		owners[m.Address], spread = m.To, m.At
	}
	if got := fmt.Sprint(owners); got != want {
		t.Errorf("in the end they are with %s, at first with %s", got, want)
	}
	if took := spread - last; took < 0 || took > 2*time.Minute {
		t.Errorf("spread again %s after the last fault, want two minutes", took)
	}
}

// An IP leaves its home node when that node fails, and does not return, however short the outage.
func TestMovesFollowHomes(t *testing.T) {
	nodes := []string{"n1", "n2", "n3"}
	for _, home := range nodes {
		for _, outage := range []time.Duration{10 * time.Second, 5 * time.Minute} {
			moves := Moves(Trace{
				Nodes: nodes, Addresses: []netip.Addr{addressA}, Homes: config.Homes{{Address: addressA, Node: home}},
				Events: []Event{{At: time.Hour, Node: home, Kind: Outage, Duration: outage}}, PingDetection: time.Second,
			}, defaults)
			if len(moves) != 1 || moves[0].From != home {
				t.Errorf("%s is off for %s: moves are %v, want one", home, outage, moves)
			}
		}
	}
}
