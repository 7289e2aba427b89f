// Package drain implements the commands that move Service IPs between nodes. drain and undrain set
// and remove a Node annotation, and rebalance writes new homes (assigned nodes) into the status of
// Services. The announcers move the IPs, and the commands poll their debug pages for progress.
package drain

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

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
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const drainHelp = `Move all Service IPs off a node before you reboot or repair it.

The command sets the annotation ccm-baremetal.io/drain=true on the Node, and waits until
the node announces nothing. New connections succeed throughout. With layer 2, the node
keeps announcing each IP until the new owner does. With BGP, it makes its routes less
preferred, and then withdraws them. The last line of output states whether you may
reboot the node.

If another node has just booted, its pod network may not be up yet. So the command first
waits for that node's hold-down, for at most --timeout, and then goes on. It does not
with --wait=false, or if the node is drained already.

The node keeps serving its open TCP connections for the time set by linger in the
configuration's advertisement, and the command prints how many are left.
--wait-connections waits for them, and prints how many finished or were cut while it
waited. Wait before you evict the node's pods, so that transfers finish, and again
afterwards, when the pods have closed their idle connections. With Calico in eBPF mode,
or Cilium without kube-proxy, connections cannot be counted: the command then waits until
linger or --wait-connections expires, and succeeds. Cilium needs layer 2 for that, and the
announcer's eBPF program on the nodes that take over. Without the nftables rules (Helm
value datapath=false), a move resets the connections.

Some IPs cannot move. --dry-run shows them:
  - If a Service has externalTrafficPolicy: Local and all its pods are on the node, its
    IP moves only after the pods do. The command waits for it only with --require-empty.
    With BGP, the node keeps that route, and withdraws its other routes at once. If a
    shared IP follows another Service, the route is lost, and the command warns of it.
    It also warns if the Service's other ready pods are on nodes whose announcer is not
    running: the drained node does not advertise in their place.
  - Any other layer 2 IP that no other node can serve stays on the node. The command
    reports that at once, and fails unless a node can take the IP within --timeout.
  - If the node has the last BGP session for an IP that layer 2 does not announce, the
    command refuses and changes nothing. --force drains the node anyway.

The command cannot move an IP of a pool with announcedByOthers, and its last line names
such IPs. If Calico runs on the node, --require-empty then fails until the Node has the
label node.kubernetes.io/exclude-from-external-load-balancers=true.

This command does not evict pods. kubectl drain does, but it moves no IPs unless the
configuration has drainOnCordon: true.

To undo: kubectl baremetal undrain NODE

You need permission to get and patch Nodes, and to port-forward to the announcers.

Exit code: 0 if the node is drained, or after a successful --dry-run or --wait=false;
1 if the drain is refused, or not done within --timeout, if connections are still open
after --wait-connections, or if --require-empty finds that Calico may still advertise.
Connections that were cut do not change the exit code. After a timeout, the annotation
stays.`

const drainExamples = `  # which addresses would move where?
  kubectl baremetal drain n1 --dry-run

  # do it, and reboot
  kubectl baremetal drain n1 &&
    { kubectl baremetal drain n1 --wait-connections=1m || true; } &&
    kubectl drain n1 --ignore-daemonsets --delete-emptydir-data &&
    kubectl baremetal drain n1 --require-empty --wait-connections=5m &&
    ssh n1 reboot
  kubectl uncordon n1
  kubectl baremetal undrain n1`

const undrainHelp = `Let a drained node announce IPs again, by removing the annotation ccm-baremetal.io/drain
from the Node. IPs that moved to other nodes stay there until you run
kubectl baremetal rebalance. With placement: hash, they move back automatically.

Exit code: 0, or 1 if the Node cannot be changed.`

const pollInterval = 500 * time.Millisecond

type drainOptions struct {
	requireEmpty       bool
	dryRun, wait       bool
	force              bool
	timeout            time.Duration
	connectionsTimeout time.Duration
}

// NewCommand returns the drain command.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	var o drainOptions
	cmd := &cobra.Command{
		Use:     "drain NODE",
		Short:   "Move all Service IPs off a node",
		Long:    drainHelp,
		Example: drainExamples,
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: cluster.OnlyFirst(c.Complete(cluster.NodeNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !o.wait && o.connectionsTimeout > 0 {
				return errors.New("--wait-connections cannot be combined with --wait=false")
			}
			if !o.wait && o.requireEmpty {
				return errors.New("--require-empty cannot be combined with --wait=false")
			}
			client, err := c.Connect(cmd.Context())
			if err != nil {
				return err
			}
			node, err := client.CoreV1().Nodes().Get(cmd.Context(), args[0], metav1.GetOptions{})
			if err != nil {
				return fmt.Errorf("get node %s: %w", args[0], err)
			}
			if o.dryRun {
				return dryRunDrain(cmd.Context(), c, client, args[0], cmd.OutOrStdout())
			}
			return o.drain(cmd.Context(), c, client, node, cmd.OutOrStdout())
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&o.dryRun, "dry-run", false, "only show which addresses would move where")
	fs.BoolVar(&o.force, "force", false, "drain even if the node has the last BGP session for an address")
	fs.BoolVar(&o.wait, "wait", true, "wait until the node announces nothing")
	fs.BoolVar(&o.requireEmpty, "require-empty", false, "also wait for Services with externalTrafficPolicy: Local whose only pods are on the node")
	fs.DurationVar(&o.timeout, "timeout", time.Minute, "maximum time to wait for nodes that have just booted, and again for the IPs to move")
	fs.DurationVar(&o.connectionsTimeout, "wait-connections", 0, "then wait up to this long for its TCP connections to finish")
	return cmd
}

// dryRunDrain prints the IPs that a drain of node would move and the IPs that would stay. It
// simulates the drain on one announcer's state, and changes nothing.
func dryRunDrain(ctx context.Context, c *cluster.Cluster, client kubeclient.Client, node string, w io.Writer) error {
	announcers := c.ReadReports(ctx)
	if announcers.Err != nil {
		return announcers.Err
	}
	p := announcers.Plan
	query.PrintProblems(w, announcers.Problems(time.Now()))
	if _, responded := announcers.Summaries[node]; !responded && runsNoAnnouncer(ctx, c, p, node) {
		_, err := fmt.Fprintf(w, "node %s runs no announcer, so no address would move\n", node)
		return err
	}
	s, err := query.Simulate(p, query.Change{Drain: []string{node}})
	if err != nil {
		return err
	}
	if err := output.Write(w, output.Text, s); err != nil {
		return err
	}
	if refusal := refuseLastSession(p, node); refusal != nil {
		fmt.Fprintln(w, "drain would refuse:", sanitize.Line(refusal.Error()))
	}
	warnOfLostRoutes(announcers.Snapshot, node, w)
	if a, err := c.Announcers(ctx); err == nil {
		if why := simulatedMoves(s).whyNotRelayed(ctx, a, p, model.KnownIf(gather.CiliumSettings(ctx, client))); why != "" {
			fmt.Fprintf(w, "node %s: its connections may be reset: %s\n", node, why)
		} else if own, err := a.Plan(ctx, node); err == nil { // the simulation does not need the node's own announcer
			warnOfResets(own.Datapath, own.World.Node, w)
		}
	}
	if stay := announcers.Immovable(node); len(stay) > 0 {
		_, err = fmt.Fprintf(w, "%s would stay on %s: no other node can serve them (kubectl baremetal explain ADDRESS shows why)\n", withServices(stay), node)
	}
	return err
}

// drain sets the drain annotation on a Node and, unless --wait=false, prints the progress until its
// IPs have moved. Without --force, it refuses if the node has the last BGP session for an IP.
func (o drainOptions) drain(ctx context.Context, c *cluster.Cluster, client kubeclient.Client, object *v1.Node, w io.Writer) error {
	node := object.Name
	announcers, err := o.awaitBootedNodes(ctx, c, client, object, w)
	if err != nil {
		return err
	}
	if err := refuseLastSession(announcers.Plan, node); err != nil && !o.force {
		warnOfMissingAnnouncers(reports.AfterDrain(announcers.Snapshot, node), node, w)
		return err
	}
	if err := annotate(ctx, client, node, "true"); err != nil {
		return err
	}
	if o.wait {
		query.PrintProblems(w, announcers.Problems(time.Now()))
	}
	fmt.Fprintf(w, "node %s: annotation %s is true. To undo: %s\n", node, config.AnnotationDrain, shell.Command("kubectl baremetal undrain %s", node))
	warnOfLostRoutes(announcers.Snapshot, node, w)
	stay := announcers.Immovable(node)
	o.warnOfImmovable(announcers.Snapshot, stay, node, w)
	if !o.wait {
		if len(stay) > 0 {
			fmt.Fprintf(w, "node %s: keeps announcing %s\n", node, withServices(stay))
		}
		return nil
	}
	moving, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	a, err := c.Announcers(moving)
	if err != nil {
		return fmt.Errorf("the node is draining, but its progress is unknown: %w", err)
	}
	var last debugapi.Plan
	stage, err := o.watch(moving, node, w, func() (state string, stage drainStage) {
		last, state, stage = drainState(moving, c, a, node)
		return state, stage
	})
	if err != nil {
		return err
	}
	other, err := findOtherProgram(ctx, client, last.Verdicts, node)
	if err != nil {
		return err
	}
	if o.requireEmpty && other.calicoMayAdvertise() {
		return fmt.Errorf("do not reboot node %s yet. %s", node, other.warning())
	}
	n := drainedNode{name: node}
	if stage != announcerDown && stage != nodeDown {
		n.cilium = model.KnownIf(gather.CiliumSettings(ctx, client))
		if err := watchConnections(ctx, a, &n, o.connectionsTimeout, w); err != nil {
			return err
		}
	}
	fmt.Fprintf(w, "node %s: %s\n", node, rebootAdvice(ctx, a, n, stage, other))
	return nil
}

// warnOfImmovable prints the IPs that keep the drain of node from finishing. The drain still waits
// for them, because another node may be about to start.
func (o drainOptions) warnOfImmovable(s plan.Snapshot, immovable []plan.Verdict, node string, w io.Writer) {
	var stuck []netip.Addr
	for _, v := range immovable {
		if v.Owner == node && !followsPods(&v) {
			stuck = append(stuck, v.Address)
		}
	}
	if len(stuck) == 0 {
		return
	}
	fmt.Fprintf(w, "node %s: no other node can take %s, so a reboot would cut clients off. To see why: %s\n",
		node, shortList(stuck), shell.Command("kubectl baremetal explain %s", stuck[0]))
	if able := otherDrainedNodes(s, node).ableToOwn(reports.AfterDrain(s, node), stuck); len(able) > 0 {
		fmt.Fprintf(w, "node %s: to move the IPs, undrain another node (%s)\n", node, sanitize.Line(able.advice()))
	}
	if o.wait {
		fmt.Fprintf(w, "node %s: waiting up to %s for another node\n", node, o.timeout)
	}
}

// followsPods reports whether another node lacks only a local pod to take the IP of v.
func followsPods(v *plan.Verdict) bool { return v.LeftOut[plan.NoLocalEndpoint] > 0 }

// drainStage is the progress of a drain.
type drainStage int

const (
	inProgress  drainStage = iota
	exceptLocal            // drained, except for IPs of Local Services whose only pods are on the node
	drained
	announcerDown // the node has no announcer, and therefore no IPs
	nodeDown      // like announcerDown, and the node itself is unreachable
)

// ifPodsStay is the advice for a drain with --require-empty that has waited in vain for pods to leave.
const ifPodsStay = ". If the pods cannot be evicted (DaemonSet, PodDisruptionBudget), start a pod on an undrained node, " +
	"or omit --require-empty and accept that these Services are down during the reboot"

// watch calls poll until node has handed over its IPs, and prints each change in progress. It waits
// for the IPs of Local Services whose only pods are on the node only with --require-empty.
func (o drainOptions) watch(ctx context.Context, node string, w io.Writer, poll func() (string, drainStage)) (drainStage, error) {
	last, lastAdvice := "has not answered", ""
	for {
		state, stage := poll()
		advice := ""
		if stage == exceptLocal && o.requireEmpty {
			stage, advice = inProgress, ifPodsStay
		}
		if stage != inProgress || state != last && ctx.Err() == nil {
			fmt.Fprintf(w, "node %s: %s\n", node, sanitize.Line(state))
			last, lastAdvice = state, advice
		}
		if stage != inProgress {
			return stage, nil
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return stage, fmt.Errorf("node %s is not drained yet: %s; the annotation stays (undrain removes it)%s", node, last, lastAdvice)
			}
			return stage, ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// drainState fetches the progress of a drain from the node's announcer, as a message and a stage.
// If that announcer is unreachable, the node counts as drained once another announcer reports it as
// down. A node that runs no announcer is drained too. p is the report that the result rests on.
func drainState(ctx context.Context, c *cluster.Cluster, a *cluster.Announcers, node string) (p debugapi.Plan, state string, stage drainStage) {
	p, err := a.Plan(ctx, node)
	if err == nil {
		state, stage = progress(p, node)
		return p, state, stage
	}
	starting := errors.As(err, new(query.NotSynced))
	p, otherErr := a.Plan(ctx, "")
	i := slices.IndexFunc(p.Outages, func(o debugapi.Outage) bool { return o.Node == node })
	neverSeen := otherErr == nil && i < 0 && !starting
	if neverSeen && runsNoAnnouncer(ctx, c, p, node) {
		return p, "drained, it runs no announcer", announcerDown
	}
	if i < 0 || isMember(p, node) {
		return p, "cannot be queried: " + err.Error(), inProgress
	}
	stage = announcerDown
	if p.Outages[i].Cause == plan.CauseMachineSilent {
		stage = nodeDown
	}
	return p, "drained, its announcer is gone", stage
}

func isMember(p debugapi.Plan, node string) bool {
	return slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Name == node })
}

// progress derives the progress of a drain, as a message and a stage, from the report p of the
// node's announcer. The IP of a Local Service whose only pods are on the node does not block the
// drain, because it can move only after the pods do.
func progress(p debugapi.Plan, node string) (state string, stage drainStage) {
	if p.World.Node != node {
		return fmt.Sprintf("cannot be queried: the announcer on %s answered instead", p.World.Node), inProgress
	}
	if !slices.ContainsFunc(p.World.Members, func(m plan.Member) bool { return m.Name == node && m.Draining }) {
		if slices.ContainsFunc(p.World.Nodes, func(n plan.Node) bool { return n.Name == node && n.Drain }) {
			return "is handing its addresses over", inProgress
		}
		return "has not seen the annotation yet", inProgress
	}
	var withPods []netip.Addr
	var stuck, left, routers []string
	for _, a := range p.Answering {
		switch v := (plan.Outcome{Verdicts: p.Verdicts}).Verdict(a.Address); {
		case v.Owner != node || v.Behind[node] == "":
		case followsPods(v):
			withPods = append(withPods, a.Address)
		default:
			stuck = append(stuck, a.Address.String())
		}
	}
	if n := len(p.Answering) - len(withPods); n > 0 {
		left = append(left, "announces "+output.Addresses(n))
	}
	if len(stuck) > 0 {
		left = append(left, "and no other node can serve "+output.ShortList(stuck))
	}
	s, _ := p.Snapshot() // without the configuration, every route blocks the drain
	kept := reports.KeptRoutes(s, node)
	withPods = append(withPods, kept.Hosts()...)
	for _, b := range p.BGP {
		if slices.ContainsFunc(b.Advertised, func(r plan.Route) bool { return !kept[r.Prefix] }) {
			routers = append(routers, b.Peer)
		}
	}
	if len(routers) > 0 {
		left = append(left, "advertises to "+strings.Join(routers, ", "))
	}
	switch {
	case len(left) > 0:
		return "still " + strings.Join(left, ", "), inProgress
	case len(withPods) > 0:
		stay := slices.DeleteFunc(slices.Clone(p.Verdicts), func(v plan.Verdict) bool { return !slices.Contains(withPods, v.Address) })
		return "drained, except for " + withServices(stay) + ": externalTrafficPolicy is Local and no available node has a pod. Evict the pods next: the addresses follow them", exceptLocal
	}
	return "drained, it announces nothing", drained
}

// withServices lists the addresses of verdicts, each with its Services.
func withServices(verdicts []plan.Verdict) string {
	var out []string
	for _, v := range verdicts {
		out = append(out, sanitize.Line(fmt.Sprintf("%s (%s)", v.Address, strings.Join(v.Services, ", "))))
	}
	return output.List(out)
}

// shortList is output.ShortList for addresses.
func shortList(addresses []netip.Addr) string {
	var texts []string
	for _, address := range addresses {
		texts = append(texts, address.String())
	}
	return output.ShortList(texts)
}

// NewUndrainCommand returns the undrain command.
func NewUndrainCommand(c *cluster.Cluster) *cobra.Command {
	return &cobra.Command{
		Use:     "undrain NODE",
		Short:   "Let a drained node announce again",
		Long:    undrainHelp,
		Example: "  kubectl baremetal undrain n1",
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: cluster.OnlyFirst(c.Complete(cluster.NodeNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := c.Client()
			if err != nil {
				return err
			}
			if err := annotate(cmd.Context(), client, args[0], ""); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "node %s: annotation %s is gone. To give it addresses again: kubectl baremetal rebalance\n", args[0], config.AnnotationDrain)
			return err
		},
	}
}

// annotate sets the drain annotation of node to value, or removes it if value is empty.
func annotate(ctx context.Context, client kubeclient.Client, node, value string) error {
	var wanted any
	if value != "" {
		wanted = value
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]any{config.AnnotationDrain: wanted}}})
	if err != nil {
		return fmt.Errorf("annotate node %s: %w", node, err)
	}
	if _, err := client.CoreV1().Nodes().Patch(ctx, node, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return fmt.Errorf("annotate node %s: %w", node, err)
	}
	return nil
}
