package antiaffinity

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

// A scene has two replicas on n1, and an empty n2.
type scene struct {
	self, other *v1.Pod
	n2          *v1.Node
	n2Joins     time.Duration
	leads       bool
}

func newReplica(name string) *v1.Pod {
	return &v1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "lb", Name: name, UID: types.UID(name), CreationTimestamp: metav1.Now(),
			Labels:          map[string]string{"app.kubernetes.io/name": "ccm-baremetal"},
			OwnerReferences: []metav1.OwnerReference{{UID: "set", Controller: new(true)}},
		},
		Spec:   v1.PodSpec{NodeName: "n1", Tolerations: []v1.Toleration{{Key: "tolerated", Operator: v1.TolerationOpExists}}},
		Status: v1.PodStatus{Conditions: []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}},
	}
}

func newNode(name string) *v1.Node {
	return &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: v1.NodeStatus{
		Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
	}}
}

// play runs the Spreader and returns the time until the replica evicts itself, or zero if it stays
// for two hours.
func (s scene) play(t *testing.T) time.Duration {
	api, begin, evicted := fake.NewSimpleClientset(s.self, s.other), time.Now(), make(chan time.Duration, 1)
	var once sync.Once
	api.PrependReactor("create", "pods", func(a clienttesting.Action) (bool, runtime.Object, error) {
		if e := a.(clienttesting.CreateAction).GetObject().(*policyv1.Eviction); e.Name != "self" || *e.DeleteOptions.Preconditions.UID != "self" {
			t.Errorf("evicts %v", e)
		}
		once.Do(func() { evicted <- time.Since(begin) })
		return true, nil, nil
	})
	spreader := New(Options{Client: api, Namespace: "lb", Pod: "self", Log: slog.New(slog.DiscardHandler), Nodes: func() []*v1.Node {
		if time.Since(begin) < s.n2Joins {
			return []*v1.Node{newNode("n1")}
		}
		return []*v1.Node{newNode("n1"), s.n2}
	}})
	if s.leads {
		spreader.Lead()
	}
	go spreader.Run(t.Context())
	select {
	case at := <-evicted:
		return at
	case <-time.After(2 * time.Hour):
		return 0
	}
}

func TestStandbyLeavesASharedNode(t *testing.T) {
	const never, soon = 0, 30 * time.Second
	older := func(s *scene, by time.Duration) { s.other.CreationTimestamp.Time = time.Now().Add(-by) }
	taint := func(s *scene, key string) {
		s.n2.Spec.Taints = []v1.Taint{{Key: key, Effect: v1.TaintEffectNoSchedule}}
	}
	for name, c := range map[string]struct {
		edit func(*scene)
		want time.Duration
	}{
		"another node has room":   {func(*scene) {}, soon},
		"its taint is tolerated":  {func(s *scene) { taint(s, "tolerated") }, soon},
		"it joins later":          {func(s *scene) { older(s, 24*time.Hour); s.n2Joins = time.Minute }, 80 * time.Second},
		"an earlier move failed":  {func(s *scene) { older(s, 5*time.Minute) }, 310 * time.Second},
		"many moves failed":       {func(s *scene) { older(s, 24*time.Hour) }, time.Hour + 10*time.Second},
		"it leads":                {func(s *scene) { s.leads = true }, never},
		"they are apart":          {func(s *scene) { s.other.Spec.NodeName = "n3" }, never},
		"the other has failed":    {func(s *scene) { s.other.Status.Phase = v1.PodFailed }, never},
		"the other is not ready":  {func(s *scene) { s.other.Status.Conditions = nil }, never},
		"the other is leaving":    {func(s *scene) { s.other.DeletionTimestamp = new(metav1.Now()) }, never},
		"a rollout is under way":  {func(s *scene) { s.other.OwnerReferences[0].UID = "former" }, never},
		"nothing would replace":   {func(s *scene) { s.self.OwnerReferences, s.other.OwnerReferences = nil, nil }, never},
		"the node is cordoned":    {func(s *scene) { s.n2.Spec.Unschedulable = true }, never},
		"the node is not Ready":   {func(s *scene) { s.n2.Status.Conditions = nil }, never},
		"the node is tainted":     {func(s *scene) { taint(s, "gpu") }, never},
		"the node is not allowed": {func(s *scene) { s.self.Spec.NodeSelector = map[string]string{"rack": "a"} }, never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := scene{self: newReplica("self"), other: newReplica("other"), n2: newNode("n2")}
				c.edit(&s)
				if got := s.play(t); got != c.want {
					t.Errorf("evicted after %s, want %s", got, c.want)
				}
			})
		})
	}
}
