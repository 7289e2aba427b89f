package announcer

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// own returns a snapshot edit that applies edit to the Node object of the local node, n1.
func own(edit func(*plan.Node)) func(*plan.Snapshot) {
	return func(s *plan.Snapshot) {
		s.Nodes = slices.Clone(s.Nodes)
		edit(&s.Nodes[0])
	}
}

// Each way of taking a Node out of service must lead to a lossless handover.
func TestNodeThatIsToLeaveHandsOverAndComesBack(t *testing.T) {
	tainted := func(key string) func(*plan.Node) { return func(n *plan.Node) { n.Taints = []string{key} } }
	for name, tt := range map[string]struct {
		leave func(*plan.Node)
		cause plan.Reason
	}{
		"annotation":     {func(n *plan.Node) { n.Drain = true }, plan.Draining},
		"exclude label":  {func(n *plan.Node) { n.Labels = map[string]string{config.LabelExclude: ""} }, plan.ExcludeLabel},
		"cluster scaler": {tainted("ToBeDeletedByClusterAutoscaler"), plan.Tainted},
		"shut down":      {tainted("node.cloudprovider.kubernetes.io/shutdown"), plan.Tainted},
		"out of service": {tainted("node.kubernetes.io/out-of-service"), plan.Tainted},
		"several": {func(n *plan.Node) {
			n.Drain, n.Taints = true, []string{"node.kubernetes.io/out-of-service"}
		}, plan.Tainted},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, mine)
				r.start(t)
				defer r.finish()
				r.logged()
				r.source.change(own(tt.leave))
				r.triggerAndWait()
				if !r.lastPublished().Draining {
					t.Error("it does not say that it drains")
				}
				wantAnswering(t, r, mine+" (yielding)")
				wantLog(t, r, `level=INFO msg="no longer announcing" address=192.0.2.101 now=n3 was=n1 because=`+string(tt.cause)+" service=shop/s0 cause=drained")
				r.speaker.takenOver()
				r.triggerAndWait()
				wantAnswering(t, r, "")

				r.source.change(own(func(n *plan.Node) { *n = plan.Node{Name: "n1"} }))
				r.triggerAndWait()
				if r.lastPublished().Draining {
					t.Error("it still says that it drains")
				}
				wantAnswering(t, r, mine)
			})
		})
	}
}

func TestCordonAndChangesOfOtherNodesCauseNoDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		defer r.finish()
		r.source.change(func(s *plan.Snapshot) {
			own(func(n *plan.Node) { n.Cordoned, n.Taints = true, []string{"node.kubernetes.io/unschedulable"} })(s)
			s.Nodes[1].Drain = true
		})
		r.triggerAndWait()
		if r.lastPublished().Draining {
			t.Error("it says that it drains")
		}
		wantAnswering(t, r, mine)
	})
}

func TestIgnoredExcludeLabelIsNoReasonToLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.start(t)
		defer r.finish()
		r.source.change(func(s *plan.Snapshot) {
			s.Config.ExcludeLabel = config.IgnoreLabel
			own(func(n *plan.Node) { n.Labels = map[string]string{config.LabelExclude: ""} })(s)
		})
		r.triggerAndWait()
		wantAnswering(t, r, mine)
	})
}

// homeOn returns a snapshot edit that makes nodes[i] the home (assigned node) of the address of
// Service i.
func homeOn(nodes ...string) func(*plan.Snapshot) {
	return func(s *plan.Snapshot) {
		s.Services = slices.Clone(s.Services)
		for i, node := range nodes {
			s.Services[i].Homes = config.Homes{{Address: s.Services[i].Addresses[0], Node: node}}
		}
	}
}

// The hash would send the address to n3. It must go directly to n2, however long the controller
// takes to assign all homes.
func TestDrainWaitsForNewHomes(t *testing.T) {
	for name, requestDrain := range map[string]func(*plan.Node){
		"annotation": func(n *plan.Node) { n.Drain = true },
		"cordon":     func(n *plan.Node) { n.Cordoned = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, mine, "192.0.2.120")
				r.source.state.Config.DrainOnCordon = true
				r.source.change(homeOn("n1", "n1"))
				r.start(t)
				defer r.finish()
				r.source.change(own(requestDrain))
				r.triggerAndWait()
				for _, homes := range [][]string{{"n1", "n3"}, {"n2", "n3"}} {
					sleep(2 * time.Second)
					r.logged()
					r.source.change(homeOn(homes...))
					if r.triggerAndWait(); r.lastPublished().Draining {
						t.Fatalf("it says that it drains as soon as the homes are %v", homes)
					}
				}
				wantLog(t, r, `level=INFO msg="no longer announcing" address=192.0.2.101 now=n2 was=n1 because=Draining service=shop/s0 cause=drained`)
				if sleep(time.Second); !r.lastPublished().Draining {
					t.Error("it does not say that it drains")
				}
			})
		})
	}
}

func TestDrainNeedsNoController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, mine)
		r.source.change(homeOn("n1"))
		r.start(t)
		defer r.finish()
		r.source.change(own(func(n *plan.Node) { n.Drain = true }))
		r.triggerAndWait()
		sleep(3100 * time.Millisecond)
		wantAnswering(t, r, mine+" (yielding)")
	})
}
