// Package check has the command check, which tries addresses as a client does.
package check

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/display"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

const checkHelp = `Try addresses as a client does, and show how far it gets. Without an argument it
tries those of all Services, or of all in the namespace of -n.

For each address, the announcer of another node in the owner's network asks:

  owner     which node should answer, and on which link
  arp, ndp  who does answer
  tcp/PORT  whether the port opens through the owner

For an address that BGP advertises, some of the nodes that should do so are asked:

  bgp       whether they have sent the route, and to which routers

It sends a SYN to the owner's MAC, and resets the connection before a pod accepts
it. UDP ports, Services with source ranges and addresses that only BGP advertises
are not tried. Nor is the way through a router. synCheck: off allows no SYNs.

Exit code: 0; 1 if a step fails or the announcers cannot be asked.`

const checkExamples = `  kubectl baremetal check web -n shop
  kubectl baremetal check 192.0.2.100
  kubectl baremetal check -o json | jq '.addresses[] | select(.verdict != "ok")'`

// NewCommand returns the command check.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	var output string
	return display.WithOutput(&cobra.Command{
		Use:               "check [ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE]",
		Short:             "Try addresses from another node, as a client does",
		Long:              checkHelp,
		Example:           checkExamples,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cluster.OnlyFirst(c.Complete(c.ServiceNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted := inNamespace(c.Selected())
			if len(args) > 0 {
				wanted = byName(c.Names(args[0]))
			}
			var traces []diagnose.Trace
			var seen cluster.Sight
			var err error
			cluster.Together(func() { traces, err = gather.Trace(cmd.Context(), c, wanted) }, func() { seen = c.Look(cmd.Context()) })
			if err == nil && ask.IsText(output) {
				err = ask.PrintTroubles(cmd.OutOrStdout(), seen.Troubles())
			}
			if err != nil {
				return err
			}
			traces = gather.WithRoutes(cmd.Context(), c, seen, traces)
			if len(traces) == 0 && len(args) > 0 {
				return fmt.Errorf("%q is no address or Service that the announcers know; see %s services", args[0], cluster.Program)
			}
			if err := display.Show(cmd, output, traced{traces}); err != nil {
				return err
			}
			if slices.ContainsFunc(traces, func(t diagnose.Trace) bool { return t.Verdict == diagnose.Fail }) {
				return errors.New("a step failed")
			}
			return nil
		},
	}, &output)
}

// inNamespace chooses the addresses of a namespace, or all.
func inNamespace(namespace string) func(plan.Verdict) bool {
	return func(v plan.Verdict) bool {
		return namespace == "" || slices.ContainsFunc(v.Services, func(s string) bool { return strings.HasPrefix(s, namespace+"/") })
	}
}

// byName chooses by address or by NAMESPACE/SERVICE.
func byName(names []string) func(plan.Verdict) bool {
	return func(v plan.Verdict) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			address, err := netip.ParseAddr(name)
			return err == nil && address == v.Address || slices.Contains(v.Services, name)
		})
	}
}

// traced is the output of check.
type traced struct {
	Addresses []diagnose.Trace `json:"addresses"`
}

// Colours says which cells are good or bad.
func (traced) Colours() display.Verdicts { return display.VerdictWords() }

// Print shows each address with its steps.
func (t traced) Print(w io.Writer) error {
	if len(t.Addresses) == 0 {
		_, err := io.WriteString(w, "No Service holds an address.\n")
		return err
	}
	var b strings.Builder
	for i, trace := range t.Addresses {
		if i > 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "%s  %s\n", trace.Address, printable.Line(strings.Join(trace.Services, ", ")))
		for _, s := range trace.Steps {
			fmt.Fprintf(&b, "%-7s  %-9s  %s\n", s.Verdict, s.Name, printable.Line(s.Seen))
			if s.Do != "" {
				fmt.Fprintf(&b, "%20s-> %s\n", "", printable.Line(s.Do))
			}
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
