package gather

import (
	"context"
	"fmt"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// podsPerRequest bounds the memory that the pods of a large cluster take.
const podsPerRequest = 500

// allPods lists the pods of all namespaces, except finished ones, and stores the fields that reveal
// port conflicts and other load balancers.
func (rd reading) allPods(ctx context.Context) {
	var pods []model.Pod
	options := metav1.ListOptions{Limit: podsPerRequest}
	for {
		list, err := rd.client.CoreV1().Pods("").List(ctx, options)
		if err != nil {
			rd.m.AllPods.Why = "list Pods: " + err.Error()
			return
		}
		for i := range list.Items {
			if p := &list.Items[i]; p.Status.Phase != v1.PodSucceeded && p.Status.Phase != v1.PodFailed {
				pods = append(pods, reduce(p))
			}
		}
		if list.Continue == "" {
			rd.m.AllPods.Value = pods
			return
		}
		options.Continue = list.Continue
	}
}

// reduce keeps only those fields of a pod that the checks need.
func reduce(p *v1.Pod) model.Pod {
	out := model.Pod{Namespace: p.Namespace, Name: p.Name, Program: p.Labels[config.LabelName], Node: p.Spec.NodeName}
	if owner := metav1.GetControllerOf(p); owner != nil && owner.Kind == "DaemonSet" {
		out.DaemonSet = owner.Name
	}
	for _, c := range p.Spec.Containers {
		out.Images = append(out.Images, c.Image)
		out.OnlyControlPlane = out.OnlyControlPlane || servesOnlyControlPlane(c)
		for _, port := range c.Ports {
			switch {
			case p.Spec.HostNetwork:
				out.HostPorts = append(out.HostPorts, int(port.ContainerPort))
			case port.HostPort != 0:
				out.HostPorts = append(out.HostPorts, int(port.HostPort))
			}
		}
	}
	return out
}

// kubeProxy reads kube-proxy's configuration into the model, from the ConfigMap that kubeadm
// creates.
func (rd reading) kubeProxy(ctx context.Context) {
	m, err := rd.client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, "kube-proxy", metav1.GetOptions{})
	if err != nil {
		rd.m.KubeProxy.Why = "get configmap kube-system/kube-proxy: " + err.Error()
		return
	}
	var c model.KubeProxy
	switch err := yaml.Unmarshal([]byte(m.Data["config.conf"]), &c); {
	case err != nil:
		rd.m.KubeProxy.Why = "read config.conf of configmap kube-system/kube-proxy: " + err.Error()
	case c.Kind != "KubeProxyConfiguration":
		rd.m.KubeProxy.Why = "configmap kube-system/kube-proxy has no KubeProxyConfiguration under config.conf"
	default:
		rd.m.KubeProxy.Value = c
	}
}

// CiliumSettings reads Cilium's ConfigMap. It leaves Pools empty.
func CiliumSettings(ctx context.Context, client kubeclient.Client) (model.Cilium, error) {
	const name = "cilium-config"
	m, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		elsewhere := configMapsNamed(ctx, client, name)
		if len(elsewhere) == 0 {
			return model.Cilium{}, nil
		}
		m = &elsewhere[0]
	} else if err != nil {
		return model.Cilium{}, fmt.Errorf("get configmap kube-system/%s: %w", name, err)
	}
	return model.Cilium{Installed: true, Settings: m.Data}, nil
}

func (rd reading) cilium(ctx context.Context) {
	c, err := CiliumSettings(ctx, rd.client)
	if c.ClaimsUnclassed() {
		c.Pools = model.KnownIf(rd.ciliumPools(ctx))
	}
	rd.m.Cilium = model.KnownIf(c, err)
}

// ciliumPools returns the names of all CiliumLoadBalancerIPPools. Cilium before 1.18 serves them
// only as v2alpha1.
func (rd reading) ciliumPools(ctx context.Context) (names []string, err error) {
	for _, version := range []string{"v2", "v2alpha1"} {
		request := rd.client.Discovery().RESTClient().Get().AbsPath("/apis/cilium.io", version, "ciliumloadbalancerippools")
		var list metav1.PartialObjectMetadataList
		err := decode(ctx, request.SetHeader("Accept", "application/json"), &list)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("list CiliumLoadBalancerIPPools: %w", err)
		}
		for _, pool := range list.Items {
			names = append(names, pool.Name)
		}
		break
	}
	return names, nil
}
