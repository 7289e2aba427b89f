// Package history implements the history command. It reads the announcers' event journals with
// package gather, merges them with package timeline, and prints the entries that match the user's
// filters.
package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
)

const historyHelp = `Show past events, oldest first: IP moves and their causes, stand-ins (proxy ARP by another
node), IP conflicts, node failures, restarts, drains, configuration changes, lost BGP
sessions, and IPs that had no route. Times are local.

Each announcer keeps a journal of the whole cluster on its node. This command merges
them, so the history outlives restarts and the loss of any one node. A journal is limited
to 1 MiB, or a few thousand moves. -o wide lists every IP of an entry.

With -o json: {"entries": [{"time": "2026-01-31T03:00:00.25Z", "kind": "move",
"from": "n1", "to": "n2", "cause": "machine silent", "addresses": [{"address":
"192.0.2.100", "services": ["shop/web"]}]}], "unread": [{"node": "n1", "why": "..."}]}

You need permission to port-forward to the announcers.

Exit code: 0, or 1 if no journal can be read.`

const historyExamples = `  kubectl baremetal history
  kubectl baremetal history web -n shop --since 168h
  kubectl baremetal history --node n1`

// AddressesNamed is the maximum number of IPs listed in one line of the history.
const AddressesNamed = 3

// history is the result of the history command. Changing a JSON key is an API change. Lists are
// never null.
type history struct {
	Entries []debugapi.Entry `json:"entries"`
	Unread  []unread         `json:"unread"`

	problems []reports.Problem
}

// unread names a node whose journal could not be read.
type unread struct {
	Node string `json:"node"`
	Why  string `json:"why"`
}

// NewCommand returns the history command.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	format := output.NewFlag()
	var node string
	var since time.Duration
	cmd := &cobra.Command{
		Use:               "history [ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE]",
		Short:             "Show when IPs moved between nodes, and why",
		Long:              historyHelp,
		Example:           historyExamples,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cluster.OnlyFirst(c.Complete(c.ServiceNames)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if since <= 0 {
				return fmt.Errorf("--since %s: give a time such as 30m or 48h", since)
			}
			h, err := Read(cmd.Context(), c, since)
			if err == nil && len(args) > 0 {
				h.Entries, err = filterEntries(c, h.Entries, args[0])
			}
			if err != nil {
				return err
			}
			from := time.Now().Add(-since)
			h.Entries = append([]debugapi.Entry{}, slices.DeleteFunc(h.Entries, func(e debugapi.Entry) bool {
				return e.Time.Before(from) || node != "" && !timeline.Concerns(e, node)
			})...)
			return output.Write(cmd.OutOrStdout(), format.Format, h)
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "show only events that involve this `node`")
	cmd.Flags().DurationVar(&since, "since", 24*time.Hour, "how far back to look")
	cmd.Flags().VarP(format, "output", "o", format.Usage())
	return cmd
}

// Read fetches and merges the event journals of all announcers. If since is not zero, it omits
// entries about IPs that are older than that. It fails if no journal can be read.
func Read(ctx context.Context, c *cluster.Cluster, since time.Duration) (h history, err error) {
	a, err := c.Announcers(ctx)
	if err != nil {
		return h, err
	}
	var journals gather.Journals
	cluster.Parallel(
		func() { journals = gather.ReadJournals(ctx, a, a.Targets, since) },
		func() { h.problems = a.ReadReports(ctx).Problems(time.Now()) },
	)
	failure := errors.New("there is no announcer")
	h.Unread = []unread{}
	for t, err := range journals.Unread {
		h.Unread = append(h.Unread, unread{t.Node, err.Error()})
		failure = t.WrapError(err)
	}
	if len(journals.Read) == 0 {
		return h, fmt.Errorf("no journal can be read: %w", failure)
	}
	slices.SortFunc(h.Unread, func(a, b unread) int { return cmp.Compare(a.Node, b.Node) })
	h.Entries = timeline.Merge(journals.Read)
	return h, nil
}

// filterEntries filters entries by the IP or Service named in arg, a command-line argument. The
// Service need not exist any more. Configuration changes are always kept.
func filterEntries(c *cluster.Cluster, entries []debugapi.Entry, arg string) ([]debugapi.Entry, error) {
	if address, err := netip.ParseAddr(arg); err == nil {
		return timeline.About(entries, func(h debugapi.ServiceAddress) bool { return h.Address == address.Unmap() }), nil
	}
	names := c.Names(arg)
	if !strings.Contains(names[len(names)-1], "/") {
		return nil, fmt.Errorf("%q is neither an address nor a Service; for a node give --node", arg)
	}
	return timeline.About(entries, func(h debugapi.ServiceAddress) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(h.Services, name) })
	}), nil
}

// Print prints one line per entry, and abbreviates long lists of IPs.
func (h history) Print(w io.Writer) { h.print(w, AddressesNamed) }

// PrintWide is like Print, but lists every IP of an entry.
func (h history) PrintWide(w io.Writer) { h.print(w, math.MaxInt) }

func (h history) print(w io.Writer, addresses int) {
	query.PrintProblems(w, h.problems)
	for _, e := range h.Entries {
		fmt.Fprintf(w, "%s  %s\n", e.Time.Local().Format(time.DateTime), sanitize.Line(timeline.Describe(e, addresses)))
	}
	if len(h.Entries) == 0 {
		fmt.Fprintln(w, "The journals have no matching entry in this period; --since looks further back.")
	}
	for _, u := range h.Unread {
		fmt.Fprintln(w, sanitize.Line(fmt.Sprintf("The journal of %s could not be read: %s", u.Node, u.Why)))
	}
}
