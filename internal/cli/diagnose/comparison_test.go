package diagnose

import (
	"fmt"
	"testing"

	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// probed returns a scene in which the announcers have tried shop/s1, with the nodes, pods and
// results of compared. n2 has asked as a client.
func probed(t *testing.T, results string) (*scene, *model.Probe) {
	const service = "shop/s1"
	s, c := sound(t), compared(results)
	s.service("")
	address := s.pages[0].Verdicts[0].Address
	s.pages[0].Answering = []plan.Announcement{{Address: address}}
	s.pages[0].World.Services[0].Endpoints.Ready = []string{"n1", "n2", "n3", "n4"}
	p := model.Probe{
		Verdict: plan.Verdict{Address: address, Owner: "n1", Services: []string{service}}, Asker: "n2",
		Entries:  []model.Entry{{Node: "n1"}, {Node: "n2", Standby: true}, {Node: "n3", Standby: true}},
		Compared: map[string]debugapi.Check{},
	}
	for _, from := range c.Pods.senders() {
		answer := debugapi.Check{Address: address, ReadyPods: map[string]int{service: c.ReadyPods}}
		isFrom := func(t Trial) bool { return t.From == from }
		for _, t := range c.Through.Where(isFrom) {
			ports := []debugapi.CheckedPort{{Service: service, Port: c.Port, State: portStateOf(t.Tally), Sent: t.Sent, Opened: t.Opened, Refused: t.Refused}}
			if from == p.Asker && t.Node == p.Verdict.Owner {
				answer.Owner = t.Node
				answer.Links = []debugapi.CheckedLink{{Name: "eth0", OwnerMAC: "own", Answers: []debugapi.Responder{{MAC: "own"}}, Ports: ports}}
			} else {
				answer.Through = append(answer.Through, debugapi.CheckedNode{Node: t.Node, Heard: true, Ports: ports})
			}
		}
		for _, t := range c.Pods.Where(isFrom) {
			answer.Pods = append(answer.Pods, debugapi.CheckedPod{Service: service, Port: c.Port, Target: t.Target, Node: t.Node, Sent: t.Sent, Opened: t.Opened, Refused: t.Refused})
		}
		p.Compared[from] = answer
	}
	p.Check.Value = p.Compared[p.Asker]
	s.Probes.Value = []model.Probe{p}
	return s, &s.Probes.Value[0]
}

func portStateOf(t Tally) debugapi.PortState {
	switch {
	case t.Opened > 0:
		return debugapi.PortOpen
	case t.Refused > 0:
		return debugapi.PortClosed
	}
	return debugapi.PortSilent
}

// admitOnlyClients gives shop/s1 the policy Local, and a NetworkPolicy that keeps the nodes out.
func admitOnlyClients(s *scene, _ *model.Probe) {
	s.pages[0].World.Services[0].Local = true
	app := map[string]string{"app": "web"}
	s.Services.Value[0].Spec.Selector = app
	s.Pods = map[string][]v1.Pod{"shop": {{ObjectMeta: metav1.ObjectMeta{Name: "p1", Labels: app}}}}
	s.NetworkPolicies = map[string][]networking.NetworkPolicy{"shop": {{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: networking.NetworkPolicySpec{
		PolicyTypes: []networking.PolicyType{networking.PolicyTypeIngress},
		Ingress:     []networking.NetworkPolicyIngressRule{{From: []networking.NetworkPolicyPeer{{IPBlock: &networking.IPBlock{CIDR: "203.0.113.0/24"}}}}},
	}}}}
}

// advertiseOnly makes the three nodes advertise the address, which then has no owner.
func advertiseOnly(_ *scene, p *model.Probe) {
	answer := p.Compared[p.Asker]
	answer.Through = append(answer.Through, debugapi.CheckedNode{Node: answer.Owner, Heard: true, Ports: answer.Links[0].Ports})
	answer.Owner, answer.Links = "", nil
	p.Compared[p.Asker] = answer
	p.Asker, p.Check.Value, p.Verdict.Owner = "", debugapi.Check{}, ""
	p.Verdict.Routed = map[string]int{"tor": 3}
	p.Entries = []model.Entry{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}}
}

func TestProbesAccuseOnlyWithEvidence(t *testing.T) {
	local := func(s *scene, _ *model.Probe) { s.pages[0].World.Services[0].Local = true }
	for _, test := range []struct {
		name, results string
		change        func(*scene, *model.Probe)
		want          string // the verdicts of status and of check, whether it counts as tried, and the fault
	}{
		{"nothing is wrong", "", nil, "ok ok tried"},
		{"one packet is lost", "n2>n1=8", nil, "ok warn tried"},
		{"a dead service proxy", "*>n1=0", nil, "fail fail tried proven [n1]"},
		{"a filter may keep just nodes out", "*>n?=0", nil, "warn fail tried suspected []"},
		{"all is refused", "*>*=refused", nil, "fail fail tried suspected [n1 n2 n3 n4]"},
		{"the asking node loses packets", "n2>n?=5", local, "ok warn tried latent [n2]"},
		{"policy Local needs no pod network", remotePodsSilent + " n2>n1=8", local, "ok warn tried"},
		{"a candidate for another Service has no pod", "*>n3=0", func(s *scene, p *model.Probe) {
			local(s, p)
			s.pages[0].World.Services[0].Endpoints.Ready = []string{"n1", "n2"}
		}, "ok ok tried"},
		{"a NetworkPolicy may admit just clients", "*>n?=0", admitOnlyClients, "ok warn intended []"},
		{"a node is not on the link", "n3>n?=0", func(_ *scene, p *model.Probe) {
			for i := range p.Compared["n3"].Through {
				p.Compared["n3"].Through[i].Heard = false
			}
		}, "ok ok tried"},
		{"the address moves", "*>n1=0", func(_ *scene, p *model.Probe) { p.Check.Value.Owner = "n3" }, "ok unknown"},
		{"the owner does not answer yet", "*>n1=0", func(s *scene, p *model.Probe) {
			s.pages[0].Answering = nil
			p.Check.Value.Links[0].Answers = nil
		}, "warn fail tried"},
		{"another address is not tried", "", func(s *scene, _ *model.Probe) {
			status := &s.Services.Value[0].Status
			status.LoadBalancer.Ingress = append(status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: "192.0.2.102"})
			status.Conditions[0].Message += `; 192.0.2.102 from pool "lan"`
		}, "ok ok"},
		{"BGP, and no pod network", remotePodsSilent + " *>n?=2", advertiseOnly, "fail fail tried proven []"},
		{"BGP, and a filter between the nodes", "*>n?=0", advertiseOnly, "warn warn tried suspected []"},
		{"BGP, and single packets are lost", "n1>n2=8 n3>n1=8", advertiseOnly, "ok warn tried"},
	} {
		s, p := probed(t, test.results)
		if test.change != nil {
			test.change(s, p)
		}
		m := s.read()
		service, a := ProbedServices(m)[0], factsOf(m).attempts(nil)[0]
		got := fmt.Sprint(Worst(service.Findings), " ", Worst(clientSteps(a)))
		if service.Tried {
			got += " tried"
		}
		if f := a.comparison(service.Service, 80).Fault; f.found() {
			got += fmt.Sprint(" ", f.Certainty, " ", f.Nodes)
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q\n%+v\n%+v", test.name, got, test.want, service.Findings, clientSteps(a))
		}
	}
}
