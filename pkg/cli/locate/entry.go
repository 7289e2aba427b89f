package locate

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

// This file explains failed probes to the IP that no pod, pod network or policy explains.

// entryFault finds the nodes that receive requests for the IP but do not forward them. through
// contains the probes to the IP that no other fault explains.
func (c Comparison) entryFault(through Probes) Fault {
	f := Fault{Kind: ForwardingFails, Probes: through.Where(Probe.Failed), Certainty: Suspected}
	if len(f.Probes) == 0 {
		return Fault{}
	}
	f.Nodes = f.Probes.Nodes()
	if !overlap(f.Nodes, c.Serving) {
		f.Certainty = Latent
	}
	suspects := c.Through.To(f.Nodes...)
	others := c.Through.without(suspects)

	switch {
	case c.mayBeAnUnprobedPod(suspects, others):
		f.Place, f.Nodes = PlaceUnknown, nil
	case suspects.anyClean():
		return c.lanFault(f)
	case len(c.Through.Nodes()) > 1 && (len(others) == 0 || others.Sum().AllTimedOut()):
		f.Place, f.Nodes = Everywhere, nil
	default:
		f.Place = AtNode
		if f.Certainty == Suspected && !slices.ContainsFunc(f.Nodes, func(node string) bool { return !c.isProven(node) }) {
			f.Certainty = Proven
		}
	}
	return f
}

// mayBeAnUnprobedPod reports whether a pod that was not probed directly could explain the failures.
// suspects are the probes through the failing nodes, and others the probes through the remaining
// nodes.
func (c Comparison) mayBeAnUnprobedPod(suspects, others Probes) bool {
	nodes := suspects.Nodes()
	if !slices.ContainsFunc(nodes, func(node string) bool { return !c.probedAllPods(node) }) {
		return false
	}
	allAlike := suspects.Sum().AllTimedOut() || suspects.Sum().AllRefused()
	if !allAlike || c.pinsPods() {
		return true
	}
	// Every attempt failed in the same way, whichever pod was chosen.
	// One working pod then rules out the pods as the cause.
	sharePodsWithOthers := !c.Plan.Local && others.Sum().Opened > 0
	return !sharePodsWithOthers && !c.Pods.From(nodes...).anyClean()
}

// probedAllPods reports whether a node has directly probed every pod to which it forwards.
func (c Comparison) probedAllPods(node string) bool {
	pods := c.ReadyPods
	if c.Plan.Local {
		pods = len(c.behind(node))
	}
	return len(c.Pods.From(node)) >= max(pods, 1)
}

// isProven reports whether a fault of node is the only explanation for the failed probes through
// it.
func (c Comparison) isProven(node string) bool {
	if peer := c.OnlyPeer(node); peer != "" {
		return c.isProvenByOppositeProbe(node, peer)
	}
	failed := c.Through.To(node).Where(Probe.Failed)
	if len(failed) == 1 && failed.Sum().Opened > 0 {
		return false // the losses may be the source's own
	}
	svc := c.Plan
	if c.probedAllPods(node) && !slices.Contains(svc.Endpoints.Ready, node) {
		// All pods are remote and answer this node, so the choice of a pod cannot matter.
		svc.Affinity, svc.Endpoints.Hinted = false, false
	}
	for _, other := range healthcheck.ComparableNodes(&svc, node, c.Through.Nodes()) {
		probes := c.Through.To(other)
		sameSourceSucceeds := probes.From(failed.sources()...).anyClean()

		// A node that runs all the pods shows nothing about the pod network.
		needsPodNetwork := !svc.Local && !slices.Equal(svc.Endpoints.Ready, []string{other})
		podNetworkWorks := c.Pods.From(node).anyClean() || needsPodNetwork && probes.Sum().Clean()
		if sameSourceSucceeds && podNetworkWorks {
			return true
		}
	}
	return false
}

// isProvenByOppositeProbe is isProven for two nodes, where no source can probe through both. The
// comparison is then the probe that node sends through peer. A firewall that blocks only peer gives
// the same results, but is much rarer than a node that does not forward.
func (c Comparison) isProvenByOppositeProbe(node, peer string) bool {
	// A node that drops all forwarded packets also drops the peer's connections to its pods.
	opposite := c.Through.To(peer).Sum()
	peerForwards := opposite.Clean() || opposite.Opened > 0 && c.Pods.From(peer).To(node).Sum().AllTimedOut()
	reachesPods := c.Pods.From(node).Sum().Clean()

	// The two probes have different source addresses, and a policy may admit only one of them.
	filter := c.filter()
	filter.admitsProbes = false
	noPolicyExplains := c.PoliciesRead && len(c.Backends) > 0 && len(filter.blockedBehind(node)) == 0

	return c.Through.To(node).Sum().AllTimedOut() && peerForwards && reachesPods && noPolicyExplains
}

// lanFault reclassifies f as packet loss on the LAN, and locates it. It applies when a node
// forwards the probes of one source, but not of another.
func (c Comparison) lanFault(f Fault) Fault {
	f.Kind = LANFails
	f.Place, f.Nodes = commonNodes(f.Probes)
	if f.Place != AtNode {
		return f
	}
	through := c.Through.To(f.Nodes[0])
	switch {
	case !slices.Contains(c.Serving, f.Nodes[0]):
		f.Certainty = Latent
	case through.Sum().Failed() && !through.anyClean():
		f.Certainty = Proven
	}
	return f
}
