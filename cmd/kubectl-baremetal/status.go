package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// summary is the output of status. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type summary struct {
	Checks   []diagnose.Check `json:"checks"` // controller, announcers, configuration
	Pools    []inspect.Pool   `json:"pools"`
	Services int              `json:"services"`
	Trouble  []service        `json:"trouble"` // Services that are not served
}

func newStatusCommand(c *cluster) *cobra.Command {
	var output string
	return withOutput(&cobra.Command{
		Use:     "status",
		Short:   "Show on one screen whether everything is served",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := c.Client()
			if err != nil {
				return err
			}
			s, err := readSummary(cmd.Context(), client, c.installed)
			if err != nil {
				return err
			}
			return show(cmd, output, s)
		},
	}, &output)
}

func readSummary(ctx context.Context, client kubernetes.Interface, namespace string) (summary, error) {
	s := summary{Pools: []inspect.Pool{}, Trouble: []service{}}
	if _, err := client.Discovery().ServerVersion(); err != nil {
		return s, fmt.Errorf("reach the API server: %w", err)
	}
	g := gatherer{client: client, namespace: namespace}
	f := diagnose.Facts{
		Namespace: namespace, Absent: g.absent(ctx), Deployment: g.deployment(ctx),
		Controller: g.controller(ctx), Announcers: g.announcers(ctx), Config: g.configuration(ctx),
	}
	s.Checks = diagnose.Installed(f)
	a, err := readAllocations(ctx, client, namespace)
	if err != nil && !errors.Is(err, inspect.ErrNotInForce) { // the checks say why none is
		return s, err
	}
	services, err := readServices(ctx, client, "", a)
	if err != nil {
		return s, err
	}
	s.Pools, s.Services = append(s.Pools, a.Pools...), len(services)
	for _, svc := range services {
		if d := f.Announcers; d.Why == "" && d.Value.Wanted > 0 && d.Value.Ready == 0 {
			svc.Announced = svc.Announced.outdated()
		}
		if !svc.well() {
			s.Trouble = append(s.Trouble, svc)
		}
	}
	return s, nil
}

// Print shows what is installed, the pools, and the Services in trouble.
func (s summary) Print(w io.Writer) error {
	var b strings.Builder
	for _, c := range s.Checks {
		fmt.Fprintf(&b, "%-14s %-8s %s\n", c.Name, c.Verdict, seenLines(c.Seen, 24))
	}
	fmt.Fprintf(&b, "%-14s %-8s %d of ours, %d not served\n\n", "services", verdictOf(s), s.Services, len(s.Trouble))
	if len(s.Pools) > 0 {
		printPools(&b, s.Pools)
	}
	if len(s.Trouble) > 0 {
		fmt.Fprintln(&b)
		if err := (serviceList{s.Trouble}).Print(&b); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func verdictOf(s summary) diagnose.Verdict {
	if len(s.Trouble) > 0 {
		return diagnose.Fail
	}
	return diagnose.OK
}

// poolList is the output of pools. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type poolList struct {
	Pools   []inspect.Pool    `json:"pools"`
	Waiting []inspect.Waiting `json:"waiting"`
}

func newPoolsCommand(c *cluster) *cobra.Command {
	var output string
	return withOutput(&cobra.Command{
		Use:     "pools",
		Short:   "Show how full the pools are, and who waits for an address",
		Long:    poolsHelp,
		Example: poolsExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, a, err := c.allocations(cmd.Context())
			if err != nil {
				return err
			}
			return show(cmd, output, poolList{a.Pools, a.Waiting})
		},
	}, &output)
}

// Print shows a line for each family of each pool.
func (l poolList) Print(w io.Writer) error {
	var b strings.Builder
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

// watchEvery is how often --watch looks.
const watchEvery = 2 * time.Second

func newServicesCommand(c *cluster) *cobra.Command {
	var output string
	var all, watch bool
	cmd := withOutput(&cobra.Command{
		Use:     "services",
		Short:   "Show where each Service is announced, or why it is not",
		Long:    servicesHelp,
		Example: servicesExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			namespace := c.selected()
			if all {
				namespace = ""
			}
			var last []byte
			for {
				text, err := c.services(cmd.Context(), namespace, output)
				if err != nil {
					return err
				}
				if !bytes.Equal(text, last) {
					if _, err := cmd.OutOrStdout().Write(text); err != nil {
						return err
					}
				}
				last = text
				if !watch {
					return nil
				}
				select {
				case <-cmd.Context().Done():
					return nil
				case <-time.After(watchEvery):
				}
			}
		},
	}, &output)
	cmd.Flags().BoolVarP(&all, "all-namespaces", "A", false, "show the Services of all namespaces, as without -n")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "show them again whenever something has changed, until Ctrl-C")
	return cmd
}

// services returns the Services of a namespace, or of all, as --output says.
func (c *cluster) services(ctx context.Context, namespace, output string) ([]byte, error) {
	client, a, err := c.allocations(ctx)
	if err != nil {
		return nil, err
	}
	services, err := readServices(ctx, client, namespace, a)
	if err != nil {
		return nil, err
	}
	return format(output, serviceList{services})
}
