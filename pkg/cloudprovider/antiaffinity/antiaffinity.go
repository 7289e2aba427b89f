// Package antiaffinity moves a standby replica of the controller off a node that it shares with
// another replica. The scheduler only prefers to spread replicas, and never revisits its choice. A
// replica evicts only its own pod.
//
// The decision depends on the replicas' pods and the Nodes. Read assess.go first.
package antiaffinity

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ControllerName is the name for --controllers. Changing it is an API change.
const ControllerName = "replica-spread-controller"

const (
	replicaLabel = config.LabelName + "=" + config.ControllerName

	checkInterval  = 10 * time.Second
	requestTimeout = 10 * time.Second
)

// Options configures a Spreader. All fields are required.
type Options struct {
	Client         kubernetes.Interface // must be able to write without holding the Lease
	Namespace, Pod string               // this process's own pod
	Nodes          func() []*v1.Node    // returns nil until the Nodes are known
	Log            *slog.Logger
}

// A Spreader evicts the pod of this process when that spreads the replicas.
type Spreader struct {
	o       Options
	leading atomic.Bool
}

// New returns a Spreader. Call Run to start it.
func New(o Options) *Spreader { return &Spreader{o: o} }

// Lead records that this process has become the leader. A leader never evicts itself, because that
// would briefly stop allocation.
func (s *Spreader) Lead() { s.leading.Store(true) }

// Run periodically checks whether this replica should evict itself, until it becomes the leader or
// ctx is cancelled.
func (s *Spreader) Run(ctx context.Context) {
	var h history
	logged := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(checkInterval):
		}
		if s.leading.Load() {
			return
		}
		switch err := s.check(ctx, &h); {
		case err == nil:
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			s.o.Log.Warn("cannot spread the replicas over nodes, will retry", "err", err)
		}
	}
}

// check updates h and evicts this replica's pod if it has shared its node with another replica for
// long enough while a free node was available.
func (s *Spreader) check(ctx context.Context, h *history) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	pods := s.o.Client.CoreV1().Pods(s.o.Namespace)
	list, err := pods.List(ctx, metav1.ListOptions{LabelSelector: replicaLabel, ResourceVersion: "0"})
	if err != nil {
		return fmt.Errorf("list the replicas: %w", err)
	}
	i := slices.IndexFunc(list.Items, func(p v1.Pod) bool { return p.Name == s.o.Pod })
	nodes := s.o.Nodes()
	if i < 0 || len(nodes) == 0 {
		return nil
	}
	self := &list.Items[i]
	due := h.step(time.Now(), assess(self, list.Items, nodes))
	if !due || s.leading.Load() {
		return nil
	}
	err = pods.EvictV1(ctx, &policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Namespace: self.Namespace, Name: self.Name},
		DeleteOptions: metav1.NewPreconditionDeleteOptions(string(self.UID)),
	})
	if err != nil {
		return fmt.Errorf("evict pod %s: %w", self.Name, err)
	}
	s.o.Log.Info("evicted this standby: another replica runs on its node, and another node has room", "node", self.Spec.NodeName)
	return nil
}
