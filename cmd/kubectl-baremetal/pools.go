package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// poolList is the output of pools. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type poolList struct {
	Pools   []inspect.Pool    `json:"pools"`
	Waiting []inspect.Waiting `json:"waiting"`

	troubles []ask.Trouble
}

func newPoolsCommand(c *cluster) *cobra.Command {
	return c.watchable(&cobra.Command{
		Use:     "pools",
		Short:   "Show how full the pools are, and which Services wait for an address",
		Long:    poolsHelp,
		Example: poolsExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, g gatherer) (ask.Printer, error) {
		a, err := readAllocations(ctx, g.client, g.namespace)
		if err != nil {
			return nil, err
		}
		return poolList{a.Pools, a.Waiting, c.look(ctx).troubles()}, nil
	})
}

// Names names each pool once.
func (l poolList) Names() []string {
	var names []string
	for _, p := range l.Pools {
		names = append(names, p.Name)
	}
	return slices.Compact(names)
}

// Print shows a line for each family of each pool.
func (l poolList) Print(w io.Writer) error {
	var b strings.Builder
	if err := ask.PrintTroubles(&b, l.troubles); err != nil {
		return err
	}
	printPools(&b, l.Pools)
	if len(l.Waiting) > 0 {
		printable.Table(&b, "\nWAITS\tREASON\tPOOLS\tMESSAGE", l.Waiting, func(s inspect.Waiting) string {
			return strings.Join([]string{s.Service, s.Reason, inspect.OrNone(strings.Join(s.Pools, ",")), s.Message}, "\t")
		})
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func printPools(w io.Writer, pools []inspect.Pool) {
	printable.Table(w, "POOL\tSTATE\tFAMILY\tSIZE\tUSED\tFREE\tWAITING\tUSAGE", pools, func(p inspect.Pool) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%s\t%d\t%s", p.Name, p.State, p.Family, inspect.Count(p.Size), p.Used, inspect.Count(p.Free), p.Waiting, bar(percent(p)))
	})
}

// percent is how full a pool is, rounded down; 0 to 100.
func percent(p inspect.Pool) int {
	if p.Size == 0 {
		return 0
	}
	return min(100, int(100*float64(p.Used)/float64(p.Size)))
}

// bar draws a percentage.
func bar(percent int) string {
	full := percent / 10
	return fmt.Sprintf("%s%s %d %%", strings.Repeat("#", full), strings.Repeat(".", 10-full), percent)
}
