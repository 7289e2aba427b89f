package status

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestDebugPlanOfTheNodeIsItsSummaryAlone(t *testing.T) {
	r := newRig()
	p := pass(testSnapshot(t), nil)
	r.answers(&p)
	r.Observe(p)
	_, body := serve(t, r.Status)(true, debugapi.PlanPath+"?"+debugapi.NodeScope)
	want, err := json.Marshal(debugapi.ShortPlan{Summary: new(r.Plan().Summary())})
	if err != nil || strings.TrimSpace(body) != string(want) || !strings.Contains(body, `"Answers"`) {
		t.Errorf("%v\n got %s\nwant %s", err, body, want)
	}
}

// A restarting announcer runs no further pass, so its last snapshot does not show that it exits.
func TestSummaryReportsTheExitWithoutAPass(t *testing.T) {
	r := newRig()
	stopping := make(chan struct{})
	r.o.Stopping = stopping
	r.Observe(pass(testSnapshot(t), nil))
	if r.Plan().Summary().Exiting() {
		t.Error("a running announcer reports that it exits")
	}
	close(stopping)
	if !r.Plan().Summary().Exiting() {
		t.Error("an exiting announcer does not report that")
	}
}
