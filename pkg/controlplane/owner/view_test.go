package owner

import (
	"testing"
	"time"
)

func TestSearchForTheActiveHost(t *testing.T) {
	const stall = 2 * time.Second
	idle, unreported := at(Ready), Machine{}
	for name, c := range map[string]struct {
		view        View
		stall, want time.Duration
	}{
		"alone":                           {View{}, stall, stall},
		"alone, and a kernel would reply": {View{}, 0, joinTimeout},
		"the only Node":                   {View{Complete: true}, stall, joinTimeout},
		"with another that joins":         {View{Others: []Machine{idle}}, stall, stall},
		"all are there":                   {View{Others: []Machine{idle}, Complete: true}, stall, 0},
		"one has not sent its state":      {View{Others: []Machine{unreported}, Complete: true}, stall, stall},
		"the owner is there":              {View{Others: []Machine{at(Ready, hasVIP)}, LastTerm: 2}, stall, 0},
	} {
		var age time.Duration
		for age < time.Minute && c.view.Searches(age, c.stall) {
			age += 100 * time.Millisecond
		}
		if age != c.want {
			t.Errorf("%s: it searches for %s, want %s", name, age, c.want)
		}
	}
}

func TestTakingTheAddress(t *testing.T) {
	for name, c := range map[string]struct {
		view  View
		probe bool
		term  uint32
	}{
		"the first machine":           {View{}, true, 2},
		"after a power cut":           {View{Others: []Machine{{}, {}}, Nodes: 3}, true, 2},
		"the owner has died":          {View{Others: []Machine{{}}, Nodes: 3, LastTerm: 4}, false, 5},
		"one of two is left":          {View{Nodes: 2, LastTerm: 4}, true, 1},
		"gossip is silent":            {View{Others: []Machine{{}}, Nodes: 3, LastTerm: 4, Isolated: true}, true, 1},
		"hand-over within a minority": {View{Others: []Machine{{Term: 4}}, Nodes: 5, LastTerm: 4}, false, 5},
	} {
		if probe, term := c.view.MustProbe(false), c.view.NextTerm(); probe != c.probe || term != c.term {
			t.Errorf("%s: probe %v and term %d, want %v and %d", name, probe, term, c.probe, c.term)
		}
	}
}

func TestOverrules(t *testing.T) {
	alone, majority := View{Nodes: 3}, View{Others: []Machine{{}}, Nodes: 3}
	for name, c := range map[string]struct {
		view   View
		answer Answer
		want   bool
	}{
		"a majority":               {majority, Answer{Check: Silent}, true},
		"a minority":               {alone, Answer{Check: Unreachable}, false},
		"a cluster of one":         {View{Nodes: 1}, Answer{Check: Unreachable}, false},
		"a dead member":            {alone, Answer{Check: Unreachable, Member: true}, true},
		"the flag":                 {alone, Answer{Check: Silent, Forced: true}, true},
		"a host that answers ping": {majority, Answer{Check: Refused, Member: true, Forced: true}, false},
		"before the first check":   {majority, Answer{Member: true, Forced: true}, false},
	} {
		if got := c.view.Overrules(c.answer); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestCordonedMachineHandsOverOnlyToAnEqual(t *testing.T) {
	for name, c := range map[string]struct {
		other Machine
		want  bool
	}{
		"ready":            {at(Ready), true},
		"the next owner":   {at(Failing, was(Ready), term(3)), true},
		"an earlier build": {at(Ready, earlier), true},
		"cordoned too":     {at(Ready, cordoned), false},
		"only just ready":  {at(Ready, was(Failing)), false},
		"one family":       {at(Ready, reach(Direct, NoReach)), false},
		"stopping":         {at(Ready, leaves), false},
	} {
		for _, self := range []Machine{at(Ready, cordoned, hasVIP), at(Ready, cordoned, leaves)} {
			if got := (View{Others: []Machine{c.other}}).HasUncordonedMachine(self); got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
		}
	}
}

func TestCordonedMachineSucceedsOneThatStops(t *testing.T) {
	for other, want := range map[Machine]bool{at(Ready, leaves): false, at(Ready, leaves, cordoned): true, at(Failing): false} {
		if got := (View{Others: []Machine{other}}).HasSuccessor(at(Ready, hasVIP)); got != want {
			t.Errorf("%+v: %v, want %v", other, got, want)
		}
	}
}

func TestAdvertises(t *testing.T) {
	for name, c := range map[string]struct {
		self, other Machine
		want        bool
	}{
		"both are ready":           {at(Ready), at(Ready), true},
		"only live":                {at(Live), at(Down), false},
		"leaving":                  {at(Ready, leaves), at(Ready), false},
		"its extra port is closed": {at(Partial), at(Ready), false},
		"both have it closed":      {at(Partial), at(Partial), true},
		"the other has no session": {at(Partial), at(Ready, reach(Indirect, Indirect)), true},
	} {
		if got := (View{Others: []Machine{c.other}}).Advertises(c.self); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
