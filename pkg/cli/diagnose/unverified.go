package diagnose

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// NothingVerified returns an error if announcers are expected and none has sent its plan, or if
// probes were requested and no request was answered. The absence of failures then proves nothing. It
// returns nil if the caller has no permission to query the announcers.
func NothingVerified(c *model.Cluster) error {
	var why error
	switch obs := observed.New(c); {
	case c.Reports.Err == nil:
		why = whyNoProbes(c)
	case c.Reports.Forbidden || !obs.AnnouncersWanted():
	case obs.Absent():
		why = finding.AsError(installation(obs))
	default:
		why = WhyNoAnnouncer(c)
	}
	if why == nil {
		return nil
	}
	return fmt.Errorf("nothing was verified: %w", why)
}

// whyNoProbes returns an error if probes were requested, and no announcer has answered.
func whyNoProbes(c *model.Cluster) error {
	failed := map[string]string{}
	for _, p := range c.Probes.Value {
		if len(p.Compared) > 0 {
			return nil
		}
		maps.Copy(failed, p.FailedRequests)
	}
	// With two nodes and no TCP port, only one announcer gets a request. If the plan came from the other,
	// a single announcer has failed, which is no error in a larger cluster either.
	_, planNodeFailed := failed[c.Reports.Plan.World.Node]
	if len(failed) <= 1 && !planNodeFailed {
		return nil
	}
	node := slices.Min(slices.Collect(maps.Keys(failed)))
	return fmt.Errorf("no announcer has answered a request for probes: the announcer on %s: %s", node, failed[node])
}
