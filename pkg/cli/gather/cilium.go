package gather

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// CiliumSettings reads Cilium's ConfigMap. It leaves Pools and Rewritten empty.
func CiliumSettings(ctx context.Context, client kubernetes.Interface) (diagnose.Cilium, error) {
	const name = "cilium-config"
	m, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		elsewhere, err := client.CoreV1().ConfigMaps("").List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + name})
		if err != nil || len(elsewhere.Items) == 0 { // few may list them, and few install it there
			return diagnose.Cilium{}, nil
		}
		m = &elsewhere.Items[0]
	} else if err != nil {
		return diagnose.Cilium{}, fmt.Errorf("get configmap kube-system/%s: %w", name, err)
	}
	c := diagnose.Cilium{
		Installed: true, ReplacesProxy: slices.Contains([]string{"true", "strict"}, m.Data["kube-proxy-replacement"]),
		ClaimsUnclassed: m.Data["enable-lb-ipam"] != "false" && slices.Contains([]string{"", "lbipam"}, m.Data["default-lb-service-ipam"]),
	}
	for _, key := range []string{"enable-l2-announcements", "enable-bgp-control-plane"} {
		if m.Data[key] == "true" {
			c.Announces = append(c.Announces, key)
		}
	}
	return c, nil
}

func (g Gatherer) cilium(ctx context.Context) diagnose.Known[diagnose.Cilium] {
	c, err := CiliumSettings(ctx, g.client)
	if c.ClaimsUnclassed {
		if c.Pools = known(g.ciliumPools(ctx)); len(c.Pools.Value) > 0 {
			c.Rewritten = g.rewrittenByCilium(ctx)
		}
	}
	return known(c, err)
}

// ciliumPools returns their names. Cilium before 1.18 has them only as v2alpha1.
func (g Gatherer) ciliumPools(ctx context.Context) (names []string, err error) {
	for _, version := range []string{"v2", "v2alpha1"} {
		body, err := g.client.Discovery().RESTClient().Get().AbsPath("/apis/cilium.io", version, "ciliumloadbalancerippools").
			SetHeader("Accept", "application/json").DoRaw(ctx)
		if apierrors.IsNotFound(err) {
			continue
		}
		var list metav1.PartialObjectMetadataList
		if err == nil {
			err = json.Unmarshal(body, &list)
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

// rewrittenByCilium returns the Services without a class that have our condition and Cilium's
// LB-IPAM among their managers. It leaves errors to the checks of Services.
func (g Gatherer) rewrittenByCilium(ctx context.Context) (names []string) {
	all, err := g.client.CoreV1().Services("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	for _, s := range all.Items {
		ours := slices.ContainsFunc(s.Status.Conditions, func(c metav1.Condition) bool { return c.Type == config.ConditionAllocated })
		written := slices.ContainsFunc(s.ManagedFields, func(m metav1.ManagedFieldsEntry) bool { return m.Manager == diagnose.CiliumManager })
		if s.Spec.Type == v1.ServiceTypeLoadBalancer && s.Spec.LoadBalancerClass == nil && ours && written {
			names = append(names, s.Namespace+"/"+s.Name)
		}
	}
	return names
}
