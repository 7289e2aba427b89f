// Package status has the commands status, pools and services.
package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/display"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

const statusHelp = `Show on one screen whether everything is served. It begins with what is wrong with
nodes or the configuration. Then come the leader, the announcers, the versions, what
doctor would find to keep addresses dark, the pools, and each Service that is not
served, with the cause. A Service whose workload is scaled to zero is idle, not in
trouble. It always covers all namespaces.

It tries a sample of the addresses as check does: the first 16, and one of each
further owner. With --watch it tries none. A Service that gives no reply, or only
sometimes, is in doubt and gets a warning: a firewall may keep just nodes out.

You need the rights to list Services, Nodes, Namespaces, and to get ConfigMaps, the
Lease and the DaemonSet in the namespace of the installation. To show versions, the
state of nodes and the address of the control plane, it lists Pods and port-forwards
to them. To name causes it lists EndpointSlices, workloads and NetworkPolicies.

Exit code: 0, also if Services are in trouble; 1 if the cluster cannot be read or,
with --exit-code, if a line says fail.`

const statusExamples = `  kubectl baremetal status
  kubectl baremetal status -o json | jq -r '.trouble[].service'`

// Summary is the output of status. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type Summary struct {
	Checks   []diagnose.Check `json:"checks"` // see diagnose.Installed
	Pools    []inspect.Pool   `json:"pools"`
	Services int              `json:"services"`
	Trouble  []gather.Service `json:"trouble"`  // Services that are not served
	Idle     []gather.Service `json:"idle"`     // Services that have no pod, as when scaled to zero
	Warnings []gather.Service `json:"warnings"` // Services that may be served, and have a finding
	Others   []gather.Other   `json:"others"`   // Services of type LoadBalancer that are not ours

	Unchecked int `json:"unchecked,omitempty"` // Services that another program announces

	Hash   string `json:"-"` // of the configuration; empty: there is no good one
	absent bool   // nothing is installed in the namespace
	Unsure bool   `json:"-"` // no announcer answers, so conditions may be old
}

// NewCommand returns the command status.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	var last Summary
	var cmd *cobra.Command
	cmd = watchable(c, &cobra.Command{
		Use:     "status",
		Short:   "Show on one screen whether everything is served",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, g gather.Gatherer) (_ ask.Printer, err error) {
		watches, _ := cmd.Flags().GetBool("watch") // watchable has added it
		last, _, err = Read(ctx, g, !watches)
		return last, err
	})
	cmd.Flags().BoolP("all-namespaces", "A", false, "no effect: status always covers all namespaces")
	exitCode := cmd.Flags().Bool("exit-code", false, "end with 1 if a line says fail")
	cmd.PostRunE = func(*cobra.Command, []string) error {
		if *exitCode && diagnose.Worst(last.rows()) == diagnose.Fail {
			return errors.New("a check failed")
		}
		return nil
	}
	return cmd
}

// Read returns the summary, and the state that it sums up. With try it has a sample of the
// addresses tried, unless a node is in trouble: that would be the cause of every failure.
func Read(ctx context.Context, g gather.Gatherer, try bool) (Summary, gather.State, error) {
	if err := g.Ping(ctx); err != nil {
		return Summary{}, gather.State{}, err
	}
	var (
		facts diagnose.Facts
		plane diagnose.ControlPlane
		state gather.State
		err   error
	)
	cluster.Together(
		func() { plane = g.ControlPlane(ctx) },
		func() { facts = g.Installed(ctx) },
		func() {
			if state, err = g.State(ctx, ""); try && len(state.Fleet.Value.Gone) == 0 {
				g.TrySample(ctx, state)
			}
		},
	)
	if !errors.Is(state.NoPools, inspect.ErrNotInForce) { // the checks say why none is
		err = cmp.Or(state.NoPools, err)
	}
	facts.Conflicts.Value, facts.ControlPlane, facts.Fleet = gather.ConflictsOf(state.Services), plane, state.Fleet
	facts.SessionOutage = g.SessionOutage(ctx, state.Sight)
	s := sumUp(state)
	s.Checks, s.absent = diagnose.Installed(facts), facts.Absent
	return s, state, err
}

// sumUp returns a summary without its checks.
func sumUp(state gather.State) Summary {
	s := Summary{
		Pools: append([]inspect.Pool{}, state.Allocations.Pools...), Hash: state.Allocations.Hash, Unsure: state.Silent(),
		Services: len(state.Services), Trouble: []gather.Service{}, Idle: []gather.Service{}, Warnings: []gather.Service{}, Others: state.Others,
	}
	for _, svc := range state.Services {
		if svc.LeftToOthers() {
			s.Unchecked++
		}
		switch {
		case svc.Idle:
			s.Idle = append(s.Idle, svc)
		case !svc.Well():
			s.Trouble = append(s.Trouble, svc)
		case len(svc.Findings) > 0:
			s.Warnings = append(s.Warnings, svc)
		}
	}
	return s
}

// Check returns one by its name, the zero Check if it was not made.
func (s Summary) Check(name string) diagnose.Check {
	if i := slices.IndexFunc(s.Checks, func(c diagnose.Check) bool { return c.Name == name }); i >= 0 {
		return s.Checks[i]
	}
	return diagnose.Check{}
}

// CausesFirst returns the checks with a failed configuration first, unless a node is in
// trouble: without a configuration nothing else gets ready.
func (s Summary) CausesFirst() []diagnose.Check {
	i := slices.IndexFunc(s.Checks, func(c diagnose.Check) bool { return c.Name == "configuration" && c.Verdict == diagnose.Fail })
	if nodes := s.Check(diagnose.NodesCheck).Verdict; i < 0 || nodes == diagnose.Warn || nodes == diagnose.Fail {
		return slices.Clone(s.Checks)
	}
	return slices.Concat(s.Checks[i:i+1], s.Checks[:i], s.Checks[i+1:])
}

// served judges the Services as a whole.
func (s Summary) served() diagnose.Check {
	c := diagnose.Check{Name: "services", Verdict: diagnose.OK, Seen: fmt.Sprintf("%d of ours, %d not served", s.Services, len(s.Trouble))}
	if n := s.doubtful(); n > 0 {
		c.Seen += fmt.Sprintf(", %d in doubt", n)
	}
	if s.Unchecked > 0 {
		c.Seen += fmt.Sprintf(", %d announced by others and not checked", s.Unchecked)
	}
	if len(s.Idle) > 0 {
		c.Seen += fmt.Sprintf(", %d without pods (%s)", len(s.Idle), printable.Few(gather.KeysOf(s.Idle)))
	}
	if len(s.Others) > 0 {
		c.Seen += fmt.Sprintf("; %d not ours, see kubectl baremetal services", len(s.Others))
	}
	switch {
	case len(s.Trouble) > 0:
		c.Verdict = diagnose.Fail
		if i := slices.IndexFunc(s.Trouble, s.hasOwnCause); i >= 0 {
			svc := s.Trouble[i]
			c.Seen, c.Do = c.Seen+"; "+svc.Service+": "+svc.Why(), svc.Remedy()
		}
	case s.absent && s.Services > 0:
		c.Verdict, c.Seen = diagnose.Unknown, fmt.Sprintf("%d of an installation in another namespace", s.Services)
	case s.Hash == "":
		c.Verdict, c.Seen = diagnose.Unknown, "none gets an address before a configuration is in force"
	case s.Unsure:
		c.Verdict, c.Seen = diagnose.Unknown, c.Seen+" by their conditions, which no announcer confirms"
	case len(s.Warnings) > 0:
		svc := s.Warnings[0]
		c.Verdict, c.Seen, c.Do = diagnose.Warn, c.Seen+"; "+svc.Service+": "+svc.Findings[0].Seen, svc.Findings[0].Do
		if more := gather.KeysOf(s.Warnings[1:]); len(more) > 0 {
			c.Seen += "\nkubectl baremetal check also has warnings for " + printable.Few(more)
		}
	}
	return c
}

// doubtful counts the Services that a node has tried in vain, and that clients may still reach.
func (s Summary) doubtful() (n int) {
	for _, svc := range s.Warnings {
		if svc.Findings[0].Name == diagnose.RequestsFinding {
			n++
		}
	}
	return n
}

// hasOwnCause tells whether the trouble of a Service is not that of a check that has failed.
func (s Summary) hasOwnCause(svc gather.Service) bool {
	return diagnose.Worst(s.Checks) != diagnose.Fail || svc.Allocated.Status == "False" || diagnose.Worst(svc.Findings) == diagnose.Fail
}

// rows returns all checks, so that the first one that is not ok is the likeliest cause: those
// that only advise come after Services in trouble.
func (s Summary) rows() []diagnose.Check {
	served := s.served()
	var rows, advice []diagnose.Check
	for _, c := range s.CausesFirst() {
		advises := c.Verdict == diagnose.Warn && slices.Contains([]string{"versions", "drained", "spread", "subnets"}, c.Name)
		if advises && served.Verdict != diagnose.OK {
			advice = append(advice, c)
		} else {
			rows = append(rows, c)
		}
	}
	return slices.Concat(rows, []diagnose.Check{served}, advice)
}

// Print shows what is installed, the pools, and the Services in trouble.
func (s Summary) Print(w io.Writer) error { return s.print(w, ServiceList.Print) }

// PrintWide shows more of each Service.
func (s Summary) PrintWide(w io.Writer) error { return s.print(w, ServiceList.PrintWide) }

// Names names the Services in trouble.
func (s Summary) Names() []string { return ServiceList{Services: s.Trouble}.Names() }

func (s Summary) print(w io.Writer, table func(ServiceList, io.Writer) error) error {
	var b strings.Builder
	for _, c := range s.rows() {
		fmt.Fprintf(&b, "%-14s %-8s %s\n", c.Name, c.Verdict, display.SeenLines(c.Seen, 24))
		if c.Do != "" && c.Verdict != diagnose.OK {
			fmt.Fprintf(&b, "%24s-> %s\n", "", printable.Line(c.Do))
		}
	}
	if len(s.Pools) > 0 {
		fmt.Fprintln(&b)
		printPools(&b, s.Pools)
	}
	if len(s.Trouble) > 0 {
		fmt.Fprintln(&b)
		if err := table(ServiceList{Services: s.Trouble}, &b); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// ControlPlane returns the address of the control plane and its owner, in words.
func (s Summary) ControlPlane() string {
	line, _, _ := strings.Cut(s.Check(diagnose.ControlPlaneCheck).Seen, "\n")
	return line
}

// Colours says which cells are good or bad.
func (s Summary) Colours() display.Verdicts {
	v := ServiceList{Services: s.Trouble}.Colours()
	maps.Copy(v, display.VerdictWords())
	return v
}
