package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	controller "github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/service"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

const rebalanceHelp = `Even out the layer 2 addresses over the nodes. Run it after a node has returned
or joined: such a node takes no addresses by itself.

It gives one address after the other a new home, and waits until that node
answers for it. No ARP or NDP request is lost, but each move resets the
connections through the address. Addresses move only to Ready nodes that are as
good as their owner, and those of one Service stay apart.

You need the rights to get Services and to patch services/status, and
port-forward to the announcers.

Exit code: 0 if all moves were made, or with --dry-run; 1 otherwise. Moves that
were made stay, and the next run goes on from there.`

const rebalanceExamples = `  kubectl baremetal rebalance --dry-run
  kubectl baremetal rebalance`

type rebalanceOptions struct {
	dryRun  bool
	timeout time.Duration
}

func newRebalanceCommand(c *cluster) *cobra.Command {
	var o rebalanceOptions
	cmd := &cobra.Command{
		Use:     "rebalance",
		Short:   "Even out the addresses over the nodes, one after the other",
		Long:    rebalanceHelp,
		Example: rebalanceExamples,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return o.rebalance(cmd.Context(), c, cmd.OutOrStdout()) },
	}
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show which addresses would move where")
	cmd.Flags().DurationVar(&o.timeout, "timeout", time.Minute, "maximum time to wait for each move")
	return cmd
}

func (o rebalanceOptions) rebalance(ctx context.Context, c *cluster, w io.Writer) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	a, err := c.announcers(ctx)
	if err != nil {
		return err
	}
	steps, err := rebalanceSteps(ctx, a, w)
	if err != nil {
		return err
	}
	if len(steps) == 0 {
		fmt.Fprintln(w, "nothing to move: the addresses are even over the nodes that may announce them")
	}
	for i, step := range steps {
		verb := "would move"
		if !o.dryRun {
			if err := o.move(ctx, client, a, step); err != nil {
				return fmt.Errorf("move %s to %s: %w", step.Address, step.To, err)
			}
			verb = "moved"
		}
		fmt.Fprintln(w, printable.Line(fmt.Sprintf("%d/%d %s (%s) %s from %s to %s", i+1, len(steps), step.Address, step.Service, verb, step.From, step.To)))
	}
	return nil
}

// rebalanceSteps plans with what an announcer knows, and names nodes that settle.
func rebalanceSteps(ctx context.Context, a *announcers, w io.Writer) ([]plan.Step, error) {
	p, err := a.plan(ctx, "")
	if err != nil {
		return nil, err
	}
	if p.ObserveOnly {
		return nil, fmt.Errorf("the announcer on %s only observes: there is nothing to move", p.World.Node)
	}
	for _, m := range p.World.Members {
		switch {
		case m.NoAPI:
			return nil, fmt.Errorf("the announcer on %s has no API server and would miss the moves; see kubectl baremetal doctor", m.Name)
		case m.Settling:
			fmt.Fprintf(w, "node %s is still settling and gets no addresses: rebalance again later\n", printable.Line(m.Name))
		}
	}
	s, err := p.Snapshot()
	if err != nil {
		return nil, err
	}
	return plan.Rebalance(s)
}

// move stores the homes of a step, and waits for the address to follow.
func (o rebalanceOptions) move(ctx context.Context, client kubernetes.Interface, a *announcers, step plan.Step) error {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	if err := retry.RetryOnConflict(retry.DefaultBackoff, func() error { return storeHomes(ctx, client, step) }); err != nil {
		return fmt.Errorf("write the status of %s: %w", step.Service, err)
	}
	last := fmt.Errorf("see kubectl baremetal explain %s", step.Address)
	for {
		switch p, err := a.plan(ctx, step.To); {
		case err == nil && arrived(p, step):
			return nil
		case err != nil && ctx.Err() == nil:
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("its new home did not start to answer for it: %w", last)
		case <-time.After(drainPoll):
		}
	}
}

func storeHomes(ctx context.Context, client kubernetes.Interface, step plan.Step) error {
	namespace, name, _ := strings.Cut(step.Service, "/")
	services := client.CoreV1().Services(namespace)
	svc, err := services.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	patch, err := controller.HomesPatch(svc, step.Homes, time.Now())
	if err != nil || patch == nil {
		return err
	}
	_, err = services.Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// arrived tells whether the new home answers as the owner. If --announcer-url
// reaches only another announcer, its verdict has to do.
func arrived(p debugpage.Plan, step plan.Step) bool {
	if p.World.Node != step.To {
		return slices.ContainsFunc(p.Verdicts, func(v plan.Verdict) bool { return v.Address == step.Address && v.Owner == step.To })
	}
	return slices.ContainsFunc(p.Answering, func(a plan.Announcement) bool { return a.Address == step.Address && a.Owns() })
}
