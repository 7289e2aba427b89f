package diagnose

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

func TestControlPlaneAdviceNamesAPod(t *testing.T) {
	type reports = map[string]model.Known[report.Report]
	ownedBy := func(node string, problems ...string) model.Known[report.Report] {
		return model.KnownIf(report.Report{Owner: node, Machines: make([]owner.Machine, 3), Problems: problems}, nil)
	}
	unreachable := model.Known[report.Report]{Why: "timeout"}
	for name, test := range map[string]struct {
		reports reports
		node    string
	}{
		"one node reports a problem":    {reports{"a": ownedBy("a"), "b": ownedBy("a", "no session")}, "b"},
		"the owner reports one too":     {reports{"a": ownedBy("b", "unreachable"), "b": ownedBy("b", "a cannot connect")}, "b"},
		"another cannot be queried":     {reports{"a": unreachable, "b": ownedBy("b"), "c": ownedBy("b", "a is missing")}, "c"},
		"a node only cannot be queried": {reports{"a": ownedBy("a"), "b": unreachable}, "b"},
		"no owner, and no problem":      {reports{"a": ownedBy(""), "b": ownedBy("")}, "a"},
	} {
		p := model.ControlPlane{Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.10")}, Reports: test.reports}
		got := Status(&model.Cluster{ControlPlane: p}).Check(ControlPlaneCheck).Do
		if want := "kubectl -n kube-system logs control-plane-address-" + test.node; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
