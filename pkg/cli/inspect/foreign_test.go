package inspect

import (
	"maps"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestImportFromAClusterReportsUnconvertedKinds(t *testing.T) {
	const api = "/apis/network.kubesphere.io/v1alpha2"
	list := func(apiVersion, kind string, spec map[string]any) map[string]any {
		return map[string]any{"apiVersion": apiVersion, "kind": kind + "List",
			"items": []any{map[string]any{"apiVersion": apiVersion, "kind": kind, "metadata": map[string]any{"name": "lan"}, "spec": spec}}}
	}
	eips := list("network.kubesphere.io/v1alpha2", "Eip", map[string]any{"address": "198.51.100.0/29"})
	const calico, calicoV3 = "crd.projectcalico.org/v1", "projectcalico.org/v3"
	calicoPool := func(version, use string) map[string]any {
		return map[string]any{"/apis/" + version + "/ippools": list(version, "IPPool", map[string]any{"allowedUses": []string{use}})}
	}
	loxilbPeers := list("bgppeer.loxilb.io/v1", "BGPPeerService", nil)
	denied := apierrors.NewForbidden(v1.Resource("eips"), "", nil)
	for name, c := range map[string]struct {
		objects map[string]any
		loss    string
	}{
		"installed":                {map[string]any{api + "/eips": eips}, "Eip lan: OpenELB's resources are not supported"},
		"installed and denied":     {map[string]any{api + "/eips": denied, api: map[string]any{}}, "permission denied"},
		"not installed and denied": {map[string]any{api + "/eips": denied}, ""},

		"Calico's Service pool": {calicoPool(calico, "LoadBalancer"), "announcedByOthers"},
		"Calico's other API":    {calicoPool(calicoV3, "LoadBalancer"), "announcedByOthers"},
		"Calico's pod pool":     {calicoPool(calico, "Workload"), ""},
		"Calico is denied":      {map[string]any{"/apis/" + calico + "/ippools": denied, "/apis/" + calico: map[string]any{}}, ""},
		"loxilb":                {map[string]any{"/apis/bgppeer.loxilb.io/v1/bgppeerservices": loxilbPeers}, "loxilb's configuration"},
	} {
		objects := map[string]any{
			"/api/v1/nodes": v1.NodeList{Items: []v1.Node{{}}},
			"/apis/metallb.io/v1beta1/ipaddresspools":   list("metallb.io/v1beta1", "IPAddressPool", map[string]any{"addresses": []string{"192.0.2.0/29"}}),
			"/apis/metallb.io/v1beta1/l2advertisements": list("metallb.io/v1beta1", "L2Advertisement", map[string]any{}),
		}
		maps.Copy(objects, c.objects)
		_, stderr, err := importRun(t, "", "--cluster", "--kubeconfig", fakeapi.Serve(t, objects))
		switch {
		case c.loss == "" && err != nil:
			t.Errorf("%s: %v\n%s", name, err, stderr)
		case c.loss != "" && (err == nil || exit.Code(err) != exit.LossyImport || !strings.Contains(stderr, c.loss)):
			t.Errorf("%s: %v, want the loss %q\n%s", name, err, c.loss, stderr)
		}
	}
}
