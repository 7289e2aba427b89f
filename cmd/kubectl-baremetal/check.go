package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/evidence"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

const checkHelp = `Try addresses as a client does, and show how far it gets. Without an argument it
tries those of all Services, or of all in the namespace of -n.

For each address, the announcer of another node in the owner's network asks:

  owner     which node should answer, and on which link
  arp, ndp  who does answer
  tcp/PORT  whether the port opens through the owner

It sends a SYN to the owner's MAC, and resets the connection before a pod accepts
it. UDP ports, Services with source ranges and addresses that only BGP advertises
are not tried. Nor is the way through a router. synCheck: off allows no SYNs.

Exit code: 0; 1 if a step fails or the announcers cannot be asked.`

const checkExamples = `  kubectl baremetal check web -n shop
  kubectl baremetal check 192.0.2.100
  kubectl baremetal check -o json | jq '.addresses[] | select(.verdict != "ok")'`

// sampleAtMost is how many addresses doctor tries.
const sampleAtMost = 4 * debugpage.ChecksAtMost

func newCheckCommand(c *cluster) *cobra.Command {
	var output string
	return withOutput(&cobra.Command{
		Use:               "check [ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE]",
		Short:             "Try addresses from another node, as a client does",
		Long:              checkHelp,
		Example:           checkExamples,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: onlyFirst(c.complete(c.serviceNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted := inNamespace(c.selected())
			if len(args) > 0 {
				wanted = byName(c.names(args[0]))
			}
			var traces []diagnose.Trace
			var seen sight
			var err error
			together(func() { traces, err = c.trace(cmd.Context(), wanted) }, func() { seen = c.look(cmd.Context()) })
			if err == nil && ask.IsText(output) {
				err = ask.PrintTroubles(cmd.OutOrStdout(), seen.troubles())
			}
			if err != nil {
				return err
			}
			if len(traces) == 0 && len(args) > 0 {
				return fmt.Errorf("%q is no address or Service that the announcers know; see %s services", args[0], program)
			}
			if err := show(cmd, output, traced{traces}); err != nil {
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

// sample chooses the first address of each owner, link and family.
func sample() func(plan.Verdict) bool {
	seen := map[string]bool{}
	return func(v plan.Verdict) bool {
		kind := fmt.Sprint(v.Owner, v.OwnerLinks, v.Address.Is4())
		if v.Owner == "" || seen[kind] || len(seen) == sampleAtMost {
			return false
		}
		seen[kind] = true
		return true
	}
}

// trace has the wanted addresses tried, each by a node that does not answer for it.
func (c *cluster) trace(ctx context.Context, wanted func(plan.Verdict) bool) ([]diagnose.Trace, error) {
	a, err := c.announcers(ctx)
	if err != nil {
		return nil, err
	}
	p, err := a.plan(ctx, "")
	if err != nil {
		return nil, err
	}
	if p.ObserveOnly {
		return nil, errors.New("the announcers only observe, so they ask nobody")
	}
	s, err := p.Snapshot()
	if err != nil {
		return nil, err
	}
	var attempts []*diagnose.Attempt
	byAsker := map[string][]*diagnose.Attempt{}
	for _, v := range plan.Decide(s) {
		if !wanted(v) {
			continue
		}
		at := &diagnose.Attempt{Verdict: v, Asker: evidence.Asker(s, &v)}
		if attempts = append(attempts, at); at.Asker != "" {
			byAsker[at.Asker] = append(byAsker[at.Asker], at)
		}
	}
	var g errgroup.Group
	g.SetLimit(waitTogether)
	for asker, some := range byAsker {
		g.Go(func() error { a.attempt(ctx, asker, some); return nil })
	}
	_ = g.Wait() // each attempt says what went wrong
	traces := []diagnose.Trace{}
	for _, at := range attempts {
		traces = append(traces, diagnose.Follow(*at))
	}
	return traces, interrupted(ctx)
}

// attempt fills in the checks of one announcer. After an error it asks that one no more.
func (a *announcers) attempt(ctx context.Context, node string, attempts []*diagnose.Attempt) {
	var err error
	for some := range slices.Chunk(attempts, debugpage.ChecksAtMost) {
		var checks []debugpage.Check
		if err == nil {
			checks, err = a.check(ctx, node, some)
		}
		for i, at := range some {
			if err != nil {
				at.Check.Why = err.Error()
			} else {
				at.Check.Value = checks[i]
			}
		}
	}
}

func (a *announcers) check(ctx context.Context, node string, attempts []*diagnose.Attempt) ([]debugpage.Check, error) {
	t, ok := a.on(node)
	if !ok {
		return nil, errors.New("its announcer has no running Pod")
	}
	query := url.Values{}
	for _, at := range attempts {
		query.Add("address", at.Verdict.Address.String())
	}
	page, err := a.get(ctx, t, debugpage.CheckPath+"?"+query.Encode())
	if err != nil {
		return nil, err
	}
	var checks []debugpage.Check
	if json.Unmarshal(page, &checks) != nil || len(checks) != len(attempts) {
		return nil, fmt.Errorf("this is not a %s page", debugpage.CheckPath)
	}
	return checks, nil
}

// traced is the output of check.
type traced struct {
	Addresses []diagnose.Trace `json:"addresses"`
}

func (traced) verdicts() verdicts { return diagnosis{}.verdicts() }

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
