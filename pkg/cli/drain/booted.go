package drain

import (
	"context"
	"fmt"
	"io"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// awaitBootedNodes returns the announcers' reports once no other node waits after its boot, or after
// --timeout. Such a node would have to take node's IPs, although its pod network may not be up yet.
// It fails only if ctx is cancelled.
func (o drainOptions) awaitBootedNodes(ctx context.Context, c *cluster.Cluster, client kubeclient.Client, node *v1.Node, w io.Writer) (reports.Set, error) {
	a, err := c.Announcers(ctx)
	if err != nil {
		return cluster.Failed(err), nil
	}
	announcers := a.ReadReports(ctx)
	if !o.wait || kubenode.Convert(node).Drains(announcers.Snapshot.Config) {
		return announcers, nil
	}
	booted := bootedNodes(ctx, client, announcers.Snapshot, node.Name)
	if len(booted) == 0 {
		return announcers, nil
	}
	fmt.Fprintf(w, "node %s: waiting up to %s for %s, whose pod network may not be up yet after a boot\n", node.Name, o.timeout, sanitize.Line(output.ShortList(booted)))
	waiting, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	for len(booted) > 0 && waiting.Err() == nil {
		select {
		case <-waiting.Done():
		case <-time.After(pollInterval):
			// A failed read does not show that the wait is over.
			if p, err := a.Plan(waiting, ""); err == nil {
				booted = bootedNodes(waiting, client, reports.FromPlan(p).Snapshot, node.Name)
			}
		}
	}
	if ctx.Err() != nil {
		return announcers, fmt.Errorf("node %s is not drained: %w", node.Name, ctx.Err())
	}
	if len(booted) > 0 {
		fmt.Fprintf(w, "node %s: no longer waiting for %s\n", node.Name, sanitize.Line(output.ShortList(booted)))
	}
	return a.ReadReports(ctx), nil
}

// bootedNodes returns the undrained nodes other than except that wait after a boot. It includes the
// nodes whose announcer is starting, and has not determined that yet.
func bootedNodes(ctx context.Context, client kubeclient.Client, s plan.Snapshot, except string) (names []string) {
	drained := otherDrainedNodes(s, except)
	for _, m := range s.Members {
		mayWait := (m.Booted || m.Passive) && !m.Away && !m.Exiting()
		if !mayWait || m.Name == except {
			continue
		}
		// When nodes are rebooted in turn, the announcer may not have seen the undrain yet.
		if _, seemsDrained := drained[m.Name]; seemsDrained {
			n, err := client.CoreV1().Nodes().Get(ctx, m.Name, metav1.GetOptions{})
			if err == nil && kubenode.Convert(n).Drains(s.Config) {
				continue
			}
		}
		names = append(names, m.Name)
	}
	return names
}
