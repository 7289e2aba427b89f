package gather

import (
	"context"
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/controlplane/report"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// object returns one that was got by its name, nil if there is none.
func object[T any](got *T, err error, kind, namespace, name string) model.Known[*T] {
	switch {
	case apierrors.IsNotFound(err):
		return model.Known[*T]{}
	case err != nil:
		return model.Known[*T]{Why: fmt.Sprintf("get %s %s/%s: %v", kind, namespace, name, err)}
	}
	return model.Known[*T]{Value: got}
}

// programs reads the objects that run our two programs.
func (x reading) programs(ctx context.Context) {
	cluster.Parallel(
		func() {
			got, err := x.client.AppsV1().Deployments(x.namespace).Get(ctx, config.ControllerName, metav1.GetOptions{})
			x.m.Deployment = object(got, err, "deployment", x.namespace, config.ControllerName)
		},
		func() { x.lease(ctx) },
		func() {
			got, err := x.client.AppsV1().DaemonSets(x.namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
			x.m.DaemonSet = object(got, err, "daemonset", x.namespace, config.AnnouncerName)
			if apierrors.IsNotFound(err) {
				x.m.InstalledIn = model.KnownIf(inspect.OtherInstallations(ctx, x.client, x.namespace))
			}
		},
		func() { x.m.OwnPods = model.KnownIf(x.lists.Pods()) },
	)
	if x.m.DaemonSet.Value != nil && x.m.OwnPods.Why == "" && len(x.m.PodsOf(config.AnnouncerName)) == 0 {
		x.m.NotCreated = x.events(ctx, x.namespace, "DaemonSet", "FailedCreate")
	}
}

// events returns those with a reason about objects of a kind, as far as it may read them.
func (x reading) events(ctx context.Context, namespace, kind, reason string) []v1.Event {
	list, err := x.client.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.kind=" + kind + ",reason=" + reason})
	if err != nil {
		return nil
	}
	return list.Items
}

// documents reads our two ConfigMaps.
func (x reading) documents(ctx context.Context) {
	cluster.Parallel(
		func() { x.m.Written = x.written(ctx) },
		func() { x.m.Accepted = x.accepted(ctx) },
	)
	if x.m.Written.Why == "" && x.m.Written.Value.ConfigMap == nil {
		for _, m := range configMapsNamed(ctx, x.client, config.UserConfigMap) {
			x.m.ConfiguredIn = append(x.m.ConfiguredIn, m.Namespace)
		}
	}
}

func (x reading) document(ctx context.Context, name string) model.Known[model.Document] {
	got, err := x.client.CoreV1().ConfigMaps(x.namespace).Get(ctx, name, metav1.GetOptions{})
	m := object(got, err, "configmap", x.namespace, name)
	return model.Known[model.Document]{Value: model.Document{ConfigMap: m.Value}, Why: m.Why}
}

// written reads the user's ConfigMap. Errors in the configuration are part of the result.
func (x reading) written(ctx context.Context) model.Known[model.Document] {
	d := x.document(ctx, config.UserConfigMap)
	text, found := d.Value.Text()
	if !found {
		return d
	}
	c, err := config.Load([]byte(text))
	if err != nil {
		d.Value.Errors = err.Error()
		return d
	}
	d.Value.Config = c
	return d
}

// accepted reads the controller's copy of the active configuration.
func (x reading) accepted(ctx context.Context) model.Known[model.Document] {
	d := x.document(ctx, config.AcceptedConfigMap)
	if d.Value.ConfigMap == nil {
		return d
	}
	text, _ := d.Value.Text() // without its key it is empty, which is an error
	c, ignored, err := config.LoadAccepted([]byte(text))
	if err != nil {
		return model.Known[model.Document]{Why: fmt.Sprintf("read configmap %s/%s: %v", x.namespace, config.AcceptedConfigMap, err)}
	}
	d.Value.Config = c
	d.Value.Ignored = ignored
	return d
}

// configMapsNamed looks in all namespaces. Few users may, so it returns no error.
func configMapsNamed(ctx context.Context, client kubeclient.Client, name string) []v1.ConfigMap {
	list, err := client.CoreV1().ConfigMaps("").List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + name})
	if err != nil {
		return nil
	}
	return list.Items
}

// controlPlane asks all static pods that keep the address of the control plane.
func (x reading) controlPlane(ctx context.Context) {
	found := inspect.FindControlPlane(ctx, x.client)
	if len(found.Addresses) == 0 {
		return
	}
	reports := map[string]model.Known[report.Report]{}
	x.m.ControlPlane = model.ControlPlane{Addresses: found.Addresses, Exposed: found.Exposed(x.m.Accepted.Value.Config), Reports: reports}
	pods, err := x.cluster.OnPods(found.Pods, report.Namespace, report.Port)
	if err != nil {
		return // x.client was made in the same way
	}
	pods.Each(ctx, pods.Targets, report.Path, func(t cluster.Target, got cluster.Reply) {
		var r report.Report
		err := got.Err
		if err == nil {
			err = json.Unmarshal(got.Page, &r)
		}
		reports[t.Node] = model.KnownIf(r, err)
	})
}
