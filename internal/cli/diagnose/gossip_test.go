package diagnose

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose/finding"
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
