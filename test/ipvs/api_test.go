package ipvs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// stub is an API server whose objects never change. It has them by resource, and knows
// neither namespaces nor selectors.
type stub map[string][]any

// api returns a stub with some of the Nodes, and one Service that has its address.
func api(configuration string, protocol corev1.Protocol, nodes ...int) stub {
	web := fakeapi.Held("web", serviceAddress)
	web.Spec.ClusterIP, web.Spec.ClusterIPs = "172.20.0.2", []string{"172.20.0.2"}
	web.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol}
	web.Spec.Ports = []corev1.ServicePort{{Port: 80, Protocol: protocol}}
	s := stub{
		"configmaps": {fakeapi.Accepted(configuration)},
		"secrets":    {corev1.Secret{ObjectMeta: fakeapi.Ours(config.GossipSecret), Data: map[string][]byte{config.GossipSecretKey: []byte(strings.Repeat("k", 32))}}},
		"services":   {web},
		"endpointslices": {discoveryv1.EndpointSlice{
			ObjectMeta:  metav1.ObjectMeta{Namespace: web.Namespace, Name: web.Name, Labels: map[string]string{discoveryv1.LabelServiceName: web.Name}},
			AddressType: discoveryv1.AddressTypeIPv4,
			Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{backendAddress}, NodeName: new("n1")}},
			Ports:       []discoveryv1.EndpointPort{{Name: new(""), Port: new(int32(8080)), Protocol: &protocol}},
		}},
	}
	for _, i := range nodes {
		s["nodes"] = append(s["nodes"], nodeObject(i))
	}
	return s
}

func nodeObject(i int) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("n", i+1)}}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint("192.0.2.", i+1)}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	return n
}

func (s stub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	var answer any = map[string]any{"metadata": metav1.ListMeta{ResourceVersion: "1"}, "items": s[path.Base(r.URL.Path)]}
	switch query := r.URL.Query(); {
	case r.Method != http.MethodGet:
		answer = struct{}{}
	case query.Has("sendInitialEvents"):
		w.WriteHeader(http.StatusBadRequest) // the client lists instead
	case query.Has("watch"):
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		return
	case r.URL.Path == "/api/v1/namespaces/kube-system":
		answer = corev1.Namespace{ObjectMeta: fakeapi.Ours("kube-system")}
	case path.Base(path.Dir(r.URL.Path)) == "nodes":
		answer = s["nodes"][0]
	}
	_ = json.NewEncoder(w).Encode(answer) // to a client that may have gone
}
