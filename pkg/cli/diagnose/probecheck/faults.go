package probecheck

import (
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
)

// This file turns a located fault into a step of the check command, with advice.

// compareCheck is the name of the step that shows where connections to a port fail.
const compareCheck = "compare"

// compareSteps returns the finding that shows where connections to the port of c fail, or that no
// faulty node or pod was found. Without a fault, it returns nil if no pod was probed or another
// finding has the cause.
func compareSteps(r Result, c locate.Comparison) []finding.Finding {
	port := fmt.Sprintf("port %d: ", c.Port)
	if c.Fault.Found() {
		step := finding.Warning(compareCheck, port+c.Describe(), r.remedy(c))
		if c.Fault.Certainty == locate.Proven || r.podsRefuseAllPorts(c.Service) {
			step.Verdict = finding.Fail
		}
		return []finding.Finding{step}
	}
	pods := c.Pods.ByPod()
	if len(pods) == 0 || r.causeIsKnown(&c) {
		return nil
	}
	seen := "probes with small packets found no faulty node or pod"
	switch {
	case slices.ContainsFunc(c.Pods, locate.Probe.Failed):
		seen = "some pods accept no direct connections from nodes, but the address answers"
	case len(c.Through) == 0:
		seen = "the pods answer"
	}
	return []finding.Finding{finding.Pass(compareCheck, fmt.Sprintf("%s%s; probed %d of %s", port, seen, len(pods), output.Count(c.ReadyPods, "ready pod", "ready pods")))}
}

// remedy returns the advice for the fault that was located in c.
func (r Result) remedy(c locate.Comparison) string {
	const completeLists = "\nto check the network policies, get the permission for that list or, after a timeout, raise --request-timeout"
	return r.faultRemedy(c) + output.If(c.MayMissPolicy(), completeLists)
}

func (r Result) faultRemedy(c locate.Comparison) string {
	f := c.Fault
	if r.Verdict.Owner != "" && r.obs.SameMAC(r.Verdict.Owner, observed.OwnerLink(&r.Verdict)) != "" {
		return advice.SameMAC
	}
	if f.Kind == locate.PolicyBlocksClients || f.Kind == locate.PolicyMayBlockNodes || f.Kind == locate.PolicyMayBlockProbes {
		return policyRemedy(c)
	}
	var hints []string
	if c.Plan.Local && f.Kind == locate.ForwardingFails && f.Probes.Sum().AllTimedOut() {
		hints = append(hints, advice.LocalWithoutReply)
	}
	if f.Place == locate.AtNode {
		hints = append(hints, r.suspectSettings(c, f.Nodes[0])...)
	}
	// A policy that keeps the nodes out hides a broken pod network from the direct probes.
	if c.Cilium && f.Kind == locate.ForwardingFails && slices.ContainsFunc(c.Pods.From(f.Nodes...), locate.Probe.Failed) {
		hints = append(hints, podNetworkRemedy(output.ShortList(f.Nodes)))
	}
	hints = append(hints, r.placeRemedy(c))
	forwardsNothing := f.Kind == locate.ForwardingFails && f.Place != locate.PlaceUnknown && !f.IsLossy()
	if forwardsNothing && !r.obs.ServiceProxy.ReplacesKubeProxy() {
		hints = append(hints, advice.FirewallReload)
	}
	return strings.Join(hints, "\n")
}

func (r Result) placeRemedy(c locate.Comparison) string {
	f := c.Fault
	where := "the nodes"
	if len(f.Nodes) > 0 {
		where = output.ShortList(f.Nodes)
	}
	switch {
	case f.Kind == locate.PodFails:
		return r.podRemedy(c)
	case f.Kind == locate.FirewallMayBlockProbes:
		return "try it from a client in the source ranges; if that fails, check the service proxy (kube-proxy) and the firewall on " + output.ShortList(f.Probes.Nodes())
	case f.Kind == locate.LANFails || f.Kind == locate.PodNetworkFails && f.IsLossy():
		return "check the cable, the switch port and the load of " + where + ": ip -s link shows errors and drops"
	case f.Kind == locate.PodNetworkFails:
		return podNetworkRemedy(where)
	case f.Place == locate.PlaceUnknown && f.Probes.Sum().Refused > 0:
		return targetPortRemedy(backendOf(r.obs, c.Service, c.Port))
	case f.Place == locate.PlaceUnknown:
		return "connect from " + f.Probes[0].Node + " to the endpoints that were not probed; if they answer, check its service proxy and firewall"
	case f.Place == locate.Everywhere && !f.IsLossy():
		return "check what all nodes share: port security or a filter in front of them, their firewall, and the service proxy"
	}
	return "check the service proxy (kube-proxy) and the firewall on " + where + ", then the cable and the switch port" + twoNodeCaveat(c)
}

// twoNodeCaveat returns further lines of advice if only one other node could probe through the
// failing node, and "" otherwise.
func twoNodeCaveat(c locate.Comparison) string {
	if c.Fault.Place != locate.AtNode {
		return ""
	}
	peer := c.OnlyPeer(c.Fault.Nodes[0])
	if peer == "" {
		return ""
	}
	return "\na firewall that blocks only " + peer + " looks the same: if a client gets through, allow " + peer + " too" +
		output.If(!c.Plan.Local, "\n"+advice.ClusterAdmitsAll)
}

func podNetworkRemedy(nodes string) string {
	return "check the pod network on " + nodes + ": its agent, the routes or tunnels to other nodes, and the firewall"
}

// suspectSettings describes the host settings that may explain why requests fail through node. It
// returns nil unless node owns the IP.
func (r Result) suspectSettings(c locate.Comparison, node string) (found []string) {
	if node != r.Verdict.Owner {
		return nil // only the owner's interface is known
	}
	link := observed.HostLink(r.obs.Reports.Summaries[node], observed.OwnerLink(&r.Verdict))
	// Bridge netfilter is known to break only pod networks that are routed via the bridge. Nodes do
	// not report whether theirs is, so this is only a hint.
	if sysctl := debugapi.BridgeFilterOf(r.Verdict.Address); link.Sysctls[sysctl] == 1 && !c.Plan.Local {
		found = append(found, fmt.Sprintf("%s is a bridge with net.bridge.%s=1, which breaks requests to pods that are routed via %s: "+
			"check this first, by docs/troubleshooting.md#an-address-on-a-bridge", finding.OnLink(node, link.Name), sysctl, link.Name))
	}
	if differences := r.obs.Differences(node, link.Name); differences != "" {
		found = append(found, differences)
	}
	return found
}

func (r Result) podRemedy(c locate.Comparison) string {
	f := c.Fault
	namespace, _, _ := strings.Cut(c.Service, "/")
	b := backendOf(r.obs, c.Service, c.Port)
	look := shell.Command("kubectl -n %s get pods -o wide --show-labels", namespace)
	switch refuses := f.Probes.Sum().Refused > 0; {
	case refuses && len(f.Probes) == len(c.Pods):
		return targetPortRemedy(b)
	case refuses:
		return "narrow the Service's selector if it matches too much, or else give the pods a readinessProbe: " + look
	}
	return "check the pod's own firewall and load, and the pod network on " + output.ShortList(f.Nodes) + ": " + look
}

// targetPortRemedy returns the advice for a Service port on which all pods refuse connections.
func targetPortRemedy(b backend) string {
	target, port := observed.TargetPort(b.port, b.pods), "the Service's targetPort"
	if target != 0 {
		port = fmt.Sprintf("port %d, %s", target, port)
	}
	declared := observed.DeclaredPorts(b.pods, v1.ProtocolTCP)
	isDeclared := slices.ContainsFunc(declared, func(p v1.ContainerPort) bool { return p.ContainerPort == target })
	if len(declared) > 0 && !isDeclared {
		return observed.DescribePorts(declared) + ", and not " + port + ": correct that, or the pods"
	}
	return "see whether the pods listen on " + port + ", and not only on localhost"
}
