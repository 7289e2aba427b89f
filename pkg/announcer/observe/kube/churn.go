package kube

import (
	"reflect"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// This file decides how soon a changed EndpointSlice triggers a reconcile pass. A pass takes time
// in proportion to the size of the cluster, and in a large cluster some pod is always changing. So
// changes that can move no IP share a pass.
//
// Only the trigger is delayed, and any earlier pass sees the current endpoints. No connection
// depends on that trigger: kube-proxy chooses the pod, and the nftables rules name only the pods
// with egress, which never wait, and the pods of dead nodes, which are polled through Backends.
//
// The loop schedules the shared pass. With the policy Local, only an election shows whether a change
// can wait, so the loop also decides that, from PodChanges.

// smallCluster is the number of Services and Nodes together up to which no change waits.
const smallCluster = 100

// onlyUnusedPodsDiffer reports whether two versions of an EndpointSlice differ only in pods whose
// IPs do not affect a snapshot. The same nodes still have endpoints, so the change needs no
// reconcile pass.
func (w *Watcher) onlyUnusedPodsDiffer(before, after slice) bool {
	if w.podIPsMatter(before) || w.podIPsMatter(after) {
		return false
	}
	before.endpoints, after.endpoints = nil, nil
	return reflect.DeepEqual(before, after)
}

// podIPsMatter reports whether the slice's Service requests egress SNAT, or one of its pods uses
// the host network.
func (w *Watcher) podIPsMatter(s slice) bool {
	return w.services.rows[s.service].egress != noEgress || slices.ContainsFunc(s.endpoints, w.onHostNetwork)
}

// scheduleUpdate reports whether an update of an EndpointSlice needs a pass at once. If not, it calls
// Options.NotifyPods. The caller must hold w.mu.
func (w *Watcher) scheduleUpdate(before, after slice) (urgent bool) {
	small := len(w.services.rows)+len(w.nodes.rows) <= smallCluster
	switch {
	case w.o.NotifyPods == nil, small, w.forwardingInDoubt, before.service != after.service, after.service == apiService:
		return true
	case w.servesAnyNode(before) && w.servesAnyNode(after):
		// No election depends on this change, so PodChanges need not report it.
	case w.services.rows[after.service].Local && len(w.views.podsChanged) < maxIncrementalChanges:
		w.views.podsChanged[after.service] = true
		w.hasNewPodChanges = true
	default:
		return true
	}
	w.o.NotifyPods()
	return false
}

// PodChanges returns the current state of the Services with the policy Local whose pods have changed
// since the last snapshot, in no particular order. It returns nil if none has changed since the last call.
func (w *Watcher) PodChanges() []plan.Service {
	c, _, _ := w.activeConfig.current()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.hasNewPodChanges {
		return nil
	}
	w.hasNewPodChanges = false
	var changed []plan.Service
	for key := range w.views.podsChanged {
		if s, ok := w.service(key, c); ok { // otherwise a pass has been triggered
			changed = append(changed, s)
		}
	}
	return changed
}

// servesAnyNode reports whether the slice has a ready pod, and its Service is announced in the same
// way wherever its pods run.
func (w *Watcher) servesAnyNode(s slice) bool {
	svc := w.services.rows[s.service]
	followsPods := svc.Local || svc.StayWithPod || w.podIPsMatter(s)
	return !followsPods && len(s.ready) > 0
}

// NoteMembers takes the members of the last reconcile pass. No change of endpoints waits while a
// member seems to have stopped forwarding, because the pods' nodes then determine which probes
// count as evidence against it.
func (w *Watcher) NoteMembers(members []plan.Member) {
	inDoubt := slices.ContainsFunc(members, reportsForwardingFault)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forwardingInDoubt = inDoubt
}

// reportsForwardingFault reports whether m gossips that it or another node has stopped forwarding.
// plan.ReportUnanswered does not count. A NetworkPolicy can make that report permanent, and it
// moves no IP until a peer has confirmed it.
func reportsForwardingFault(m plan.Member) bool {
	for i := range m.Links {
		for _, r := range m.Links[i].Forwarding {
			if r.Kind == plan.ReportSuspected || r.Kind == plan.ReportAccused {
				return true
			}
		}
	}
	return m.Unfit == plan.NotForwarding
}
