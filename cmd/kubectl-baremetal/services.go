package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// service is a Service of ours. The names in it are those of the JSON output;
// changing one is an API change. Lists are never null.
type service struct {
	Service   string    `json:"service"`
	Addresses []string  `json:"addresses"`
	Allocated condition `json:"allocated"`
	Announced condition `json:"announced"`

	pools  []string  // of its addresses, or those that it waits for
	moved  time.Time // when an address last came to its owner; zero: not known
	news   []string  // where addresses are that the condition still shows elsewhere
	sticky bool      // it has sessionAffinity: ClientIP
}

func newService(svc v1.Service) service {
	return service{
		Service: svc.Namespace + "/" + svc.Name, Addresses: addressesOf(svc),
		Allocated: conditionOf(svc, config.ConditionAllocated), Announced: conditionOf(svc, config.ConditionAnnounced),
		sticky: svc.Spec.SessionAffinity == v1.ServiceAffinityClientIP,
	}
}

// condition is a condition of a Service; its status is empty if it has none.
type condition struct {
	Status  string    `json:"status"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Since   time.Time `json:"since,omitzero"`
}

// well tells whether there is nothing to be said against the Service.
func (s service) well() bool {
	return s.Allocated.Status == string(metav1.ConditionTrue) && s.Announced.Status == string(metav1.ConditionTrue)
}

// serviceList is the output of services.
type serviceList struct {
	Services []service `json:"services"`
	Others   []other   `json:"others"`

	troubles []ask.Trouble
}

func newServicesCommand(c *cluster) *cobra.Command {
	var all bool
	var cmd *cobra.Command
	cmd = c.watchable(&cobra.Command{
		Use:     "services",
		Aliases: []string{"service", "svc"},
		Short:   "Show where each Service is announced, or why it is not",
		Long:    servicesHelp,
		Example: servicesExamples,
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, g gatherer) (ask.Printer, error) {
		namespace := c.selected()
		if all {
			namespace = ""
		}
		a, err := readAllocations(ctx, g.client, g.namespace)
		if err != nil {
			return nil, err
		}
		var l serviceList
		var seen sight
		together(func() { l, err = g.services(ctx, namespace, a) }, func() { seen = c.look(ctx) })
		noteOwners(l.Services, seen.plan)
		if l.troubles = seen.troubles(); cmd.Flag("output").Value.String() == "wide" {
			noteMoves(l.Services, c.recent(ctx, seen.plan))
		}
		return l, err
	})
	cmd.Flags().BoolVarP(&all, "all-namespaces", "A", false, "show the Services of all namespaces, as without -n")
	return cmd
}

// services returns the Services of ours: those with a condition of ours,
// and those that the document in force makes ours. It lists the other load balancers too.
func (g gatherer) services(ctx context.Context, namespace string, known inspect.Allocations) (serviceList, error) {
	all, err := g.client.CoreV1().Services(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return serviceList{}, fmt.Errorf("list Services: %w", err)
	}
	ours := map[string][]string{} // each with its pools
	for _, h := range known.Holders {
		ours[h.Service] = append(ours[h.Service], h.Pool)
	}
	for _, w := range known.Waiting {
		ours[w.Service] = append(ours[w.Service], w.Pools...)
	}
	out, others, down := []service{}, []other{}, g.announcersDown(ctx)
	for _, svc := range all.Items {
		s := newService(svc)
		if down {
			s.Announced = s.Announced.outdated()
		}
		if pools, ok := ours[s.Service]; ok || s.Allocated.Status != "" {
			s.pools = slices.Compact(slices.Sorted(slices.Values(pools)))
			out = append(out, s)
		} else if svc.Spec.Type == v1.ServiceTypeLoadBalancer && known.Hash != "" {
			others = append(others, newOther(svc))
		}
	}
	slices.SortFunc(out, func(a, b service) int { return cmp.Compare(a.Service, b.Service) })
	return serviceList{Services: out, Others: others}, nil
}

// announcersDown tells whether it is known that no announcer is ready. Nobody is
// left then to take the condition Announced back.
func (g gatherer) announcersDown(ctx context.Context) bool {
	d, err := g.client.AppsV1().DaemonSets(g.namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	return apierrors.IsNotFound(err) && len(g.elsewhere(ctx)) == 0 || err == nil && d.Status.NumberReady == 0
}

// noteOwners tells Services of the moves that their conditions will show only in some seconds.
func noteOwners(services []service, p debugpage.Plan) {
	if p.ObserveOnly {
		return
	}
	for i := range services {
		s := &services[i]
		for address, report := range config.ParseOwnerReports(s.Announced.Message) {
			if owner := (plan.Outcome{Verdicts: p.Verdicts}).Verdict(address).Owner; owner != "" && owner != report.Owner {
				s.news = append(s.news, fmt.Sprintf("%s has just moved to %s", address, owner))
			}
		}
		slices.Sort(s.news)
	}
}

// conflictsOf returns the address conflicts that the conditions report.
func conflictsOf(services []service) map[netip.Addr]string {
	all := map[netip.Addr]string{}
	for _, s := range services {
		maps.Copy(all, debugpage.ConflictsIn(s.Announced.Message))
	}
	return all
}

func addressesOf(svc v1.Service) []string {
	out := []string{}
	for _, i := range svc.Status.LoadBalancer.Ingress {
		if i.IP != "" {
			out = append(out, i.IP)
		}
	}
	return out
}

func conditionOf(svc v1.Service, kind string) condition {
	for _, c := range svc.Status.Conditions {
		if c.Type == kind {
			return condition{string(c.Status), c.Reason, c.Message, c.LastTransitionTime.UTC()}
		}
	}
	return condition{}
}

// Print shows a line for each Service: where it is announced, or what is wrong.
func (l serviceList) Print(w io.Writer) error {
	return l.print(w, "WHY", service.why)
}

// PrintWide adds the pools, and for how long each Service has been in its state.
func (l serviceList) PrintWide(w io.Writer) error {
	return l.print(w, "POOLS\tSINCE\tWHY", func(s service) string {
		return strings.Join([]string{inspect.OrNone(strings.Join(s.pools, ",")), age(s.since(), time.Now()), s.why()}, "\t")
	})
}

// print shows the tables, with a choice of last columns.
func (l serviceList) print(w io.Writer, head string, rest func(service) string) error {
	var b strings.Builder
	if len(l.Services) == 0 {
		fmt.Fprintln(&b, "No Service of ours.")
	} else {
		printable.Table(&b, "SERVICE\tADDRESSES\tALLOCATED\tANNOUNCED\t"+head, l.Services, func(s service) string {
			return strings.Join([]string{s.Service, inspect.OrNone(strings.Join(s.Addresses, ",")), s.Allocated.word(), s.Announced.word(), rest(s)}, "\t")
		})
	}
	if len(l.Others) > 0 {
		printable.Table(&b, "\nNOT OURS\tADDRESSES\tWHY", l.Others, func(o other) string {
			return strings.Join([]string{o.Service, inspect.OrNone(strings.Join(o.Addresses, ",")), o.Why}, "\t")
		})
	}
	if err := ask.PrintTroubles(w, l.troubles); err != nil {
		return err
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Names names the Services as kubectl does.
func (l serviceList) Names() []string {
	var names []string
	for _, s := range l.Services {
		_, name, _ := strings.Cut(s.Service, "/")
		names = append(names, "service/"+name)
	}
	return names
}

// since returns when the Service came into its state or to its owner, zero if that is not known.
func (s service) since() time.Time {
	if s.Allocated.Status != string(metav1.ConditionTrue) {
		return s.Allocated.Since
	}
	if s.well() && s.moved.After(s.Announced.Since) {
		return s.moved
	}
	return s.Announced.Since
}

// outdated is what a condition is worth that announcers wrote of which none is
// ready any more.
func (c condition) outdated() condition {
	if c.Status == string(metav1.ConditionTrue) {
		return condition{Status: string(metav1.ConditionUnknown), Reason: config.NoAnnouncer, Message: "no announcer is ready; before that: " + c.Message}
	}
	return c
}

// word is the reason, which says more than the status.
func (c condition) word() string {
	return cmp.Or(c.Reason, "-")
}

// why is the message that is most worth reading.
func (s service) why() string {
	switch {
	case s.Allocated.Status == "":
		return "no controller has processed it"
	case s.Allocated.Status != string(metav1.ConditionTrue):
		return s.Allocated.Message
	case s.Announced.Status == "":
		return "no announcer has reported on it yet"
	}
	// What else Allocated says is what the Service still lacks.
	remarks := slices.DeleteFunc(config.VerdictParts(s.Allocated.Message), func(part string) bool {
		return part == "" || len(config.Confirmed(part)) > 0
	})
	return strings.Join(slices.Concat([]string{s.Announced.Message}, s.news, remarks), "; ")
}
