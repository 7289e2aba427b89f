package instances

import (
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// InstanceExists reports whether node's machine exists. On false without an error, the framework
// deletes the NotReady Node at once. So that result requires nodes.deleteGone, persistent evidence
// and a fresh list of the BareMetalHosts, for which the call blocks.
func (i *Instances) InstanceExists(ctx context.Context, node *v1.Node) (bool, error) {
	c, err := i.activeConfig()
	if err != nil {
		return false, err
	}
	answer := i.existence(c, node)
	i.counts.existence(answer.Verdict)
	if answer.Verdict == decide.Gone {
		return i.suspect(ctx, c.Nodes, node, answer)
	}
	return i.clear(node, answer)
}

// clear resets the suspicion that node's machine is gone, and returns the result for
// InstanceExists: true if the verdict is Exists, and an error if it is Unknown.
func (i *Instances) clear(node *v1.Node, answer decide.Answer) (exists bool, err error) {
	i.clearSuspicion(node)
	if answer.Verdict == decide.Exists {
		return true, nil
	}
	return false, fmt.Errorf("node %s: cannot tell whether its machine exists: %s: %s", node.Name, answer.Reason, answer.Message)
}

// existence determines from cached data whether node's machine exists. If the Node has no
// providerID, only nodes.inventory can declare the machine gone.
func (i *Instances) existence(c config.Config, node *v1.Node) decide.Answer {
	m, err := i.machineOf(c, node)
	switch {
	case m.entry != nil && m.entry.Decommissioned:
		return decide.Answer{Verdict: decide.Gone, Reason: decide.ReasonDecommissioned, Message: "the inventory marks the machine as decommissioned"}
	case err != nil:
		return decide.Answer{Verdict: decide.Unknown, Reason: decide.ReasonMalformed, Message: err.Error()}
	case m.foreign:
		return decide.Answer{Verdict: decide.Exists, Reason: decide.ReasonForeign, Message: m.providerID + " belongs to another provider"}
	case !m.hosted(c, node):
		return decide.Answer{Verdict: decide.Exists, Reason: decide.ReasonStatic, Message: "no source reports the machine as gone"}
	case m.hostErr != nil:
		return decide.Answer{Verdict: decide.Unknown, Reason: decide.ReasonUnavailable, Message: m.hostErr.Error()}
	}
	return decide.Existence(m.id, m.host, c.Nodes.Metal3.OnMissingHost)
}

// hosted reports whether Metal3 is configured and node's spec.providerID refers to a BareMetalHost.
func (m machine) hosted(c config.Config, node *v1.Node) bool {
	if c.Nodes.Source != config.SourceMetal3 || node.Spec.ProviderID == "" {
		return false
	}
	return m.id.Form != decide.FormOurs && m.id.Form != decide.FormForeign
}

// clearSuspicion forgets that the machine of a Node seemed to be gone.
func (i *Instances) clearSuspicion(node *v1.Node) {
	i.mu.Lock()
	defer i.mu.Unlock()
	m := i.stateOf(node)
	m.gone, m.deletionBlocked = decide.Suspicion{}, false
	delete(m.lastEvents, reasonPossibleDeletion)
	delete(m.lastEvents, reasonDeletionBlocked)
}

// suspect records that node's machine seems gone, and returns the result for InstanceExists. It
// returns false without an error only when all conditions for deleting the Node are met.
func (i *Instances) suspect(ctx context.Context, c config.Nodes, node *v1.Node, answer decide.Answer) (exists bool, err error) {
	now := time.Now()
	info, all := nodeInfoOf(node), i.allNodeInfo()
	i.mu.Lock()
	m := i.stateOf(node)
	m.gone = m.gone.Again(now, i.hosts.epoch())
	confirmed, _ := m.gone.Confirmed(info, now, c.GoneAfter, c.GoneSightings)
	allowed, why := false, ""
	if confirmed && c.DeleteGone {
		allowed, why = i.breaker.Allow(info, all, now)
		m.deletionBlocked = !allowed
	}
	i.mu.Unlock()

	i.emit(node, v1.EventTypeWarning, reasonPossibleDeletion, deletionMessage(c, answer))
	switch {
	case !confirmed || !c.DeleteGone:
		return true, nil
	case !allowed:
		i.emit(node, v1.EventTypeWarning, reasonDeletionBlocked, "the machine is gone, but the Node is kept: "+why)
		return false, fmt.Errorf("node %s: its machine is gone, but the Node is kept: %s", node.Name, why)
	}
	answer = i.confirmGone(ctx, c.Metal3, node, answer)
	if answer.Verdict != decide.Gone {
		return i.clear(node, answer)
	}
	i.log.Warn("deleting node: its machine is gone", "node", node.Name, "reason", string(answer.Reason), "evidence", answer.Message)
	return false, nil
}

// confirmGone rechecks the Gone verdict seen against a fresh list of BareMetalHosts, and returns
// the new verdict. An unnoticed outage may have left the cache stale. A verdict from
// nodes.inventory needs no recheck.
func (i *Instances) confirmGone(ctx context.Context, c config.Metal3, node *v1.Node, seen decide.Answer) decide.Answer {
	if seen.Reason == decide.ReasonDecommissioned {
		return seen
	}
	id, err := decide.ParseProviderID(node.Spec.ProviderID)
	if err != nil {
		return decide.Answer{Verdict: decide.Unknown, Reason: decide.ReasonMalformed, Message: err.Error()}
	}
	now, err := i.hosts.relist(ctx, c)
	if err != nil {
		return decide.Answer{Verdict: decide.Unknown, Reason: decide.ReasonUnavailable, Message: err.Error()}
	}
	return decide.Existence(id, now.named(id), c.OnMissingHost)
}

func deletionMessage(c config.Nodes, answer decide.Answer) string {
	message := fmt.Sprintf("the machine seems to be gone: %s: %s; ", answer.Reason, answer.Message)
	if !c.DeleteGone {
		return message + "the Node is kept, because nodes.deleteGone is false"
	}
	return message + fmt.Sprintf("the Node will be deleted if this lasts for %s and it stays NotReady", c.GoneAfter)
}

// InstanceShutdown reports whether node's BareMetalHost has been powered off for nodes.offAfter.
func (i *Instances) InstanceShutdown(_ context.Context, node *v1.Node) (bool, error) {
	c, err := i.activeConfig()
	if err != nil {
		return false, err
	}
	m, err := i.machineOf(c, node)
	switch {
	case err != nil:
		return false, fmt.Errorf("node %s: %w", node.Name, err)
	case m.foreign || !m.hosted(c, node):
		return false, nil
	case m.hostErr != nil:
		return false, fmt.Errorf("node %s: cannot tell whether its machine is off: %w", node.Name, m.hostErr)
	}
	off := false
	if m.host != nil && decide.Existence(m.id, m.host, c.Nodes.Metal3.OnMissingHost).Verdict == decide.Exists {
		off, _ = decide.Off(*m.host)
	}
	return i.offLongEnough(node, off, c.Nodes.OffAfter), nil
}

// offLongEnough records whether node's machine is off now, and reports whether it has been off
// continuously for the duration after.
func (i *Instances) offLongEnough(node *v1.Node, off bool, after time.Duration) bool {
	now := time.Now()
	i.mu.Lock()
	defer i.mu.Unlock()
	m := i.stateOf(node)
	if !off {
		m.off = decide.Suspicion{}
		return false
	}
	m.off = m.off.Again(now, i.hosts.epoch())
	return now.Sub(m.off.Since) >= after
}
