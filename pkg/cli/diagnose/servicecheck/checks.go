// Package servicecheck determines whether each Service works, and why not, from its conditions, its
// pods, the configuration and the announcers' reports. Package probecheck adds the results of
// connection probes. The package is pure.
//
// To add a check, write a function like misspelt or onlyBGPInSubnet, and list it in serviceChecks
// or addressChecks. Add a scenario to TestChecks in package diagnose.
package servicecheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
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
	ExternalIPsFinding = "external-ip"
	StatusFinding      = "status"
	FinalizerFinding   = "finalizer"
	ForwardingFinding  = "forwarding" // also the name of a cluster-wide check
)

// serviceChecks run once for each Service that we manage, and addressChecks once for each of its
// IPs.
var (
	serviceChecks = []func(observed.State, *v1.Service) []finding.Finding{
		blockedByFinalizer,
		poolOfNodeAddresses,
		requestsUsedAddress,
		withoutPods,
		unnamedPorts,
		podsOnUnreachableNodes,
		overwritten,
		notWritten,
		unannouncedExternalIPs,
		misspelt,
	}
	addressChecks = []func(observed.State, *v1.Service, netip.Addr) []finding.Finding{
		ownerDoesNotForward,
		closedByRanges,
		unadvertised,
		inNoPool,
		onlyBGPInSubnet,
		lanInPodRange,
		takenByExternalIP,
		ownerWithoutDefaultRoute,
	}
)

// runChecks runs serviceChecks and addressChecks on svc, and stores the findings in s.
func (s *Service) runChecks(obs observed.State, svc *v1.Service) {
	for _, check := range serviceChecks {
		s.Findings = append(s.Findings, check(obs, svc)...)
	}
	ofService := slices.Clone(s.Findings)
	s.byAddress = map[netip.Addr][]finding.Finding{}
	for _, address := range balancer.IngressIPs(svc) {
		var found []finding.Finding
		for _, check := range addressChecks {
			found = append(found, check(obs, svc, address)...)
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

// failuresFirst sorts findings in place, failures first. A misspelt annotation affects no client, so
// it comes last.
func failuresFirst(found []finding.Finding) []finding.Finding {
	rank := func(c finding.Finding) int {
		switch {
		case c.Verdict == finding.Fail:
			return 0
		case c.Name == AnnotationsFinding:
			return 2
		}
		return 1
	}
	slices.SortStableFunc(found, func(a, b finding.Finding) int { return rank(a) - rank(b) })
	return found
}

// Services evaluates the Services that ccm-baremetal manages, without probe results. It also
// returns the other Services of type LoadBalancer.
func Services(c *model.Cluster) ([]Service, []Other) { return EvaluateAll(observed.New(c)) }

// EvaluateAll evaluates the Services that ccm-baremetal manages, like Services, for a caller that
// already has a State. It also returns the other Services of type LoadBalancer.
func EvaluateAll(obs observed.State) ([]Service, []Other) {
	pools := map[string][]string{}
	for _, h := range obs.Allocations.Value.Holders {
		pools[string(h.Service)] = append(pools[string(h.Service)], h.Pool)
	}
	for _, w := range obs.Allocations.Value.Waiting {
		pools[string(w.Service)] = append(pools[string(w.Service)], w.Pools...)
	}
	moves := timeline.LastMoves(obs.History)
	owners := plan.Outcome{Verdicts: obs.Reports.Corrected().Verdicts}
	if obs.Reports.Plan.ObserveOnly {
		owners = plan.Outcome{} // in a dry run the owners are hypothetical
	}

	ours, others := []Service{}, []Other{}
	configured := obs.EffectiveConfig.Hash != ""
	for i := range obs.Services.Value {
		svc := &obs.Services.Value[i]
		managed := configured && svc.DeletionTimestamp == nil && balancer.IsManaged(svc, obs.EffectiveConfig.Services)
		switch {
		case managed || balancer.Allocated(svc) != nil:
			s := Evaluate(obs, svc, owners)
			s.Pools = finding.Distinct(pools[s.Service])
			for _, address := range balancer.IngressIPs(svc) {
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

// Evaluate runs all checks on one Service and interprets its conditions. owners contains the node
// that currently announces each IP.
func Evaluate(obs observed.State, svc *v1.Service, owners plan.Outcome) Service {
	s := Service{
		Service: model.Key(svc), Addresses: addressesOf(svc),
		Allocated: conditionOf(balancer.Allocated(svc)), Announced: conditionOf(balancer.Announced(svc)),
		Marked: markedPods(obs, svc), Notes: allocationNotes(svc), differs: model.ShowsOtherAddresses(svc),
	}
	s.runChecks(obs, svc)
	if obs.AnnouncersDown() && s.Announced.Status == string(metav1.ConditionTrue) {
		s.Announced = Condition{Status: string(metav1.ConditionUnknown), Reason: config.NoAnnouncer, Message: "no announcer is ready; before that: " + s.Announced.Message}
	}
	mayBeIdle := model.LacksEndpoints(svc) && len(obs.ServiceEndpoints[s.Service]) == 0 && finding.Worst(s.Findings) != finding.Fail
	unread := slices.IndexFunc(s.Findings, func(c finding.Finding) bool { return c.Name == PodsFinding && c.Verdict == finding.Unknown })
	s.Idle = mayBeIdle && unread < 0
	s.Unread = mayBeIdle && unread >= 0
	switch {
	case s.Allocated.Status == "":
		s.conditionText = "no controller has processed it"
		if observed.LeaderOf(obs.Cluster).Leads() {
			s.remedy = "if that lasts, " + advice.ControllerLog(obs) + " shows why"
		}
	case s.Allocated.Status != string(metav1.ConditionTrue):
		s.conditionText = s.Allocated.Message
		s.remedy = allocationRemedy(obs, svc, s.Allocated.Reason)
		if writer := otherWriter(svc); writer != "" && s.Allocated.Reason == "ForeignAddress" {
			s.conditionText += fmt.Sprintf("; the address was written by field manager %q", writer)
		}
	case s.Unread:
		s.conditionText, s.remedy = s.Findings[unread].Seen, s.Findings[unread].Do
	case s.Announced.Status == "":
		s.conditionText = "no announcer has reported on it yet"
	default:
		s.conditionText, s.remedy = describeAnnouncement(obs, svc, s.Announced, owners)
	}
	for _, c := range s.Findings {
		if c.Name == ExternalIPsFinding { // no condition names these IPs
			s.conditionText += "; " + c.Seen
		}
	}
	return s
}

// WithoutAnnouncers returns the problems of svc that are known without any announcer's report. s is
// the result of Evaluate. The Announced condition may be out of date, so only the pods show whether one
// is ready.
func WithoutAnnouncers(obs observed.State, svc *v1.Service, s Service) (found []finding.Finding) {
	if s.Allocated.Status == string(metav1.ConditionFalse) && s.remedy != "" {
		found = append(found, finding.Failure(AddressFinding, "ccm-baremetal has not allocated its IP: "+s.Allocated.Reason, s.remedy))
	}
	_, podsRead := obs.Pods[svc.Namespace]
	if podsRead && len(svc.Spec.Selector) > 0 && len(obs.ReadyPods(svc)) == 0 {
		found = append(found, missingPods(obs, svc)...)
	}
	for _, f := range s.Findings {
		// Only the announcers' plan shows whether an external IP belongs to another Service.
		if f.Name != PodsFinding && f.Name != ExternalIPsFinding {
			found = append(found, f)
		}
	}
	return found
}

// describeAnnouncement returns the message of the Announced condition for display, and the matching
// advice. It appends why nodes are ineligible, recent moves in owners that the condition does not
// show yet, and the notes of the Allocated condition.
func describeAnnouncement(obs observed.State, svc *v1.Service, announced Condition, owners plan.Outcome) (text, remedy string) {
	var leftOut observed.LeftOut
	for _, address := range balancer.IngressIPs(svc) {
		if leftOut.Reason == "" {
			leftOut = obs.WhyLeftOut(owners.Verdict(address))
		}
	}
	text = condition.ForDisplay(announced.Message)
	switch {
	case announced.Reason != string(plan.NoEligibleNode):
	case len(leftOut.PodNodes) > 0:
		text += "; " + leftOut.AboutPods()
	case leftOut.Reason != "" && leftOut.Reason != plan.ExcludeLabel: // the message names that label
		text += " (" + leftOut.Reason.Meaning() + ")"
	}
	var news []string
	for address, report := range condition.OwnersIn(announced.Message) {
		if owner := owners.Verdict(address).Owner; owner != "" && owner != report.Owner {
			news = append(news, fmt.Sprintf("%s has just moved to %s", address, owner))
		}
	}
	slices.Sort(news)
	text = strings.Join(slices.Concat([]string{text}, news, allocationNotes(svc)), "; ")
	return text, announcementRemedy(obs, svc, announced.Reason, leftOut, owners)
}

// announcementRemedy returns the advice for the reason of a Service's Announced condition.
func announcementRemedy(obs observed.State, svc *v1.Service, reason string, leftOut observed.LeftOut, owners plan.Outcome) string {
	partly := reason == "PartlyAnnounced"
	if partly || reason == string(plan.NoInterface) {
		for _, address := range balancer.IngressIPs(svc) {
			if v := owners.Verdict(address); v.OwnerLinkDown() {
				return advice.LinkDown(obs, v)
			}
		}
	}
	if partly || leftOut.Reason != "" {
		return advice.ForLeftOut(obs, leftOut, "kubectl baremetal explain "+shell.Quote(model.Key(svc))+" shows why each node is ineligible")
	}
	return advice.ForReason(obs, reason)
}

// allocationNotes returns the notes in the message of the Allocated condition: first about IPs that
// violate a rule, and then about the Service.
func allocationNotes(svc *v1.Service) []string {
	message := conditionOf(balancer.Allocated(svc)).Message
	return append(condition.MismatchesIn(message), condition.NotesIn(message)...)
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
