package inspect

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// readKubeVIP adds kube-vip's pools and the workloads that announce them. It tries the names in
// kube-vip's manifests and charts first. It searches all namespaces only if something is still
// missing, and the pools or services show that the cluster uses kube-vip.
func (f *foreignObjects) readKubeVIP(ctx context.Context, client rest.Interface, services []*v1.Service) error {
	hasPools, err := f.readUsualKubeVIPPools(ctx, client)
	if err != nil {
		return err
	}
	const usual = "/apis/apps/v1/namespaces/kube-system/daemonsets/"
	first := len(f.sources)
	if _, err := f.readFirst(ctx, client, usual+"kube-vip-ds", usual+"kube-vip"); err != nil {
		return err
	}
	daemonSets, err := decodeSources[appsv1.DaemonSet](f.sources[first:])
	if err != nil {
		return fmt.Errorf("read kube-vip's DaemonSet: %w", err)
	}
	hasMode := slices.ContainsFunc(daemonSets, func(ds appsv1.DaemonSet) bool { return envValue(ds.Spec.Template.Spec, "svc_enable") == "true" })
	complete := hasPools && hasMode
	inUse := hasPools || slices.ContainsFunc(services, usesKubeVIP)
	if inUse || len(daemonSets) > 0 {
		if err := f.readStaticKubeVIP(ctx, client); err != nil {
			return err
		}
	}
	if complete || !inUse {
		return nil
	}

	pods, err := searchCluster(ctx, f, client, podsPath, "kube-vip", func(p v1.Pod) bool {
		return !hasExited(p) && (runsKubeVIP(p.Spec) || providerConfigMap(p) != "")
	})
	if err != nil {
		return err
	}
	if !hasPools {
		if err := f.readProviderPools(ctx, client, pods); err != nil {
			return err
		}
	}
	if hasMode {
		return nil
	}
	return f.addKubeVIPWorkloads(ctx, client, daemonSets, pods)
}

// readStaticKubeVIP adds kube-vip's static pods in kube-system, which may hold the control plane's
// IP while a DaemonSet serves the Services. The import works without them, so a failed request only
// gets a note. If a later search finds the same pods, migrate.Import reports them once.
func (f *foreignObjects) readStaticKubeVIP(ctx context.Context, client rest.Interface) error {
	const wanted = "kube-vip's static pods"
	pods, err := listMatching(ctx, client, systemPodsPath, func(p v1.Pod) bool {
		owner := metav1.GetControllerOf(&p)
		isStatic := owner == nil || owner.Kind == "Node"
		return isStatic && !hasExited(p) && runsKubeVIP(p.Spec)
	})
	switch {
	case err == nil, apierrors.IsNotFound(err):
	case apierrors.IsForbidden(err):
		f.notChecked(systemPodsPath, wanted, "permission denied")
	default:
		f.notChecked(systemPodsPath, wanted, err.Error())
	}
	return f.addPods(pods)
}

// readUsualKubeVIPPools adds the ConfigMaps with the default names of kube-vip's cloud provider
// or, if they have no pools, the ConfigMap of its chart. It reports whether it found pools.
func (f *foreignObjects) readUsualKubeVIPPools(ctx context.Context, client rest.Interface) (bool, error) {
	first := len(f.sources)
	foundPools := func() (bool, error) {
		configMaps, err := decodeSources[v1.ConfigMap](f.sources[first:])
		if err != nil {
			return false, fmt.Errorf("read kube-vip's ConfigMap: %w", err)
		}
		return slices.ContainsFunc(configMaps, func(c v1.ConfigMap) bool {
			return hasKeyPrefix(c.Data, "cidr-") || hasKeyPrefix(c.Data, "range-")
		}), nil
	}
	for _, name := range []string{"kubevip", "plndr"} {
		if _, err := f.readFirst(ctx, client, configMapPath(metav1.NamespaceSystem, name)); err != nil {
			return false, err
		}
	}
	if found, err := foundPools(); found || err != nil {
		return found, err
	}
	if err := f.readIfAllowed(ctx, client, configMapPath(metav1.NamespaceSystem, "kube-vip-cloud-provider"), "kube-vip's pools"); err != nil {
		return false, err
	}
	return foundPools()
}

// readProviderPools adds the ConfigMap of the first kube-vip cloud provider in pods, if any.
func (f *foreignObjects) readProviderPools(ctx context.Context, client rest.Interface, pods []v1.Pod) error {
	for _, p := range pods {
		if path := providerConfigMap(p); path != "" {
			return f.readIfAllowed(ctx, client, path, "kube-vip's pools")
		}
	}
	return nil
}

// addKubeVIPWorkloads adds kube-vip's DaemonSets other than known, and the kube-vip pods in pods
// that belong to none of them, such as static pods. Only a DaemonSet shows the node selector.
func (f *foreignObjects) addKubeVIPWorkloads(ctx context.Context, client rest.Interface, known []appsv1.DaemonSet, pods []v1.Pod) error {
	isKnown := func(namespace, name string) bool {
		return slices.ContainsFunc(known, func(ds appsv1.DaemonSet) bool { return ds.Namespace == namespace && ds.Name == name })
	}
	more, err := f.searchDaemonSets(ctx, client, "kube-vip", func(ds appsv1.DaemonSet) bool {
		return runsKubeVIP(ds.Spec.Template.Spec) && !isKnown(ds.Namespace, ds.Name)
	})
	if err != nil {
		return err
	}
	known = slices.Concat(known, more)
	return f.addPods(slices.DeleteFunc(slices.Clone(pods), func(p v1.Pod) bool {
		owner := metav1.GetControllerOf(&p)
		covered := owner != nil && owner.Kind == "DaemonSet" && isKnown(p.Namespace, owner.Name)
		return covered || !runsKubeVIP(p.Spec)
	}))
}

// addPods adds pods as sources.
func (f *foreignObjects) addPods(pods []v1.Pod) error {
	for _, p := range pods {
		p.APIVersion, p.Kind = "v1", "Pod"
		text, err := json.Marshal(p)
		if err := f.add(podsPath, text, err); err != nil {
			return err
		}
	}
	return nil
}

func hasExited(p v1.Pod) bool {
	return p.Status.Phase == v1.PodFailed || p.Status.Phase == v1.PodSucceeded
}

// runsKubeVIP recognizes kube-vip by its environment, because a mirrored image may have any name.
func runsKubeVIP(pod v1.PodSpec) bool {
	return slices.ContainsFunc([]string{"svc_enable", "cp_enable", "vip_arp", "vip_interface"}, func(name string) bool { return envValue(pod, name) != "" })
}

// providerConfigMap returns the API path of the ConfigMap that the environment of kube-vip's cloud
// provider names, or "" if p names none.
func providerConfigMap(p v1.Pod) string {
	namespace, name := envValue(p.Spec, "KUBEVIP_NAMESPACE"), envValue(p.Spec, "KUBEVIP_CONFIG_MAP")
	if namespace == "" && name == "" {
		return ""
	}
	namespace, name = cmp.Or(namespace, metav1.NamespaceSystem), cmp.Or(name, "kubevip")
	if !isObjectName(namespace) || !isObjectName(name) {
		return ""
	}
	return configMapPath(namespace, name)
}

// envValue returns the literal value of a variable in the first container that has it, or "".
func envValue(pod v1.PodSpec, name string) string {
	for _, c := range pod.Containers {
		if i := slices.IndexFunc(c.Env, func(e v1.EnvVar) bool { return e.Name == name }); i >= 0 {
			return c.Env[i].Value
		}
	}
	return ""
}

// usesKubeVIP reports whether svc has an annotation or a loadBalancerClass of kube-vip.
func usesKubeVIP(svc *v1.Service) bool {
	const prefix = "kube-vip.io/"
	class := svc.Spec.LoadBalancerClass
	return hasKeyPrefix(svc.Annotations, prefix) || class != nil && strings.HasPrefix(*class, prefix)
}

func hasKeyPrefix(m map[string]string, prefix string) bool {
	for key := range m {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}
