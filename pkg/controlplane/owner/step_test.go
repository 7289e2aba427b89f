package owner

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/statetable"
)

func after(ms int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(ms) * time.Millisecond) }

func TestHistory(t *testing.T) {
	var h History
	for _, step := range []struct {
		ms   int
		want Health
	}{
		{0, Health{Ready, Ready, Ready}},
		{10_000, Health{Live, Ready, Live}}, // this process has stalled: the server was ready until now
		{12_999, Health{Live, Ready, Live}},
		{13_000, Health{Live, Live, Live}},
		{14_000, Health{Ready, Ready, Live}},
		{17_000, Health{Ready, Ready, Ready}},
		{20_000, Health{Down, Ready, Down}},
		{20_300, Health{Down, Down, Down}},
		{21_000, Health{Failing, Failing, Down}},
		{21_600, Health{Ready, Ready, Failing}},
	} {
		if got := h.Step(after(step.ms), step.want.Now); got != step.want {
			t.Errorf("at %d ms: %+v, want %+v", step.ms, got, step.want)
		}
	}
}

// The hosts detect each change at different times, depending on when they probe.
func TestCommonOutageMovesNothing(t *testing.T) {
	for _, c := range []struct {
		outage               Level
		failLag, recoveryLag int
	}{{Live, 2500, 2500}, {Failing, 2500, 2500}, {Down, 200, 500}} {
		var active, challenger History
		level := func(ms, from, until int) Level {
			if from <= ms && ms < until {
				return c.outage
			}
			return Ready
		}
		for ms := 0; ms < 30_000; ms += 100 {
			a, b := at(Ready, hasVIP), at(Ready)
			a.Name, a.Health = "a", active.Step(after(ms), level(ms, 5000, 15_000+c.recoveryLag))
			b.Name, b.Health = "b", challenger.Step(after(ms), level(ms, 5000+c.failLag, 15_000))
			if Elect([]Machine{a, b}, address) != "a" {
				t.Fatalf("%+v: the address moves at %d ms", c, ms)
			}
		}
	}
}

func TestStepDown(t *testing.T) {
	alone := View{Nodes: 3}
	var r StepDown
	for _, step := range []struct {
		ms   int
		self Machine
		view View
		want bool
	}{
		{0, at(Live, hasVIP), alone, false}, // it has never been ready
		{1000, at(Ready, hasVIP), alone, false},
		{2000, at(Down, hasVIP), View{Nodes: 1}, false},
		{2000, at(Down, hasVIP), View{Nodes: 3, Others: []Machine{at(Down)}}, false},
		{3000, at(Live, hasVIP), alone, true},
		{14_999, at(Live), alone, true},
		{15_000, at(Live), alone, false},
		{16_000, at(Live, hasVIP), alone, false}, // no other host took the VIP
		{17_000, at(Down, hasVIP), alone, true},
		{18_000, at(Ready), alone, false},
	} {
		if got := r.Step(after(step.ms), step.self, step.view); got != step.want {
			t.Errorf("at %d ms: %v, want %v", step.ms, got, step.want)
		}
	}
}

func TestCutoff(t *testing.T) {
	finds := func(c Check, term uint32) Machine {
		return at(Ready, func(m *Machine) { m.Check[0], m.CheckedTerm = c, term })
	}
	active, unreachable, works := at(Ready, hasVIP), finds(Unreachable, 2), finds(Works, 2)
	for name, c := range map[string]struct {
		self          Machine
		others        []Machine
		clients, want bool
	}{
		"two peers fail":              {active, []Machine{unreachable, unreachable}, false, true},
		"one peer fails":              {active, []Machine{unreachable}, false, false},
		"a third one gets through":    {active, []Machine{unreachable, unreachable, works}, false, false},
		"it has clients":              {active, []Machine{unreachable, unreachable}, true, false},
		"a check of the former owner": {active, []Machine{finds(Unreachable, 1), unreachable}, false, false},
		"it may be a firewall":        {active, []Machine{finds(Silent, 2), unreachable}, false, false},
		"only this peer fails":        {unreachable, []Machine{active, works}, false, true},
		"both standby hosts fail":     {unreachable, []Machine{active, unreachable}, false, false},
	} {
		var cutoff Cutoff
		step := func(ms int, self Machine, others ...Machine) bool {
			return cutoff.Step(after(ms), self, View{Others: others}, func() bool { return c.clients })
		}
		if step(0, c.self, c.others...) {
			t.Errorf("%s: it does not wait for another check", name)
		}
		if got := step(2500, c.self, c.others...); got != c.want || step(3000, at(Ready), at(Ready, term(3))) != c.want {
			t.Errorf("%s: %v, want %v, also after a move", name, got, c.want)
		}
		if step(3500, active, at(Ready, term(3)), finds(Works, 3)) != c.want {
			t.Errorf("%s: while it yields, a check of its successor changes the verdict", name)
		}
		if step(4000, works, active) {
			t.Errorf("%s: the verdict outlasts a successful check", name)
		}
	}
}

func TestHandover(t *testing.T) {
	names := []string{"Serving", "Pausing", "Yielding", "Lingering", "Closing", "Done"}
	layer2 := HandoverInput{Wanted: true, Successor: true, Configured: true, Answering: true}
	routed := HandoverInput{Wanted: true, Successor: true, Configured: true, Linger: 3 * time.Second}
	rows := [][]string{{"Phase", "Next phase", "When"}}
	for _, c := range []struct {
		from, to Phase
		s        HandoverInput
		ms       int
		when     string
	}{
		{Serving, Pausing, layer2, 0, "The process stops, or its Node is cordoned"},
		{Pausing, Yielding, layer2, 500, "SYNs were dropped for 0.5 s"},
		{Yielding, Done, layer2, 2000, "The successor has announced, or after 2 s"},
		{Yielding, Lingering, routed, 300, "Routes were withdrawn 0.3 s ago"},
		{Lingering, Closing, routed, 3000, "SYNs were accepted again for `leavePause`"},
		{Closing, Done, routed, 500, "SYNs were dropped for 0.5 s"},
	} {
		h := Handover{Phase: c.from, since: after(0)}
		if h.Step(after(c.ms-1), c.s); c.ms > 0 && h.Phase != c.from {
			t.Errorf("%s ends before %d ms", names[c.from], c.ms)
		}
		if h.Step(after(c.ms), c.s); h.Phase != c.to {
			t.Errorf("%s is followed by %s, want %s", names[c.from], names[h.Phase], names[c.to])
		}
		rows = append(rows, []string{names[c.from], names[c.to], c.when})
	}
	for from := range Done + 1 {
		for s, want := range map[HandoverInput]Phase{
			{Wanted: true, Configured: true}: Done, {Wanted: true, Successor: true}: Done, {Configured: true, Successor: true}: Serving,
		} {
			h := Handover{Phase: from}
			if h.Step(after(0), s); h.Phase != want {
				t.Errorf("%s with %+v is followed by %s, want %s", names[from], s, names[h.Phase], names[want])
			}
		}
	}
	statetable.Check(t, "## Handover", append(rows,
		[]string{"Any", "Done", "There is no successor, or the VIP is no longer configured"}, []string{"Any", "Serving", "The Node is uncordoned, or no uncordoned host can serve as well"}))
}
