package simulator

import (
	"fmt"
	"log/slog"
	"net/netip"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	loop "github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/journal"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/takeover"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
)

// TestPassGrowsLinearly compares one run of each part of a pass in a large cluster with 16 runs in
// one of a sixteenth of the size. Linear work takes the same in both, and quadratic work 16 times
// as much. Only the ratio of two CPU times counts, so neither a slow nor a busy machine changes it.
func TestPassGrowsLinearly(t *testing.T) {
	const small, factor, tries, bound = 500, 16, 5, 5.0
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	few, many := degradedCluster(t, small), degradedCluster(t, factor*small)
	for name, prepare := range partsOfAPass {
		t.Run(name, func(t *testing.T) {
			runAmongFew := prepare(few)
			base := cputime.Least(tries, func() {
				for range factor {
					runAmongFew()
				}
			})
			grown := cputime.Least(tries, prepare(many))
			ratio := float64(grown) / float64(base)
			t.Logf("%s per run, then %s: %.1f times as much per node", base/factor, grown, ratio)
			if ratio > bound {
				t.Errorf("it takes %.1f times as much per node among %d nodes as among %d", ratio, factor*small, small)
			}
		})
	}
}

// partsOfAPass contains a setup function for each part of a reconcile pass. Each returns a function
// that runs the part.
var partsOfAPass = map[string]func(loop.Pass) func(){
	"standing": func(p loop.Pass) func() {
		state, now := selfstate.New(p.Started, nil, settling.BootRecord{}), p.Started
		before := p.Snapshot
		before.Members = slices.Concat(before.Members, before.Departed)
		state.Step(now, selfstate.Inputs{Cluster: before})
		return func() {
			now = now.Add(time.Second)
			state.Step(now, selfstate.Inputs{Cluster: p.Snapshot})
			state.RecordDecision(p.Verdicts, nil, plan.SysctlEffect{})
		}
	},
	"decision": func(p loop.Pass) func() {
		return func() { plan.Decide(p.Snapshot) }
	},
	"decision after a power cut": func(p loop.Pass) func() {
		s := p.Snapshot
		s.Members = slices.Clone(s.Members)
		s.Services = slices.Clone(s.Services[:len(s.Services)/10])
		for i := range s.Members {
			s.Members[i].Settling = true
			s.Members[i].Keeping = true
		}
		for i := range s.Services {
			svc := &s.Services[i]
			svc.Endpoints.Ready = []string{s.Node}
			svc.Homes = config.Homes{{Address: svc.Addresses[0], Node: s.Members[i].Name}}
		}
		var planner plan.Planner
		planner.Decide(s) // only the first decision hashes all nodes
		return func() {
			s.Returns++
			planner.Decide(s)
		}
	},
	"causes": func(p loop.Pass) func() {
		before := plan.Outcome{Snapshot: p.Snapshot, Verdicts: slices.Clone(p.Verdicts)}
		after := plan.Outcome{Snapshot: p.Snapshot, Verdicts: slices.Clone(p.Verdicts)}
		for i := range after.Verdicts {
			after.Verdicts[i].Owner = p.Snapshot.Members[i].Name
		}
		return func() { plan.Changes(before, after) }
	},
	"takeover": func(p loop.Pass) func() {
		var state takeover.State
		return func() { state.Step(p.Started, takeover.Input{Snapshot: p.Snapshot, Verdicts: p.Verdicts}) }
	},
	"journal": func(p loop.Pass) func() {
		j := journal.Open(journal.Options{Node: p.Snapshot.Node, Log: slog.New(slog.DiscardHandler)})
		j.Observe(p, nil)
		return func() { j.Observe(p, nil) }
	},
	"conditions": func(p loop.Pass) func() {
		c := status.NewConditions(status.ConditionOptions{Observed: func(string) status.Condition { return status.Condition{} }})
		return func() { c.Observe(status.Pass(p), nil, nil) }
	},
}

// degradedCluster returns a pass in which all lists are long. A quarter of the nodes are dead. All
// members announce something unexpected, and half of them have no API server. There is a Service
// for every fourth node. Only ten of them have endpoints, because an election has to hash all nodes.
func degradedCluster(t *testing.T, nodes int) loop.Pass {
	c, err := config.Load([]byte(layout{}.document()))
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	s := plan.Snapshot{Config: c}
	for i := range nodes {
		m := newCrowdMember(i+1, c.Hash)
		member := plan.Member{Name: m.Name, Rules: election.Rules, Links: m.state.Links, Claims: 3}
		member.NoAPI = i%2 == 1
		s.Nodes = append(s.Nodes, plan.Node{Name: m.Name, Ready: true})
		if i < nodes*3/4 {
			s.Members = append(s.Members, member)
			continue
		}
		s.Departed = append(s.Departed, member)
		s.Absent = append(s.Absent, plan.Absence{Name: m.Name, Cause: plan.CauseMachineSilent, Since: now})
	}
	s.Node, s.Links = s.Members[0].Name, s.Members[0].Links
	for i := range nodes / 4 {
		address := netip.AddrFrom4([4]byte{198, 19, byte(i >> 8), byte(i)})
		svc := plan.Service{Namespace: "shop", Name: fmt.Sprint("s", i), Allocated: true, Addresses: []netip.Addr{address}}
		if i < 10 {
			svc.Endpoints.Ready = []string{s.Node}
		}
		s.Services = append(s.Services, svc)
	}
	return loop.Pass{Snapshot: s, Verdicts: plan.Decide(s), Started: now}
}
