package ui

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

func TestReadyPodsCountsEachPodOnce(t *testing.T) {
	got := readyPods([]discovery.Endpoint{
		{Addresses: []string{"10.0.0.1"}},
		{Addresses: []string{"10.0.0.1"}, Conditions: discovery.EndpointConditions{Ready: new(true)}},
		{Addresses: []string{"10.0.0.2"}, Conditions: discovery.EndpointConditions{Ready: new(false)}},
		{Addresses: []string{"10.0.0.3"}, Conditions: discovery.EndpointConditions{Ready: new(false), Terminating: new(true)}},
	})
	if got != "1 of 2" {
		t.Errorf("got %s", got)
	}
}

func TestPortsOfShortensALongList(t *testing.T) {
	ports := []v1.ServicePort{{Port: 53, Protocol: v1.ProtocolUDP}, {Port: 80, Protocol: v1.ProtocolTCP}, {Port: 81}, {Port: 82}, {Port: 83}}
	if got := portsOf(&v1.Service{Spec: v1.ServiceSpec{Ports: ports}}); got != "53/UDP, 80, 81 and 2 more" {
		t.Errorf("got %s", got)
	}
}

func TestStateIsServedOnlyIfProbed(t *testing.T) {
	isTrue := servicecheck.Condition{Status: "True"}
	warning := []finding.Finding{{Name: servicecheck.AnnotationsFinding, Verdict: finding.Warn}}
	for want, s := range map[state]servicecheck.Service{
		served:               {Probed: true},
		servedWithWarning:    {Probed: true, Findings: warning},
		announced:            {},
		announcedWithWarning: {Findings: warning},
	} {
		s.Allocated, s.Announced = isTrue, isTrue
		if got := stateOf(s, []string{"n1"}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestOnlyAServedServiceIsGreen(t *testing.T) {
	for s := notServed; s <= noPods; s++ {
		if isGreen := s.Tone() == good; isGreen != (s == served) {
			t.Errorf("%q has the tone %s", s, s.Tone())
		}
	}
}

func TestHealthyServiceKeepsItsPlaceInAnySample(t *testing.T) {
	isTrue := servicecheck.Condition{Status: "True"}
	warning := []finding.Finding{{Name: servicecheck.AnnotationsFinding, Verdict: finding.Warn}}
	const count = 5
	for sample := range 1 << count {
		var services []servicecheck.Service
		var verdicts []plan.Verdict
		m := &model.Cluster{}
		for i := range count {
			name, address := fmt.Sprint("s", i), netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
			services = append(services, servicecheck.Service{
				Service: name, Addresses: []string{address.String()}, Allocated: isTrue, Announced: isTrue, Probed: sample&(1<<i) != 0,
			})
			verdicts = append(verdicts, plan.Verdict{Address: address, Services: []string{name}, Owner: "n1"})
			m.Probes.Value = append(m.Probes.Value, model.Probe{Verdict: verdicts[i]})
		}
		services[2].Findings, services[3].Findings = warning, warning
		services[4].Announced.Status = "False"

		rows := servicesOf(m, services, plan.Outcome{Verdicts: verdicts}, failures{})
		var inTable, onCard []string
		for i, a := range addressesByNode(verdicts, nil, rows)["n1"] {
			inTable, onCard = append(inTable, rows[i].Service), append(onCard, a.Services)
		}
		if want := []string{"s4", "s2", "s3", "s0", "s1"}; !slices.Equal(inTable, want) || !slices.Equal(onCard, want) {
			t.Errorf("sample %05b: the table has %v and the node's card %v, want %v", sample, inTable, onCard, want)
		}
	}
}
