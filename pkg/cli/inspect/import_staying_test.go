package inspect

import (
	"maps"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// clusterWith returns a cluster with one Node, the services and the objects.
func clusterWith(objects fakeapi.Responses, services ...v1.Service) fakeapi.Responses {
	all := fakeapi.Responses{"/api/v1/services": v1.ServiceList{Items: services}, "/api/v1/nodes": v1.NodeList{Items: []v1.Node{{}}}}
	maps.Copy(all, objects)
	return all
}

// The report's service line comes from the controller's own code, so it shows that the IP is not
// adopted.
func TestImportLeavesTheAPIServersAddressToKubeVIP(t *testing.T) {
	cluster := clusterWith(fakeapi.Responses{
		"/api/v1/namespaces/kube-system/configmaps/kubevip":           `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubevip"}, "data": {"range-global": "192.0.2.10-192.0.2.20"}}`,
		"/apis/apps/v1/namespaces/kube-system/daemonsets/kube-vip-ds": daemonSetWithEnv("kube-vip-ds", "vip_arp=true svc_enable=true cp_enable=true address=192.0.2.10"),
	}, unadoptedService("ingress", "192.0.2.10", 443, nil), unadoptedService("web", "192.0.2.11", 80, nil))

	checkClusterImport(t, cluster, exit.LossyImport, "Service shop/ingress: shares 192.0.2.10 with the API server", "shop/web")
	checkClusterImport(t, cluster, exit.LossyImport, "service: shop/ingress keeps 192.0.2.10 in its status, but ccm-baremetal does not announce it", "control-plane manifest")
}

func TestImportReportsAnotherClassOnlyIfItsAddressIsAffected(t *testing.T) {
	metalLB := fakeapi.Responses{
		"/apis/metallb.io/v1beta1/ipaddresspools":   `{"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": "lan"}, "spec": {"addresses": ["192.0.2.0/29"]}}`,
		"/apis/metallb.io/v1beta1/l2advertisements": `{"apiVersion": "metallb.io/v1beta1", "kind": "L2Advertisement", "metadata": {"name": "lan"}}`,
	}
	withKubeVIP := func(objects fakeapi.Responses, env string) fakeapi.Responses {
		all := maps.Clone(objects)
		all["/apis/apps/v1/namespaces/kube-system/daemonsets/kube-vip-ds"] = daemonSetWithEnv("kube-vip-ds", "vip_arp=true svc_enable=true "+env)
		return all
	}
	besideKubeVIP := withKubeVIP(metalLB, "lb_class_only=true")
	customClass := withKubeVIP(fakeapi.Responses{
		"/api/v1/namespaces/kube-system/configmaps/kubevip": `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubevip"}, "data": {"cidr-global": "192.0.2.0/29"}}`,
	}, "lb_class_name=example.com/edge")
	outside := unadoptedService("other", "203.0.113.1", 80, nil)

	for name, c := range map[string]struct {
		objects        fakeapi.Responses
		service        v1.Service
		class          string
		code           int
		want, unwanted string
	}{
		"outside the pools": {metalLB, outside, "tailscale", 0, "2 addresses in use, 0 would be lost", "shop/other"},
		"in a pool":         {metalLB, unadoptedService("other", "192.0.2.2", 80, nil), "tailscale", exit.LossyImport, "shop/other loses 192.0.2.2", ""},
		"allocated by us":   {metalLB, *fakeapi.AllocatedService("other", "203.0.113.1"), "tailscale", exit.LossyImport, "shop/other loses 203.0.113.1", ""},
		"our class":         {metalLB, outside, "ccm-baremetal.io/announcer", exit.LossyImport, "shop/other keeps 203.0.113.1", ""},
		"kube-vip's class":  {besideKubeVIP, outside, "kube-vip.io/kube-vip-class", 0, "2 addresses in use, 0 would be lost", "loadBalancerClass"},

		"kube-vip's class in a pool": {
			besideKubeVIP, unadoptedService("other", "192.0.2.2", 80, nil), "kube-vip.io/kube-vip-class",
			exit.LossyImport, "192.0.2.2 is in an imported pool", "set services.loadBalancerClass",
		},
		"kube-vip without lb_class_only": {withKubeVIP(metalLB, ""), outside, "kube-vip.io/kube-vip-class", exit.LossyImport, "service: shop/other loses 203.0.113.1", ""},
		"kube-vip's custom class":        {customClass, outside, "example.com/edge", exit.LossyImport, "service: shop/other loses 203.0.113.1", ""},
		"another class beside kube-vip":  {withKubeVIP(metalLB, ""), outside, "tailscale", 0, "2 addresses in use, 0 would be lost", "shop/other"},
	} {
		t.Run(name, func(t *testing.T) {
			c.service.Spec.LoadBalancerClass = &c.class
			checkClusterImport(t, clusterWith(c.objects, c.service, unadoptedService("web", "192.0.2.1", 80, nil)), c.code, c.want, c.unwanted)
		})
	}
}
