package diagnose

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/probecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// attemptsOf returns how many of the sent connection attempts on one path succeed, and how many are
// refused. All succeed unless results overrides that: "n2>n1=3" means that 3 attempts from n2
// through n1 succeed, and "*>p2=refused" that p2 refuses all nodes.
func attemptsOf(results, from, to string, sent int) (opened, refused int) {
	opened = sent
	for result := range strings.FieldsSeq(results) {
		pattern, outcome, _ := strings.Cut(result, "=")
		if matched, _ := path.Match(pattern, from+">"+to); matched {
			opened, _ = strconv.Atoi(outcome)
			if outcome == "refused" {
				refused = sent
			}
		}
	}
	return opened, refused
}

const remotePodsSilent = "*>p?=0 n1>p1=5 n2>p2=5 n3>p3=5 n4>p4=5"

// probed returns a scenario in which the announcers have probed shop/s1. n1 is the owner, n2 and n3
// stand by, and n2 has probed as a client. The pods p1 to p4 run on n1 to n4. See attemptsOf for
// results.
func probed(t *testing.T, results string) (*scenario, *model.Probe) {
	const service = "shop/s1"
	nodes := []string{"n1", "n2", "n3", "n4"}
	s := healthy(t)
	s.service("")
	address := s.pages[0].Verdicts[0].Address
	s.pages[0].Answering = []plan.Announcement{{Address: address}}
	s.pages[0].World.Services[0].Endpoints.Ready = nodes
	p := model.Probe{
		Verdict: plan.Verdict{Address: address, Owner: "n1", Services: []string{service}}, ClientNode: "n2",
		Entries:  []model.Entry{{Node: "n1"}, {Node: "n2", Standby: true}, {Node: "n3", Standby: true}},
		Compared: map[string]debugapi.Check{},
	}
	for _, from := range nodes {
		answer := debugapi.Check{Address: address, ReadyPods: map[string]int{service: len(nodes)}}
		for i, node := range nodes {
			if from != "n4" || node == from {
				pod := debugapi.CheckedPod{Service: service, Port: 80, Target: netip.AddrPortFrom(podIP(i), 8080), Node: node, Sent: attemptsAtPod}
				pod.Opened, pod.Refused = attemptsOf(results, from, podName(i+1), pod.Sent)
				answer.Pods = append(answer.Pods, pod)
			}
			opened, refused := attemptsOf(results, from, node, attemptsThroughNode)
			ports := []debugapi.CheckedPort{{Service: service, Port: 80, State: portStateOf(opened, refused), Sent: attemptsThroughNode, Opened: opened, Refused: refused}}
			switch {
			case from == node, from == "n4", node == "n4":
			case from == p.ClientNode && node == p.Verdict.Owner:
				answer.Owner = node
				answer.Links = []debugapi.CheckedLink{{Name: "eth0", OwnerMAC: "own", Answers: []debugapi.Responder{{MAC: "own"}}, Ports: ports}}
			default:
				answer.Through = append(answer.Through, debugapi.CheckedNode{Node: node, Heard: true, Ports: ports})
			}
		}
		p.Compared[from] = answer
	}
	p.Check.Value = p.Compared[p.ClientNode]
	s.Probes.Value = []model.Probe{p}
	return s, &s.Probes.Value[0]
}

// advertiseOnly makes the three nodes advertise the address, which then has no owner.
func advertiseOnly(_ *scenario, p *model.Probe) {
	answer := p.Compared[p.ClientNode]
	answer.Through = append(answer.Through, debugapi.CheckedNode{Node: answer.Owner, Heard: true, Ports: answer.Links[0].Ports})
	answer.Owner, answer.Links = "", nil
	p.Compared[p.ClientNode] = answer
	p.ClientNode, p.Check.Value, p.Verdict.Owner = "", debugapi.Check{}, ""
	p.Verdict.Routed = map[string]int{"tor": 3}
	p.Entries = []model.Entry{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}}
}

// withOnlyIPv6 makes nodes report no subnet of the probed IP's family.
func withOnlyIPv6(nodes ...string) func(*scenario, *model.Probe) {
	return func(s *scenario, _ *model.Probe) {
		for _, m := range s.pages[0].World.Members {
			if slices.Contains(nodes, m.Name) {
				m.Links[0].Prefixes = []netip.Prefix{netip.MustParsePrefix("2001:db8::/64")}
			}
		}
	}
}

func TestProbesBlameOnlyWithEvidence(t *testing.T) {
	local := func(s *scenario, _ *model.Probe) { s.pages[0].World.Services[0].Local = true }
	for _, test := range []struct {
		name, results string
		change        func(*scenario, *model.Probe)
		want          string // the verdicts of status and of check, whether it counts as probed, and the fault
	}{
		{"nothing is wrong", "", nil, "ok ok probed"},
		{"one packet is lost", "n2>n1=8", nil, "ok warn probed"},
		{"a dead service proxy", "*>n1=0", nil, "fail fail probed proven [n1]"},
		{"a filter may keep just nodes out", "*>n?=0", nil, "warn fail probed suspected []"},
		{"all is refused", "*>*=refused", nil, "fail fail probed suspected [n1 n2 n3 n4]"},
		{"the asking node loses packets", "n2>n?=5", local, "ok warn probed latent [n2]"},
		{"policy Local needs no pod network", remotePodsSilent + " n2>n1=8", local, "ok warn probed"},
		{"a candidate for another Service has no pod", "*>n3=0", func(s *scenario, p *model.Probe) {
			local(s, p)
			s.pages[0].World.Services[0].Endpoints.Ready = []string{"n1", "n2"}
		}, "ok ok probed"},
		{"a node is not on the link", "n3>n?=0", func(_ *scenario, p *model.Probe) {
			for i := range p.Compared["n3"].Through {
				p.Compared["n3"].Through[i].Heard = false
			}
		}, "ok ok probed"},
		{"the probing node has lost its address", "n2>n?=0", withOnlyIPv6("n2"), "ok unknown probed"},
		{"the owner fails too", "n2>n?=0 *>n1=0", withOnlyIPv6("n2"), "fail fail probed proven [n1]"},
		{"the probing node's address is on another interface", "n2>n1=refused", withOnlyIPv6("n2"), "warn fail probed suspected [n1 n2]"},
		{"all nodes have their addresses on other interfaces", "*>n1=0", withOnlyIPv6("n1", "n2", "n3"), "fail fail probed proven [n1]"},
		{"the address moves", "*>n1=0", func(_ *scenario, p *model.Probe) { p.Check.Value.Owner = "n3" }, "ok unknown"},
		{"the owner does not answer yet", "*>n1=0", func(s *scenario, p *model.Probe) {
			s.pages[0].Answering = nil
			p.Check.Value.Links[0].Answers = nil
		}, "warn fail probed"},
		{"another address is not probed", "", func(s *scenario, _ *model.Probe) {
			status := &s.Services.Value[0].Status
			status.LoadBalancer.Ingress = append(status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: "192.0.2.102"})
			status.Conditions[0].Message += `; 192.0.2.102 from pool "lan"`
		}, "ok ok"},
		{"BGP, and no pod network", remotePodsSilent + " *>n?=2", advertiseOnly, "fail fail probed proven []"},
		{"BGP, and a filter between the nodes", "*>n?=0", advertiseOnly, "warn warn probed suspected []"},
		{"BGP, and single packets are lost", "n1>n2=8 n3>n1=8", advertiseOnly, "ok warn probed"},
	} {
		s, p := probed(t, test.results)
		if test.change != nil {
			test.change(s, p)
		}
		m := s.read()
		service, trace := probecheck.Services(m)[0], probecheck.Traces(m, nil)[0]
		got := fmt.Sprint(finding.Worst(service.Findings), " ", finding.Worst(trace.Steps))
		if service.Probed {
			got += " probed"
		}
		for _, c := range trace.Comparisons {
			if f := c.Fault; f.Found() {
				got += fmt.Sprint(" ", f.Certainty, " ", f.Nodes)
			}
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q\n%+v\n%+v", test.name, got, test.want, service.Findings, trace.Steps)
		}
	}
}
