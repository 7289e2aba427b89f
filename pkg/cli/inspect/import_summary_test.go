package inspect

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// unadoptedService returns a Service to which another controller has allocated address.
func unadoptedService(name, address string, port int32, annotations map[string]string) v1.Service {
	svc := fakeapi.AllocatedService(name, address)
	svc.Status.Conditions, svc.Annotations, svc.Spec.Ports = nil, annotations, []v1.ServicePort{{Port: port}}
	return *svc
}

func TestImportSummaryCountsAddressesWithoutANode(t *testing.T) {
	object := func(apiVersion, kind, spec string) string {
		return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {name: default}, spec: %s}\n", apiVersion, kind, spec)
	}
	const rackA = "{matchLabels: {rack: a}}"
	pool := object("metallb.io/v1beta1", "IPAddressPool", "{addresses: [192.0.2.0/28]}")
	products := map[string]string{
		"MetalLB": pool + object("metallb.io/v1beta1", "L2Advertisement", "{nodeSelectors: ["+rackA+"]}"),
		"MetalLB with BGP": pool + object("metallb.io/v1beta1", "BGPAdvertisement", "{}") +
			object("metallb.io/v1beta2", "BGPPeer", "{myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1, nodeSelectors: ["+rackA+"]}"),
		"kube-vip": kubeVIP + "---\n{env: {vip_arp: 'true'}, nodeSelector: {rack: a}}",
		"Cilium": object("cilium.io/v2", "CiliumLoadBalancerIPPool", "{blocks: [{cidr: 192.0.2.0/28}]}") +
			object("cilium.io/v2alpha1", "CiliumL2AnnouncementPolicy", "{loadBalancerIPs: true, nodeSelector: "+rackA+"}"),
		"PureLB": object("purelb.io/v2", "ServiceGroup", "{local: {v4pool: {subnet: 192.0.2.0/24, pool: 192.0.2.0/28}}}") +
			object("purelb.io/v2", "LBNodeAgent", "{nodeSelector: "+rackA+"}"),
	}
	key := map[string]string{"ccm-baremetal.io/sharing-key": "git"}
	services := []v1.Service{unadoptedService("http", "192.0.2.1", 80, key), unadoptedService("ssh", "192.0.2.1", 22, key)}

	check := func(name, input, rack string, affected, code int) {
		t.Helper()
		// The Node is cordoned and not Ready, and there are no pods.
		node := v1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"rack": rack}}, Spec: v1.NodeSpec{Unschedulable: true}}
		kubeconfig := fakeapi.Serve(t, fakeapi.Responses{
			"/api/v1/services": v1.ServiceList{Items: services},
			"/api/v1/nodes":    v1.NodeList{Items: []v1.Node{node}},
		})
		_, report, err := importRun(t, input, "-", "--cluster", "--kubeconfig", kubeconfig)
		if want := fmt.Sprintf("1 address in use, %d would be", affected); exit.Code(err) != code || !strings.Contains(report, want) {
			t.Errorf("%s in rack %s: exit code %d (%v), want %d and %q:\n%s", name, rack, exit.Code(err), err, code, want, report)
		}
	}
	for name, input := range products {
		check(name, input, "a", 0, 0)
		check(name, input, "b", 1, exit.LossyImport)
	}
	check("announcedByOthers", pool, "b", 0, 0)
}

// The cluster has no Node, so no IP would be announced.
func TestImportListsEachServiceIPOnce(t *testing.T) {
	kubeconfig := fakeapi.Serve(t, fakeapi.Responses{"/api/v1/services": v1.ServiceList{Items: []v1.Service{
		unadoptedService("first", "192.0.2.1", 80, nil),
		unadoptedService("second", "192.0.2.1", 80, nil),
		unadoptedService("outside", "192.0.2.99", 80, nil),
	}}})
	stdout, _, _ := importRun(t, kubeVIP, "-", "--cluster", "--kubeconfig", kubeconfig, "-o", "json")
	var got struct {
		Services []struct{ Service, Fate string }
	}
	if err := json.Unmarshal([]byte(stdout), &got); err != nil {
		t.Fatal(err)
	}
	if want := "[{shop/second Moved} {shop/outside Unannounced} {shop/first Unannounced}]"; fmt.Sprint(got.Services) != want {
		t.Errorf("got %v, want %s", got.Services, want)
	}
	if strings.Contains(stdout, "clear its status") {
		t.Errorf("the advice would change an IP:\n%s", stdout)
	}
}
