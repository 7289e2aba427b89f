package serviceproxy

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestDetect(t *testing.T) {
	for name, c := range map[string]struct {
		Evidence
		want Proxy
	}{
		"k3s":                        {Evidence{Interfaces: []string{"eth0", "flannel.1"}}, Unknown},
		"a mode of the future":       {Evidence{KubeProxyMode: "xdp"}, Unknown},
		"Calico with iptables":       {Evidence{Interfaces: []string{"cali1", "vxlan.calico"}, KubeProxyMode: "iptables"}, IPTables},
		"a leftover of kube-proxy":   {Evidence{Interfaces: []string{"bpfin.cali"}, KubeProxyMode: "ipvs"}, CalicoEBPF},
		"OVN-Kubernetes":             {Evidence{Interfaces: []string{"br-int", "ovn-k8s-mp0"}}, OVN},
		"Kube-OVN beside kube-proxy": {Evidence{Interfaces: []string{"br-int", "ovn0"}, KubeProxyMode: "ipvs"}, IPVS},
		"Cilium alone":               {Evidence{CiliumReplacesKubeProxy: true, KubeProxyMode: "iptables"}, Cilium},
		"Cilium beside kube-proxy":   {Evidence{Interfaces: []string{"cilium_host"}, CiliumKeepsKubeProxy: true, KubeProxyMode: "nftables"}, NFTables},
		"Cilium's settings unread":   {Evidence{Interfaces: []string{"cilium_host"}, KubeProxyMode: "nftables"}, MaybeCilium},
	} {
		if got := Detect(c.Evidence); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOfLinksGetsToSeeCalicosInterface(t *testing.T) {
	if plan.IsVirtual("bpfin.cali") {
		t.Error("snapshots lack bpfin.cali, so the announcer no longer leaves egress out")
	}
}
