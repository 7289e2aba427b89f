package probecheck

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

func TestRoutedAddressKeepsTheFindingsAboutItsService(t *testing.T) {
	steps := []finding.Finding{{Name: servicecheck.PodsFinding, Verdict: finding.Fail}}
	got := withRoutes(steps, model.Probe{Speakers: []model.Speaker{{Node: "n1", Why: "no answer"}}})
	if len(got) != 2 || got[0].Name != servicecheck.PodsFinding || got[1].Name != "bgp" {
		t.Errorf("%+v", got)
	}
}
