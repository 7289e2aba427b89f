package announcer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestNetworkUnavailableMakesUnfit(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		home  string
		start func(*plan.Member) // if set, edits the local member, and the condition is set before the start
		after time.Duration
		taint bool // use Cilium's taint instead of the condition
	}{
		"an owner":                          {home: "n1", after: time.Minute},
		"a node without addresses":          {home: "n2"},
		"an owner whose Cilium is down":     {home: "n1", after: time.Minute, taint: true},
		"a node that joins":                 {home: "n1", start: func(*plan.Member) {}},
		"an owner whose announcer restarts": {home: "n1", start: func(m *plan.Member) { m.Passive, m.Away = false, true }, after: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, mine)
				set := func(to bool) {
					r.source.change(own(func(n *plan.Node) {
						if n.NetworkUnavailable, n.Taints = to && !c.taint, nil; to && c.taint {
							n.Taints = []string{"node.cilium.io/agent-not-ready"}
						}
					}))
				}
				r.source.change(homeOn(c.home))
				if c.start != nil {
					c.start(&r.source.state.Members[0])
					set(true)
				}
				r.start(t)
				defer r.finish()
				set(true)
				r.triggerAndWait()
				began := time.Now()
				for r.lastPublished().Unfit != plan.NetworkUnavailable && time.Since(began) < never {
					sleep(time.Second)
					synctest.Wait()
				}
				if took := time.Since(began); took != c.after {
					t.Errorf("unfit after %s, want %s", took, c.after)
				}
				set(false)
				if r.triggerAndWait(); r.lastPublished().Unfit != "" {
					t.Errorf("still %s after the condition has cleared", r.lastPublished().Unfit)
				}
			})
		})
	}
}
