package drain

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

const rebalanceHelp = `Spread the layer 2 IPs evenly over the nodes. Run it after a node has returned or
joined, because existing IPs do not move to such a node automatically.

It first waits for nodes that are starting, settling (in hold-down) or just undrained,
so that no IP has to move twice. It also waits for the pod network of a booted node.

It then assigns one IP at a time to a new node, and waits until that node announces it.
No ARP or NDP request is lost. Without the nftables rules (Helm value datapath=false),
each move resets the IP's open connections. An IP moves only to a Ready node that is as
suitable as its current owner, and the IPs of one Service stay on different nodes.

You need permission to get Services and to patch services/status, and to
port-forward to the announcers.

Exit code: 0 if all moves were made, or with --dry-run; 1 otherwise. Completed moves
are kept, and the next run continues from there.`

const rebalanceExamples = `  kubectl baremetal rebalance --dry-run
  kubectl baremetal rebalance`

// settlePollInterval is how often rebalance polls while it waits for nodes to become eligible.
const settlePollInterval = 2 * time.Second

type rebalanceOptions struct {
	dryRun                 bool
	timeout, settleTimeout time.Duration
}

// NewRebalanceCommand returns the rebalance command.
func NewRebalanceCommand(c *cluster.Cluster) *cobra.Command {
	var o rebalanceOptions
	cmd := &cobra.Command{
		Use:     "rebalance",
		Short:   "Spread the Service IPs evenly over the nodes, one at a time",
		Long:    rebalanceHelp,
		Example: rebalanceExamples,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return o.rebalance(cmd.Context(), c, cmd.OutOrStdout()) },
	}
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show which addresses would move where")
	cmd.Flags().DurationVar(&o.timeout, "timeout", time.Minute, "maximum time to wait for each move")
	cmd.Flags().DurationVar(&o.settleTimeout, "settle-timeout", 10*time.Minute, "maximum time to wait for nodes that are starting or settling; 0 does not wait")
	return cmd
}

func (o rebalanceOptions) rebalance(ctx context.Context, c *cluster.Cluster, w io.Writer) error {
	client, err := c.Connect(ctx)
	if err != nil {
		return err
	}
	a, err := c.Announcers(ctx)
	if err != nil {
		return err
	}
	p, err := o.waitUntilSettled(ctx, client, a, w)
	if err != nil {
		return err
	}
	steps, err := rebalanceSteps(p)
	if err != nil {
		return err
	}
	if len(steps) == 0 {
		fmt.Fprintln(w, "nothing to move: the addresses are spread evenly over the nodes that may announce them")
	}
	if why := rebalanceMoves(steps).whyNotRelayed(ctx, a, p, model.KnownIf(gather.CiliumSettings(ctx, client))); why != "" {
		fmt.Fprintln(w, "connections may be reset:", why)
	}
	for i, step := range steps {
		verb := "would move"
		if !o.dryRun {
			if err := o.move(ctx, client, a, step); err != nil {
				return fmt.Errorf("move %s to %s: %w", step.Address, step.To, err)
			}
			verb = "moved"
		}
		fmt.Fprintln(w, sanitize.Line(fmt.Sprintf("%d/%d %s (%s) %s from %s to %s", i+1, len(steps), step.Address, step.Service, verb, step.From, step.To)))
	}
	return nil
}

// waitUntilSettled waits until no node is starting or settling (in hold-down), and then returns one
// announcer's report. It fails after --settle-timeout. With --dry-run or a zero timeout, it only
// prints a note about such nodes.
func (o rebalanceOptions) waitUntilSettled(ctx context.Context, client kubeclient.Client, a *cluster.Announcers, w io.Writer) (debugapi.Plan, error) {
	began, lastPrinted := time.Now(), ""
	for {
		p, err := a.Plan(ctx, "")
		if err == nil && lastPrinted == "" {
			query.PrintProblems(w, a.Confirm(ctx, p, nil).Problems(time.Now()))
		}
		if err != nil {
			return p, err
		}
		switch coming := sanitize.Line(output.ShortList(o.joiningNodes(ctx, client, p))); {
		case coming == "":
			return p, nil
		case !o.waits():
			fmt.Fprintf(w, "%s, and gets no addresses: rebalance again later\n", coming)
			return p, nil
		case time.Since(began) > o.settleTimeout:
			return p, fmt.Errorf("%s after %s, so nothing was moved; --settle-timeout 0 rebalances without waiting", coming, o.settleTimeout)
		case coming != lastPrinted:
			fmt.Fprintf(w, "waiting: %s\n", coming)
			lastPrinted = coming
		}
		select {
		case <-ctx.Done():
			return p, ctx.Err()
		case <-time.After(settlePollInterval):
		}
	}
}

func (o rebalanceOptions) waits() bool { return !o.dryRun && o.settleTimeout != 0 }

// joiningNodes returns a message for each node that is not eligible for IPs yet but soon will be,
// for example because its announcer is starting. A booted node is eligible once a probe has ended its
// hold-down, although its pod network may not be up yet. So it counts only if the command waits.
func (o rebalanceOptions) joiningNodes(ctx context.Context, client kubeclient.Client, p debugapi.Plan) (out []string) {
	s, err := p.Snapshot()
	if err != nil {
		return nil // rebalanceSteps reports the error
	}
	for _, m := range s.Members {
		s.Node = m.Name // plan.Leaving evaluates s.Node
		switch {
		case plan.Leaving(s), m.NoAPI: // rebalanceSteps reports NoAPI
		case m.Settling:
			out = append(out, "node "+m.Name+" is still settling")
		case m.Passive || m.Away || m.Draining:
			out = append(out, "node "+m.Name+" is not eligible yet")
		case m.Booted && o.waits():
			out = append(out, "node "+m.Name+" has just booted")
		}
	}
	for _, t := range reports.FromPlan(p).Problems(time.Now()) {
		s.Node = t.Node
		expected := !t.Since.IsZero() && !isMember(p, t.Node) && !plan.Leaving(s)
		if expected && gather.KubeletRunsSince(ctx, client, t.Node, t.Since) {
			out = append(out, "node "+t.Node+" has no announcer yet")
		}
	}
	return out
}

// rebalanceSteps computes the moves that spread the IPs evenly over the nodes, from an announcer's
// report. It fails if the announcer runs with --observe-only, or if any announcer cannot reach the
// API server.
func rebalanceSteps(p debugapi.Plan) ([]plan.Step, error) {
	if p.ObserveOnly {
		return nil, fmt.Errorf("the announcer on %s only observes: there is nothing to move", p.World.Node)
	}
	for _, m := range p.World.Members {
		if m.NoAPI {
			return nil, fmt.Errorf("the announcer on %s cannot read from the API server and would miss the moves; see kubectl baremetal status", m.Name)
		}
	}
	s, err := p.Snapshot()
	if err != nil {
		return nil, err
	}
	return plan.Rebalance(s)
}

// move assigns an IP to a new node in its Service's status, and waits up to --timeout until that
// node announces the IP.
func (o rebalanceOptions) move(ctx context.Context, client kubeclient.Client, a *cluster.Announcers, step plan.Step) error {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	if err := retry.RetryOnConflict(retry.DefaultBackoff, func() error { return storeHomes(ctx, client, step) }); err != nil {
		return fmt.Errorf("write the status of %s: %w", step.Service, err)
	}
	last := errors.New("see " + shell.Command("kubectl baremetal explain %s", step.Address))
	for {
		switch p, err := a.Plan(ctx, step.To); {
		case err == nil && arrived(p, step):
			return nil
		case err != nil && ctx.Err() == nil:
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the new node did not start to announce it: %w", last)
		case <-time.After(pollInterval):
		}
	}
}

// storeHomes patches the status of step.Service with the new homes (assigned nodes) of its IPs.
func storeHomes(ctx context.Context, client kubeclient.Client, step plan.Step) error {
	namespace, name, _ := strings.Cut(step.Service, "/")
	services := client.CoreV1().Services(namespace)
	svc, err := services.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	patch, err := balancer.HomesPatch(svc, step.Homes, time.Now())
	if err != nil || patch == nil {
		return err
	}
	_, err = services.Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// arrived reports whether the target node of step announces the IP as its owner. If p comes from
// another node, as it can with --announcer-url, arrived relies on that node's election result.
func arrived(p debugapi.Plan, step plan.Step) bool {
	if p.World.Node != step.To {
		return slices.ContainsFunc(p.Verdicts, func(v plan.Verdict) bool { return v.Address == step.Address && v.Owner == step.To })
	}
	return slices.ContainsFunc(p.Answering, func(a plan.Announcement) bool { return a.Address == step.Address && a.Owns() })
}
