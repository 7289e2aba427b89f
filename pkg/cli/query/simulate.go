package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/placement"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/preview"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Simulation is the result of the simulate command. Changing a JSON key is an API change. Lists are
// never null.
type Simulation struct {
	Addresses int    `json:"addresses"` // the number of allocated IPs
	Moves     []Move `json:"moves"`

	// Routes lists the IPs that a different set of nodes would advertise by BGP.
	Routes []Rerouting `json:"routes"`
}

// Rerouting is an address that some nodes would stop or start advertising by BGP.
type Rerouting struct {
	Address  netip.Addr `json:"address"`
	Services []string   `json:"services"`
	Gone     []string   `json:"gone"` // the nodes that would stop
	Come     []string   `json:"come"`
	Nodes    int        `json:"nodes"` // the number of nodes that would advertise the IP
}

// Move is a change of the node that announces an address.
type Move struct {
	Address  netip.Addr  `json:"address"`
	Services []string    `json:"services"`
	From     string      `json:"from"` // empty for no node
	To       string      `json:"to"`   // empty for no node
	Tier     plan.Reason `json:"tier"` // Normal, or why To ranks lower; empty without To
	Cause    plan.Reason `json:"cause"`
	Why      plan.Cause  `json:"why"` // the cause that the history command would show
}

// Change is a set of hypothetical changes that Simulate applies together.
type Change struct {
	Drain, Lose []string // node names
	Config      string   // the path of a new configuration; empty for no change

	trace string // the path of a file of events to replay instead
}

func newSimulateCommand(o Options) *cobra.Command {
	c := &Change{}
	cmd := o.command(&cobra.Command{
		Use:     "simulate",
		Short:   "Show which addresses would move after a drain, a failure or a change",
		Long:    simulateHelp,
		Example: simulateExamples,
		Args:    cobra.NoArgs,
	}, func(_ context.Context, s subject, _ []string) (output.Printer, error) { return c.outcome(s.Plan) })
	fs := cmd.Flags()
	fs.SortFlags = false
	fs.StringSliceVar(&c.Drain, "drain", nil, "simulate a drain of this `node`; may be repeated")
	fs.StringSliceVar(&c.Lose, "lose", nil, "simulate a failure of this `node`; may be repeated")
	fs.StringVar(&c.Config, "config", "", "simulate a change to the configuration in this `file`")
	fs.StringVar(&c.trace, "trace", "", "replay the restarts and stalls of announcers in this `file`")
	return cmd
}

// outcome runs the simulation that the flags select on the report p: either a replay of the --trace
// file, or a one-off change.
func (c *Change) outcome(p debugapi.Plan) (output.Printer, error) {
	switch {
	case c.trace == "":
		return Simulate(p, *c)
	case c.hasOneOffChange():
		return nil, errors.New("--trace cannot be combined with --drain, --lose or --config")
	}
	return replayTrace(p, c.trace)
}

// hasOneOffChange reports whether c has a one-off change: --drain, --lose or --config.
func (c Change) hasOneOffChange() bool { return len(c.Drain)+len(c.Lose) > 0 || c.Config != "" }

// Simulate runs the election on an announcer's report with and without the change c. It returns the
// IPs whose owner or advertising nodes would differ.
func Simulate(p debugapi.Plan, c Change) (Simulation, error) {
	before, err := p.Snapshot()
	if err != nil {
		return Simulation{}, err
	}
	after, err := c.apply(before)
	if err != nil {
		return Simulation{}, err
	}
	compared := preview.Compare(before, after)
	out := Simulation{Addresses: len(compared.Before.Verdicts), Moves: []Move{}}
	for _, d := range compared.Moves() {
		m := Move{Address: d.Address, Services: d.Services, From: d.From, To: d.To, Cause: d.Cause, Why: d.Why}
		if d.To != "" {
			m.Tier = cmp.Or(compared.After.Verdict(d.Address).Behind[d.To], normal)
		}
		out.Moves = append(out.Moves, m)
	}
	out.Routes = reroutings(compared.After.Verdicts, plan.Routed(before), plan.Routed(after))
	return out, nil
}

// reroutings returns the IPs in all whose set of advertising nodes changes. before and after map
// each IP to the nodes that advertise it by BGP.
func reroutings(all []plan.Verdict, before, after map[netip.Addr][]string) []Rerouting {
	out := []Rerouting{}
	for _, v := range all {
		was, is := before[v.Address], after[v.Address]
		r := Rerouting{Address: v.Address, Services: v.Services, Gone: without(was, is), Come: without(is, was), Nodes: len(is)}
		if len(r.Gone)+len(r.Come) > 0 {
			out = append(out, r)
		}
	}
	return out
}

// without returns the items of list that are not in other.
func without(list, other []string) []string {
	return slices.DeleteFunc(append([]string{}, list...), func(name string) bool { return slices.Contains(other, name) })
}

// apply returns s with c's nodes drained or lost, and with c's configuration loaded. It fails if c
// is empty or names a node without an announcer.
func (c Change) apply(s plan.Snapshot) (plan.Snapshot, error) {
	if !c.hasOneOffChange() {
		return s, errors.New("nothing to simulate: give --drain, --lose, --config or --trace")
	}
	for _, node := range slices.Concat(c.Drain, c.Lose) {
		if !slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == node }) {
			return s, fmt.Errorf("there is no live announcer on %s", node)
		}
	}
	if c.Config != "" {
		text, err := input.Read(c.Config, nil, 2*config.MostBytes)
		if err != nil {
			return s, fmt.Errorf("--config: %w", err)
		}
		next, err := loadAfter(s.Config, text)
		if err != nil {
			return s, fmt.Errorf("--config: %s: %w", c.Config, err)
		}
		s = preview.Reconfigure(s, next)
	}
	if len(c.Drain) > 0 {
		s.Services = placement.AfterDrain(s, c.Drain)
	}
	for _, node := range c.Drain {
		s = plan.Drain(s, node)
	}
	for _, node := range c.Lose {
		s = plan.Lose(s, node)
	}
	return reports.WithoutPodsOn(s, c.Lose...), nil
}

// loadAfter parses document as the successor of the active configuration. Pools with hostParts keep
// the subnets that they have in active.
func loadAfter(active config.Config, document []byte) (config.Config, error) {
	c, err := config.Load(document)
	if err != nil {
		return config.Config{}, err
	}
	r, err := subnet.Restore(active, nil, "").Edit(c, document, subnet.Survey{})
	return r.Config, err
}

// Print prints a table of the IPs that would move, and a table of the IPs whose BGP routes would
// change.
func (s Simulation) Print(w io.Writer) {
	fmt.Fprintf(w, "%d of %s would move\n", len(s.Moves), output.Addresses(s.Addresses))
	s.printMoves(w)
	if len(s.Routes) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%d would be advertised to routers by other nodes\n", len(s.Routes))
	output.Table(w, "ADDRESS\tNO LONGER BY\tNEWLY BY\tNODES\tSERVICES", s.Routes, func(r Rerouting) string {
		return fmt.Sprintf("%s\t%s\t%s\t%d\t%s", r.Address, output.ListOr(r.Gone, "-"), output.ListOr(r.Come, "-"), r.Nodes, strings.Join(r.Services, ", "))
	})
}

func (s Simulation) printMoves(w io.Writer) {
	if len(s.Moves) == 0 {
		return
	}
	output.Table(w, "ADDRESS\tFROM\tTO\tCAUSE\tSERVICES", s.Moves, func(m Move) string {
		to := cmp.Or(m.To, "nobody")
		if m.Tier != "" && m.Tier != normal {
			to = fmt.Sprintf("%s (%s)", to, m.Tier)
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s", m.Address, cmp.Or(m.From, "nobody"), to, m.Why, strings.Join(m.Services, ", "))
	})
}
