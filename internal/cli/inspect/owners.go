package inspect

import (
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ownerMove is an IP that would move to another node.
type ownerMove struct {
	Address  string     `json:"address"`
	Services []string   `json:"services"`
	From     string     `json:"from"`
	To       string     `json:"to"`
	Cause    plan.Cause `json:"cause"`
}

// ownerMoves returns the IPs that a different node would announce if c replaced the active
// configuration.
func (ic impactChecker) ownerMoves(c config.Config) []ownerMove {
	moves := []ownerMove{}
	if ic.activeConfig == nil {
		return moves
	}
	before, after := ic.election, ic.election
	before.Config, after.Config = *ic.activeConfig, c
	for _, change := range plan.Changes(plan.Outcome{Snapshot: before, Verdicts: plan.Decide(before)}, plan.Outcome{Snapshot: after, Verdicts: plan.Decide(after)}) {
		if change.From != "" && change.To != "" && change.From != change.To {
			moves = append(moves, ownerMove{change.Address.String(), change.Services, change.From, change.To, change.Why})
		}
	}
	return moves
}

// electionInput builds the input for electing the owners of IPs from API objects alone, and leaves its
// Config unset. It assumes that each Ready Node has a healthy announcer and a suitable interface.
func electionInput(ctx context.Context, client kubeclient.Client, survey balancer.Snapshot) (s plan.Snapshot) {
	for _, n := range survey.Nodes {
		node := kubenode.Convert(n)
		s.Nodes = append(s.Nodes, node)
		if node.Ready {
			s.Members = append(s.Members, plan.Member{Name: n.Name, Rules: election.Rules, Draining: node.Drain})
		}
	}
	pods := readyNodes(ctx, client)
	for _, svc := range survey.Services {
		if announced := meta.FindStatusCondition(svc.Status.Conditions, config.ConditionAnnounced); announced != nil {
			s.Services = append(s.Services, electionService(svc, announced.Message, pods[svc.Namespace+"/"+svc.Name]))
		}
	}
	return s
}

// electionService converts svc to election input. announced is the message of its Announced
// condition, and pods lists the nodes with ready endpoints. Each IP's current owner is taken to be
// its home (assigned node), and to have a ready endpoint.
func electionService(svc *v1.Service, announced string, pods []string) plan.Service {
	out := plan.Service{
		Namespace: svc.Namespace, Name: svc.Name, Created: svc.CreationTimestamp.Time, Labels: svc.Labels, Allocated: true,
		Local: svc.Spec.ExternalTrafficPolicy == v1.ServiceExternalTrafficPolicyLocal,
	}
	for address, report := range condition.OwnersIn(announced) {
		out.Addresses, out.Homes = append(out.Addresses, address), append(out.Homes, config.Home{Address: address, Node: report.Owner})
		pods = append(pods, report.Owner)
	}
	out.Endpoints.Ready = slices.Compact(slices.Sorted(slices.Values(pods)))
	return out
}

// readyNodes returns the nodes with ready endpoints for each Service, by NAMESPACE/NAME. It returns
// nil if EndpointSlices cannot be listed.
func readyNodes(ctx context.Context, client kubeclient.Client) map[string][]string {
	all, err := client.DiscoveryV1().EndpointSlices("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	nodes := map[string][]string{}
	for _, slice := range all.Items {
		key := slice.Namespace + "/" + slice.Labels[discovery.LabelServiceName]
		for _, e := range slice.Endpoints {
			if e.NodeName != nil && (e.Conditions.Ready == nil || *e.Conditions.Ready) {
				nodes[key] = append(nodes[key], *e.NodeName)
			}
		}
	}
	return nodes
}
