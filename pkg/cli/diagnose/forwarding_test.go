package diagnose

import (
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/probecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
)

func TestForwardingOffFailsOnlyServicesThatNeedIt(t *testing.T) {
	for hostNetwork, want := range map[bool]finding.Verdict{false: finding.Fail, true: finding.OK} {
		s := healthy(t)
		s.everywhere(func(p *debugapi.Plan) {
			p.World.Services[0].HostNetwork = hostNetwork
			p.World.Services[0].Local = true
			p.World.Links[0].ForwardingOff.IPv4 = "net.ipv4.ip_forward"
			for i := range p.World.Members {
				p.World.Members[i].ForwardingFault = "net.ipv4.ip_forward is 0"
			}
		})
		s.service("")
		if c := Status(s.read()).Check(servicecheck.ForwardingFinding); !strings.HasSuffix(c.Seen, "n3: net.ipv4.ip_forward is 0") || c.Do != advice.ForwardingSysctl {
			t.Errorf("status says %+v", c)
		}
		if found := s.serviceFindings(servicecheck.ForwardingFinding); finding.Worst(found) != want {
			t.Errorf("with hostNetwork %t: got %+v, want %s", hostNetwork, found, want)
		}
	}
}

func TestPassedOverQuotesTheProbingPeer(t *testing.T) {
	const seen = "n1 got no answer from 192.0.2.101:80 through n2, but got one through n3"
	s := healthy(t)
	s.everywhere(func(p *debugapi.Plan) {
		p.World.Members[1].Unfit = plan.NotForwarding
		p.Verdicts[0].LeftOut = map[plan.Reason]int{plan.NotForwarding: 1}
	})
	s.pages[1].World.Members[1].ForwardingFault = seen
	s.pages[1].World.Links[0].ForwardingOff.IPv6 = "net.ipv6.conf.all.forwarding" // no Service has that family
	found := PassedOver(s.read(), s.pages[0].Verdicts[0].Address)
	if len(found) != 1 || !strings.Contains(found[0].Seen, seen) || !strings.HasPrefix(found[0].Do, advice.ForwardingProbeFailed) {
		t.Errorf("got %+v", found)
	}
}

func TestDrainIsAdvisedWhileRequestsGoToPodsOfANodeThatDoesNotForward(t *testing.T) {
	const advice = "\nrequests for shop/s1 still go to pods on n2; until it is repaired: kubectl drain n2 --ignore-daemonsets"
	table := func(p *debugapi.Plan) { p.Datapath = &debugapi.Datapath{AvoidsDeadNodes: true} }
	local := func(p *debugapi.Plan) { p.World.Services[0].Local = true }
	for _, test := range []struct {
		name   string
		rank   plan.Reason // of n2
		podsOn string
		change func(*debugapi.Plan)
		want   bool
	}{
		{"policy Cluster", plan.ForwardingOff, "n2 n3", nil, true},
		{"no pod there", plan.NotForwarding, "n3", nil, false},
		{"the table avoids its pods", plan.ForwardingOff, "n2 n3", table, false},
		{"the table has no other pod", plan.ForwardingOff, "n2", table, true},
		{"the table and a firewall", plan.NotForwarding, "n2 n3", table, true},
		{"policy Local", plan.NotForwarding, "n2 n3", local, false},
		{"policy Local and no other pod", plan.NotForwarding, "n2", local, true},
		{"pods on the host's network", plan.ForwardingOff, "n2 n3", func(p *debugapi.Plan) { p.World.Services[0].HostNetwork = true }, false},
		{"it keeps its rank", "", "n2 n3", nil, false},
		{"no node forwards", plan.ForwardingOff, "n2 n3", func(p *debugapi.Plan) {
			p.World.Members[0].Unfit, p.World.Members[2].Unfit = plan.ForwardingOff, plan.ForwardingOff
		}, false},
	} {
		s := healthy(t)
		s.everywhere(func(p *debugapi.Plan) {
			p.World.Members[1].Unfit, p.World.Members[1].ForwardingFault = test.rank, "a fault"
			p.World.Services[0].Endpoints.Ready = strings.Fields(test.podsOn)
			p.Verdicts[0].LeftOut = map[plan.Reason]int{test.rank: 1}
			if test.change != nil {
				test.change(p)
			}
		})
		m := s.read()
		if c := Status(m).Check(servicecheck.ForwardingFinding); strings.HasSuffix(c.Do, advice) != test.want {
			t.Errorf("%s: status advises %q", test.name, c.Do)
		}
		if c := find(PassedOver(m, s.pages[0].Verdicts[0].Address), servicecheck.ForwardingFinding); strings.HasSuffix(c.Do, advice) != test.want {
			t.Errorf("%s: explain advises %q", test.name, c.Do)
		}
	}
}

// reportN2AsFailing makes n2 NotForwarding, with a pod of the first Service. If cleared is true,
// the latest probe of n1 through n2 has succeeded.
func reportN2AsFailing(s *scenario, cleared bool) {
	s.everywhere(func(p *debugapi.Plan) {
		p.World.Members[1].Unfit = plan.NotForwarding
		p.World.Members[1].ForwardingFault = "n1 got no answer"
		p.World.Services[0].Endpoints.Ready = []string{"n2", "n3"}
		p.Verdicts[0].LeftOut = map[plan.Reason]int{plan.NotForwarding: 1}
		if cleared {
			links := slices.Clone(p.World.Members[0].Links)
			links[0].Forwarding = []plan.ForwardingReport{{Kind: plan.ReportCleared, Node: "n2"}}
			p.World.Members[0].Links = links
		}
	})
}

func TestPastForwardingFaultIsListedBelowCurrentFailures(t *testing.T) {
	for cleared, want := range map[bool]string{false: "nodes forwarding bgp services", true: "bgp services forwarding"} {
		s := healthy(t)
		reportN2AsFailing(s, cleared)
		s.service("").Status.Conditions[1].Status = metav1.ConditionFalse
		s.everywhere(func(p *debugapi.Plan) { p.World.Members[2].NoSession = true })
		var problems []string
		for _, c := range Status(s.read()).Rows() {
			if c.Verdict != finding.OK {
				problems = append(problems, c.Name)
			}
		}
		if got := strings.Join(problems, " "); got != want {
			t.Errorf("cleared %t: the problems are %q, want %q", cleared, got, want)
		}
	}
}

func TestForwardingAdviceFollowsTheEvidence(t *testing.T) {
	for _, test := range []struct {
		name                 string
		cleared, full, local bool
		seen, do             string
	}{
		{name: "no cause is known", seen: "other nodes are preferred", do: advice.ForwardingProbeFailed + "\nrequests for shop/s1"},
		{name: "the policy is Local", local: true, seen: "other nodes are preferred", do: advice.LocalWithoutReply},
		{name: "conntrack was full", full: true, seen: "conntrack table was full", do: advice.FullConntrack},
		{name: "the fault is over", cleared: true, full: true, seen: "it forwards again", do: advice.Recovered},
	} {
		s := healthy(t)
		reportN2AsFailing(s, test.cleared)
		s.everywhere(func(p *debugapi.Plan) { p.World.Services[0].Local = test.local })
		s.pages[1].Conntrack.FullAtFault = test.full
		m := s.read()
		for command, c := range map[string]finding.Finding{
			"status":  Status(m).Check(servicecheck.ForwardingFinding),
			"explain": find(PassedOver(m, s.pages[0].Verdicts[0].Address), servicecheck.ForwardingFinding),
		} {
			advisesDrainTooLate := test.cleared && strings.Contains(c.Do, "drain")
			if !strings.Contains(c.Seen, test.seen) || !strings.HasPrefix(c.Do, test.do) || advisesDrainTooLate {
				t.Errorf("%s: %s prints %+v", test.name, command, c)
			}
		}
	}
}

// The probe that cleared a node can be older than the change of its sysctl.
func TestSysctlThatIsOffIsReportedDuringTheHoldDown(t *testing.T) {
	for fault, want := range map[string]string{
		"net.ipv4.ip_forward is 0; n1 got no answer": advice.ForwardingSysctl,
		"n1 got no answer":                           advice.Recovered, // no Service needs the sysctl
	} {
		s := healthy(t)
		reportN2AsFailing(s, true)
		s.pages[1].World.Members[1].ForwardingFault = fault
		s.pages[1].World.Links[0].ForwardingOff.IPv4 = "net.ipv4.ip_forward"
		c := Status(s.read()).Check(servicecheck.ForwardingFinding)
		if !strings.HasPrefix(c.Do, want) || strings.Contains(c.Seen, "forwards again") != (want == advice.Recovered) {
			t.Errorf("%s: status prints %+v", fault, c)
		}
	}
}

func TestSilentLocalServiceGetsBothPossibleCauses(t *testing.T) {
	s, _ := probed(t, "*>n1=0")
	s.pages[0].World.Services[0].Local = true
	do := find(probecheck.Traces(s.read(), nil)[0].Steps, "compare").Do
	for _, cause := range []string{"kube-proxy's --hostname-override", "the pod replies through a second interface"} {
		if !strings.Contains(do, "possible: "+cause) {
			t.Errorf("the advice lacks %q:\n%s", cause, do)
		}
	}
}

func TestAdviceNamesAFirewallReloadIfNothingIsForwarded(t *testing.T) {
	for probes, want := range map[string]bool{"*>n1=0": true, "*>n1=0 *>n2=0 *>n3=0": true, "*>n1=4": false} {
		s, _ := probed(t, probes)
		do := find(probecheck.Traces(s.read(), nil)[0].Steps, "compare").Do
		if do == "" || strings.Contains(do, advice.FirewallReload) != want {
			t.Errorf("%s: the advice is %q", probes, do)
		}
	}
}
