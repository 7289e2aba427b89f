package observed

import (
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Unapplied describes the changes that the announcer of s applies only after a restart.
func Unapplied(s debugapi.Summary) string {
	return "the announcer on " + s.Node + " has not applied " + strings.Join(s.NeedsRestart, ", ")
}

// RestartAdvice returns the advice for applying the changes that need a restart of the announcers.
// It ends with the command.
func RestartAdvice(c *model.Cluster) string {
	if !rolloutWouldStall(c) {
		return shell.Command("kubectl -n %s rollout restart daemonset announcer", c.Namespace)
	}
	// Without --wait=false, kubectl would wait for the pods of unreachable nodes.
	return "a rollout would stall, so restart all announcers at once. That can interrupt all Service IPs for about 10 s. " +
		"First check the conditions in docs/membership.md#change-the-gossip-port-or-network, and then run: " +
		shell.Command("kubectl -n %s delete pods -l app.kubernetes.io/name=announcer --wait=false", c.Namespace)
}

// gossipMoves reports whether a restart would change the port or the address on which the announcer
// of s gossips.
func gossipMoves(s debugapi.Summary) bool {
	return s.Awaits(debugapi.GossipPortChange) || s.Awaits(debugapi.GossipAddressChange)
}

// rolloutWouldStall reports whether the gossip's port, IP family or network changes for all nodes.
// The first pod of a rollout then meets no other announcer, and never becomes Ready.
func rolloutWouldStall(c *model.Cluster) bool {
	announcers, portChanges, addressChanges := 0, false, false
	for _, s := range c.Reports.Summaries {
		if s.Waiting != "" {
			continue
		}
		if !gossipMoves(s) && hasJoined(c, s) {
			return false // a new pod can meet this announcer
		}
		announcers++
		portChanges = portChanges || s.Awaits(debugapi.GossipPortChange)
		addressChanges = addressChanges || s.Awaits(debugapi.GossipAddressChange)
	}
	// All nodes share the port, but one announcer's new address proves nothing about the others.
	return (portChanges && len(c.Reports.Plan.World.Nodes) > 1) || (addressChanges && announcers > 1)
}

// hasJoined reports whether the announcer of s receives gossip from another, or has been Ready
// without that. It is false for the new pod at which a rollout has stalled.
func hasJoined(c *model.Cluster, s debugapi.Summary) bool {
	for _, n := range c.Reports.Plan.World.Nodes {
		if n.Name != s.Node && s.Hears.Has(n.Name) {
			return true
		}
	}
	return slices.ContainsFunc(c.PodsOf(config.AnnouncerName), func(p *v1.Pod) bool { return p.Spec.NodeName == s.Node && IsReady(p) })
}

// explainMovedGossip updates the text and advice of the partition t if some announcer still gossips
// on a former port or address. No change of a firewall would end that partition.
func explainMovedGossip(t *reports.Problem, c *model.Cluster) {
	for _, node := range slices.Sorted(maps.Keys(c.Reports.Summaries)) {
		if s := c.Reports.Summaries[node]; gossipMoves(s) {
			t.Text += "; " + Unapplied(s)
			t.Do = RestartAdvice(c)
			return
		}
	}
}
