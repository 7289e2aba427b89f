package cloudprovider

import (
	"log/slog"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/tools/record"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/configsync"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// The guard applies even without the service controller, and to an edit that was made while no
// controller ran.
func TestEditThatSendsALeftOverIPToANewRouterIsRefused(t *testing.T) {
	const active = fakeapi.Head + `pools:
- {name: lan, addresses: [192.0.2.100/30]}
- {name: public, addresses: [198.51.100.0/30]}
advertisements:
- {name: lan, pools: [lan], layer2: {}}
- {name: public, pools: [public], bgp: {}}
bgp: {localASN: 64500, peers: [{name: upstream, address: 192.0.2.1, asn: 64501}]}
`
	shrunk := strings.Replace(active, "192.0.2.100/30", "192.0.2.102/31", 1)
	configMap := func(name, document string) *v1.ConfigMap {
		return &v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}, Data: map[string]string{config.ConfigMapKey: document}}
	}
	client := fake.NewClientset(
		fakeapi.AllocatedService("db", "192.0.2.100"), &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}},
		configMap(config.AcceptedConfigMap, active), configMap(config.UserConfigMap, shrunk),
	)
	p := provider(client)
	p.readSnapshot = snapshotReader(client)
	events := record.NewFakeRecorder(10)
	source := &configsync.ConfigMap{Client: client, Namespace: "kube-system", Events: events}
	go configsync.NewReconciler(source, p, slog.New(slog.DiscardHandler)).Run(t.Context())

	if event := <-events.Events; !strings.Contains(event, "ConfigurationRefused") || !strings.Contains(event, `192.0.2.100 (shop/db) to peer "upstream"`) {
		t.Fatalf("the event is %q, want a refusal", event)
	}
	allowed := configMap(config.UserConfigMap, shrunk+"services: {allowMassChange: true}\n")
	if _, err := client.CoreV1().ConfigMaps("kube-system").Update(t.Context(), allowed, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	if event := <-events.Events; !strings.Contains(event, "ConfigurationAccepted") {
		t.Errorf("with allowMassChange, the event is %q", event)
	}
}
