package ui

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// state describes whether clients can reach a Service. The worst state comes first.
type state int

const (
	notServed state = iota
	inDoubt
	pending // waiting for a condition, for less than pendingTimeout
	servedWithWarning
	announcedWithWarning
	announced // not probed
	served
	notChecked // another program announces it, no announcer responded, or a read failed
	noPods
)

// String returns the label of the state's badge on the status page.
func (s state) String() string { return stateLabels()[s] }

func stateLabels() []string {
	return []string{"not served", "in doubt", "pending", "served, with a warning", "announced, with a warning", "announced", "served", "not checked", "no pods"}
}

// rank returns the position of the state in the page's lists. It does not depend on whether a healthy
// Service was probed, so that the Service keeps its place when the sample rotates.
func (s state) rank() state {
	switch s {
	case announced:
		return served
	case announcedWithWarning:
		return servedWithWarning
	}
	return s
}

// Tone returns the colour of the state's badge on the status page.
func (s state) Tone() tone {
	return [...]tone{bad, doubt, doubt, doubt, doubt, idle, good, idle, idle}[s]
}

// pendingTimeout is how long a Service may lack a condition without counting as not served.
const pendingTimeout = 2 * time.Minute

// nobody is the owner of an address that no node announces.
const nobody = "nobody"

// service lets uiService embed diagnose.Service without hiding that type's Service field.
type service = servicecheck.Service

// uiService is a row of the table of Services.
type uiService struct {
	service
	State  state
	Owners []string // the owner of each IP, for display

	Ports string // empty if the Service has no ports
	Pods  string // the ready pods, as "2 of 3"

	ProbedAt     time.Time // zero unless State rests on a probe
	WhyNotProbed string    // empty if ProbedAt is set, or if the Service is only outside the sample
}

// servicesOf returns the rows of the status page's table of Services, worst state first.
func servicesOf(m *model.Cluster, services []servicecheck.Service, elected plan.Outcome, failed failures) (rows []uiService) {
	ports, mayWait := map[string]string{}, map[string]bool{}
	serverTime := m.Now.Add(m.APIClock.Value.Ahead)
	for i := range m.Services.Value {
		svc := &m.Services.Value[i]
		ports[model.Key(svc)] = portsOf(svc)
		mayWait[model.Key(svc)] = serverTime.Sub(waitsSince(svc)) < pendingTimeout
	}
	endpoints, probes := m.Endpoints(), indexProbes(m)
	notProbed := servicecheck.FindNotProbed(services)
	for _, s := range services {
		s = failed.addTo(s)
		owners := ownersOf(s, elected)
		row := uiService{service: s, State: stateOf(s, owners), Owners: owners, Ports: ports[s.Service], Pods: "unknown"}
		if row.State == notServed && mayWait[s.Service] && onlyLacksCondition(s) {
			row.State = pending
		}
		if row.restsOnProbes() {
			row.ProbedAt = failed.probedAt(s, probes)
		}
		if row.ProbedAt.IsZero() {
			row.WhyNotProbed = notProbed[s.Service]
		}
		if m.EndpointSlices.Why == "" {
			row.Pods = readyPods(endpoints[s.Service])
		}
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b uiService) int { return cmp.Compare(a.State.rank(), b.State.rank()) })
	return rows
}

// waitsSince returns since when svc has waited for a condition that it lacks. That can be long after
// its creation, for example if it had the type ClusterIP.
func waitsSince(svc *v1.Service) time.Time {
	switch allocated := meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAllocated); {
	case allocated == nil:
		return model.LastChange(svc)
	case allocated.LastTransitionTime.Before(&svc.CreationTimestamp): // a restored status, or a clock that is behind
		return svc.CreationTimestamp.Time
	default:
		return allocated.LastTransitionTime.Time
	}
}

// portsOf formats the ports of svc, as in "80, 53/UDP". It abbreviates a list of more than four.
func portsOf(svc *v1.Service) string {
	var names []string
	for _, p := range svc.Spec.Ports {
		name := strconv.Itoa(int(p.Port))
		if cmp.Or(p.Protocol, v1.ProtocolTCP) != v1.ProtocolTCP {
			name += "/" + string(p.Protocol)
		}
		names = append(names, name)
	}
	const most = 4
	if len(names) > most {
		return output.FirstN(names, most-1)
	}
	return strings.Join(names, ", ")
}

// readyPods returns "READY of TOTAL" for the endpoints that are not terminating. A pod that is in
// several EndpointSlices counts once.
func readyPods(endpoints []discovery.Endpoint) string {
	all, ready := map[string]bool{}, map[string]bool{}
	for _, e := range endpoints {
		pod := strings.Join(e.Addresses, ",")
		if e.Conditions.Terminating != nil && *e.Conditions.Terminating {
			continue
		}
		all[pod] = true
		if e.Conditions.Ready == nil || *e.Conditions.Ready {
			ready[pod] = true
		}
	}
	return fmt.Sprintf("%d of %d", len(ready), len(all))
}

// stateOf returns the state to display for s. owners lists the owners of its IPs according to an
// announcer. Conditions may be stale, so a Service counts as announced only if owners confirms
// them, and as served only if it was also probed.
func stateOf(s servicecheck.Service, owners []string) state {
	switch {
	case s.Idle:
		return noPods
	case s.Unread:
		return notChecked
	case !s.Healthy():
		return notServed
	case s.InDoubt() || slices.Contains(owners, nobody):
		return inDoubt
	case s.LeftToOthers() || len(owners) == 0:
		return notChecked
	case s.Probed && len(s.Findings) > 0:
		return servedWithWarning
	case s.Probed:
		return served
	case len(s.Findings) > 0:
		return announcedWithWarning
	}
	return announced
}

// onlyLacksCondition reports whether s, which is not healthy, has no other problem than a condition
// that has not been written yet.
func onlyLacksCondition(s servicecheck.Service) bool {
	isTrueOrMissing := func(c servicecheck.Condition) bool { return c.Status == "True" || c.Status == "" }
	return isTrueOrMissing(s.Allocated) && isTrueOrMissing(s.Announced) && !s.HasOwnCause()
}

// restsOnProbes reports whether probes can have decided the Service's state. A probe that passed
// earlier means nothing once, for example, the last route to the IP is gone.
func (s uiService) restsOnProbes() bool {
	switch s.State {
	case served, servedWithWarning:
		return true
	case inDoubt:
		return s.InDoubt()
	case notServed:
		cause, _ := s.Cause()
		return cause.Name == servicecheck.RequestsFinding
	}
	return false
}

// Reason returns the reason of the Service's Allocated or Announced condition, whichever is the
// first that is not True. It returns "" if both are True.
func (s uiService) Reason() string {
	for _, c := range []servicecheck.Condition{s.Allocated, s.Announced} {
		if c.Status != "True" {
			return c.Reason
		}
	}
	return ""
}

// Since returns when the Service entered its current state. It returns the zero time for a failure
// that no condition records.
func (s uiService) Since() time.Time {
	if s.State <= inDoubt && s.Reason() == "" {
		return time.Time{}
	}
	return s.service.Since()
}

// Problems returns the problems to show in the Service's row: the cause if it is not served, and
// otherwise its warnings. A Service without pods has none.
func (s uiService) Problems() []finding.Finding {
	switch {
	case s.State == noPods:
		return nil
	case s.State == notServed:
		return []finding.Finding{{Seen: s.Why(), Do: s.Remedy()}}
	case s.State == inDoubt && !s.InDoubt():
		return []finding.Finding{{Seen: "its Announced condition is True, but the announcers have elected no node", Do: shell.Command("kubectl baremetal explain %s", s.Service)}}
	}
	return s.Findings
}

// Note returns the Notes cell for a Service without problems: its status message if it is pending
// or no owner is known, and otherwise any informational notes.
func (s uiService) Note() string {
	if s.State == pending || len(s.Owners) == 0 {
		return s.Why()
	}
	return strings.Join(s.Notes, "; ")
}

// ownersOf returns a label for the owner of each IP of s: a node's name, "N nodes by BGP", "another
// program" or "nobody". It skips IPs that are not in elected.
func ownersOf(s servicecheck.Service, elected plan.Outcome) (owners []string) {
	for _, text := range s.Addresses {
		address, _ := netip.ParseAddr(text) // an invalid IP has no verdict
		switch v := elected.Verdict(address); {
		case !v.Address.IsValid():
		case v.Owner != "":
			owners = append(owners, v.Owner)
		case v.Advertising(s.Service) > 0:
			owners = append(owners, output.Count(v.Advertising(s.Service), "node", "nodes")+" by BGP")
		case v.Reason == plan.AnnouncedByOthers:
			owners = append(owners, "another program")
		default:
			owners = append(owners, nobody)
		}
	}
	return owners
}
