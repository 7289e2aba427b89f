package diagnose

import (
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// initializationTime is how long a new Node may wait for its cloud provider without a warning.
const initializationTime = 30 * time.Second

// uninitialized warns about Nodes that still have the cloud provider's uninitialized taint after
// initializationTime, and quotes the controller's reason. A Normal event means that the controller
// waits for another provider on purpose, which extends that time.
func uninitialized(obs observed.State) []finding.Finding {
	nodes := finding.NodesByText{}
	do := "fix the cause; the controller keeps trying"
	for _, n := range obs.Nodes.Value {
		age := obs.Now.Sub(n.CreationTimestamp.Time)
		if !model.IsUninitialized(n) || age < initializationTime {
			continue
		}
		e, explained := observed.LastEvent(obs.NotInitialized, func(about v1.ObjectReference) bool { return about.UID == n.UID && about.Name == n.Name })
		switch {
		case e.Type == v1.EventTypeNormal && age < decide.ProviderIDTimeout+initializationTime:
			continue
		case explained:
			nodes.Add(e.Message, n.Name)
		case obs.TurnsOff("cloud-node-controller"):
			nodes.Add("our controller is installed for load balancers only", n.Name)
			do = "check the cloud controller that is to initialize Nodes, or let ours do that: docs/nodes.md"
		default:
			nodes.Add("no event of the last hour gives the reason", n.Name)
			do = advice.ControllerLog(obs) + " shows why"
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning("initialization", finding.Lines(nodes.Sentences("%s: not initialized by a cloud provider, so ordinary pods do not run there: %s")), do)}
}

// providerIDs warns about Nodes that have our default providerID among another cloud's Nodes,
// unless the configuration claims them.
func providerIDs(obs observed.State) []finding.Finding {
	if obs.Accepted.Why != "" || obs.Accepted.Value.ConfigMap == nil {
		return nil // the inventory is unknown
	}
	var ids, controlPlane, workers []string
	for _, n := range obs.Nodes.Value {
		ids = append(ids, n.Spec.ProviderID)
		switch {
		case n.Spec.ProviderID != decide.OwnProviderID(n.Name), decide.Claimed(obs.Accepted.Value.Config.Nodes, n.Name, n.Labels):
		case inControlPlane(n):
			controlPlane = append(controlPlane, n.Name)
		default:
			workers = append(workers, n.Name)
		}
	}
	scheme, unclaimed := decide.OtherCloud(ids), slices.Concat(controlPlane, workers)
	if scheme == "" || len(unclaimed) == 0 {
		return nil
	}
	do := "if that is intended, list each Node in nodes.inventory\n" +
		"otherwise set the Helm value nodes.initialize=false; a providerID cannot be changed, so each Node must then register again"
	if len(controlPlane) > 0 {
		do += "\ncontrol plane (" + finding.List(controlPlane) + "): do not just delete the Node, which would lose its role, or its etcd member; " +
			"one machine at a time must leave the cluster and join it again, as your distribution describes; if there is only one, add another first"
	}
	if len(workers) > 0 {
		do += "\nworkers (" + finding.List(workers) + "): one at a time, save its labels and taints, drain and delete the Node, restart its kubelet, and restore the labels and taints"
	}
	return []finding.Finding{finding.Warning("provider-ids",
		finding.List(unclaimed)+": the providerID is baremetal://NODE among "+scheme+" Nodes, whose cloud controller may ignore or delete such a Node", do)}
}

// inControlPlane reports whether n has a role of the control plane. k3s and RKE2 can run etcd on
// Nodes of its own, and older clusters have the role master.
func inControlPlane(n v1.Node) bool {
	return slices.ContainsFunc([]string{"control-plane", "master", "etcd"}, func(role string) bool {
		_, found := n.Labels["node-role.kubernetes.io/"+role]
		return found
	})
}

// metal3 shows what the controller has reported about its source of BareMetalHosts. It returns
// no check where Metal3 is not configured. A broken source is a warning, because Services do
// not depend on it.
func metal3(obs observed.State) []finding.Finding {
	const name = "metal3"
	state := decide.SourceState(obs.Accepted.Value.Annotation(decide.AnnotationSource))
	switch l := observed.LeaderOf(obs.Cluster); {
	case obs.Accepted.Value.Config.Nodes.Source != config.SourceMetal3:
		return nil
	case !l.Leads() || slices.Contains(obs.Problems.Unreachable, l.Node(obs.Cluster)):
		return []finding.Finding{finding.Inconclusive(name, "no leading controller reports on the BareMetalHosts", "")}
	case state == "":
		return []finding.Finding{finding.Inconclusive(name, "the controller has not reported on the BareMetalHosts", "wait a minute; it reports only if it runs the controllers for Nodes")}
	}
	seen, do := state.Explain()
	if do != "" {
		return []finding.Finding{finding.Warning(name, seen, do)}
	}
	return []finding.Finding{finding.Pass(name, seen)}
}
