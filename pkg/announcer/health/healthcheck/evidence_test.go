package healthcheck

import (
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// suspectedOwner returns n2's snapshot. n1 owns the IP of a Service with the policy Cluster and
// pods on the given nodes, and n3 reports n1.
func suspectedOwner(t *testing.T, kind plan.ReportKind, pods string) plan.Snapshot {
	s := threeNodes(t, 2)
	svc := &s.Services[0]
	svc.Local = false
	svc.Ports = []plan.Port{{Protocol: plan.TCP, Number: 80}}
	svc.Homes = config.Homes{{Address: address(100), Node: "n1"}}
	svc.Endpoints.Ready = strings.Fields(pods)
	s.Members[2].Links[0].Forwarding = []plan.ForwardingReport{{Kind: kind, Node: "n1"}}
	return s
}

func TestServicesThatGiveEvidence(t *testing.T) {
	for name, test := range map[string]struct {
		pods   string
		change func(*plan.Service)
		want   bool
	}{
		"pods on all nodes":       {"n1 n2 n3", func(*plan.Service) {}, true},
		"the policy Local":        {"n1 n2 n3", func(s *plan.Service) { s.Local = true }, true},
		"affinity":                {"n1 n2 n3", func(s *plan.Service) { s.Affinity = true }, false},
		"topology hints":          {"n1 n2 n3", func(s *plan.Service) { s.Endpoints.Hinted = true }, false},
		"Local with affinity":     {"n1 n2 n3", func(s *plan.Service) { s.Local, s.Affinity = true, true }, true},
		"Local with hints":        {"n1 n2 n3", func(s *plan.Service) { s.Local, s.Endpoints.Hinted = true, true }, true},
		"all pods on the suspect": {"n1", func(*plan.Service) {}, false},
		"another pod terminates":  {"n1", func(s *plan.Service) { s.Endpoints.Terminating = []string{"n2"} }, false},
		"all pods terminate":      {"", func(s *plan.Service) { s.Endpoints.Terminating = []string{"n1", "n2"} }, true},
		"an external endpoint":    {"n1", func(s *plan.Service) { s.Endpoints.Nodeless = true }, true},
	} {
		s := suspectedOwner(t, plan.ReportSuspected, test.pods)
		test.change(&s.Services[0])
		verdicts := plan.Decide(s)
		if got := Owners(s, verdicts)[0].Evidence.To.IsValid(); got != test.want {
			t.Errorf("%s: n2 would report the owner: %t", name, got)
		}
		if got := Suspects(s, verdicts); (len(got) == 1 && len(got[0].Controls) == 1) != test.want {
			t.Errorf("%s: n2 examines %+v", name, got)
		}
		s.Node = "n1"
		if _, got := Evidence(s, verdicts, someTargets(100)[0].To); got != test.want || CanClear(s, verdicts) != test.want {
			t.Errorf("%s: n1 would accept a failure report: %t, and would wait to be cleared: %t", name, got, CanClear(s, verdicts))
		}
	}
}

func TestServiceWithoutEvidenceCanOnlyClearTheSuspect(t *testing.T) {
	s := suspectedOwner(t, plan.ReportSuspected, "n1 n2 n3")
	sticky := s.Services[0]
	sticky.Name, sticky.Affinity = "with-affinity", true
	sticky.Addresses, sticky.Homes = append(sticky.Addresses[:0:0], address(99)), config.Homes{{Address: address(99), Node: "n1"}}
	s.Services = append(s.Services, sticky)
	got := Suspects(s, plan.Decide(s))[0]
	if len(got.Targets) != 2 || len(got.Controls) != 1 || got.Controls[0].To.Addr() != address(100) {
		t.Errorf("got %+v", got)
	}
}

func TestSuspectWithoutAPodIsComparedWithItsLike(t *testing.T) {
	nodes := []string{"n1", "n2", "n3"}
	for pods, want := range map[string][]string{"n2": {"n3"}, "n1 n2": {"n2", "n3"}, "n2 n3": {"n2", "n3"}} {
		svc := &plan.Service{Endpoints: plan.Endpoints{Ready: strings.Fields(pods)}}
		if got := ComparableNodes(svc, "n1", nodes); !slices.Equal(got, want) {
			t.Errorf("with pods on %s: got %v, want %v", pods, got, want)
		}
	}
}

func TestSettlingOwnerIsExaminedOnlyIfItHasAnswered(t *testing.T) {
	for _, test := range []struct {
		kind           plan.ReportKind
		settling, want bool
	}{{plan.ReportUnanswered, false, true}, {plan.ReportUnanswered, true, false}, {plan.ReportSuspected, true, true}} {
		s := suspectedOwner(t, test.kind, "n1 n2 n3")
		for i := range s.Members {
			s.Members[i].Settling = test.settling
		}
		got := Suspects(s, plan.Decide(s))
		if (len(got) == 1) != test.want || (test.want && got[0].HasAnswered != (test.kind == plan.ReportSuspected)) {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}

// The fault may be on the path from this node to the owner.
func TestNodeDoesNotConfirmItsOwnSuspicion(t *testing.T) {
	for _, kind := range []plan.ReportKind{plan.ReportSuspected, plan.ReportUnanswered} {
		s := suspectedOwner(t, kind, "n1 n2 n3")
		s.Members[1].Links[0].Forwarding, s.Members[2].Links[0].Forwarding = s.Members[2].Links[0].Forwarding, nil
		if got := Suspects(s, plan.Decide(s)); len(got) > 0 {
			t.Errorf("%s: n2 examines %+v", kind, got)
		}
	}
}
