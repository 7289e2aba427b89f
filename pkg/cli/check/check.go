// Package check implements the check command, which tests Service IPs the way a client reaches
// them. Package gather makes other nodes send ARP, NDP and TCP probes, probecheck.Traces evaluates
// the results, and this package prints them step by step. table.go prints the results by node and
// pod, and progress.go shows the progress of a slow check.
package check

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/probecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/explain"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

const checkHelp = `Probe Service IPs the way a client reaches them, and show which step fails. Without
an argument, it probes all Services, or all in the namespace given by -n.

The steps for each IP:
  owner     which node should announce it, and on which interface
  arp, ndp  which host responds to a probe from another node in the owner's network
  tcp/PORT  how many TCP probes from other nodes succeed through the owner or, with
            BGP alone, through up to 8 nodes that advertise the IP
  compare   where the port fails: a pod, a node, between two nodes, or everywhere
  bgp       whether the nodes have advertised the route, and to which routers

To locate a failure, it also probes the IP through two other candidate nodes, and each
ready pod from those nodes and from the pod's own node. For a large Service, it probes
a sample of the pods. A table shows the results if you name the Service, or if
something fails.

Before these steps, it reports problems with a Service's pods, IP or annotations.
A Service without an IP is listed with the cause.

Each connection is reset before a pod accepts it, so the application is not tested.
Only small packets are sent, so MTU problems go undetected. UDP ports and the path
through a router are not tested either. A Service with loadBalancerSourceRanges is
probed at its node port, which does not test the ranges. With Calico in eBPF mode,
only the pods are probed. synCheck: off disables all TCP probes.

These results are only warnings: a single lost probe, a fault on a node that currently
gets no traffic, and a timeout where a network policy may admit clients but not nodes.
A timeout is a failure if a NetworkPolicy admits no client at all to the pods' port.
You need permission to list the policies of Cilium, Calico and policy.networking.k8s.io,
if the cluster has these APIs, or check assumes that such a policy exists.

If you may not query the announcers, it sends no probe. For a Service that you name, the
error then has what the Service's namespace shows.

After two seconds, it shows how many IPs it has probed, if the standard error is a
terminal.

Exit code: 0; 1 if a step fails, the announcers are unreachable, or no request for
probes is answered.`

const checkExamples = `  kubectl baremetal check web -n shop
  kubectl baremetal check 192.0.2.100
  kubectl baremetal check -o json | jq '.addresses[] | select(.verdict != "ok")'`

// NewCommand returns the check command.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	format := output.NewFlag()
	cmd := &cobra.Command{
		Use:               "check [ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE]",
		Short:             "Probe Service IPs from other nodes, and locate failures",
		Long:              checkHelp,
		Example:           checkExamples,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cluster.OnlyFirst(c.Complete(c.ServiceNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return run(cmd, c, args, format.Format)
		},
	}
	cmd.Flags().VarP(format, "output", "o", format.Usage())
	return cmd
}

func run(cmd *cobra.Command, c *cluster.Cluster, args []string, format output.Format) error {
	ctx, wanted := cmd.Context(), inNamespace(c.SelectedNamespace())
	if len(args) > 0 {
		wanted = byName(c.Names(args[0]))
	}
	scope := gather.Scope{Namespace: c.SelectedNamespace(), Causes: true, NamedPorts: true, Routes: true, ProbedPods: len(args) > 0}
	scope.Try = func(_ reports.Set, all []plan.Verdict) []plan.Verdict {
		return slices.DeleteFunc(all, func(v plan.Verdict) bool { return !wanted(v) })
	}
	m, err := read(cmd, c, scope)
	if err != nil {
		return err
	}
	services, _ := servicecheck.Services(m) // used only to explain failures
	result := checkResult{Addresses: probecheck.Traces(m, services), Pending: []pending{}, allTables: len(args) > 0}
	switch {
	case m.Reports.Err != nil:
		err = cmp.Or(diagnose.NothingVerified(m), diagnose.WhyNoAnnouncer(m))
	case m.Probes.Why != "":
		err = errors.New(m.Probes.Why)
	case format.IsText():
		query.PrintProblems(cmd.OutOrStdout(), observed.Problems(m))
	}
	switch {
	case c.APINeverResponded(err):
		return err
	case len(args) > 0 && len(result.Addresses) == 0:
		unknown := fmt.Errorf("the announcers have no address or Service %q; see %s services", args[0], cluster.Program)
		return explain.WhyNoElection(ctx, c, args[0], cmp.Or(err, unknown))
	case err != nil:
		return err
	}
	for _, s := range services {
		if len(args) == 0 && len(s.Addresses) == 0 {
			result.Pending = append(result.Pending, pending{s.Service, s.Why(), s.Remedy()})
		}
	}
	if err := output.Write(cmd.OutOrStdout(), format, result); err != nil {
		return err
	}
	if result.failed() {
		return errors.New("a step failed")
	}
	return diagnose.NothingVerified(m)
}

// read reads and probes the cluster, and shows the progress meanwhile.
func read(cmd *cobra.Command, c *cluster.Cluster, scope gather.Scope) (*model.Cluster, error) {
	ctx := cmd.Context()
	scope.Progress = &gather.Progress{}
	stop := showProgress(ctx, cmd.ErrOrStderr(), scope.Progress)
	defer stop()
	if _, err := c.Connect(ctx); err != nil {
		return nil, err
	}
	r, err := gather.New(c)
	if err != nil {
		return nil, err
	}
	return r.Read(ctx, scope), nil
}

// inNamespace returns a filter for the IPs of Services in namespace. An empty namespace matches all
// IPs.
func inNamespace(namespace string) func(plan.Verdict) bool {
	return func(v plan.Verdict) bool {
		return namespace == "" || slices.ContainsFunc(v.Services, func(s string) bool { return strings.HasPrefix(s, namespace+"/") })
	}
}

// byName returns a filter for the IPs that match one of names. Each name is an IP or
// NAMESPACE/SERVICE.
func byName(names []string) func(plan.Verdict) bool {
	return func(v plan.Verdict) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			address, err := netip.ParseAddr(name)
			return err == nil && address == v.Address || slices.Contains(v.Services, name)
		})
	}
}

// checkResult is the result of the check command.
type checkResult struct {
	Addresses []probecheck.Trace `json:"addresses"`
	Pending   []pending          `json:"pending"`

	allTables bool // print the probe tables even if they show no fault
}

func (t checkResult) failed() bool {
	return slices.ContainsFunc(t.Addresses, func(t probecheck.Trace) bool { return t.Verdict == finding.Fail })
}

// pending is a Service without an IP. Changing a JSON key is an API change.
type pending struct {
	Service string `json:"service"`
	Why     string `json:"why"`
	Do      string `json:"do"`
}

// Colours returns the terminal colours for the verdicts of the steps.
func (checkResult) Colours() output.Colours { return output.VerdictColours() }

// Print prints the probe results for each IP step by step, and then the Services without an IP.
func (t checkResult) Print(w io.Writer) {
	var blocks []string
	for _, trace := range t.Addresses {
		blocks = append(blocks, block(trace.Address+"  "+strings.Join(trace.Services, ", "), mergeSkippedPorts(trace.Steps)...))
		for _, c := range trace.Comparisons {
			compared := len(c.Pods) > 0 || len(c.Through) > 1
			if compared && (t.allTables || c.Fault.Found()) {
				blocks = append(blocks, table(netip.MustParseAddr(trace.Address), c))
			}
		}
	}
	if len(blocks) == 0 {
		blocks = append(blocks, "No Service has an address.\n")
	}
	for _, p := range t.Pending {
		blocks = append(blocks, block("<pending>  "+p.Service, finding.Finding{Name: "address", Verdict: finding.Warn, Seen: "none is allocated: " + p.Why, Do: p.Do}))
	}
	if len(t.Addresses) > 0 && !t.failed() {
		blocks = append(blocks, t.limits())
	}
	fmt.Fprint(w, strings.Join(blocks, "\n"))
}

// limits returns the closing note of a successful check, which lists the things that the probes
// cannot test.
func (t checkResult) limits() string {
	opened := slices.ContainsFunc(t.Addresses, func(trace probecheck.Trace) bool {
		return slices.ContainsFunc(trace.Comparisons, func(c locate.Comparison) bool { return c.Through.Sum().Opened+c.Pods.Sum().Opened > 0 })
	})
	did := "No connection was opened."
	if opened {
		did = "Connections were opened with small packets only, and no request was sent."
	}
	return did + "\nNot probed: the application, large packets (MTU), and the path between your clients and the nodes.\n" +
		"If a client fails, see docs/troubleshooting.md#what-no-node-can-see\n"
}

func block(title string, steps ...finding.Finding) string {
	var b strings.Builder
	fmt.Fprintln(&b, sanitize.Line(title))
	for _, s := range steps {
		fmt.Fprintf(&b, "%-7s  %-11s  %s\n", s.Verdict, s.Name, sanitize.Line(s.Seen))
		if s.Do != "" {
			fmt.Fprintf(&b, "%22s-> %s\n", "", output.HangingIndent(s.Do, 25))
		}
	}
	return b.String()
}
