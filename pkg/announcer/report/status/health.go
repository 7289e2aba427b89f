package status

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// livenessTimeout is how long the loop may finish no pass before /healthz fails. At rest there is
// a pass every 30 s.
const livenessTimeout = 2 * time.Minute

// Reasons for not being ready. Changing one is an API change.
const (
	NotSynced            = "NotSynced"            // something has not been learnt yet
	MembershipIncomplete = "MembershipIncomplete" // it has met none of the expected announcers, or too few for the quorum
	Settling             = "Settling"             // it takes part, but has started a short while ago
)

// Healthy returns nil while the loop is alive. It depends on nothing outside
// of this process: an announcer must not be restarted because the API server
// is away.
func (s *Status) Healthy(now time.Time) error {
	since := s.startedAt
	if p := s.last.Load(); !p.Started.IsZero() {
		since = p.Started.Add(p.Took)
	}
	if silent := now.Sub(since); silent > livenessTimeout {
		return fmt.Errorf("no pass has finished for %s", silent.Round(time.Second))
	}
	return nil
}

// Ready returns nil once the announcer takes part: it has a configuration, all sources are
// synced, it has at some time met the announcers that the Nodes make it expect, and its first
// settling (hold-down) is over. It stays ready without the API server.
func (s *Status) Ready() error {
	p := s.last.Load()
	switch {
	case p.known():
		if err := checkMembership(p.Snapshot); err != nil && !s.foundCluster.Load() {
			return err
		}
		return checkSettled(p.ReadyAt)
	case p.Err != nil:
		return fmt.Errorf("%s: %w", NotSynced, p.Err)
	default:
		return errors.New(NotSynced + ": the first pass has not finished")
	}
}

// checkSettled tells whether a rollout may go on to the next node: this one has
// settled, and has run for long enough to have its sessions with routers.
func checkSettled(readyAt time.Time) error {
	if left := time.Until(readyAt); left > 0 {
		return fmt.Errorf("%s: started recently; ready in %s", Settling, left.Round(time.Second))
	}
	return nil
}

// checkMembership returns why an announcer has not found its cluster: it has met none of the
// expected announcers, or too few for the quorum. It returns nil if it has.
func checkMembership(s plan.Snapshot) error {
	missing := s.Missing()
	switch {
	case len(missing) > 0 && !hasOtherMembers(s):
		return fmt.Errorf("%s: has met no other announcer, but expects one on %s", MembershipIncomplete, output.ShortList(missing))
	case s.LacksQuorum():
		return fmt.Errorf("%s: has no quorum without the announcers on %s; if none runs there, leave those Nodes out of "+
			"the advertisements' nodeSelector", MembershipIncomplete, output.ShortList(missing))
	}
	return nil
}

// hasOtherMembers tells whether there is another announcer.
func hasOtherMembers(s plan.Snapshot) bool {
	return slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name != s.Node && !m.Away })
}

// writeHealth writes ok, or the error with 503.
func writeHealth(w http.ResponseWriter, err error) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintln(w, err)
		return
	}
	fmt.Fprintln(w, "ok")
}
