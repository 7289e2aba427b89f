package probecheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// otherPolicyAPI returns an API group whose policies may admit or block connections to the pods of a
// namespace besides the NetworkPolicies, or "". unread is the error of a list, if the group is returned only
// because that list has failed.
func otherPolicyAPI(obs observed.State, namespace string) (group, unread string) {
	for _, list := range obs.OtherPolicies.Value {
		if list.Namespaces[namespace] || list.Namespaces[metav1.NamespaceAll] {
			return list.Group, ""
		}
	}
	// A network plugin with its own policies also enforces the NetworkPolicies, so they must have been listed too.
	_, listed := obs.NetworkPolicies[namespace]
	for _, list := range obs.OtherPolicies.Value {
		if list.Why != "" || !listed {
			return list.Group, list.Why
		}
	}
	return "", ""
}

// unreadList returns the error of the first failed list among those that show whether a network policy
// applies to the pods of a Service, or "" if none has failed.
func unreadList(obs observed.State, service string) string {
	if obs.Service(service) == nil {
		return obs.Services.Why
	}
	namespace, _, _ := strings.Cut(service, "/")
	unread := obs.UnreadBackends[namespace]
	_, otherList := otherPolicyAPI(obs, namespace)
	return cmp.Or(unread.Pods, unread.NetworkPolicies, obs.OtherPolicies.Why, otherList)
}

// ingressPolicy is a NetworkPolicy that applies to incoming connections, with its parsed podSelector.
type ingressPolicy struct {
	name     string
	selector labels.Selector
	rules    []networking.NetworkPolicyIngressRule
}

// ingressPolicies parses the policies that apply to incoming connections, and omits the others.
func ingressPolicies(policies []networking.NetworkPolicy) (parsed []ingressPolicy) {
	for i := range policies {
		spec := &policies[i].Spec
		selector, err := metav1.LabelSelectorAsSelector(&spec.PodSelector)
		if err == nil && slices.Contains(spec.PolicyTypes, networking.PolicyTypeIngress) {
			parsed = append(parsed, ingressPolicy{policies[i].Name, selector, spec.Ingress})
		}
	}
	return parsed
}

// backendCache matches the pods of each Service port against the NetworkPolicies once, however many
// probes have gone to that port.
type backendCache struct {
	obs      observed.State
	policies map[string][]ingressPolicy // by namespace
	byPort   map[servicePort][]locate.Backend
}

type servicePort struct {
	service string
	port    uint16
}

func newBackendCache(obs observed.State) backendCache {
	c := backendCache{obs: obs, policies: map[string][]ingressPolicy{}, byPort: map[servicePort][]locate.Backend{}}
	for namespace, policies := range obs.NetworkPolicies {
		c.policies[namespace] = ingressPolicies(policies)
	}
	return c
}

// backends returns the ready pods of a Service, each with the NetworkPolicy, if any, that restricts
// access to the given Service port. The caller must not change the result.
func (c backendCache) backends(service string, port uint16) []locate.Backend {
	backends, cached := c.byPort[servicePort{service, port}]
	if cached {
		return backends
	}
	namespace, _, _ := strings.Cut(service, "/")
	if svc := c.obs.Service(service); svc != nil {
		spec := tcpPort(svc, port)
		for _, pod := range c.obs.ReadyPods(svc) {
			r := restriction(c.policies[namespace], pod, observed.TargetPort(spec, []*v1.Pod{pod}))
			backends = append(backends, locate.Backend{Pod: pod.Name, Node: pod.Spec.NodeName, Restriction: r})
		}
	}
	c.byPort[servicePort{service, port}] = backends
	return backends
}

// closedByPolicies reports whether a Service has ready pods, and NetworkPolicies keep all clients from
// the given Service port of each.
func (c backendCache) closedByPolicies(service string, port uint16) bool {
	pods := c.backends(service, port)
	return len(pods) > 0 && !slices.ContainsFunc(pods, func(b locate.Backend) bool { return !b.Restriction.Closed })
}

// BlockingPolicies returns a warning for each TCP port of svc at which NetworkPolicies admit no client
// to a ready pod. Without probes, that is only a possible cause of failing requests.
func BlockingPolicies(obs observed.State, svc *v1.Service) (found []finding.Finding) {
	cache := newBackendCache(obs)
	masquerades := svc.Spec.ExternalTrafficPolicy != v1.ServiceExternalTrafficPolicyLocal
	for _, port := range svc.Spec.Ports {
		if port.Protocol != v1.ProtocolTCP {
			continue
		}
		pods := cache.backends(model.Key(svc), uint16(port.Port))
		// A pod that lacks the named targetPort has the port 0, and gets no requests.
		closed := slices.DeleteFunc(slices.Clone(pods), func(b locate.Backend) bool { return !b.Restriction.Closed || b.Restriction.Port == 0 })
		if len(closed) == 0 {
			continue
		}
		r := closed[0].Restriction
		found = append(found, finding.Warning(servicecheck.RequestsFinding,
			fmt.Sprintf("NetworkPolicy %s admits no client from outside the cluster to TCP port %d of %s", r.Policy, r.Port, output.Count(len(closed), "pod", "pods")),
			"try it from a client, because some network plugins ignore that policy, or admit clients by their own policies\n"+
				"if that fails, "+ingressRuleRemedy(r.Port, uint16(port.Port), masquerades)))
	}
	return found
}

// restriction returns how NetworkPolicies limit who may connect to a TCP port of a pod. It is zero
// if anyone may. It names a policy that admits a block of addresses, if there is one.
func restriction(policies []ingressPolicy, pod *v1.Pod, port int32) locate.Restriction {
	if pod.Spec.HostNetwork {
		return locate.Restriction{} // most network plugins ignore such a pod
	}
	var r locate.Restriction
	for _, p := range policies {
		if !p.selector.Matches(labels.Set(pod.Labels)) {
			continue
		}
		if r.Policy == "" {
			r = locate.Restriction{Policy: p.name, Port: port, Closed: true}
		}
		for _, rule := range p.rules {
			switch {
			case !coversPort(rule, pod, port):
			case len(rule.From) == 0:
				return locate.Restriction{}
			case slices.ContainsFunc(rule.From, func(from networking.NetworkPolicyPeer) bool { return from.IPBlock != nil }):
				r.Policy, r.Closed = p.name, false
			}
		}
	}
	return r
}

// coversPort reports whether a rule applies to a TCP port of a pod.
func coversPort(rule networking.NetworkPolicyIngressRule, pod *v1.Pod, port int32) bool {
	return len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, func(p networking.NetworkPolicyPort) bool {
		switch {
		case p.Protocol != nil && *p.Protocol != v1.ProtocolTCP:
			return false
		case p.Port == nil:
			return true
		case p.Port.Type == intstr.Int && p.EndPort != nil:
			return p.Port.IntVal <= port && port <= *p.EndPort
		}
		return observed.TargetPort(v1.ServicePort{Protocol: v1.ProtocolTCP, TargetPort: *p.Port}, []*v1.Pod{pod}) == port
	})
}

// localOrAdmitNodes is the advice for a policy that blocks the requests that kube-proxy masquerades.
const localOrAdmitNodes = "set externalTrafficPolicy: Local and admit your clients, or else admit all addresses of the nodes, also those in the pod network\n" +
	advice.ClusterAdmitsAll

// The advice for a policy that blocks the probes on Cilium. With native routing and without direct
// server return, a pod sees a client that another node has forwarded as that node.
const (
	admitRemoteNodes = "also admit the probes, by a CiliumNetworkPolicy with fromEntities: [remote-node]; an ipBlock never matches a node\n" +
		"that rule admits all nodes, and all pods in the host's network"
	remoteNodesMayBeClients = "with Cluster and native routing, it can admit every client, so first list your clients in loadBalancerSourceRanges"
)

// policyRemedy returns the advice for a fault that a network policy causes, or may cause.
func policyRemedy(c locate.Comparison) string {
	f := c.Fault
	otherCause := "check the service proxy and the firewall on " + output.ShortList(f.Probes.Nodes())
	if f.FailsBetweenNodes() {
		otherCause = podNetworkRemedy("the nodes")
	}
	addRule := ingressRuleRemedy(f.Restriction.Port, c.Port, c.Masquerades)
	switch {
	case f.Kind == locate.PolicyBlocksClients:
		return addRule
	case f.Restriction.Closed:
		return addRule + "\nif a policy of another API admits them already, try it from a client; if that fails, " + otherCause
	case f.Kind == locate.PolicyMayBlockNodes && f.Policy == "":
		return otherCause + "\nor a network policy blocks the nodes, whose addresses the pods see with externalTrafficPolicy Cluster:\n" + localOrAdmitNodes
	case f.Kind == locate.PolicyMayBlockNodes:
		return "NetworkPolicy " + f.Policy + " selects these pods. With externalTrafficPolicy Cluster they see a node's address, not the client's:\n" +
			localOrAdmitNodes + "\nif the policy admits the nodes already, " + otherCause
	}
	policy := "a network policy"
	if f.Policy != "" {
		policy = "NetworkPolicy " + f.Policy
	}
	admit := "admit the nodes' addresses too, so that they can test the Service"
	switch {
	case c.Cilium:
		admit = admitRemoteNodes + output.If(!c.Plan.Local, "\n"+remoteNodesMayBeClients)
	case !c.Plan.Local:
		admit = "set externalTrafficPolicy: Local and " + admit + "\n" + advice.ClusterAdmitsAll
	}
	return policy + " may admit your clients, and keep the nodes out: try it from a client\n" +
		"if that works, " + admit + "\nif it fails, " + otherCause
}

// ingressRuleRemedy describes the ingress rule to add to a NetworkPolicy that admits no external
// client. masquerades is as in locate.Setup.
func ingressRuleRemedy(podPort int32, servicePort uint16, masquerades bool) string {
	text := fmt.Sprintf("add an ingress rule that admits your clients to port %d", podPort)
	if podPort != int32(servicePort) {
		text += fmt.Sprintf("; a rule must name the pod's port, not the Service's port %d", servicePort)
	}
	if masquerades {
		text += "\nalso set externalTrafficPolicy: Local, or else admit all addresses of the nodes, including those in the pod network\n" + advice.ClusterAdmitsAll
	}
	return text
}
