package diagnose

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

func TestControlPlane(t *testing.T) {
	type reports = map[string]model.Known[report.Report]
	address := []netip.Addr{netip.MustParseAddr("192.0.2.10")}
	sees := func(machines int, holder string, problems ...string) model.Known[report.Report] {
		return model.KnownIf(report.Report{Owner: holder, Machines: make([]owner.Machine, machines), Problems: problems}, nil)
	}
	dead := model.Known[report.Report]{Why: "timeout"}
	for _, c := range []struct {
		reports reports
		exposed []netip.Addr
		verdict finding.Verdict
		seen    string
	}{
		{reports{"a": sees(2, "a"), "b": sees(2, "a")}, nil, finding.OK, "owned by a"},
		{reports{"a": sees(2, "a"), "b": dead}, nil, finding.Warn, "owned by a\nb cannot be queried: timeout"},
		{reports{"b": dead}, nil, finding.Unknown, "owner not known\nb cannot be queried: timeout"},
		{reports{"a": sees(1, "", "taken")}, nil, finding.Warn, "owned by nobody\na: taken"},
		{reports{"a": sees(2, "a"), "b": sees(1, "")}, nil, finding.Fail, "owned by a\nthe control-plane nodes do not all see each other"},
		{reports{"a": sees(2, "a")}, address, finding.Fail, "owned by a\na Service can get 192.0.2.10 from a pool"},
	} {
		got := Status(&model.Cluster{ControlPlane: model.ControlPlane{Addresses: address, Exposed: c.exposed, Reports: c.reports}}).Check(ControlPlaneCheck)
		if got.Verdict != c.verdict || got.Seen != "192.0.2.10: "+c.seen {
			t.Errorf("got %+v, want %s and %q", got, c.verdict, c.seen)
		}
	}
}
