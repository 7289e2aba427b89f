package gather

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Service is a Service of ours. The names in it are those of the JSON output;
// changing one is an API change. Lists are never null.
type Service struct {
	Service   string    `json:"service"`
	Addresses []string  `json:"addresses"`
	Allocated Condition `json:"allocated"`
	Announced Condition `json:"announced"`

	Pools  []string  `json:"-"` // of its addresses, or those that it waits for
	moved  time.Time // when an address last came to its owner; zero: not known
	news   []string  // where addresses are that the condition still shows elsewhere
	sticky bool      // it has sessionAffinity: ClientIP
}

func newService(svc v1.Service) Service {
	return Service{
		Service: svc.Namespace + "/" + svc.Name, Addresses: addressesOf(svc),
		Allocated: conditionOf(svc, config.ConditionAllocated), Announced: conditionOf(svc, config.ConditionAnnounced),
		sticky: svc.Spec.SessionAffinity == v1.ServiceAffinityClientIP,
	}
}

// Condition is a condition of a Service; its status is empty if it has none.
type Condition struct {
	Status  string    `json:"status"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Since   time.Time `json:"since,omitzero"`
}

// Well tells whether there is nothing to be said against the Service.
func (s Service) Well() bool {
	return s.Allocated.Status == string(metav1.ConditionTrue) && s.Announced.Status == string(metav1.ConditionTrue)
}

// Services returns the Services of ours: those with a condition of ours,
// and those that the document in force makes ours. It lists the other load balancers too.
func (g Gatherer) Services(ctx context.Context, namespace string, known inspect.Allocations) ([]Service, []Other, error) {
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
	out, others, down := []Service{}, []Other{}, g.announcersDown(ctx)
	for _, svc := range all.Items {
		s := newService(svc)
		if down {
			s.Announced = s.Announced.outdated()
		}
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

// NoteOwners tells Services of the moves that their conditions will show only in some seconds.
func NoteOwners(services []Service, p debugpage.Plan) {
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

// ConflictsOf returns the address conflicts that the conditions report.
func ConflictsOf(services []Service) map[netip.Addr]string {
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
	case s.Announced.Status == "":
		return "no announcer has reported on it yet"
	}
	// What else Allocated says is what the Service still lacks.
	remarks := slices.DeleteFunc(config.VerdictParts(s.Allocated.Message), func(part string) bool {
		return part == "" || len(config.Confirmed(part)) > 0
	})
	return strings.Join(slices.Concat([]string{s.Announced.Message}, s.news, remarks), "; ")
}

// LookUp returns the Service NAMESPACE/NAME, zero if it cannot be read.
func LookUp(ctx context.Context, c *cluster.Cluster, key string) Service {
	namespace, name, isService := strings.Cut(key, "/")
	client, err := c.Client()
	if err != nil || !isService {
		return Service{}
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.OptionalWithin)
	defer cancel()
	svc, err := client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return Service{}
	}
	return newService(*svc)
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
