package inspect

import (
	"maps"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/exit"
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
