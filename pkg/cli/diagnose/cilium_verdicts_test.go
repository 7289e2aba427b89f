package diagnose

import (
	"errors"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/test/netmodel"
)

// The objects and properties of generated clusters with Cilium.

func (g *generated) addCilium(m *model.Cluster) {
	m.Cilium.Value = model.Cilium{Installed: true, Settings: map[string]string{"kube-proxy-replacement": "true"}}
	m.OtherPolicies.Value = []model.PolicyList{{Group: "cilium.io", Namespaces: map[string]bool{"shop": g.Policy.OtherAPI}}}
}

// keepsNodesOut reports whether Cilium blocks the nodes at the first pod.
func (v verdicts) keepsNodesOut() bool {
	return v.Cilium != "" && v.Policy.Enforced(0)&netmodel.RemoteNode == 0
}

// policyHidesThePeer reports whether all of nodes are cut off from a pod, while a policy blocks the direct
// probes that would show which end of that path is broken.
func (v verdicts) policyHidesThePeer(nodes []string) bool {
	reachesAllPods := func(node string) bool {
		return !slices.ContainsFunc(v.Pods, func(on string) bool { return on != node && v.Cuts(node, on) })
	}
	return v.keepsNodesOut() && !slices.ContainsFunc(nodes, reachesAllPods)
}

func (v verdicts) failsWithoutAPodNetworkOnCilium() error {
	if v.Cilium == "" || v.Fault.Kind != netmodel.PodNetworkDown || v.Policy != (netmodel.Policy{}) || v.coverage != allProbes {
		return nil
	}
	// If only one pod is remote and few probes have met it, the other results may all be clean.
	if !v.comparison.Served().Sum().Failed() {
		return nil
	}
	return v.wantFailure()
}

// failsForANodeWithoutAnswersOnCilium keeps a policy from excusing a serving node through which no probe
// has answered, although at most half of the pods run there.
func (v verdicts) failsForANodeWithoutAnswersOnCilium() error {
	through := v.comparison.Through
	admitsClients := v.Policy.Enforced(0) == netmodel.Internet
	if v.Cilium != netmodel.Tunnel || !admitsClients || v.Local || v.Affinity || v.Owner == "" || through.Sum().Opened == 0 {
		return nil
	}
	if v.Policy.OnlyFirstPod && v.coverage != allProbes {
		return nil // the answers may all come from other pods, and only direct probes show what the policy does
	}
	own := slices.DeleteFunc(slices.Clone(v.Pods), func(node string) bool { return node != v.Owner })
	sum := through.To(v.Owner).Sum()
	if sum.Sent == 2*attemptsThroughNode && sum.Opened == 0 && 2*len(own) <= len(v.Pods) && v.check.Verdict != finding.Fail {
		return errors.New("check does not fail")
	}
	return nil
}

func (v verdicts) advisesTheEntityOnCilium() error {
	f := v.comparison.Fault
	if v.Cilium == "" || f.Kind != locate.PolicyMayBlockProbes || f.Restriction.Closed {
		return nil
	}
	do := find(v.check.Steps, "compare").Do
	switch {
	case !strings.Contains(do, "fromEntities: [remote-node]") || admitsNodes.MatchString(do):
		return errors.New("the advice does not admit the probes")
	case strings.Contains(do, "can admit every client") == v.Local:
		return errors.New("the advice must warn of other clients with Cluster, and only then")
	}
	return nil
}
