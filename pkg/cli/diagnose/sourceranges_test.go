package diagnose

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	onlyIPv6 = "2001:db8:f::/48"
	office   = "203.0.113.0/24"
)

// withRules makes every announcer report nftables rules that are in place.
func (s *scenario) withRules() {
	s.everywhere(func(p *debugapi.Plan) { p.Datapath = &debugapi.Datapath{} })
}

func (s *scenario) withProxyInterface(name string) {
	s.everywhere(func(p *debugapi.Plan) { p.LeftOut = map[string]string{name: "Virtual"} })
}

func moveRangesToAnnotation(svc *v1.Service) {
	svc.Annotations = map[string]string{v1.AnnotationLoadBalancerSourceRangesKey: strings.Join(svc.Spec.LoadBalancerSourceRanges, ",")}
	svc.Spec.LoadBalancerSourceRanges = nil
}

func ofAnotherController(_ *scenario, svc *v1.Service) {
	svc.Status.Conditions[0] = metav1.Condition{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: "ForeignAddress"}
}

func TestFamilyWithoutASourceRange(t *testing.T) {
	closed := func(_ *scenario, svc *v1.Service) {
		svc.Status.LoadBalancer.Ingress[0].IPMode = new(v1.LoadBalancerIPModeProxy)
	}
	const byField = "shop/s1: it serves nobody over IPv4, because spec.loadBalancerSourceRanges has no IPv4 range"
	for name, c := range map[string]struct {
		change func(*scenario, *v1.Service)
		want   string
		served bool
	}{
		"its only IP is closed": {change: closed, want: byField},
		"its other IP is open": {func(s *scenario, svc *v1.Service) {
			closed(s, svc)
			svc.Status.LoadBalancer.Ingress = append(svc.Status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: "2001:db8::1"})
			svc.Status.Conditions[0].Message += `; 2001:db8::1 from pool "lan"`
		}, byField, true},
		"the rules close an external IP": {change: func(s *scenario, svc *v1.Service) {
			s.withRules()
			svc.Spec.ExternalIPs = []string{"192.0.2.101"}
		}, want: byField},
		"the rules close an annotated Service": {change: func(s *scenario, svc *v1.Service) {
			s.withRules()
			moveRangesToAnnotation(svc)
		}, want: "shop/s1: it serves nobody over IPv4, because the annotation"},

		"nothing has closed the IP": {change: func(*scenario, *v1.Service) {}},
		"one node lacks the rules": {change: func(s *scenario, svc *v1.Service) {
			s.withRules()
			s.pages[2].Datapath = nil
			moveRangesToAnnotation(svc)
		}},
		"Calico bypasses the rules": {change: func(s *scenario, svc *v1.Service) {
			s.withRules()
			s.withProxyInterface("bpfin.cali")
			moveRangesToAnnotation(svc)
		}},
		"OVN ignores ipMode": {change: func(s *scenario, svc *v1.Service) {
			closed(s, svc)
			s.withProxyInterface("ovn-k8s-mp0")
		}},
		"a range of the family": {change: func(s *scenario, svc *v1.Service) {
			s.withRules()
			svc.Spec.LoadBalancerSourceRanges = []string{office}
		}},
		"no limit": {change: func(s *scenario, svc *v1.Service) {
			s.withRules()
			svc.Spec.LoadBalancerSourceRanges = []string{"::/0"}
		}},
		"another controller's IP": {change: func(s *scenario, svc *v1.Service) {
			s.withRules()
			ofAnotherController(s, svc)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy(t)
			svc := s.service("")
			svc.Spec.LoadBalancerSourceRanges = []string{onlyIPv6}
			c.change(s, svc)
			checks := Doctor(s.read())
			got := find(checks, sourceRangesCheck)
			if c.want == "" {
				if got.Name != "" {
					t.Errorf("unexpected finding %+v", got)
				}
				return
			}
			if got.Verdict != finding.Warn || !strings.HasPrefix(got.Seen, c.want) || !strings.Contains(got.Do, "or 0.0.0.0/1 and 128.0.0.0/1") {
				t.Errorf("got %+v, want a warning with %q", got, c.want)
			}
			if repeated := find(checks, servicesCheck); strings.Contains(repeated.Seen, "serves nobody") {
				t.Errorf("doctor repeats it: %+v", repeated)
			}
			if r := Status(s.read()); len(r.Failing)+len(r.InDoubt) != 1 || (len(r.InDoubt) == 1) != c.served {
				t.Errorf("status calls %d Services not served and %d in doubt", len(r.Failing), len(r.InDoubt))
			}
		})
	}
}

// restricted adds a Service with source ranges, and a node port for its second port.
func (s *scenario) restricted() *v1.Service {
	svc := s.service("")
	svc.Spec.IPFamilies = []v1.IPFamily{v1.IPv4Protocol}
	svc.Spec.LoadBalancerSourceRanges = []string{office}
	svc.Spec.Ports = []v1.ServicePort{{Port: 80, Protocol: v1.ProtocolTCP}, {Port: 53, Protocol: v1.ProtocolUDP, NodePort: 30053}}
	svc.Spec.HealthCheckNodePort = 32000
	return svc
}

func (s *scenario) withProgramBesideCalico() {
	s.withProxyInterface("bpfin.cali")
	for i := range s.pages {
		s.pages[i].Datapath.ProgramRuns = true
	}
}

func denyList() map[string]string {
	return map[string]string{"service.cilium.io/src-ranges-policy": "deny"}
}

func TestOpenPortsOfARestrictedService(t *testing.T) {
	const (
		nodePort = "node port 30053/UDP, because "
		patch    = `kubectl -n shop patch service s1 --type json -p '[{"op":"add","path":"/spec/allocateLoadBalancerNodePorts","value":false},` +
			`{"op":"remove","path":"/spec/ports/1/nodePort"}]'`
	)
	rulesOff := func(s *scenario, _ *v1.Service) { s.pages[1].Datapath = nil }
	for name, c := range map[string]struct {
		change   func(*scenario, *v1.Service)
		seen, do string
	}{
		"the rules are off": {rulesOff, nodePort + "the nftables rules are off on n2", patch},
		"two causes": {func(s *scenario, svc *v1.Service) {
			rulesOff(s, svc)
			s.pages[2].Datapath.LeftOut = []debugapi.LeftOut{{Part: debugapi.PartSourceRanges, Cause: "no such module"}}
		}, nodePort + "the nftables rules are off on n2 and the nftables rules for source ranges are not in place on n3", patch},
		"a node without an announcer": {func(s *scenario, _ *v1.Service) {
			s.pages[0].World.Nodes = append(s.pages[0].World.Nodes, plan.Node{Name: "cp", Ready: true}, plan.Node{Name: "powered-off"})
		}, nodePort + "no announcer is running on cp", patch},
		"Cilium":      {func(s *scenario, _ *v1.Service) { s.withProxyInterface("cilium_host") }, nodePort + "Cilium may replace kube-proxy", patch},
		"a deny list": {func(_ *scenario, svc *v1.Service) { svc.Annotations = denyList() }, nodePort + "the nftables rules do not enforce", patch},
		"OVN": {func(s *scenario, _ *v1.Service) { s.withProxyInterface("ovn-k8s-mp0") },
			"node port 30053/UDP and IP 192.0.2.101, because OVN-Kubernetes", "a firewall in front of the nodes"},
		"the annotation": {func(s *scenario, svc *v1.Service) {
			rulesOff(s, svc)
			moveRangesToAnnotation(svc)
		}, "node port 30053/UDP and IP 192.0.2.101, because", "move the ranges to spec.loadBalancerSourceRanges"},
		"an external IP": {func(s *scenario, svc *v1.Service) {
			rulesOff(s, svc)
			svc.Spec.Ports, svc.Spec.ExternalIPs = nil, []string{"198.51.100.7"}
		}, "external IP 198.51.100.7, because", "remove the IPs from spec.externalIPs"},
		"Calico and an external IP": {func(s *scenario, svc *v1.Service) {
			s.withProxyInterface("bpfin.cali")
			svc.Spec.ExternalIPs = []string{"198.51.100.7"}
		}, nodePort + "Calico", patch},
		"Calico without the program on one node": {func(s *scenario, _ *v1.Service) {
			s.withProgramBesideCalico()
			s.pages[1].Datapath.ProgramRuns = false
		}, nodePort + "Calico in eBPF mode translates packets before the nftables table sees them, and the announcer's eBPF program does not run on n2", patch},
		"Calico and the annotation": {func(s *scenario, svc *v1.Service) {
			s.withProxyInterface("bpfin.cali")
			svc.Spec.ExternalIPs = []string{"198.51.100.7"}
			moveRangesToAnnotation(svc)
		}, "node port 30053/UDP, external IP 198.51.100.7 and IP 192.0.2.101, because Calico", patch},

		"the rules are in place":  {change: func(*scenario, *v1.Service) {}},
		"Calico with the program": {change: func(s *scenario, _ *v1.Service) { s.withProgramBesideCalico() }},
		"no node port": {change: func(s *scenario, svc *v1.Service) {
			rulesOff(s, svc)
			svc.Spec.Ports[1].NodePort = 0
		}},
		"no limit": {change: func(s *scenario, svc *v1.Service) {
			rulesOff(s, svc)
			svc.Spec.LoadBalancerSourceRanges = []string{"0.0.0.0/0", onlyIPv6}
		}},
		"another controller's IP": {change: func(s *scenario, svc *v1.Service) {
			rulesOff(s, svc)
			ofAnotherController(s, svc)
		}},
		"no ranges": {change: func(s *scenario, svc *v1.Service) {
			rulesOff(s, svc)
			svc.Spec.LoadBalancerSourceRanges = nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy(t)
			s.withRules()
			svc := s.restricted()
			c.change(s, svc)
			got := servicecheck.OpenPorts(observed.New(s.read()), svc)
			switch {
			case c.seen == "" && len(got) == 0:
			case c.seen == "" || len(got) != 1 || !strings.Contains(got[0].Seen, "connect to its "+c.seen) || !strings.Contains(got[0].Do, c.do):
				t.Errorf("got %+v\nwant %q and %q", got, c.seen, c.do)
			}
		})
	}
}
