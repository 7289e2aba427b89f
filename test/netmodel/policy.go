package netmodel

import (
	"net/netip"

	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// PolicyName is the name of the NetworkPolicy.
const PolicyName = "ingress-rules"

// FirstPodLabel is a label that only pod 0 has, with the value "true".
const FirstPodLabel = "first"

// Policy is the ingress policy of the Service's pods. The zero value is no policy.
type Policy struct {
	Isolates bool   // a NetworkPolicy selects the pods
	Admits   Source // the sources that its rule admits; zero: default-deny

	WrongPort    bool // its rule names the Service's port instead of the pod's
	OnlyFirstPod bool // it selects only pod 0
	Unenforced   bool // the network plugin ignores NetworkPolicies
	Rejects      bool // the network plugin rejects by ICMP, as kube-router does, instead of dropping

	// OtherAPI: the namespace also has a policy of Calico's or, with Cilium, of Cilium's.
	// A policy there admits OtherAdmits in addition, and isolates the pods unless OtherAdmits is zero.
	OtherAPI    bool
	OtherAdmits Source
}

// Sets of sources.
const (
	Internet = Client | NodeLAN | PodRange | World // the ipBlock 0.0.0.0/0
	Anyone   = Internet | RemoteNode
)

// Enforced returns the sources that may connect to PodPort of a pod, besides the pod's own node.
func (p Policy) Enforced(pod int) Source {
	selected := p.Isolates && !p.Unenforced && (pod == 0 || !p.OnlyFirstPod)
	switch {
	case !selected && p.OtherAdmits == 0:
		return Anyone
	case !selected || p.WrongPort:
		return p.OtherAdmits
	}
	return p.Admits | p.OtherAdmits
}

func (p Policy) admits(source Source, pod int) bool { return p.Enforced(pod)&source != 0 }

// Objects returns the NetworkPolicies that the API server has, given the addresses of each source.
func (p Policy) Objects(addresses map[Source][]netip.Prefix) []networking.NetworkPolicy {
	if !p.Isolates {
		return nil
	}
	spec := networking.NetworkPolicySpec{PolicyTypes: []networking.PolicyType{networking.PolicyTypeIngress}}
	if p.OnlyFirstPod {
		spec.PodSelector.MatchLabels = map[string]string{FirstPodLabel: "true"}
	}
	if p.Admits != 0 {
		spec.Ingress = []networking.NetworkPolicyIngressRule{p.rule(addresses)}
	}
	return []networking.NetworkPolicy{{ObjectMeta: metav1.ObjectMeta{Name: PolicyName}, Spec: spec}}
}

func (p Policy) rule(addresses map[Source][]netip.Prefix) networking.NetworkPolicyIngressRule {
	port := intstr.FromInt32(PodPort)
	if p.WrongPort {
		port = intstr.FromInt32(ServicePort)
	}
	rule := networking.NetworkPolicyIngressRule{Ports: []networking.NetworkPolicyPort{{Port: &port}}}
	switch p.Admits {
	case Anyone:
		return rule
	case Internet:
		rule.From = []networking.NetworkPolicyPeer{{IPBlock: &networking.IPBlock{CIDR: "0.0.0.0/0"}}}
		return rule
	}
	for _, source := range []Source{Client, NodeLAN, PodRange} {
		if p.Admits&source == 0 {
			continue
		}
		for _, prefix := range addresses[source] {
			rule.From = append(rule.From, networking.NetworkPolicyPeer{IPBlock: &networking.IPBlock{CIDR: prefix.String()}})
		}
	}
	return rule
}
