// Package status implements the status, pools and services commands. Each reads the cluster with
// package gather, and prints the findings of package diagnose, either once or, with --watch, after
// each change.
package status

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

const statusHelp = `Show on one screen whether everything is served. The likely root cause comes first: a
node with a problem, ccm-baremetal pods that are not running, or the configuration.
Its consequences are omitted. Then come the leader, the announcers, doctor's checks that
affect reachability, the versions, the pools, and each Service that is not served, with
the cause. A Service whose workload is scaled to zero counts as idle, not as failing.
If a failed read hides whether a Service is idle, it is "not checked", and changes no
exit code. The command always covers all namespaces.

It probes a sample of the IPs like the check command: the 16 most recently changed, and
one for each remaining owner node. It skips IPs whose traffic still goes to a node that
is down, and sends no probes with --watch. --try-all probes every IP; with --watch it
does so once a minute. A Service that was not probed is only known to be announced.

A Service is "not served" if all its ports refuse connections, if the probes prove that
a node or a pod fails its requests, or if a NetworkPolicy admits no client and the probes
time out. After other timeouts it is "in doubt" and gets a warning, because a firewall
or a network policy may block only the nodes. A Service is also in doubt if every pod
refuses one of its several ports, if the network does not deliver its IP's traffic to
the nodes, or if another controller writes its status.

You need permission to list Services, Nodes, Namespaces and the EndpointSlices in the
namespace default, and to get ConfigMaps, the Lease and the DaemonSet in the namespace
of the installation. To show versions, the state of nodes and the address of the control
plane, it lists Pods and port-forwards to them. To find causes, it lists workloads, Pods,
NetworkPolicies and the EndpointSlices of all namespaces. It also lists the network
policies of Cilium, Calico and policy.networking.k8s.io, if the cluster has these APIs.

Exit code: 0, even if Services are not served; 1 if the cluster cannot be read or,
with --exit-code, if a check fails or nothing was verified. Nothing is verified if
announcers are needed and none responds, or if no request for probes is answered. A
missing permission to query the announcers changes no exit code.`

const statusExamples = `  kubectl baremetal status
  kubectl baremetal status -o json | jq -r '.trouble[].service'`

// Summary is the result of the status command. Changing a JSON key is an API change. Lists are
// never null.
type Summary struct {
	Checks   []finding.Finding      `json:"checks"` // see diagnose.Status
	Pools    []inspect.Pool         `json:"pools"`
	Services int                    `json:"services"`
	Probed   int                    `json:"tried"`    // the number of Services that were probed
	Failing  []servicecheck.Service `json:"trouble"`  // Services that are not served
	Idle     []servicecheck.Service `json:"idle"`     // Services that have no pod, as when scaled to zero
	Warnings []servicecheck.Service `json:"warnings"` // Services that may be served, but have a problem
	Others   []servicecheck.Other   `json:"others"`   // Services of type LoadBalancer that are not ours

	Unchecked int `json:"unchecked,omitempty"` // Services that another program announces

	// Unread are the Services that may be idle or not served, because a read failed.
	Unread []servicecheck.Service `json:"unread,omitempty"`

	rows []finding.Finding
}

// NewCommand returns the status command.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	var failure error // of the last complete read, for --exit-code
	var tryAll bool
	var cmd *cobra.Command
	cmd = watchable(c, &cobra.Command{
		Use:     "status",
		Short:   "Show on one screen whether everything is served",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, r *gather.Reader) (output.Printer, error) {
		scope := Scope()
		if watches, _ := cmd.Flags().GetBool("watch"); watches { // watchable registered the flag
			scope.Repeated = true
			scope.Try = nil
		}
		if tryAll {
			scope.Try = gather.All
		}
		m, err := Read(ctx, r, scope)
		if err != nil {
			return nil, err
		}
		if scope.Try == nil {
			m.Probes.Why = "--watch sends probes only with --try-all"
		}
		summary := newSummary(m)
		switch interrupted := cluster.Interrupted(ctx); {
		case interrupted == nil:
			failure = summary.failure(m)
		case !scope.Repeated: // a signal is the normal end of --watch
			return nil, interrupted
		}
		return summary, nil
	})
	cmd.Flags().BoolP("all-namespaces", "A", false, "no effect: status always covers all namespaces")
	cmd.Flags().BoolVar(&tryAll, "try-all", false, gather.TryAllUsage)
	exitCode := cmd.Flags().Bool("exit-code", false, "exit with 1 if a check fails, or nothing was verified")
	cmd.PostRunE = func(*cobra.Command, []string) error {
		if *exitCode {
			return failure
		}
		return nil
	}
	return cmd
}

// Scope returns the parts of a cluster that must be read for diagnose.Status.
func Scope() gather.Scope {
	return gather.Scope{Pools: true, Causes: true, Installation: true, Try: gather.SampleUnaffected, PodsAfterFailure: true}
}

// Read reads the parts of the cluster that scope selects. It fails if the API server is
// unreachable, or if the Services or pools cannot be read.
func Read(ctx context.Context, r *gather.Reader, scope gather.Scope) (*model.Cluster, error) {
	if err := r.Ping(ctx); err != nil {
		return nil, err
	}
	m := r.Read(ctx, scope)
	if m.Allocations.Why != "" {
		return nil, errors.New(m.Allocations.Why)
	}
	return m, nil
}

func newSummary(m *model.Cluster) Summary {
	r := diagnose.Status(m)
	return Summary{
		Checks: r.Checks, Pools: Pools(m), Services: len(r.Services), Probed: r.Probed, Unchecked: r.Unchecked,
		Failing: r.Failing, Idle: r.Idle, Unread: r.Unread, Warnings: r.Warnings, Others: r.Others, rows: r.Rows(),
	}
}

// failure returns the error of --exit-code for s, the summary of m, or nil if the cluster passes.
func (s Summary) failure(m *model.Cluster) error {
	if finding.Worst(s.rows) == finding.Fail {
		return errors.New("a check failed")
	}
	return diagnose.NothingVerified(m)
}

// Print prints the health checks, the pools, and the Services that are not served.
func (s Summary) Print(w io.Writer) { s.print(w, ServiceList.Print) }

// PrintWide is like Print, but adds each listed Service's pools and the age of its state.
func (s Summary) PrintWide(w io.Writer) { s.print(w, ServiceList.PrintWide) }

// Names returns "service/NAME" for each Service that is not served, for --output name.
func (s Summary) Names() []string { return ServiceList{Services: s.Failing}.Names() }

func (s Summary) print(w io.Writer, table func(ServiceList, io.Writer)) {
	for _, c := range s.rows {
		seen := finding.Shorten(c.Seen)
		if c.Verdict != finding.OK {
			seen = finding.BreakLines(seen)
		}
		fmt.Fprintf(w, "%-14s %-8s %s\n", c.Name, c.Verdict, output.HangingIndent(seen, 24))
		if c.Do != "" && c.Verdict != finding.OK {
			fmt.Fprintf(w, "%24s-> %s\n", "", output.HangingIndent(c.Do, 27))
		}
	}
	if len(s.Pools) > 0 {
		fmt.Fprintln(w)
		printPools(w, s.Pools)
	}
	if len(s.Failing) > 0 {
		fmt.Fprintln(w)
		table(ServiceList{Services: s.Failing}, w)
	}
}

// Colours returns the terminal colours for the verdicts of checks and the reasons of conditions.
func (s Summary) Colours() output.Colours {
	v := ServiceList{Services: s.Failing}.Colours()
	maps.Copy(v, output.VerdictColours())
	return v
}
