package fakeapi

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Head is the apiVersion and kind with which every configuration begins.
const Head = "apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\n"

// LAN is a configuration with one pool, lan, of eight addresses.
const LAN = Head + "pools:\n- name: lan\n  addresses: [192.0.2.0/29]\n"

// Ours returns the metadata of an object that the controller manages.
func Ours(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "kube-system", Name: name, UID: "u", Labels: map[string]string{config.LabelManagedBy: config.ControllerManager}}
}

// Accepted returns the ConfigMap that stores text as the accepted configuration.
func Accepted(text string) *v1.ConfigMap {
	return &v1.ConfigMap{ObjectMeta: Ours(config.AcceptedConfigMap), Data: map[string]string{config.ConfigMapKey: text}}
}

// AllocatedService returns a Service in the namespace shop to which the controller has allocated
// address.
func AllocatedService(name, address string) *v1.Service {
	svc := &v1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
	svc.Spec.Type = v1.ServiceTypeLoadBalancer
	svc.Status.LoadBalancer.Ingress = []v1.LoadBalancerIngress{{IP: address}}
	svc.Status.Conditions = []metav1.Condition{{Type: config.ConditionAllocated, Status: metav1.ConditionTrue, Reason: "Allocated",
		Message: address + ` from pool "lan"`, LastTransitionTime: metav1.NewTime(time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC))}}
	return svc
}

// Serve starts a static server and returns the path of its kubeconfig. Unless responses has them,
// the lists of Services, Nodes, Namespaces and the API server's EndpointSlices are empty.
func Serve(t testing.TB, responses Responses) (kubeconfig string) {
	t.Helper()
	all := Responses{
		"/api/v1/services":   v1.ServiceList{},
		"/api/v1/nodes":      v1.NodeList{},
		"/api/v1/namespaces": v1.NamespaceList{},
		"/apis/discovery.k8s.io/v1/namespaces/default/endpointslices": discovery.EndpointSliceList{},
	}
	maps.Copy(all, responses)
	return Kubeconfig(t, NewStatic(all).Start(t).URL)
}

// Kubeconfig writes a kubeconfig and returns its path. The current context, "here", points to url.
// The context "elsewhere" points to a closed port.
func Kubeconfig(t testing.TB, url string) string {
	t.Helper()
	return File(t, "kubeconfig", fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: here
contexts:
- {name: here, context: {cluster: here, user: me}}
- {name: elsewhere, context: {cluster: elsewhere, user: me}}
clusters:
- {name: here, cluster: {server: %q}}
- {name: elsewhere, cluster: {server: "http://127.0.0.1:1"}}
users: [{name: me, user: {}}]
`, url))
}

// Many serves a cluster with one Node and n Services that have IPs from LAN, and returns the path
// of its kubeconfig.
func Many(t testing.TB, n int) (kubeconfig string) {
	t.Helper()
	server := New(Accepted(LAN), &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}})
	for i := range n {
		server.Put(AllocatedService(fmt.Sprintf("s%d", i), fmt.Sprintf("192.0.2.%d", i)))
	}
	return Kubeconfig(t, server.Start(t).URL)
}

// File writes a temporary file and returns its path.
func File(t testing.TB, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
