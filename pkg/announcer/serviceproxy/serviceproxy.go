// Package serviceproxy describes the programs that forward Service traffic to pods, such as
// kube-proxy and Cilium: how to detect each, and which ccm-baremetal features work with it. The
// announcer and the plugin use this package instead of comparing names themselves. It does no I/O.
//
// To add a program, give it a constant, a case in Detect and a row in limits.
package serviceproxy

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Proxy is an implementation of Kubernetes Services. Its value is a human-readable name.
type Proxy string

// The known service proxies.
const (
	// Unknown is treated like kube-proxy in iptables mode, which k3s has built in.
	Unknown Proxy = ""

	IPTables   Proxy = "kube-proxy in iptables mode"
	NFTables   Proxy = "kube-proxy in nftables mode"
	IPVS       Proxy = "kube-proxy in IPVS mode"
	CalicoEBPF Proxy = "Calico in eBPF mode"
	OVN        Proxy = "OVN-Kubernetes"
	Cilium     Proxy = "Cilium"

	// MaybeCilium means that Cilium is running, but may or may not replace kube-proxy.
	MaybeCilium Proxy = "Cilium or kube-proxy"
)

// CiliumInterface exists on each node that runs Cilium, whether or not Cilium replaces kube-proxy.
const CiliumInterface = "cilium_host"

// Evidence contains the observations from which Detect identifies the proxy. Fields that could not
// be read are zero.
type Evidence struct {
	Interfaces []string // the interface names of one node

	KubeProxyMode string // from kube-proxy's configuration: iptables, nftables or ipvs

	// At most one of these is true.
	CiliumReplacesKubeProxy, CiliumKeepsKubeProxy bool
}

// Detect identifies the cluster's service proxy from e. It checks for kube-proxy last, because
// kube-proxy's configuration often remains in a cluster that has replaced it.
func Detect(e Evidence) Proxy {
	has := func(name string) bool { return slices.Contains(e.Interfaces, name) }
	switch {
	case has("bpfin.cali"): // Calico removes it when it leaves eBPF mode
		return CalicoEBPF
	case has("ovn-k8s-mp0"):
		return OVN
	case e.CiliumReplacesKubeProxy:
		return Cilium
	case has(CiliumInterface) && !e.CiliumKeepsKubeProxy:
		return MaybeCilium
	}
	return kubeProxyModes[e.KubeProxyMode]
}

var kubeProxyModes = map[string]Proxy{"iptables": IPTables, "nftables": NFTables, "ipvs": IPVS}

// OfLinks identifies the service proxy from the interfaces in a snapshot. The result is normally
// CalicoEBPF or Unknown, because a snapshot omits the other proxies' virtual interfaces; see
// plan.IsVirtual.
func OfLinks(links []plan.Link) Proxy {
	var e Evidence
	for i := range links {
		e.Interfaces = append(e.Interfaces, links[i].Name)
	}
	return Detect(e)
}

// CiliumReplacesKubeProxy reports whether a node that runs Cilium is taken to have no kube-proxy. An
// announcer cannot read Cilium's configuration, so only an answer from kube-proxy shows that it has one.
// The state is also empty if Cilium has taken over since: see kube.Source.CiliumHasNodePorts.
func CiliumReplacesKubeProxy(kubeProxy plan.ProxyState) bool { return kubeProxy == "" }

// OnNode identifies the service proxy from what an announcer knows: its node's interface names, and
// the state of its kube-proxy.
func OnNode(interfaces []string, kubeProxy plan.ProxyState) Proxy {
	return Detect(Evidence{Interfaces: interfaces, CiliumKeepsKubeProxy: !CiliumReplacesKubeProxy(kubeProxy)})
}

// ReplacesKubeProxy reports whether p is known to implement Services instead of kube-proxy.
func (p Proxy) ReplacesKubeProxy() bool { return p == CalicoEBPF || p == OVN || p == Cilium }

// HasProgram reports whether the announcer runs its eBPF program ahead of p.
func (p Proxy) HasProgram() bool { return p == CalicoEBPF || p == Cilium }

// AppliesRangesAtExternalIPs reports whether p is known to apply spec.loadBalancerSourceRanges at a
// Service's external IPs too.
func (p Proxy) AppliesRangesAtExternalIPs() bool { return p == CalicoEBPF }

// IsCiliumGateway reports whether a Service with the given labels and selector belongs to a Gateway
// or an Ingress of Cilium. Its only pods are the backends of TCPRoutes and UDPRoutes.
func IsCiliumGateway(labels, selector map[string]string) bool {
	_, gateway := labels["io.cilium.gateway/owning-gateway"]
	return len(selector) == 0 && (gateway || labels["cilium.io/ingress"] == "true")
}

// Feature is a ccm-baremetal feature that works only with some service proxies.
type Feature int

// The features that depend on the service proxy.
const (
	DrainConnections Feature = iota // open connections finish on the former owner
	CountConnections                // conntrack shows how many draining connections are left
	TestBySYN                       // another node's SYN goes through the owner, as a client's does
	AvoidDeadNodes                  // the nftables rules see which pod a connection is sent to
	AllowEgress                     // the egress SNAT rules do no harm
	CountTraffic                    // client packets reach the nftables rules before DNAT
	FilterRanges                    // the nftables rules can drop the clients outside a Service's source ranges
	ApplyRanges                     // the proxy applies spec.loadBalancerSourceRanges and ipMode at a Service's IPs
)

const (
	ciliumBypasses = "Cilium serves Services in eBPF, which bypasses the nftables table"
	calicoBypasses = "Calico in eBPF mode translates packets before the nftables table sees them"
	ciliumUnknown  = "Cilium may replace kube-proxy, and its ConfigMap cilium-config was not read"
	ovnBypasses    = "OVN-Kubernetes serves Services in Open vSwitch, which bypasses the nftables table"
)

// limits lists the features that do not work with each proxy, and why. If the proxy HasProgram,
// DrainConnections and FilterRanges do work on a node whose announcer reports its eBPF program.
var limits = map[Proxy]map[Feature]string{
	IPVS: {AvoidDeadNodes: "kube-proxy runs in IPVS mode"},
	CalicoEBPF: {
		CountConnections: "Calico in eBPF mode keeps them outside the kernel's conntrack",
		TestBySYN:        "Calico in eBPF mode sends a node's connection attempts straight to a pod, so an answer says nothing about the owner",
		AvoidDeadNodes:   "Calico in eBPF mode replaces kube-proxy",
		AllowEgress:      "egress cuts a pod off with Calico in eBPF mode",
		CountTraffic:     calicoBypasses,
		FilterRanges:     calicoBypasses,
	},
	OVN: {
		DrainConnections: ovnBypasses,
		CountConnections: ovnBypasses,
		CountTraffic:     ovnBypasses,
		FilterRanges:     ovnBypasses,
		ApplyRanges:      "OVN-Kubernetes ignores source ranges",
		AvoidDeadNodes:   "OVN-Kubernetes replaces kube-proxy",
	},
	Cilium: {
		DrainConnections: ciliumBypasses,
		CountConnections: ciliumBypasses,
		CountTraffic:     ciliumBypasses,
		FilterRanges:     ciliumBypasses,
		AvoidDeadNodes:   "Cilium replaces kube-proxy",
	},
	MaybeCilium: {CountConnections: ciliumUnknown, CountTraffic: ciliumUnknown, FilterRanges: ciliumUnknown},
}

// WhyNot explains why feature f does not work with the proxy, or returns "" if there is no known
// limitation.
func (p Proxy) WhyNot(f Feature) string { return limits[p][f] }
