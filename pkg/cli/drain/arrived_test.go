package drain

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestOnlyAnOwnerHasArrived(t *testing.T) {
	step := plan.Step{Address: netip.MustParseAddr("192.0.2.10"), From: "n1", To: "n2"}
	for role, a := range map[string]plan.Announcement{
		"owner":    {Address: step.Address},
		"yielding": {Address: step.Address, Action: plan.Yield},
		"stand-in": {Address: step.Address, OwnerMACs: map[string]string{"eth0": "02:00:00:00:00:01"}},
	} {
		p := debugapi.Plan{World: plan.Snapshot{Node: step.To}, Answering: []plan.Announcement{a}}
		if got := arrived(p, step); got != (role == "owner") {
			t.Errorf("%s: arrived is %v", role, got)
		}
	}
}
