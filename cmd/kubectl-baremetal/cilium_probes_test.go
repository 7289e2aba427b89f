package main

import (
	"testing"

	networking "k8s.io/api/networking/v1"
)

// The paths that answer in this file were recorded with Cilium 1.20.6 and its chart's defaults, on three
// nodes with a pod each. The case of an owner that is cut off combines two recordings.

const (
	networkPoliciesPath       = "/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies"
	ciliumPoliciesPath        = "/apis/cilium.io/v2/namespaces/shop/ciliumnetworkpolicies"
	ciliumClusterPoliciesPath = "/apis/cilium.io/v2/ciliumclusterwidenetworkpolicies"
)

// onCilium returns the healthy network of a cluster that has Cilium instead of kube-proxy, and no policy.
func (s *stage) onCilium() *network {
	n := s.compares()
	s.installCilium("none")
	s.plan.LeftOut = map[string]string{"cilium_host": "NoARP"}
	servesCiliumAPI(s)
	return n
}

// admitsTheInternet is like onCilium, with a NetworkPolicy that admits 0.0.0.0/0. A pod then accepts
// direct probes only from its own node, and probes of the IP only through other nodes. The node cutOff,
// if any, has lost the pod network.
func (s *stage) admitsTheInternet(cutOff string) {
	n := s.onCilium()
	internet := networking.NetworkPolicyIngressRule{From: []networking.NetworkPolicyPeer{{IPBlock: &networking.IPBlock{CIDR: "0.0.0.0/0"}}}}
	s.objects[networkPoliciesPath] = networking.NetworkPolicyList{Items: []networking.NetworkPolicy{{
		ObjectMeta: meta("shop", "internet"),
		Spec:       networking.NetworkPolicySpec{PolicyTypes: []networking.PolicyType{"Ingress"}, Ingress: []networking.NetworkPolicyIngressRule{internet}},
	}}}
	n.podReplies(dropped, isRemote)
	n.forwarded = func(node, on string) reply {
		if node == on || node == cutOff || on == cutOff {
			return dropped
		}
		return accepted
	}
}

func isRemote(from, on string) bool { return from != on }

// n1 owns the IP.
func TestScreensOfProbesOnCilium(t *testing.T) {
	const commands = "status --exit-code; check shop/web"
	for name, screen := range map[string]screen{
		"cilium-tunnel-port-closed":          {func(s *stage) { s.onCilium().podReplies(dropped, isRemote) }, commands},
		"cilium-policy-admits-the-internet":  {func(s *stage) { s.admitsTheInternet("") }, commands},
		"cilium-policy-and-an-owner-cut-off": {func(s *stage) { s.admitsTheInternet("n1") }, commands},
	} {
		t.Run(name, func(t *testing.T) { screen.check(t, name) })
	}
}

func TestCiliumsPoliciesExcuseProbesOnlyIfOneMayExist(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*stage)
		excused bool
	}{
		"in another namespace":        {func(s *stage) { s.addPolicy(ciliumAPI, "ciliumnetworkpolicies", "web", "rules") }, false},
		"in the namespace":            {func(s *stage) { s.addPolicy(ciliumAPI, "ciliumnetworkpolicies", "shop", "rules") }, true},
		"cluster-wide":                {func(s *stage) { s.addPolicy(ciliumAPI, "ciliumclusterwidenetworkpolicies", "", "rules") }, true},
		"namespace is not listed":     {func(s *stage) { delete(s.objects, ciliumPoliciesPath) }, true},
		"cluster is not listed":       {func(s *stage) { delete(s.objects, ciliumClusterPoliciesPath) }, true},
		"NetworkPolicy is not listed": {func(s *stage) { delete(s.objects, networkPoliciesPath) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.onCilium().podReplies(dropped, isRemote)
			c.change(s)
			want := []string{"!network policy", "!error: <nil>"}
			if c.excused {
				want = []string{"a network policy of cilium.io may block the nodes", "error: <nil>"}
			}
			flags := s.serve()
			says(t, flags, "check shop/web", want...)
			says(t, flags, "status --exit-code", want...)
		})
	}
}
