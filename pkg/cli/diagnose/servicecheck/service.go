package servicecheck

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// FindingsAbout returns the findings that concern address or the Service as a whole.
func (s Service) FindingsAbout(address netip.Addr) []finding.Finding { return s.byAddress[address] }

// AddFindingsAbout puts found at the front of the findings that FindingsAbout returns for address.
// It does not change s.Findings.
func (s *Service) AddFindingsAbout(address netip.Addr, found []finding.Finding) {
	s.byAddress[address] = slices.Concat(found, s.byAddress[address])
}

// Service is the diagnosis of a Service that ccm-baremetal manages. Changing a JSON key is an API
// change. Lists are never null.
type Service struct {
	Service   string    `json:"service"`
	Addresses []string  `json:"addresses"`
	Allocated Condition `json:"allocated"`
	Announced Condition `json:"announced"`

	// Findings are the problems that the conditions do not show, the most severe first.
	Findings []finding.Finding `json:"findings,omitempty"`

	Idle   bool     `json:"-"` // it intentionally has no pods
	Unread bool     `json:"-"` // it has no ready pod, and a failed read hides whether it is idle or broken
	Probed bool     `json:"-"` // each of its IPs was probed along the clients' path
	Pools  []string `json:"-"` // the pools of its IPs, or the pools it waits for
	Marked []string `json:"-"` // its pods on dead nodes, each as "POD on NODE"

	// NotProbed maps each IP that was not probed to the reason, which is empty if the IP was only
	// outside the sample.
	NotProbed map[string]string `json:"-"`

	// Partial has an element for each IP in NotProbed for which probes were requested.
	Partial map[netip.Addr]PartialResult `json:"-"`

	Notes []string `json:"-"` // the notes in the message of the Allocated condition

	byAddress map[netip.Addr][]finding.Finding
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
	return s.Allocated.Status == string(metav1.ConditionTrue) && announced && finding.Worst(s.Findings) != finding.Fail
}

// LeftToOthers reports whether another program announces the Service's IPs. The plugin does not
// check such announcements.
func (s Service) LeftToOthers() bool { return s.Announced.Reason == config.AnnouncedByOthers }

// InDoubt reports whether a Service appears to work, but has a warning that some clients may not
// reach it.
func (s Service) InDoubt() bool {
	return s.Healthy() && slices.ContainsFunc(s.Findings, func(c finding.Finding) bool {
		return slices.Contains([]string{RequestsFinding, PortsFinding, AddressFinding, ExternalIPsFinding, StatusFinding, RangesFinding}, c.Name)
	})
}

// Cause returns the finding that explains why the Service does not work, if there is one.
func (s Service) Cause() (finding.Finding, bool) {
	i := slices.IndexFunc(s.Findings, func(c finding.Finding) bool { return c.Verdict == finding.Fail || c.Name == StatusFinding && s.differs })
	if i < 0 {
		return finding.Finding{}, false
	}
	return s.Findings[i], true
}

// Why describes the Service's state: the finding that explains a failure, or else the message of
// its conditions.
func (s Service) Why() string {
	if cause, found := s.Cause(); found {
		return cause.Seen
	}
	return s.conditionText
}

// Remedy returns the advice for a Service that does not work. It is empty if the result of Why
// already contains the advice.
func (s Service) Remedy() string {
	if cause, found := s.Cause(); found {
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

// HasOwnCause reports whether the Service fails for a reason of its own, shown by a finding or a
// refused allocation, as opposed to a cluster-wide problem.
func (s Service) HasOwnCause() bool {
	_, explained := s.Cause()
	return explained || s.Allocated.Status == string(metav1.ConditionFalse)
}
