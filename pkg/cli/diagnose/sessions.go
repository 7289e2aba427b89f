package diagnose

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// WithSessions adds doctor's finding about BGP sessions to r, a result of Status, which omits the
// loss of a redundant session. It also returns the nodes whose sessions are down or impaired, with
// a line for each such session. For a node that was not queried, it relies on gossip.
func WithSessions(c *model.Cluster, r Report) (Report, map[string][]string) {
	problems := map[string][]string{}
	for _, m := range c.Reports.Plan.World.Members {
		_, queried := c.Reports.Summaries[m.Name]
		switch {
		case m.Away || m.HasAllSessions():
		case !queried:
			problems[m.Name] = []string{"a session is down: " + advice.SeeSessions(m.Name)}
		case m.NoSession:
			problems[m.Name] = nil
		}
	}
	obs := observed.New(c)
	for _, s := range obs.Summaries {
		for _, b := range s.BGP {
			if problem := sessionProblem(b); problem != "" && !s.ObserveOnly {
				problems[s.Node] = append(problems[s.Node], "peer "+b.Peer+": "+problem)
			}
		}
	}
	found := bgpSessions(obs)
	isProblem := found.Verdict == finding.Warn || found.Verdict == finding.Fail
	if isProblem && r.Check(found.Name).Name == "" {
		// Only Status decides whether an IP has lost its routes, because not every node may have
		// been queried.
		found.Verdict = finding.Warn
		r.Checks = slices.Concat(r.Checks, []finding.Finding{found})
	}
	return r, problems
}
