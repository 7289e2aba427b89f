package kube

import (
	"reflect"
	"slices"
	"time"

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
// With the policy Local, only an election shows whether a change can wait. The loop decides that, from
// PodChanges.

const (
	// churnInterval is the shortest time between two passes for changes that can wait, and so also
	// their longest delay. It equals kube-proxy's default minSyncPeriod.
	churnInterval = time.Second

	// smallCluster is the number of Services and Nodes together up to which no change waits.
	smallCluster = 100
)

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

// scheduleUpdate reports whether an update of an EndpointSlice needs a pass at once. If not, it arranges
// for a later pass, or leaves the decision to the loop. The caller must hold w.mu.
func (w *Watcher) scheduleUpdate(before, after slice) (urgent bool) {
	small := len(w.services.rows)+len(w.nodes.rows) <= smallCluster
	switch {
	case small, w.forwardingInDoubt, before.service != after.service, after.service == apiService:
		return true
	case w.servesAnyNode(before) && w.servesAnyNode(after):
		w.notifySoon()
		return false
	case w.services.rows[after.service].Local:
		return !w.notifyPods(after.service)
	}
	return true
}

// notifyPods adds a Service to PodChanges, and calls Options.NotifyPods. It returns false if that is
// unset, or too many Services have changed for a partial election to be cheap.
func (w *Watcher) notifyPods(service string) bool {
	if w.o.NotifyPods == nil || len(w.views.podsChanged) == maxIncrementalChanges {
		return false
	}
	w.views.podsChanged[service] = true
	w.o.NotifyPods()
	return true
}

// PodChanges returns the current state of the Services with the policy Local whose pods have changed
// since the last snapshot, in no particular order.
func (w *Watcher) PodChanges() []plan.Service {
	c, _, _ := w.activeConfig.current()
	w.mu.Lock()
	defer w.mu.Unlock()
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

// notifySoon triggers a reconcile pass at once, or churnInterval after the last pass that it has
// triggered. The caller must hold w.mu.
func (w *Watcher) notifySoon() {
	now := time.Now()
	if now.Before(w.churnPassAt) {
		return // the scheduled pass will see this change too
	}
	delay := max(churnInterval-now.Sub(w.churnPassAt), 0)
	w.churnPassAt = now.Add(delay)
	time.AfterFunc(delay, w.o.Notify)
}
