package healthcheck

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// This file decides when a comparison of two nodes proves a fault. A Service may respond through
// one healthy node and not through another, because kube-proxy chooses different pods on each, and
// because a NetworkPolicy sees a different source address after a SYN has been SNATed to another
// node.

// ComparableNodes returns the nodes that a suspect may be compared with. If probes of svc fail
// through the suspect and succeed through one of the returned nodes, the suspect is at fault. The
// result is empty if the choice of a pod or a NetworkPolicy could explain such a difference.
//
// With the policy Local, a node's pods count as part of the node. The announcer and the plugin both
// use this rule. It reads only svc.Local, svc.Affinity and svc.Endpoints.
func ComparableNodes(svc *plan.Service, suspect string, nodes []string) []string {
	if !givesEvidence(svc, suspect) {
		return nil
	}
	hasPod := func(name string) bool { return slices.Contains(podNodes(svc), name) }
	others := slices.DeleteFunc(slices.Clone(nodes), func(name string) bool { return name == suspect })

	// A suspect without a pod masquerades every SYN, so prefer nodes that do the same.
	withoutPod := slices.DeleteFunc(slices.Clone(others), hasPod)
	if !hasPod(suspect) && len(withoutPod) > 0 {
		return withoutPod
	}
	return others
}

// givesEvidence reports whether node must be at fault if svc responds through other nodes but never
// through node.
func givesEvidence(svc *plan.Service, node string) bool {
	// Affinity and hints may pin each node to a different pod, and a broken pod on another node
	// is not this node's fault. With the policy Local, a node uses only its own pods.
	pinsPods := svc.Affinity || svc.Endpoints.Hinted
	if pinsPods && !svc.Local {
		return false
	}
	// If all pods are on the node, they see the probe's own source address through this node, and
	// a masqueraded address through any other node.
	isOther := func(name string) bool { return name != node }
	return svc.Endpoints.Nodeless || slices.ContainsFunc(podNodes(svc), isOther)
}

// podNodes returns the nodes that have ready endpoints of svc, or terminating endpoints if none is
// ready. kube-proxy chooses among the same pods.
func podNodes(svc *plan.Service) []string {
	if len(svc.Endpoints.Ready) > 0 {
		return svc.Endpoints.Ready
	}
	return svc.Endpoints.Terminating
}

// Evidence returns the Service at target, which a peer has failed to reach through s.Node, and
// whether such a failure proves that s.Node is at fault. The peer may have outdated endpoints, so
// the reported node checks this itself.
func Evidence(s plan.Snapshot, verdicts []plan.Verdict, target netip.AddrPort) (*plan.Service, bool) {
	at, found := plan.FindVerdict(verdicts, target.Addr())
	if !found {
		return nil, false
	}
	svc := synServices(s, verdicts)[at]
	return svc, svc != nil && givesEvidence(svc, s.Node) && canProbe(s, &verdicts[at], svc, s.Node)
}
