package gather

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// ControlPlane asks all static pods that keep the address of the control plane.
func (g Gatherer) ControlPlane(ctx context.Context) diagnose.ControlPlane {
	found := inspect.FindControlPlane(ctx, g.client)
	out := diagnose.ControlPlane{Addresses: found.Addresses}
	if len(found.Addresses) == 0 {
		return out
	}
	if accepted, _ := g.accepted(ctx); accepted != nil { // the check of the configuration has the error
		out.Exposed = found.Exposed(*accepted)
	}
	keepers, err := g.cluster.OnPods(found.Pods, report.Namespace, report.Port)
	if err != nil {
		return out // g.client was made in the same way
	}
	out.Machines = make([]diagnose.Machine, len(keepers.Targets))
	keepers.Each(ctx, keepers.Targets, report.Path, func(t cluster.Target, got cluster.Reply) {
		var r report.Report
		err := got.Err
		if err == nil {
			err = json.Unmarshal(got.Page, &r)
		}
		out.Machines[slices.Index(keepers.Targets, t)] = diagnose.Machine{
			Node: t.Node, Why: known(r, err).Why, Owner: r.Owner, Sees: len(r.Machines), Problems: r.Problems,
		}
	})
	return out
}
