package antiaffinity

import (
	"slices"
	"time"

	"github.com/go-logr/logr"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	schedulingcorev1 "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

const (
	// minEvictionDelay is how long a replica must be movable before it evicts itself. It is longer
	// than a change of leader takes.
	minEvictionDelay = 20 * time.Second

	maxEvictionDelay = time.Hour
)

// A state describes a replica's placement relative to the other replicas.
type state int

const (
	alone     state = iota // no other replica runs on its node
	unsettled              // a rollout or a drain is under way, or a replica is not ready
	stuck                  // it shares its node, and no other node can run it
	movable                // it shares its node, and another node can run it
)

// An assessment is the state of a replica, and how much younger it is than the oldest replica on
// its node.
type assessment struct {
	state     state
	youngerBy time.Duration
}

// assess determines whether self shares its node with another replica, and whether it could move to
// a free node.
func assess(self *v1.Pod, replicas []v1.Pod, nodes []*v1.Node) assessment {
	a := assessment{state: alone}
	occupied := map[string]bool{} // the nodes that run a replica
	steady := true                // all replicas are ready, and no rollout is under way
	for i := range replicas {
		p := &replicas[i]
		if p.Status.Phase == v1.PodFailed || p.Status.Phase == v1.PodSucceeded {
			continue
		}
		occupied[p.Spec.NodeName] = true
		steady = steady && p.DeletionTimestamp == nil && podReady(p) && sameOwner(p, self)
		if p.Name != self.Name && p.Spec.NodeName == self.Spec.NodeName {
			a.state = stuck
			a.youngerBy = max(a.youngerBy, self.CreationTimestamp.Sub(p.CreationTimestamp.Time))
		}
	}
	switch {
	case a.state == alone:
	case !slices.ContainsFunc(nodes, func(n *v1.Node) bool { return !occupied[n.Name] && canSchedule(n, self) }):
	case steady:
		a.state = movable
	default:
		a.state = unsettled
	}
	return a
}

// sameOwner reports whether a and b have the same controller. It returns false for a pod without a
// controller, which would not be replaced after an eviction.
func sameOwner(a, b *v1.Pod) bool {
	x, y := metav1.GetControllerOfNoCopy(a), metav1.GetControllerOfNoCopy(b)
	return x != nil && y != nil && x.UID == y.UID
}

func podReady(p *v1.Pod) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c v1.PodCondition) bool { return c.Type == v1.PodReady && c.Status == v1.ConditionTrue })
}

// canSchedule reports whether the scheduler could place p on n, ignoring resources and inter-pod
// affinity.
func canSchedule(n *v1.Node, p *v1.Pod) bool {
	ready := slices.ContainsFunc(n.Status.Conditions, func(c v1.NodeCondition) bool { return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue })
	_, tainted := schedulingcorev1.FindMatchingUntoleratedTaint(logr.Discard(), n.Spec.Taints, p.Spec.Tolerations, nil, true)
	selected, err := nodeaffinity.GetRequiredNodeAffinity(p).Match(n)
	return ready && !n.Spec.Unschedulable && !tainted && selected && err == nil
}

// A history summarizes a replica's assessments since it started.
type history struct {
	movableSince time.Time // zero if the replica is not movable
	wasStuck     bool
}

// step records an assessment and reports whether the replica should evict itself now.
//
// The scheduler may put the replacement pod on the same node, for a reason that canSchedule
// ignores. So a replica that was never stuck waits for as long as its age differs from the other
// replica's, which doubles the wait with each attempt.
func (h *history) step(now time.Time, a assessment) bool {
	h.wasStuck = h.wasStuck || a.state == stuck
	if a.state != movable {
		h.movableSince = time.Time{}
		return false
	}
	if h.movableSince.IsZero() {
		h.movableSince = now
	}
	wait := minEvictionDelay
	if !h.wasStuck {
		wait = min(max(a.youngerBy, minEvictionDelay), maxEvictionDelay)
	}
	return now.Sub(h.movableSince) >= wait
}
