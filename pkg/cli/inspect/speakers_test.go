package inspect

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestImportFromAClusterReadsSpeakersAndTheirConfigMaps(t *testing.T) {
	const (
		daemonSets = "/apis/apps/v1/daemonsets"
		usual      = "/api/v1/namespaces/metallb-system/configmaps/"
		elsewhere  = "/api/v1/namespaces/network/configmaps/"
		oldPool    = "address-pools: [{name: retired, protocol: layer2, addresses: [192.0.2.64/29]}]"
	)
	speakers := func(version, arg string) json.RawMessage {
		return fmt.Appendf(nil, `{"items": [{"metadata": {"name": "unrelated"}},
			{"metadata": {"name": "lb", "namespace": "network"}, "spec": {"template": {"spec": {"containers": [
			{"image": "speaker:%s", "args": [%q], "env": [{"name": "METALLB_NODE_NAME"}]}]}}}}]}`, version, arg)
	}
	configMap := func(name, key, value string) json.RawMessage {
		return fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": %q}, "data": {%q: %q}}`, name, key, value)
	}
	current := speakers("v0.14.9", "--lb-class=example.com/metal")
	extras := configMap("bgpextras", "extras", "router bgp 64500")
	denied := apierrors.NewForbidden(v1.Resource("any"), "", nil)
	for name, c := range map[string]struct {
		objects        map[string]any
		code           int
		want, unwanted string
	}{
		"speakers elsewhere": {objects: map[string]any{daemonSets: current}, want: "loadBalancerClass: example.com/metal", unwanted: "unrelated"},
		"speakers denied":    {objects: map[string]any{daemonSets: denied}, want: "not checked for MetalLB's speakers: permission denied"},
		"server error":       {objects: map[string]any{daemonSets: apierrors.NewInternalError(errors.New("etcd"))}, code: exit.IOError},

		"bgpextras":           {objects: map[string]any{usual + "bgpextras": extras}, code: exit.LossyImport, want: "raw FRR"},
		"bgpextras elsewhere": {objects: map[string]any{daemonSets: current, elsewhere + "bgpextras": extras}, code: exit.LossyImport, want: "raw FRR"},
		"bgpextras empty":     {objects: map[string]any{usual + "bgpextras": configMap("bgpextras", "extras", "\n")}, unwanted: "bgpextras"},
		"bgpextras denied":    {objects: map[string]any{usual + "bgpextras": denied}, want: "bgpextras: not checked"},

		"leftover ConfigMap": {
			objects: map[string]any{daemonSets: current, usual + "config": configMap("config", "config", oldPool)},
			want:    "MetalLB 0.14 ignores this ConfigMap", unwanted: "retired",
		},
		"ConfigMap in use": {
			objects: map[string]any{daemonSets: speakers("v0.12.1", "--config=lb"), elsewhere + "lb": configMap("lb", "config", oldPool)},
			want:    "name: retired",
		},
		"ConfigMap of the chart": {
			objects: map[string]any{
				"/apis/apps/v1/namespaces/metallb-system/daemonsets/metallb-speaker": json.RawMessage(`{"apiVersion": "apps/v1", "kind": "DaemonSet",
					"metadata": {"name": "metallb-speaker", "namespace": "metallb-system"}, "spec": {"template": {"spec": {"containers": [
					{"image": "speaker:v0.12.1", "args": ["--config=metallb"], "env": [{"name": "METALLB_NODE_NAME"}]}]}}}}`),
				usual + "metallb": configMap("metallb", "config", oldPool),
			},
			want: "name: retired",
		},
		"flag names no ConfigMap": {
			objects:  map[string]any{daemonSets: speakers("v0.12.1", "--config=../configmaps/lb"), elsewhere + "lb": configMap("lb", "config", oldPool)},
			unwanted: "retired",
		},
	} {
		t.Run(name, func(t *testing.T) {
			objects := map[string]any{"/apis/metallb.io/v1beta1/ipaddresspools": json.RawMessage(`{"kind": "IPAddressPoolList", "items": [
				{"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": "lan"}, "spec": {"addresses": ["192.0.2.0/29"]}}]}`)}
			maps.Copy(objects, c.objects)
			checkClusterImport(t, objects, c.code, c.want, c.unwanted)
		})
	}
}

// checkClusterImport imports from a cluster with objects. It checks the exit code, and that the
// output has want and lacks unwanted. Either may be empty.
func checkClusterImport(t *testing.T, objects fakeapi.Responses, code int, want, unwanted string) {
	t.Helper()
	stdout, stderr, err := importRun(t, "", "--cluster", "--kubeconfig", fakeapi.Serve(t, objects))
	got := stdout + stderr
	if exit.Code(err) != code || !strings.Contains(got, want) {
		t.Errorf("exit code %d (%v), want %d and %q:\n%s", exit.Code(err), err, code, want, got)
	}
	if unwanted != "" && strings.Contains(got, unwanted) {
		t.Errorf("the output has %q:\n%s", unwanted, got)
	}
}
