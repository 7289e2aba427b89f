// Package status has the commands status, pools and services.
package status

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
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
nodes or the configuration. Then come the leader, the announcers, the versions, drained
nodes, an uneven spread, address conflicts, the pools, and each Service that is not
served, with the reason. A Service without any pod is idle, not in trouble. It always
covers all namespaces.

You need the rights to list Services, Nodes, Namespaces, and to get ConfigMaps, the
Lease and the DaemonSet in the namespace of the installation. To show versions, the
state of nodes and the address of the control plane, it lists Pods and port-forwards
to them.

Exit code: 0, also if Services are in trouble; 1 if the cluster cannot be read.`

const statusExamples = `  kubectl baremetal status
  kubectl baremetal status -o json | jq -r '.trouble[].service'`

// Summary is the output of status. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type Summary struct {
	Checks   []diagnose.Check `json:"checks"` // see diagnose.Installed
	Pools    []inspect.Pool   `json:"pools"`
	Services int              `json:"services"`
	Trouble  []gather.Service `json:"trouble"` // Services that are not served
	Idle     []gather.Service `json:"idle"`    // Services that have no pod, as when scaled to zero
	Others   []gather.Other   `json:"others"`  // Services of type LoadBalancer that are not ours

	Hash   string `json:"-"` // of the configuration; empty: there is no good one
	absent bool   // nothing is installed in the namespace
	Unsure bool   `json:"-"` // no announcer answers, so conditions may be old
}

// NewCommand returns the command status.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	cmd := watchable(c, &cobra.Command{
		Use:     "status",
		Short:   "Show on one screen whether everything is served",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, g gather.Gatherer) (ask.Printer, error) {
		s, _, _, err := Read(ctx, c, g)
		return s, err
	})
	cmd.Flags().BoolP("all-namespaces", "A", false, "no effect: status always covers all namespaces")
	return cmd
}

// Read returns the state of the installation, all Services of ours, and what an announcer sees.
func Read(ctx context.Context, c *cluster.Cluster, g gather.Gatherer) (s Summary, services []gather.Service, seen cluster.Sight, err error) {
	if err := g.Ping(ctx); err != nil {
		return s, nil, seen, err
	}
	var facts diagnose.Facts
	var plane diagnose.ControlPlane
	cluster.Together(
		func() { seen = c.Look(ctx) },
		func() { plane = g.ControlPlane(ctx) },
		func() { s, services, err = readServices(ctx, g) },
		func() { facts = g.Installed(ctx) },
	)
	facts.Conflicts, facts.ControlPlane, facts.Fleet = diagnose.Known[map[netip.Addr]string]{Value: gather.ConflictsOf(services)}, plane, g.Fleet(ctx, seen)
	facts.SessionOutage = gather.SessionOutage(ctx, c, seen)
	s.Checks, s.absent, s.Unsure = diagnose.Installed(facts), facts.Absent, seen.Silent()
	return s, services, seen, err
}

// readServices returns a summary without its checks, and all Services of ours.
func readServices(ctx context.Context, g gather.Gatherer) (Summary, []gather.Service, error) {
	a, err := g.Allocations(ctx)
	if err != nil && !errors.Is(err, inspect.ErrNotInForce) { // the checks say why none is
		return Summary{}, nil, err
	}
	services, others, err := g.Services(ctx, "", a)
	s := Summary{
		Pools: append([]inspect.Pool{}, a.Pools...), Hash: a.Hash,
		Services: len(services), Trouble: []gather.Service{}, Idle: []gather.Service{}, Others: others,
	}
	idle := g.Idle(ctx, services)
	for _, svc := range services {
		switch {
		case idle[svc.Service]:
			s.Idle = append(s.Idle, svc)
		case !svc.Well():
			s.Trouble = append(s.Trouble, svc)
		}
	}
	return s, services, err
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
	if len(s.Idle) > 0 {
		c.Seen += fmt.Sprintf(", %d without pods (%s)", len(s.Idle), printable.Few(gather.KeysOf(s.Idle)))
	}
	if len(s.Others) > 0 {
		c.Seen += fmt.Sprintf("; %d not ours, see kubectl baremetal services", len(s.Others))
	}
	switch {
	case len(s.Trouble) > 0:
		c.Verdict = diagnose.Fail
	case s.absent && s.Services > 0:
		c.Verdict, c.Seen = diagnose.Unknown, fmt.Sprintf("%d of an installation in another namespace", s.Services)
	case s.Hash == "":
		c.Verdict, c.Seen = diagnose.Unknown, "none gets an address before a configuration is in force"
	case s.Unsure:
		c.Verdict, c.Seen = diagnose.Unknown, c.Seen+" by their conditions, which no announcer confirms"
	}
	return c
}

// Print shows what is installed, the pools, and the Services in trouble.
func (s Summary) Print(w io.Writer) error { return s.print(w, ServiceList.Print) }

// PrintWide shows more of each Service.
func (s Summary) PrintWide(w io.Writer) error { return s.print(w, ServiceList.PrintWide) }

// Names names the Services in trouble.
func (s Summary) Names() []string { return ServiceList{Services: s.Trouble}.Names() }

func (s Summary) print(w io.Writer, table func(ServiceList, io.Writer) error) error {
	var b strings.Builder
	for _, c := range append(s.CausesFirst(), s.served()) {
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
