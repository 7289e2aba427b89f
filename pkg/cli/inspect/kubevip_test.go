package inspect

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

const metalLBPool = `{"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": "lan"}, "spec": {"addresses": ["192.0.2.0/29"]}}`

// podWithEnv returns a pod with the variables in env, which has the form "NAME=VALUE NAME=VALUE".
func podWithEnv(name, env string) v1.Pod {
	var c v1.Container
	for variable := range strings.FieldsSeq(env) {
		key, value, _ := strings.Cut(variable, "=")
		c.Env = append(c.Env, v1.EnvVar{Name: key, Value: value})
	}
	return v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "network", Name: name}, Spec: v1.PodSpec{Containers: []v1.Container{c}}}
}

func daemonSetWithEnv(name, env string) appsv1.DaemonSet {
	pod := podWithEnv(name, env)
	ds := appsv1.DaemonSet{TypeMeta: metav1.TypeMeta{APIVersion: "apps/v1", Kind: "DaemonSet"}, ObjectMeta: pod.ObjectMeta}
	ds.Spec.Template.Spec = pod.Spec
	return ds
}

// onePodPerPage serves a paginated list of pods. The length of the token is the next pod's index.
func onePodPerPage(pods ...v1.Pod) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		token := r.URL.Query().Get("continue")
		page := v1.PodList{Items: []v1.Pod{pods[len(token)]}}
		if len(token) < len(pods)-1 {
			page.Continue = token + "x"
		}
		json.NewEncoder(w).Encode(page)
	}
}

func TestImportFromAClusterFindsKubeVIP(t *testing.T) {
	const (
		services, pods, daemonSets = "/api/v1/services", "/api/v1/pods", "/apis/apps/v1/daemonsets"

		usualSet = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-vip-ds"
		chartSet = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-vip"
		usualMap = "/api/v1/namespaces/kube-system/configmaps/kubevip"
		chartMap = "/api/v1/namespaces/kube-system/configmaps/kube-vip-cloud-provider"
		metalLB  = "/apis/metallb.io/v1beta1/ipaddresspools"

		arp     = "svc_enable=true vip_arp=true"
		bgp     = "svc_enable=true bgp_enable=true bgp_peers=198.51.100.1:64501"
		peer    = "address: 198.51.100.1"
		unknown = "loss: cluster: ConfigMap kubevip: data: no kube-vip pod"
	)
	configMap := func(name string, data map[string]string) v1.ConfigMap {
		return v1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}
	}
	pools := map[string]string{"range-global": "192.0.2.1-192.0.2.9"}
	chartPools := configMap("kube-vip-cloud-provider", pools)
	layer2 := daemonSetWithEnv("kube-vip", arp)
	elsewhere := appsv1.DaemonSetList{Items: []appsv1.DaemonSet{daemonSetWithEnv("lb", bgp), daemonSetWithEnv("unrelated", "bgp_as=1")}}
	outdated, evicted := podWithEnv("lb-1", arp), podWithEnv("evicted", arp)
	outdated.OwnerReferences = []metav1.OwnerReference{{Kind: "DaemonSet", Name: "lb", Controller: new(true)}}
	evicted.Status.Phase = v1.PodFailed
	denied := apierrors.NewForbidden(v1.Resource("any"), "", nil)
	broken := apierrors.NewInternalError(errors.New("etcd")) // fails the import if it is read

	type objects = fakeapi.Responses
	for name, c := range map[string]struct {
		objects        objects
		code           int
		want, unwanted string
	}{
		"manifests":                       {objects: objects{usualSet: layer2, pods: broken, chartMap: broken}, want: "layer2: {}"},
		"charts":                          {objects: objects{chartSet: layer2, pods: broken, usualMap: nil, chartMap: chartPools}, unwanted: "imported anyway"},
		"chart beside an empty ConfigMap": {objects: objects{chartSet: layer2, usualMap: configMap("kubevip", nil), chartMap: chartPools}},
		"charts in another namespace": {
			objects: objects{
				usualMap: nil, daemonSets: elsewhere, "/api/v1/namespaces/network/configmaps/pools": configMap("pools", pools),
				pods: onePodPerPage(outdated, podWithEnv("provider", "KUBEVIP_NAMESPACE=network KUBEVIP_CONFIG_MAP=pools")),
			},
			want: peer, unwanted: "unrelated",
		},
		"usual name serves only the control plane": {
			objects: objects{usualSet: daemonSetWithEnv("kube-vip-ds", "cp_enable=true vip_arp=true"), daemonSets: elsewhere}, want: peer,
		},
		"static pods": {
			objects: objects{pods: onePodPerPage(evicted, podWithEnv("n1", bgp+" vip_nodename=n1"), podWithEnv("n2", bgp+" vip_nodename=n2"))},
			want:    peer, unwanted: "layer2",
		},
		"static pods differ": {
			objects: objects{pods: onePodPerPage(podWithEnv("n1", bgp), podWithEnv("n2", arp))}, code: exit.LossyImport, want: "has different settings",
		},
		"pools without Services": {objects: objects{services: v1.ServiceList{}, daemonSets: elsewhere}, want: peer},
		"DaemonSets denied":      {objects: objects{daemonSets: denied, pods: onePodPerPage(outdated)}, want: "layer2: {}"},

		"no pod":       {code: exit.LossyImport, want: unknown},
		"pods denied":  {objects: objects{pods: denied}, code: exit.LossyImport, want: "not checked for kube-vip: permission denied"},
		"server error": {objects: objects{pods: broken}, code: exit.IOError},

		"MetalLB":                            {objects: objects{metalLB: metalLBPool, services: v1.ServiceList{}, usualMap: nil, chartMap: denied, pods: broken}},
		"MetalLB with leftovers of kube-vip": {objects: objects{metalLB: metalLBPool, usualMap: configMap("kubevip", nil)}},
	} {
		t.Run(name, func(t *testing.T) {
			web := unadoptedService("web", "192.0.2.1", 80, map[string]string{"kube-vip.io/loadbalancerIPs": "192.0.2.1", "kube-vip.io/vipHost": "n1"})
			all := objects{services: v1.ServiceList{Items: []v1.Service{web}}, "/api/v1/nodes": v1.NodeList{Items: []v1.Node{{}}}, usualMap: configMap("kubevip", pools)}
			maps.Copy(all, c.objects)
			checkClusterImport(t, all, c.code, c.want, c.unwanted)
		})
	}
}

func TestImportFromAClusterReadsStaticPodsBesideADaemonSet(t *testing.T) {
	const (
		usualSet   = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-vip-ds"
		usualMap   = "/api/v1/namespaces/kube-system/configmaps/kubevip"
		metalLB    = "/apis/metallb.io/v1beta1/ipaddresspools"
		staticPods = "/api/v1/namespaces/kube-system/pods"

		excluded   = "excludeAddresses: [192.0.2.5]"
		notChecked = "note: cluster: /api/v1/namespaces/kube-system/pods: not checked for kube-vip's static pods: "

		services     = "svc_enable=true vip_arp=true"
		controlPlane = "cp_enable=true vip_arp=true address=192.0.2.5"
	)
	ownedBy := func(kind string, p v1.Pod) v1.Pod {
		p.OwnerReferences = []metav1.OwnerReference{{Kind: kind, Name: "owner", Controller: new(true)}}
		return p
	}
	mirror := ownedBy("Node", podWithEnv("kube-vip-n1", controlPlane))
	bgp := podWithEnv("kube-vip-n1", "svc_enable=true bgp_enable=true bgp_peers=198.51.100.1:64501")
	exited := mirror
	exited.Status.Phase = v1.PodFailed
	denied := apierrors.NewForbidden(v1.Resource("pods"), "", nil)
	broken := apierrors.NewInternalError(errors.New("etcd"))

	type objects = fakeapi.Responses
	for name, c := range map[string]struct {
		objects        objects
		code           int
		want, unwanted string
	}{
		"mirror pod":        {objects: objects{staticPods: onePodPerPage(podWithEnv("etcd", "A=b"), mirror)}, want: excluded, unwanted: "etcd"},
		"without an owner":  {objects: objects{staticPods: onePodPerPage(podWithEnv("kube-vip-n1", controlPlane))}, want: excluded},
		"exited":            {objects: objects{staticPods: onePodPerPage(exited)}, unwanted: excluded},
		"a DaemonSet's pod": {objects: objects{staticPods: onePodPerPage(ownedBy("DaemonSet", podWithEnv("old", services+" vip_interface=eth9")))}},
		"no pools":          {objects: objects{usualMap: nil, metalLB: metalLBPool, staticPods: onePodPerPage(mirror)}, code: exit.LossyImport, want: excluded},
		"no kube-vip":       {objects: objects{usualMap: nil, usualSet: nil, metalLB: metalLBPool, staticPods: denied}, unwanted: notChecked},
		"denied":            {objects: objects{staticPods: denied}, want: notChecked + "permission denied"},
		"server error":      {objects: objects{staticPods: broken}, want: notChecked},
		"invalid response":  {objects: objects{staticPods: "<html>"}, want: notChecked},
		"other pods denied": {objects: objects{usualSet: nil, podsPath: denied, staticPods: onePodPerPage(podWithEnv("n1", controlPlane+" svc_enable=true"))}, want: excluded},
		"found twice": {
			objects: objects{usualSet: nil, podsPath: onePodPerPage(bgp), staticPods: onePodPerPage(bgp)},
			want:    "address: 198.51.100.1", unwanted: "198.51.100.1-2",
		},
		"a Service has its IP": {
			objects: objects{staticPods: onePodPerPage(mirror), "/api/v1/services": v1.ServiceList{Items: []v1.Service{unadoptedService("web", "192.0.2.5", 80, nil)}}},
			code:    exit.LossyImport, want: "shares 192.0.2.5 with the API server",
		},
	} {
		t.Run(name, func(t *testing.T) {
			all := clusterWith(objects{
				usualMap: `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubevip"}, "data": {"range-global": "192.0.2.1-192.0.2.9"}}`,
				usualSet: daemonSetWithEnv("kube-vip-ds", services),
				podsPath: broken, // fails the import if all namespaces are searched
			})
			maps.Copy(all, c.objects)
			checkClusterImport(t, all, c.code, c.want, c.unwanted)
		})
	}
}

// With BGP and without its cloud provider, kube-vip leaves no annotation on a Service.
func TestImportFromAClusterSearchesForKubeVIPIfAServiceHasItsClass(t *testing.T) {
	service := unadoptedService("dns", "203.0.113.1", 53, nil)
	service.Spec.LoadBalancerClass = new("kube-vip.io/kube-vip-class")
	cluster := clusterWith(fakeapi.Responses{
		"/apis/metallb.io/v1beta1/ipaddresspools": metalLBPool,
		daemonSetsPath: appsv1.DaemonSetList{Items: []appsv1.DaemonSet{daemonSetWithEnv("lb", "svc_enable=true")}},
	}, service)
	checkClusterImport(t, cluster, exit.LossyImport, "service: shop/dns loses 203.0.113.1", "")
}
