package diagnose

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

func TestDeadNodeHidesNoGapBetweenOthers(t *testing.T) {
	s := healthy(t)
	s.kill("n3", 24*time.Hour)
	if c := find(Status(s.read()).Checks, gossipCheck); c != (finding.Finding{}) {
		t.Errorf("without a gap: %+v", c)
	}
	s.pages[1].World.Members = s.pages[1].World.Members[1:]
	if c := find(Status(s.read()).Checks, gossipCheck); c.Seen != "n2 does not see n1" {
		t.Errorf("with a gap: %+v", c)
	}
}

// In each case, n1 and n2 have stopped counting n3, whose debug port still responds.
func TestGossipOmitsOnlyExitingAnnouncers(t *testing.T) {
	const omitted, gap = "2 announcers see each other; 1 is exiting", "n1 does not see n3\nn2 does not see n3"
	for name, test := range map[string]struct {
		report  func(n3 *debugapi.Plan)
		verdict finding.Verdict
		seen    string
	}{
		"it restarts":           {func(p *debugapi.Plan) { p.Stopping = true }, finding.OK, omitted},
		"it hands its IPs over": {func(p *debugapi.Plan) { p.World.Members[2].Draining, p.World.Members[2].Ending = true, true }, finding.OK, omitted},
		"its successor runs":    {func(*debugapi.Plan) {}, finding.Fail, gap},
		"it is drained":         {func(p *debugapi.Plan) { p.World.Members[2].Draining = true }, finding.Fail, gap},
		"it is not ready":       {func(p *debugapi.Plan) { p.World.Members[2].Settling = true }, finding.Fail, gap},
	} {
		s := healthy(t)
		for _, p := range s.pages[:2] {
			p.World.Members[2].Away, p.World.Members[2].Stopped = true, true
		}
		test.report(&s.pages[2])
		if c := find(Doctor(s.read()), gossipCheck); c.Verdict != test.verdict || c.Seen != test.seen {
			t.Errorf("%s: doctor reports %+v, want %s and %q", name, c, test.verdict, test.seen)
		}
		if c := find(Status(s.read()).Checks, gossipCheck); (c.Seen == gap) != (test.seen == gap) {
			t.Errorf("%s: status reports %+v", name, c)
		}
	}
}

func TestGossipCountsAnnouncersThatAllExit(t *testing.T) {
	s := healthy(t)
	for i := range s.pages {
		s.pages[i].Stopping = true
	}
	if c := find(Doctor(s.read()), gossipCheck); c.Seen != "3 announcers are exiting" {
		t.Errorf("got %+v", c)
	}
}

func TestExitingAnnouncerHidesNoGapBetweenOthers(t *testing.T) {
	s := healthy(t)
	s.pages[2].Stopping = true
	s.pages[1].World.Members = s.pages[1].World.Members[1:]
	if c := find(Doctor(s.read()), gossipCheck); c.Verdict != finding.Fail || c.Seen != "n2 does not see n1" {
		t.Errorf("got %+v", c)
	}
}
