package locate

import (
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Describe returns one sentence that names the place of c.Fault.
func (c Comparison) Describe() string {
	f := c.Fault
	var text string
	switch f.Kind {
	case PodFails:
		text = describePods(f)
	case PodNetworkFails:
		text = describePodNetwork(f)
	case ForwardingFails:
		text = c.describeForwarding()
	case LANFails:
		text = describeLoss(f)
	case PolicyBlocksClients:
		text = fmt.Sprintf("NetworkPolicy %s admits no client from outside the cluster to port %d of the pods", f.Policy, f.Restriction.Port)
	case PolicyMayBlockNodes, PolicyMayBlockProbes:
		text = c.describePossiblePolicy()
	case FirewallMayBlockProbes:
		text = "probes of the node port time out through " + output.ShortList(f.Probes.Nodes()) + "; a firewall that admits only the source ranges may block them"
	}
	if f.Certainty == Latent {
		text += "; no client uses that path until the address moves"
	}
	if c.MayMissPolicy() {
		text += "; " + PoliciesUnchecked + c.Unread
	}
	return text
}

// PoliciesUnchecked introduces Setup.Unread in a message.
const PoliciesUnchecked = "not all network policies could be checked: "

// MayMissPolicy reports whether a failed list may hide a network policy that causes c.Fault. No policy
// blocks the probes from a pod's own node.
func (c Comparison) MayMissPolicy() bool {
	return c.Unread != "" && !slices.ContainsFunc(c.Fault.Probes, func(p Probe) bool { return p.Pod != "" && p.OnOwnNode() && p.Failed() })
}

func describePods(f Fault) string {
	subject, ending := "pod "+f.Pods[0]+" on "+f.Nodes[0], "s"
	switch {
	case f.Place == Everywhere:
		subject = "every pod that was probed"
	case len(f.Pods) > 1:
		subject, ending = "the pods "+output.ShortList(f.Pods)+" on "+output.ShortList(f.Nodes), ""
	}
	sum, own, port := f.Probes.Sum(), f.Probes.Where(Probe.OnOwnNode).Sum(), f.Probes[0].Target.Port()
	text := fmt.Sprintf("%s answer%s only some connections to port %d", subject, ending, port)
	switch {
	case own.Clean():
		return fmt.Sprintf("%s answer%s at port %d only from the same node, unlike other pods there", subject, ending, port)
	case sum.Opened > 0:
	case sum.Refused > 0:
		text = fmt.Sprintf("%s refuse%s connections to port %d", subject, ending, port)
	default:
		text = fmt.Sprintf("%s give%s no answer at port %d", subject, ending, port)
	}
	if own.Sent > 0 {
		text += ", even from the same node"
	}
	return text
}

func describePodNetwork(f Fault) string {
	if f.IsLossy() {
		return describeLoss(f)
	}
	sources, nodes := f.Probes.sources(), f.Probes.Nodes()
	switch {
	case f.Place == PlaceUnknown:
		return "the fault could not be located: pod " + f.Probes[0].Pod + " on " + nodes[0] + " is not reached from " + output.ShortList(sources) + ", and its own node has not probed it"
	case f.Place == Everywhere:
		return describeUnreached(f.Probes)
	case f.Place == BetweenNodes:
		peer := f.Nodes[1-slices.Index(f.Nodes, sources[0])]
		return "the path between " + output.List(f.Nodes) + " fails: " + sources[0] + " does not reach the pods on " + peer
	case len(sources) == 1:
		return "node " + f.Nodes[0] + " does not reach the pods on " + output.ShortList(nodes)
	case len(nodes) == 1:
		return "the pods on node " + f.Nodes[0] + " are not reached from " + output.ShortList(sources)
	}
	return "node " + f.Nodes[0] + " does not reach the pods of other nodes, nor do those nodes reach its pods"
}

func describeUnreached(direct Probes) string {
	from := "other nodes"
	if sources := direct.sources(); len(sources) == 1 {
		from = sources[0]
	}
	return "the pods on " + output.ShortList(direct.Nodes()) + " are not reached from " + from
}

func describeLoss(f Fault) string {
	where := "between several nodes"
	switch f.Place {
	case AtNode:
		where = "to and from node " + f.Nodes[0]
	case BetweenNodes:
		where = "between " + output.List(f.Nodes)
	}
	sum := f.Probes.Sum()
	return fmt.Sprintf("packets get lost %s: %d of %d connection attempts failed there", where, sum.Failures(), sum.Sent)
}

func (c Comparison) describeForwarding() string {
	f := c.Fault
	requests := "requests"
	if f.IsLossy() {
		requests = "some requests"
	}
	switch {
	case f.Place == PlaceUnknown && c.ReadyPods == 0:
		return "the fault could not be located: no pod was probed, which needs a selector"
	case f.Place == PlaceUnknown:
		node := f.Probes[0].Node
		return fmt.Sprintf("the fault could not be located: %d of %d pods were probed from %s", len(c.Pods.From(node)), c.ReadyPods, node)
	case f.Place == Everywhere && c.PodsAnswer():
		return "the pods answer, but " + requests + " to the address fail through every node"
	case f.Place == Everywhere:
		return requests + " to the address fail through every node"
	}
	text := requests + " fail through node " + output.ShortList(f.Nodes)
	working := slices.DeleteFunc(c.Through.Nodes(), func(node string) bool {
		sum := c.Through.To(node).Sum()
		return sum.Failed() || slices.Contains(f.Nodes, node)
	})
	if len(working) > 0 {
		text += ", and work through " + output.ShortList(working)
	}
	if c.PodsAnswer() {
		text += "; the pods answer"
	}
	return text
}

func (c Comparison) describePossiblePolicy() string {
	f := c.Fault
	direct := f.Probes.Where(func(p Probe) bool { return p.Pod != "" })
	through := f.Probes.without(direct)
	seen := "probes time out through " + output.ShortList(through.Nodes())
	if len(through) == 0 || f.Kind == PolicyMayBlockNodes && len(direct) > 0 {
		seen = describeUnreached(direct)
	}
	switch {
	case f.Policy == "":
		return seen + "; a network policy of " + c.OtherPolicyAPI + " may block the nodes"
	case f.Restriction.Closed:
		return fmt.Sprintf("%s; NetworkPolicy %s admits no client from outside the cluster to port %d", seen, f.Policy, f.Restriction.Port)
	}
	return fmt.Sprintf("%s; NetworkPolicy %s restricts port %d, and may block the nodes", seen, f.Policy, f.Restriction.Port)
}

// FailsBetweenNodes reports whether direct probes to pods are among the failed ones.
func (f Fault) FailsBetweenNodes() bool {
	return slices.ContainsFunc(f.Probes, func(p Probe) bool { return p.Pod != "" && p.crossesNodes() })
}
