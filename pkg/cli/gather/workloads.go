package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// clusterWorkloads returns the workloads of the namespaces in which a Service lacks pods, from
// lists of the whole cluster. It returns an empty map if these lists fail, or if there are so few
// namespaces that their own lists are cheaper.
func (rd reading) clusterWorkloads(ctx context.Context) map[string][]model.Workload {
	wanted := map[string][]model.Workload{}
	for i := range rd.m.Services.Value {
		if svc := &rd.m.Services.Value[i]; model.LacksPods(svc) {
			wanted[svc.Namespace] = nil
		}
	}
	if len(wanted) <= maxConcurrentReads {
		return map[string][]model.Workload{}
	}
	all, err := rd.workloads(ctx, metav1.NamespaceAll)
	if err != nil {
		return map[string][]model.Workload{} // backends tries each namespace, and records the errors
	}
	for namespace := range wanted {
		wanted[namespace] = all[namespace]
	}
	return wanted
}

// workloads lists the Deployments, StatefulSets and DaemonSets, and the ReplicaSets that no
// Deployment owns, which other rollout controllers use. It returns them by namespace. With
// NamespaceAll, it also omits the ReplicaSets that a deleted Deployment has left behind.
func (rd reading) workloads(ctx context.Context, namespace string) (map[string][]model.Workload, error) {
	apps, all := rd.client.AppsV1(), metav1.ListOptions{}
	ofOtherControllers := all
	if namespace == metav1.NamespaceAll {
		// Each Deployment keeps ten old ReplicaSets, which would make this list by far the largest.
		ofOtherControllers.LabelSelector = "!" + appsv1.DefaultDeploymentUniqueLabelKey
	}
	var (
		deployments  *appsv1.DeploymentList
		statefulSets *appsv1.StatefulSetList
		daemonSets   *appsv1.DaemonSetList
		replicaSets  *appsv1.ReplicaSetList
		errs         [4]error
	)
	cluster.Parallel(
		func() { deployments, errs[0] = apps.Deployments(namespace).List(ctx, all) },
		func() { statefulSets, errs[1] = apps.StatefulSets(namespace).List(ctx, all) },
		func() { daemonSets, errs[2] = apps.DaemonSets(namespace).List(ctx, all) },
		func() { replicaSets, errs[3] = apps.ReplicaSets(namespace).List(ctx, ofOtherControllers) },
	)
	for i, kind := range []string{"Deployments", "StatefulSets", "DaemonSets", "ReplicaSets"} {
		if errs[i] != nil {
			return nil, listError(ctx, kind, errs[i])
		}
	}

	out := map[string][]model.Workload{}
	add := func(kind string, o metav1.ObjectMeta, template v1.PodTemplateSpec, replicas *int32) {
		w := model.Workload{Name: kind + "/" + o.Name, Labels: template.Labels, Wanted: int(*cmp.Or(replicas, new(int32(1))))}
		out[o.Namespace] = append(out[o.Namespace], w)
	}
	for _, w := range deployments.Items {
		add("deployment", w.ObjectMeta, w.Spec.Template, w.Spec.Replicas)
	}
	for _, w := range statefulSets.Items {
		add("statefulset", w.ObjectMeta, w.Spec.Template, w.Spec.Replicas)
	}
	for _, w := range daemonSets.Items {
		add("daemonset", w.ObjectMeta, w.Spec.Template, &w.Status.DesiredNumberScheduled)
	}
	for _, w := range replicaSets.Items {
		if owner := metav1.GetControllerOf(&w); owner == nil || owner.Kind != "Deployment" {
			add("replicaset", w.ObjectMeta, w.Spec.Template, w.Spec.Replicas)
		}
	}
	return out, nil
}

// listError describes for the user a list of kind that has failed under ctx.
func listError(ctx context.Context, kind string, err error) error {
	if errors.Is(err, context.Canceled) { // as by the timeout of backends
		err = cmp.Or(context.Cause(ctx), err)
	}
	// The client's rate limiter fails early, with an untyped error, if a request would miss its deadline.
	if errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "would exceed context deadline") {
		return fmt.Errorf("list %s: timed out", kind)
	}
	return fmt.Errorf("list %s: %w", kind, err)
}
