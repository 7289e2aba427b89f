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

// livenessTimeout is how long the loop may go without finishing a pass before /healthz fails. An
// idle loop runs a pass every 30 s.
const livenessTimeout = 2 * time.Minute

// Reasons for not being ready. Changing one is an API change.
const (
	NotSynced            = "NotSynced"            // a source has not synced yet
	MembershipIncomplete = "MembershipIncomplete" // the announcer has found none of the expected announcers, or too few for a quorum
	Settling             = "Settling"             // the announcer is active, but still in its initial hold-down
)

// Healthy is the liveness check. It fails only if no reconcile pass has finished for
// livenessTimeout. It depends on nothing outside this process, because an API server outage must
// not restart the announcer.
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

// Ready is the readiness check. It returns nil once the announcer has a configuration, all sources
// have synced, it has at some point reached other announcers if any are expected, and its first
// settling (hold-down) is over. Losing the API server does not make it unready.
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

// checkSettled returns an error until readyAt. This keeps a rollout from moving to the next node
// before this announcer has finished its hold-down and had time to establish its BGP sessions.
func checkSettled(readyAt time.Time) error {
	if left := time.Until(readyAt); left > 0 {
		return fmt.Errorf("%s: started recently; ready in %s", Settling, left.Round(time.Second))
	}
	return nil
}

// checkMembership returns an error if this announcer reaches none of the expected announcers, or
// too few for a required quorum.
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

// hasOtherMembers reports whether the membership contains a running announcer other than this one.
func hasOtherMembers(s plan.Snapshot) bool {
	return slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name != s.Node && !m.Away })
}

// writeHealth responds with "ok" if err is nil, and otherwise with status 503 and the error text.
func writeHealth(w http.ResponseWriter, err error) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintln(w, err)
		return
	}
	fmt.Fprintln(w, "ok")
}
