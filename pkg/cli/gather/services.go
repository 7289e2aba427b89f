package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// Service is a Service of ours. The names in it are those of the JSON output;
// changing one is an API change. Lists are never null.
type Service struct {
	Service   string    `json:"service"`
	Addresses []string  `json:"addresses"`
	Allocated Condition `json:"allocated"`
	Announced Condition `json:"announced"`

	// Findings are what the conditions do not say, the gravest first. Examine adds them.
	Findings []diagnose.Check `json:"findings,omitempty"`
	Idle     bool             `json:"-"` // it has no pod, and that is meant

	Pools   []string    `json:"-"` // of its addresses, or those that it waits for
	moved   time.Time   // when an address last came to its owner; zero: not known
	news    []string    // where addresses are that the condition still shows elsewhere
	leftOut plan.Reason // what rules out most nodes, if none may announce it

	namespace   string
	labels      map[string]string
	annotations map[string]string
	spec        v1.ServiceSpec
}

func newService(svc v1.Service) Service {
	return Service{
		Service: svc.Namespace + "/" + svc.Name, Addresses: addressesOf(svc),
		Allocated: conditionOf(svc, config.ConditionAllocated), Announced: conditionOf(svc, config.ConditionAnnounced),
		namespace: svc.Namespace, labels: svc.Labels, annotations: svc.Annotations, spec: svc.Spec,
	}
}

// Condition is a condition of a Service; its status is empty if it has none.
type Condition struct {
	Status  string    `json:"status"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Since   time.Time `json:"since,omitzero"`
}

// Well tells whether clients are served, as far as that is known.
func (s Service) Well() bool {
	announced := s.Announced.Status == string(metav1.ConditionTrue) || s.LeftToOthers()
	return s.Allocated.Status == string(metav1.ConditionTrue) && announced && diagnose.Worst(s.Findings) != diagnose.Fail
}

// LeftToOthers tells whether another program announces the Service, which nothing checks.
func (s Service) LeftToOthers() bool { return s.Announced.Reason == config.AnnouncedByOthers }

// services returns the Services of ours: those with a condition of ours,
// and those that the document in force makes ours. It lists the other load balancers too.
func (g Gatherer) services(ctx context.Context, namespace string, known inspect.Allocations) ([]Service, []Other, error) {
	all, err := g.client.CoreV1().Services(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, nil, fmt.Errorf("list Services: %w", err)
	}
	ours := map[string][]string{} // each with its pools
	for _, h := range known.Holders {
		ours[h.Service] = append(ours[h.Service], h.Pool)
	}
	for _, w := range known.Waiting {
		ours[w.Service] = append(ours[w.Service], w.Pools...)
	}
	out, others := []Service{}, []Other{}
	for _, svc := range all.Items {
		s := newService(svc)
		if pools, ok := ours[s.Service]; ok || s.Allocated.Status != "" {
			s.Pools = slices.Compact(slices.Sorted(slices.Values(pools)))
			out = append(out, s)
		} else if svc.Spec.Type == v1.ServiceTypeLoadBalancer && known.Hash != "" {
			others = append(others, newOther(svc))
		}
	}
	slices.SortFunc(out, func(a, b Service) int { return cmp.Compare(a.Service, b.Service) })
	return out, others, nil
}

// announcersDown tells whether it is known that no announcer is ready. Nobody is
// left then to take the condition Announced back.
func (g Gatherer) announcersDown(ctx context.Context) bool {
	d, err := g.client.AppsV1().DaemonSets(g.namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	return apierrors.IsNotFound(err) && len(g.elsewhere(ctx)) == 0 || err == nil && d.Status.NumberReady == 0
}

// noteOwners tells Services of the moves that their conditions will show only in some seconds,
// and why an address has no owner.
func noteOwners(services []Service, p debugpage.Plan) {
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
		for _, text := range s.Addresses {
			address, _ := netip.ParseAddr(text) // nonsense has no verdict
			s.leftOut = cmp.Or(s.leftOut, diagnose.MostLeftOut((plan.Outcome{Verdicts: p.Verdicts}).Verdict(address)))
		}
	}
}

// ConflictsOf returns the address conflicts that the conditions report.
func ConflictsOf(services []Service) map[netip.Addr]string {
	all := map[netip.Addr]string{}
	for _, s := range services {
		for address, c := range debugpage.ConflictsIn(s.Announced.Message) {
			all[address] = c.Text
		}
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

func conditionOf(svc v1.Service, kind string) Condition {
	for _, c := range svc.Status.Conditions {
		if c.Type == kind {
			return Condition{string(c.Status), c.Reason, c.Message, c.LastTransitionTime.UTC()}
		}
	}
	return Condition{}
}

// Since returns when the Service came into its state or to its owner, zero if that is not known.
func (s Service) Since() time.Time {
	if s.Allocated.Status != string(metav1.ConditionTrue) {
		return s.Allocated.Since
	}
	if s.Well() && s.moved.After(s.Announced.Since) {
		return s.moved
	}
	return s.Announced.Since
}

// outdated is what a condition is worth that announcers wrote of which none is
// ready any more.
func (c Condition) outdated() Condition {
	if c.Status == string(metav1.ConditionTrue) {
		return Condition{Status: string(metav1.ConditionUnknown), Reason: config.NoAnnouncer, Message: "no announcer is ready; before that: " + c.Message}
	}
	return c
}

// Word is the reason, which says more than the status.
func (c Condition) Word() string {
	return cmp.Or(c.Reason, "-")
}

// Why is the message that is most worth reading.
func (s Service) Why() string {
	switch {
	case s.Allocated.Status == "":
		return "no controller has processed it"
	case s.Allocated.Status != string(metav1.ConditionTrue):
		return s.Allocated.Message
	case diagnose.Worst(s.Findings) == diagnose.Fail:
		return s.Findings[0].Seen
	case s.Announced.Status == "":
		return "no announcer has reported on it yet"
	}
	message := s.Announced.Message
	if s.Announced.Reason == string(plan.NoEligibleNode) && s.leftOut != "" && s.leftOut != plan.ExcludeLabel { // the message names that label
		message += " (" + s.leftOut.Meaning() + ")"
	}
	return strings.Join(slices.Concat([]string{message}, s.news, s.remarks()), "; ")
}

// Remedy says what to do about a Service that is not well, empty if Why says it.
func (s Service) Remedy() string {
	switch {
	case s.Allocated.Status != string(metav1.ConditionTrue):
		return diagnose.Remedy(s.Service, s.Allocated.Reason, "")
	case diagnose.Worst(s.Findings) == diagnose.Fail:
		return s.Findings[0].Do
	}
	return diagnose.Remedy(s.Service, s.Announced.Reason, s.leftOut)
}

// remarks returns what Allocated says besides the addresses: what the Service still lacks.
func (s Service) remarks() []string {
	return slices.DeleteFunc(config.VerdictParts(s.Allocated.Message), func(part string) bool {
		return part == "" || len(config.Confirmed(part)) > 0
	})
}

// get reads the Service NAMESPACE/NAME, within a bound that a command can afford to lose.
func (g Gatherer) get(ctx context.Context, key string) (*v1.Service, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.OptionalWithin)
	defer cancel()
	namespace, name, _ := strings.Cut(key, "/")
	return g.client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
}

// Named returns Services by NAMESPACE/NAME, without those that cannot be read.
func (g Gatherer) Named(ctx context.Context, keys []string) (services []Service) {
	for _, key := range keys {
		if svc, err := g.get(ctx, key); err == nil {
			services = append(services, newService(*svc))
		}
	}
	return services
}

// WhyNoAddress says why the Service that a question means has no address of ours. It returns
// nil if it has one, if the question is about no Service, or if that cannot be read.
func (g Gatherer) WhyNoAddress(ctx context.Context, question string) error {
	var missing error
	for _, key := range g.cluster.Names(question) {
		if !strings.Contains(key, "/") {
			continue
		}
		svc, err := g.get(ctx, key)
		switch {
		case apierrors.IsNotFound(err):
			namespace, name, _ := strings.Cut(key, "/")
			missing = fmt.Errorf("there is no Service %s in namespace %s; %s services lists those of all namespaces", name, namespace, cluster.Program)
		case err != nil:
			return nil
		default:
			return g.whyNoAddress(ctx, *svc)
		}
	}
	return missing
}

func (g Gatherer) whyNoAddress(ctx context.Context, svc v1.Service) error {
	s := newService(svc)
	switch {
	case svc.Spec.Type != v1.ServiceTypeLoadBalancer:
		return fmt.Errorf("the Service %s is of type %s: only type LoadBalancer gets an address", s.Service, svc.Spec.Type)
	case s.Allocated.Status != "" && len(s.Addresses) > 0:
		return nil
	case s.Allocated.Status != "":
		text := fmt.Sprintf("the Service %s holds no address: %s: %s", s.Service, s.Allocated.Reason, printable.Line(s.Allocated.Message))
		if do := s.Remedy(); do != "" {
			text += "\n-> " + do
		}
		return errors.New(text)
	}
	a, _ := g.Allocations(ctx) // without them it counts as ours
	_, others, _ := g.services(ctx, svc.Namespace, a)
	if i := slices.IndexFunc(others, func(o Other) bool { return o.Service == s.Service }); i >= 0 {
		return fmt.Errorf("the Service %s is not ours: %s", s.Service, others[i].Why)
	}
	if len(s.Addresses) > 0 {
		return nil
	}
	return fmt.Errorf("the Service %s holds no address: %s; see %s status", s.Service, s.Why(), cluster.Program)
}

// NoteMoves tells Services when their addresses last came to an owner.
func NoteMoves(services []Service, entries []debugpage.Entry) {
	moves := timeline.LastMoves(entries)
	for i := range services {
		for _, text := range services[i].Addresses {
			address, _ := netip.ParseAddr(text) // nonsense has not moved
			if at := moves[address].Time; at.After(services[i].moved) {
				services[i].moved = at
			}
		}
	}
}
