package diagnose

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/timeline"
	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Names of the findings about one Service. Changing one is an API change.
const (
	PodsFinding        = "pods"
	PortsFinding       = "ports"
	AvoidedFinding     = "avoided-pods"
	ConfigFinding      = "config"
	AnnotationsFinding = "annotations"
	RequestsFinding    = "requests"
	AddressFinding     = "address"
	StatusFinding      = "status"
)

// serviceChecks run once for each Service that we manage, and addressChecks once for each of its
// IPs.
var (
	serviceChecks = []func(facts, *v1.Service) []Check{blockedByFinalizer, poolOfNodeAddresses, requestsUsedAddress, withoutPods, unnamedPorts, podsOnUnreachableNodes, overwritten, notWritten, misspelt}
	addressChecks = []func(facts, *v1.Service, netip.Addr) []Check{ownerDoesNotForward, unadvertised, inNoPool, onlyBGPInSubnet, lanInPodRange, takenByExternalIP, ownerWithoutDefaultRoute}
)

// runChecks runs serviceChecks and addressChecks on svc, and stores the findings in s.
func (s *Service) runChecks(f facts, svc *v1.Service) {
	for _, check := range serviceChecks {
		s.Findings = append(s.Findings, check(f, svc)...)
	}
	ofService := slices.Clone(s.Findings)
	s.byAddress = map[netip.Addr][]Check{}
	for _, address := range balancer.Held(svc) {
		var found []Check
		for _, check := range addressChecks {
			found = append(found, check(f, svc, address)...)
		}
		s.byAddress[address] = failuresFirst(slices.Concat(ofService, found))
		for _, c := range found {
			if !slices.Contains(s.Findings, c) {
				s.Findings = append(s.Findings, c)
			}
		}
	}
	s.Findings = failuresFirst(s.Findings)
}

// FindingsAbout returns the findings that concern address or the Service as a whole.
func (s Service) FindingsAbout(address netip.Addr) []Check { return s.byAddress[address] }

// failuresFirst sorts findings in place, failures first. A misspelt annotation affects no client, so
// it comes last.
func failuresFirst(found []Check) []Check {
	rank := func(c Check) int {
		switch {
		case c.Verdict == Fail:
			return 0
		case c.Name == AnnotationsFinding:
			return 2
		}
		return 1
	}
	slices.SortStableFunc(found, func(a, b Check) int { return rank(a) - rank(b) })
	return found
}

// Service is the diagnosis of a Service that ccm-baremetal manages. Changing a JSON key is an API
// change. Lists are never null.
type Service struct {
	Service   string    `json:"service"`
	Addresses []string  `json:"addresses"`
	Allocated Condition `json:"allocated"`
	Announced Condition `json:"announced"`

	// Findings are the problems that the conditions do not show, the most severe first.
	Findings []Check `json:"findings,omitempty"`

	Idle   bool     `json:"-"` // it intentionally has no pods
	Tried  bool     `json:"-"` // each of its IPs was probed along the clients' path
	Pools  []string `json:"-"` // the pools of its IPs, or the pools it waits for
	Marked []string `json:"-"` // its pods on dead nodes, each as "POD on NODE"

	Notes []string `json:"-"` // the notes in the message of the Allocated condition

	byAddress map[netip.Addr][]Check
	differs   bool // its status shows other IPs than were allocated

	moved         time.Time // when one of its IPs last changed nodes; zero if unknown
	conditionText string    // the state according to the conditions
	remedy        string    // the advice for conditionText, unless that contains it
}

// Condition is a status condition of a Service. Status is empty if the Service lacks the condition.
type Condition struct {
	Status  string    `json:"status"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Since   time.Time `json:"since,omitzero"`
}

// ReasonOrDash returns the reason for display in a table, or "-" if there is none.
func (c Condition) ReasonOrDash() string {
	return cmp.Or(c.Reason, "-")
}

// Other is a Service of type LoadBalancer that ccm-baremetal does not manage. Changing a JSON key
// is an API change.
type Other struct {
	Service   string   `json:"service"`
	Addresses []string `json:"addresses"`
	Why       string   `json:"why"`
}

// Healthy reports whether the Service appears to work: its IPs are allocated and announced, and no
// finding is a failure.
func (s Service) Healthy() bool {
	announced := s.Announced.Status == string(metav1.ConditionTrue) || s.LeftToOthers()
	return s.Allocated.Status == string(metav1.ConditionTrue) && announced && Worst(s.Findings) != Fail
}

// LeftToOthers reports whether another program announces the Service's IPs. The plugin does not
// check such announcements.
func (s Service) LeftToOthers() bool { return s.Announced.Reason == config.AnnouncedByOthers }

// InDoubt reports whether a Service appears to work, but has a warning that some clients may not
// reach it.
func (s Service) InDoubt() bool {
	return s.Healthy() && slices.ContainsFunc(s.Findings, func(c Check) bool {
		return c.Name == RequestsFinding || c.Name == PortsFinding || c.Name == AddressFinding || c.Name == StatusFinding
	})
}

// cause returns the finding that explains why the Service does not work, if there is one.
func (s Service) cause() (Check, bool) {
	i := slices.IndexFunc(s.Findings, func(c Check) bool { return c.Verdict == Fail || c.Name == StatusFinding && s.differs })
	if i < 0 {
		return Check{}, false
	}
	return s.Findings[i], true
}

// Why describes the Service's state: the finding that explains a failure, or else the message of
// its conditions.
func (s Service) Why() string {
	if cause, found := s.cause(); found {
		return cause.Seen
	}
	return s.conditionText
}

// Remedy returns the advice for a Service that does not work. It is empty if the result of Why
// already contains the advice.
func (s Service) Remedy() string {
	if cause, found := s.cause(); found {
		return cause.Do
	}
	return s.remedy
}

// Since returns when the Service entered its current state or, if it works and that is later, when
// one of its IPs last changed nodes. It returns the zero time if that is unknown.
func (s Service) Since() time.Time {
	if s.Allocated.Status != string(metav1.ConditionTrue) {
		return s.Allocated.Since
	}
	if s.Healthy() && s.moved.After(s.Announced.Since) {
		return s.moved
	}
	return s.Announced.Since
}

// Services evaluates the Services that ccm-baremetal manages, without probe results. It also
// returns the other Services of type LoadBalancer.
func Services(c *model.Cluster) ([]Service, []Other) { return factsOf(c).services() }

func (f facts) services() ([]Service, []Other) {
	pools := map[string][]string{}
	for _, h := range f.Allocations.Value.Holders {
		pools[string(h.Service)] = append(pools[string(h.Service)], h.Pool)
	}
	for _, w := range f.Allocations.Value.Waiting {
		pools[string(w.Service)] = append(pools[string(w.Service)], w.Pools...)
	}
	moves := timeline.LastMoves(f.History)
	owners := plan.Outcome{Verdicts: f.Reports.Corrected().Verdicts}
	if f.Reports.Plan.ObserveOnly {
		owners = plan.Outcome{} // in a dry run the owners are hypothetical
	}

	ours, others := []Service{}, []Other{}
	configured := f.effectiveConfig.Hash != ""
	for i := range f.Services.Value {
		svc := &f.Services.Value[i]
		managed := configured && svc.DeletionTimestamp == nil && balancer.IsManaged(svc, f.effectiveConfig.Services)
		switch {
		case managed || balancer.Allocated(svc) != nil:
			s := f.evaluate(svc, owners)
			s.Pools = distinct(pools[s.Service])
			for _, address := range balancer.Held(svc) {
				if at := moves[address].Time; at.After(s.moved) {
					s.moved = at
				}
			}
			ours = append(ours, s)
		case configured && svc.Spec.Type == v1.ServiceTypeLoadBalancer:
			others = append(others, newOther(svc))
		}
	}
	return ours, others
}

// service returns the Service with the key NAMESPACE/NAME, or nil if it was not read.
func (f facts) service(key string) *v1.Service {
	for i := range f.Services.Value {
		if svc := &f.Services.Value[i]; model.Key(svc) == key {
			return svc
		}
	}
	return nil
}

// evaluate runs all checks on one Service and interprets its conditions. owners contains the node that
// currently announces each IP.
func (f facts) evaluate(svc *v1.Service, owners plan.Outcome) Service {
	s := Service{
		Service: model.Key(svc), Addresses: addressesOf(svc),
		Allocated: conditionOf(balancer.Allocated(svc)), Announced: conditionOf(balancer.Announced(svc)),
		Marked: f.markedPods(svc), Notes: allocationNotes(svc), differs: model.ShowsOtherAddresses(svc),
	}
	s.runChecks(f, svc)
	if f.announcersDown() && s.Announced.Status == string(metav1.ConditionTrue) {
		s.Announced = Condition{Status: string(metav1.ConditionUnknown), Reason: config.NoAnnouncer, Message: "no announcer is ready; before that: " + s.Announced.Message}
	}
	noEndpoint := f.EndpointSlices.Why == "" && len(f.serviceEndpoints[s.Service]) == 0
	s.Idle = model.LacksEndpoints(svc) && noEndpoint && Worst(s.Findings) != Fail
	switch {
	case s.Allocated.Status == "":
		s.conditionText = "no controller has processed it"
		if leaderOf(f.Cluster).leads() {
			s.remedy = "if that lasts, " + f.controllerLog() + " says why"
		}
	case s.Allocated.Status != string(metav1.ConditionTrue):
		s.conditionText = s.Allocated.Message
		s.remedy = f.allocationRemedy(svc, s.Allocated.Reason)
		if writer := otherWriter(svc); writer != "" && s.Allocated.Reason == "ForeignAddress" {
			s.conditionText += fmt.Sprintf("; the address was written by field manager %q", writer)
		}
	case s.Announced.Status == "":
		s.conditionText = "no announcer has reported on it yet"
	default:
		s.conditionText, s.remedy = f.describeAnnouncement(svc, s.Announced, owners)
	}
	return s
}

// announcersDown reports whether it is known that no announcer is ready. The Announced conditions
// may then be stale, because no announcer is left to update them.
func (f facts) announcersDown() bool {
	removed := missing(f.DaemonSet) && f.nowhereElse()
	noneReady := f.DaemonSet.Value != nil && f.DaemonSet.Value.Status.NumberReady == 0
	return f.Reports.Err != nil && (removed || noneReady)
}

// describeAnnouncement returns the message of the Announced condition for display, and the matching advice.
// It appends why nodes are ineligible, recent moves in owners that the condition does not show yet,
// and the notes of the Allocated condition.
func (f facts) describeAnnouncement(svc *v1.Service, announced Condition, owners plan.Outcome) (message, remedy string) {
	var leftOut plan.Reason
	for _, address := range balancer.Held(svc) {
		leftOut = cmp.Or(leftOut, mostLeftOut(owners.Verdict(address)))
	}
	message = condition.ForPeople(announced.Message)
	if announced.Reason == string(plan.NoEligibleNode) && leftOut != "" && leftOut != plan.ExcludeLabel { // the message names that label
		message += " (" + leftOut.Meaning() + ")"
	}
	var news []string
	for address, report := range condition.OwnersIn(announced.Message) {
		if owner := owners.Verdict(address).Owner; owner != "" && owner != report.Owner {
			news = append(news, fmt.Sprintf("%s has just moved to %s", address, owner))
		}
	}
	slices.Sort(news)
	message = strings.Join(slices.Concat([]string{message}, news, allocationNotes(svc)), "; ")
	if leftOut != "" || announced.Reason == "PartlyAnnounced" {
		return message, cmp.Or(f.remedy(string(leftOut)), "kubectl baremetal explain "+shell.Quote(model.Key(svc))+" says why each node is left out")
	}
	return message, f.remedy(announced.Reason)
}

// allocationNotes returns the notes that follow the IPs in the message of the Allocated condition.
func allocationNotes(svc *v1.Service) []string {
	return condition.RemarksIn(conditionOf(balancer.Allocated(svc)).Message)
}

// notWritten fails if the controller could not write a Service's status, and quotes the
// controller's latest event about that.
func notWritten(f facts, svc *v1.Service) []Check {
	e, found := lastEvent(f.NotWritten, func(about v1.ObjectReference) bool { return about.UID == svc.UID && about.Name == svc.Name })
	if !found || !f.IsUnprocessed(svc) {
		return nil
	}
	return []Check{{StatusFinding, Fail, e.Message,
		"if an admission webhook or policy is the cause, repair it, or let it skip services/status; the controller keeps trying"}}
}

// misspelt warns about annotations that the controller has reported as unrecognized, and that have
// no effect.
func misspelt(_ facts, svc *v1.Service) (found []Check) {
	if names := condition.NotUnderstoodIn(conditionOf(balancer.Allocated(svc)).Message); names != "" {
		found = append(found, Check{AnnotationsFinding, Warn, "this annotation is not understood, and has no effect: " + names,
			"correct it, or remove it: " + editService(svc)})
	}
	return found
}

func conditionOf(c *metav1.Condition) Condition {
	if c == nil {
		return Condition{}
	}
	return Condition{string(c.Status), c.Reason, c.Message, c.LastTransitionTime.UTC()}
}

func addressesOf(svc *v1.Service) []string {
	out := []string{}
	for _, i := range svc.Status.LoadBalancer.Ingress {
		if i.IP != "" {
			out = append(out, i.IP)
		}
	}
	return out
}

func newOther(svc *v1.Service) Other {
	o := Other{Service: model.Key(svc), Addresses: addressesOf(svc)}
	switch ignored, _ := strconv.ParseBool(strings.TrimSpace(svc.Annotations[config.AnnotationIgnore])); { // nonsense is false
	case svc.DeletionTimestamp != nil:
		o.Why = "it is being deleted"
	case ignored:
		o.Why = "annotation " + config.AnnotationIgnore + " is true"
	case svc.Spec.LoadBalancerClass != nil:
		o.Why = "its loadBalancerClass is " + *svc.Spec.LoadBalancerClass
	default:
		o.Why = "it has no loadBalancerClass, and services.handleUnclassed is false"
	}
	return o
}

// WhyNoElection returns an error that explains why the announcers have no information about the
// Service NAMESPACE/NAME: it does not exist, is not ours or has no IP, or our pods do not run. It
// returns nil if none of these applies, or the Service could not be read.
func WhyNoElection(c *model.Cluster, key string) error {
	f := factsOf(c)
	svc := f.service(key)
	switch {
	case slices.Contains(f.NoSuchService, key):
		namespace, name, _ := strings.Cut(key, "/")
		return fmt.Errorf("there is no Service %s in namespace %s; kubectl baremetal services lists those of all namespaces", name, namespace)
	case svc == nil:
		return nil
	case svc.Spec.Type != v1.ServiceTypeLoadBalancer:
		return fmt.Errorf("the Service %s is of type %s: only type LoadBalancer gets an address", key, svc.Spec.Type)
	}
	_, others := f.services()
	if i := slices.IndexFunc(others, func(o Other) bool { return o.Service == key }); i >= 0 {
		return fmt.Errorf("the Service %s is not ours: %s", key, others[i].Why)
	}
	s := f.evaluate(svc, plan.Outcome{})
	noAddress := "the Service " + key + " holds no address: "
	_, explained := s.cause()
	switch pods := ownPods(f); {
	case len(s.Addresses) == 0 && explained:
		return asError(Check{Seen: noAddress + sanitize.Line(s.Why()), Do: s.Remedy()})
	case len(s.Addresses) == 0 && s.Allocated.Status != "":
		return asError(Check{Seen: noAddress + s.Allocated.Reason + ": " + sanitize.Line(s.Why()), Do: s.Remedy()})
	case Worst(pods) == Fail:
		return asError(pods[0])
	case len(s.Addresses) == 0:
		return errors.New(noAddress + s.Why() + "; see kubectl baremetal status")
	}
	return nil
}
