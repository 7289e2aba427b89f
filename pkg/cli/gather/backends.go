package gather

import (
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
)

// backends returns what may keep the ports of an attempt from opening, by Service.
func (g Gatherer) backends(ctx context.Context, at *diagnose.Attempt, all []plan.Service) map[string]diagnose.Backend {
	out := map[string]diagnose.Backend{}
	for _, l := range at.Check.Value.Links {
		for _, p := range l.Ports {
			fine := p.State == debugpage.PortNotTried || p.State == debugpage.PortOpen && p.Opened == p.Sent
			i := slices.IndexFunc(all, func(s plan.Service) bool { return !fine && s.Namespace+"/"+s.Name == p.Service })
			if _, read := out[p.Service]; read || i < 0 {
				continue
			}
			b := g.backend(ctx, p.Service)
			if b.Nodes = all[i].Endpoints.Ready; all[i].Local {
				b.Nodes = []string{at.Verdict.Owner}
			}
			out[p.Service] = b
		}
	}
	return out
}

// backend reads a Service's target ports and the policies of its pods, as far as it may.
func (g Gatherer) backend(ctx context.Context, key string) diagnose.Backend {
	b := diagnose.Backend{TargetPorts: map[uint16]string{}}
	svc, err := g.get(ctx, key)
	if err != nil {
		return b
	}
	for _, p := range svc.Spec.Ports {
		if p.Protocol == v1.ProtocolTCP {
			b.TargetPorts[uint16(p.Port)] = p.TargetPort.String()
		}
	}
	policies, err := g.client.NetworkingV1().NetworkPolicies(svc.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil || len(policies.Items) == 0 || len(svc.Spec.Selector) == 0 {
		return b
	}
	pods, err := g.client.CoreV1().Pods(svc.Namespace).List(ctx, metav1.ListOptions{LabelSelector: labels.FormatLabels(svc.Spec.Selector)})
	if err == nil && len(pods.Items) > 0 {
		b.Policy, b.AdmitsAddresses = restriction(policies.Items, pods.Items[0].Labels)
	}
	return b
}

// restriction names a policy that restricts who may connect to a pod, and tells whether one
// admits a block of addresses. It does not compare ports.
func restriction(policies []networking.NetworkPolicy, pod labels.Set) (name string, admitsAddresses bool) {
	for _, p := range policies {
		selector, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		if err != nil || !selector.Matches(pod) || !slices.Contains(p.Spec.PolicyTypes, networking.PolicyTypeIngress) {
			continue
		}
		if !admitsAddresses {
			name = p.Name
		}
		for _, rule := range p.Spec.Ingress {
			if len(rule.From) == 0 {
				return "", false
			}
			admitsAddresses = admitsAddresses || slices.ContainsFunc(rule.From, func(from networking.NetworkPolicyPeer) bool { return from.IPBlock != nil })
		}
	}
	return name, admitsAddresses
}
