// Package preview predicts how a change would affect the announcements, by running the planner with
// and without the change. It is pure.
//
// compare.go has the comparison that simulate and check-config share. edit.go derives the warnings
// of check-config from it. keys.go lists which keys of the configuration they cover, and paths.go
// names the routers and interfaces whose clients they do not cover. gains.go names the routers that
// would get more IPs.
package preview

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A Comparison contains the election results before and after a change.
type Comparison struct{ Before, After plan.Outcome }

// Compare runs the election on both snapshots.
func Compare(before, after plan.Snapshot) Comparison {
	return Comparison{
		Before: plan.Outcome{Snapshot: before, Verdicts: plan.Decide(before)},
		After:  plan.Outcome{Snapshot: after, Verdicts: plan.Decide(after)},
	}
}

// Moves returns the IPs that gain, lose or change their owner, sorted.
func (c Comparison) Moves() []plan.Change {
	return slices.DeleteFunc(plan.Changes(c.Before, c.After), func(d plan.Change) bool { return d.From == d.To })
}

// Reconfigure returns s as it would be once all announcers use c. That includes the members that
// start or stop draining because of excludeLabel or drainOnCordon.
func Reconfigure(s plan.Snapshot, c config.Config) plan.Snapshot {
	next := s
	next.Config = c
	next.Members = slices.Clone(s.Members)
	for i, m := range s.Members {
		if leaving := plan.Leaving(seenFrom(next, m)); leaving != plan.Leaving(seenFrom(s, m)) {
			next.Members[i].Draining = leaving || m.Ending
		}
	}
	return next
}

// seenFrom returns s with m as the local node.
func seenFrom(s plan.Snapshot, m plan.Member) plan.Snapshot {
	s.Node, s.Self, s.Links = m.Name, m.Standing, m.Links
	return s
}
