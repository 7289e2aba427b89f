package status

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

const poolsHelp = `Show how full the pools are, and which Services wait for an address, and why.

  SIZE     allocatable IPs of that family
  USED     IPs that are allocated to Services
  WAITING  Services that would get an IP if the pool had room for them

It reads the Services and the active configuration, so it also works while no
controller runs.

Exit code: 0, or 1 if the cluster cannot be read.`

const poolsExamples = `  kubectl baremetal pools
  kubectl baremetal pools -o json | jq -r '.pools[] | select(.free < 5) | .name'`

// PoolList is the result of the pools command. Changing a JSON key is an API change. Lists are
// never null.
type PoolList struct {
	Pools   []inspect.Pool    `json:"pools"`
	Waiting []inspect.Waiting `json:"waiting"`

	problems []reports.Problem
}

// NewPoolsCommand returns the pools command.
func NewPoolsCommand(c *cluster.Cluster) *cobra.Command {
	return watchable(c, &cobra.Command{
		Use:     "pools",
		Short:   "Show how full the pools are, and which Services wait for an address",
		Long:    poolsHelp,
		Example: poolsExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, r *gather.Reader) (output.Printer, error) {
		m, err := readConfigured(ctx, r, gather.Scope{Pools: true})
		if err != nil {
			return nil, err
		}
		a := allocations(m)
		return PoolList{a.Pools, a.Waiting, observed.Problems(m)}, nil
	})
}

// readConfigured is like Read, but also fails if the cluster has no active configuration.
func readConfigured(ctx context.Context, r *gather.Reader, scope gather.Scope) (*model.Cluster, error) {
	m, err := Read(ctx, r, scope)
	if err != nil {
		return nil, err
	}
	return m, diagnose.Unconfigured(m)
}

func allocations(m *model.Cluster) inspect.Allocations {
	return inspect.NewAllocations(m.Config().Hash, m.Allocations.Value)
}

// Pools returns the utilization of each pool, with one entry per IP family.
func Pools(m *model.Cluster) []inspect.Pool { return allocations(m).Pools }

// Names returns the distinct pool names, for --output name.
func (l PoolList) Names() []string {
	var names []string
	for _, p := range l.Pools {
		names = append(names, p.Name)
	}
	return slices.Compact(names)
}

// Print prints any node problems, the utilization of each pool by IP family, and the Services that
// wait for an IP.
func (l PoolList) Print(w io.Writer) {
	query.PrintProblems(w, l.problems)
	printPools(w, l.Pools)
	if len(l.Waiting) > 0 {
		output.Table(w, "\nWAITS\tREASON\tPOOLS\tMESSAGE", l.Waiting, func(s inspect.Waiting) string {
			return strings.Join([]string{s.Service, s.Reason, output.Cell(s.Pools...), s.Message}, "\t")
		})
	}
}

func printPools(w io.Writer, pools []inspect.Pool) {
	output.Table(w, "POOL\tSTATE\tFAMILY\tSIZE\tUSED\tFREE\tWAITING\tUSAGE", pools, func(p inspect.Pool) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%s\t%d\t%s", p.Name, p.State, p.Family, output.PoolSize(p.Size), p.Used, output.PoolSize(p.Free), p.Waiting, bar(Percent(p)))
	})
}

// Percent returns the share of p's IPs that are in use, from 0 to 100, rounded down.
func Percent(p inspect.Pool) int {
	if p.Size == 0 {
		return 0
	}
	return min(100, int(100*float64(p.Used)/float64(p.Size)))
}

// bar formats percent as a text progress bar: "##........ 25 %".
func bar(percent int) string {
	full := percent / 10
	return fmt.Sprintf("%s%s %d %%", strings.Repeat("#", full), strings.Repeat(".", 10-full), percent)
}

// Colours returns the terminal colours: red for the reasons why Services wait for an IP.
func (l PoolList) Colours() output.Colours {
	v := output.Colours{}
	for _, w := range l.Waiting {
		v[w.Reason] = output.Red
	}
	return v
}
