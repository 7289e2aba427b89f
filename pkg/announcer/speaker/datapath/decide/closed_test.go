package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestWhoFlushesClosedConnections(t *testing.T) {
	type step struct {
		after   time.Duration
		serving string
		silent  string // a node that is not a member during this step
		want    string
	}
	for name, c := range map[string]struct {
		configYAML string
		steps      []step
	}{
		"nothing moves": {steps: []step{{serving: "n1"}, {after: time.Second, serving: "n1"}}},
		"each former owner, at each move": {steps: []step{
			{serving: "n1"},
			{after: time.Hour, serving: "n2", want: "n1"},
			{after: time.Second, serving: "n2"},
			{after: 4 * time.Minute, serving: "n3", want: "n1 n2"},
			{after: time.Second, serving: "n1", want: "n1 n2 n3"},
		}},
		"without lingering": {configYAML: "advertisements: [{layer2: {}, linger: 0s}]", steps: []step{
			{serving: "n1"},
			{after: time.Hour, serving: "n2", want: "n1"},
			{after: time.Second, want: "n2"},
		}},
		"a node that was paused": {steps: []step{
			{serving: "n2"},
			{after: time.Hour, serving: "n1", silent: "n2", want: "n2"},
			{after: time.Second, serving: "n2", want: "n1 n2"},
		}},
		"those that serve on, only soon after another move": {configYAML: byBGP, steps: []step{
			{serving: "n1 n2"},
			{after: time.Hour, serving: "n1 n2 n3"},
			{after: time.Minute, serving: "n1 n2 n3"},
			{after: time.Minute, serving: "n1 n3", want: "n2"},
			{after: time.Minute, serving: "n1 n3"},
			{after: time.Minute - 1, serving: "n1", want: "n1 n2 n3"},
		}},
	} {
		var h History
		now := start
		for i, step := range c.steps {
			s := cluster(t, 3, c.configYAML)
			s.Services[0].Endpoints.Ready = strings.Fields(step.serving)
			if step.silent != "" {
				s.Members = slices.DeleteFunc(s.Members, func(m plan.Member) bool { return m.Name == step.silent })
				s.Absent = []plan.Absence{{Name: step.silent, Cause: plan.CauseMachineSilent}}
			}
			now = now.Add(step.after)
			before := h
			h = before.Step(now, planOf(s), nil)
			var got []string
			for _, n := range s.Nodes {
				if h.ClosedToFlush(n.Name, before)[web] {
					got = append(got, n.Name)
				}
			}
			if !slices.Equal(got, strings.Fields(step.want)) {
				t.Errorf("%s, step %d: %v flush, want %q", name, i, got, step.want)
			}
		}
	}
}

func TestNewProcessFlushesClosedConnectionsOnce(t *testing.T) {
	s := cluster(t, 2, "")
	s.Services[0].Endpoints.Ready = []string{"n1"}
	restored := Restore(s, []Entry{{Address: web, Served: true}})
	first := restored.Step(start, planOf(s), nil)
	if got := first.ClosedToFlush("n1", restored); !got[web] {
		t.Errorf("it flushes %v at its first step", got)
	}
	if got := first.Step(start.Add(time.Second), planOf(s), nil).ClosedToFlush("n1", first); len(got) > 0 {
		t.Errorf("it flushes %v at its second step", got)
	}
}
