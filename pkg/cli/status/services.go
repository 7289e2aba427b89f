package status

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

const servicesHelp = `Show the LoadBalancer Services that ccm-baremetal manages: their IPs, and the node and
interface that announce them, or the reason why they are not announced.

ALLOCATED and ANNOUNCED are the reasons of the conditions ccm-baremetal.io/Allocated
and ccm-baremetal.io/Announced. WHY is the message of Allocated if that is not True, and
otherwise the message of Announced. -o wide adds the pools, and the time since the last
move or change of state. A second table lists the LoadBalancer Services that
ccm-baremetal does not manage, with the reason.

It covers all namespaces, unless you select one with -n.

Exit code: 0, or 1 if the cluster cannot be read.`

const servicesExamples = `  kubectl baremetal services -w
  kubectl baremetal services -n shop -o json`

// ServiceList is the result of the services command.
type ServiceList struct {
	Services []servicecheck.Service `json:"services"`
	Others   []servicecheck.Other   `json:"others"`

	problems []reports.Problem
}

// NewServicesCommand returns the services command.
func NewServicesCommand(c *cluster.Cluster) *cobra.Command {
	var all bool
	var cmd *cobra.Command
	cmd = watchable(c, &cobra.Command{
		Use:     "services",
		Aliases: []string{"service", "svc"},
		Short:   "Show where each Service is announced, or why it is not",
		Long:    servicesHelp,
		Example: servicesExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, r *gather.Reader) (output.Printer, error) {
		scope := gather.Scope{Pools: true, Causes: true, History: cmd.Flag("output").Value.String() == "wide"}
		if !all {
			scope.Namespace = c.SelectedNamespace()
		}
		m, err := readConfigured(ctx, r, scope)
		if err != nil {
			return nil, err
		}
		ours, others := servicecheck.Services(m)
		return ServiceList{ours, others, observed.Problems(m)}, nil
	})
	cmd.Flags().BoolVarP(&all, "all-namespaces", "A", false, "show the Services of all namespaces, as without -n")
	return cmd
}

// Print prints a row for each Service, with the node that announces it or with its problem.
func (l ServiceList) Print(w io.Writer) {
	l.print(w, "WHY", func(s servicecheck.Service) string { return finding.Shorten(s.Why()) })
}

// PrintWide is like Print, but adds each Service's pools and the age of its current state.
func (l ServiceList) PrintWide(w io.Writer) {
	l.print(w, "POOLS\tSINCE\tWHY", func(s servicecheck.Service) string {
		return strings.Join([]string{output.Cell(s.Pools...), output.Age(s.Since(), time.Now()), s.Why()}, "\t")
	})
}

// print prints any node problems, a table of the Services that ccm-baremetal manages, and a table
// of the other load balancers. head and rest supply the headers and cells of the first table's last
// columns.
func (l ServiceList) print(w io.Writer, head string, rest func(servicecheck.Service) string) {
	query.PrintProblems(w, l.problems)
	if len(l.Services) == 0 {
		fmt.Fprintln(w, "No Service of ours.")
	} else {
		output.Table(w, "SERVICE\tADDRESSES\tALLOCATED\tANNOUNCED\t"+head, l.Services, func(s servicecheck.Service) string {
			return strings.Join([]string{s.Service, output.Cell(s.Addresses...), s.Allocated.ReasonOrDash(), s.Announced.ReasonOrDash(), rest(s)}, "\t")
		})
	}
	if len(l.Others) > 0 {
		output.Table(w, "\nNOT OURS\tADDRESSES\tWHY", l.Others, func(o servicecheck.Other) string {
			return strings.Join([]string{o.Service, output.Cell(o.Addresses...), o.Why}, "\t")
		})
	}
}

// Names returns "service/NAME" for each Service, for --output name.
func (l ServiceList) Names() []string {
	var names []string
	for _, s := range l.Services {
		_, name, _ := strings.Cut(s.Service, "/")
		names = append(names, "service/"+name)
	}
	return names
}

// Colours returns the terminal colour for each condition reason: green if the condition is True,
// red if False, and yellow if Unknown.
func (l ServiceList) Colours() output.Colours {
	v, ofStatus := output.Colours{}, output.Colours{"True": output.Green, "False": output.Red, "Unknown": output.Yellow}
	for _, s := range l.Services {
		v[s.Allocated.Reason], v[s.Announced.Reason] = ofStatus[s.Allocated.Status], ofStatus[s.Announced.Status]
	}
	return v
}
