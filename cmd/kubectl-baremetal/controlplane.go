package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// controlPlane asks all static pods that keep the address of the control plane.
func (g gatherer) controlPlane(ctx context.Context, c *cluster) diagnose.ControlPlane {
	found := inspect.FindControlPlane(ctx, g.client)
	out := diagnose.ControlPlane{Addresses: found.Addresses}
	if len(found.Addresses) == 0 {
		return out
	}
	if accepted, _ := g.accepted(ctx); accepted != nil { // the check of the configuration has the error
		out.Exposed = found.Exposed(*accepted)
	}
	config, err := c.config()
	if err != nil {
		return out // g.client was made from it
	}
	keepers := &announcers{way: &forward{config: config, client: g.client, namespace: report.Namespace, port: report.Port}, patience: c.patience(silentAfter)}
	for _, pod := range found.Pods {
		keepers.targets = append(keepers.targets, target{node: pod.Spec.NodeName, pod: pod.Name})
	}
	out.Machines = make([]diagnose.Machine, len(keepers.targets))
	keepers.each(ctx, keepers.targets, report.Path, func(t target, got reply) {
		var r report.Report
		err := got.err
		if err == nil {
			err = json.Unmarshal(got.page, &r)
		}
		out.Machines[slices.Index(keepers.targets, t)] = diagnose.Machine{
			Node: t.node, Why: known(r, err).Why, Owner: r.Owner, Sees: len(r.Machines), Problems: r.Problems,
		}
	})
	return out
}

// controlPlane returns the address of the control plane and its owner, in words.
func (s summary) controlPlane() string {
	line, _, _ := strings.Cut(s.check(diagnose.ControlPlaneCheck).Seen, "\n")
	return line
}
