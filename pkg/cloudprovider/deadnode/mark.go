package deadnode

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// errPodChanged means that a precondition failed. Usually the other replica was faster.
var errPodChanged = errors.New("the pod has changed since it was read")

// mark sets Ready to False on each pod of a dead node for which decide.ForPod allows it. down is
// the set of nodes that seem dead. An error for one pod does not stop the others.
func (m *Marker) mark(ctx context.Context, node string, pods []*pod, down map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestsTimeout)
	defer cancel()
	var chosen []*v1.Pod
	var spared []string
	for _, p := range pods {
		switch action, service := decide.ForPod(p.Pod, down); action {
		case decide.Mark:
			chosen = append(chosen, p.object)
		case decide.NotServed:
		default:
			spared = append(spared, fmt.Sprintf("%s (%s)", nameOf(p.object), strings.TrimSpace(string(action)+" "+service)))
		}
	}
	errs := make([]error, len(chosen))
	var writes errgroup.Group
	writes.SetLimit(workers)
	for i, p := range chosen {
		writes.Go(func() error { errs[i] = m.markPod(ctx, p); return nil })
	}
	_ = writes.Wait() // errs has the errors
	var marked []string
	var failure, conflict error
	for i, err := range errs {
		switch {
		case err == nil:
			marked = append(marked, nameOf(chosen[i]))
		case apierrors.IsConflict(err), apierrors.IsNotFound(err):
			conflict = errPodChanged
		default:
			failure = fmt.Errorf("mark pod %s: %w", nameOf(chosen[i]), err)
		}
	}
	m.logMarks(node, marked, spared, cmp.Or(failure, conflict) == nil)
	return cmp.Or(failure, conflict)
}

// markPod sets p's Ready condition to False. The patch is conditional on p's UID and
// resourceVersion, so it is safe without leadership.
func (m *Marker) markPod(ctx context.Context, p *v1.Pod) error {
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": p.UID, "resourceVersion": p.ResourceVersion},
		"status": map[string]any{"conditions": []map[string]any{{
			"type": v1.PodReady, "status": v1.ConditionFalse, "reason": config.DeadPodReason, "lastTransitionTime": metav1.Now(),
			"message": "ccm-baremetal found that Kubernetes does not answer on node " + p.Spec.NodeName,
		}}},
	})
	if err != nil {
		return err
	}
	_, err = m.o.Client.CoreV1().Pods(p.Namespace).Patch(ctx, p.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// logMarks logs and counts the pods that one attempt marked not ready, and emits an event on the
// Node. spared lists the pods left ready. An attempt that marked nothing emits no event, and is
// logged only if last is set, meaning that no retry follows.
func (m *Marker) logMarks(node string, marked, spared []string, last bool) {
	if len(marked) == 0 && !last {
		return
	}
	m.o.Log.Info("node is dead", "node", node, "marked not ready", marked, "left ready", spared)
	nodes := m.o.Nodes()
	i := slices.IndexFunc(nodes, func(n *v1.Node) bool { return n.Name == node })
	m.counts.addMarked(len(marked))
	if len(marked) == 0 || i < 0 {
		return
	}
	message := "Kubernetes does not answer on this node. Pods marked not ready: " + output.ShortList(marked) + "."
	if len(spared) > 0 {
		message += " Left ready: " + output.ShortList(spared) + "."
	}
	m.o.Events.Event(nodes[i], v1.EventTypeWarning, config.ReasonNodeDead, sanitize.Event(message))
}

func nameOf(p *v1.Pod) string { return p.Namespace + "/" + p.Name }
