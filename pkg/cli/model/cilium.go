package model

import (
	"cmp"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// Cilium contains the settings in Cilium's ConfigMap, and the names of its
// CiliumLoadBalancerIPPools. Cilium's agents apply a changed setting only when they restart.
type Cilium struct {
	Installed bool
	Settings  map[string]string
	Pools     Known[[]string] // read only if ClaimsUnclassed is true
}

// replacesKubeProxy reports whether Cilium handles Services in eBPF, ahead of netfilter.
func (c Cilium) replacesKubeProxy() bool {
	mode := c.Settings["kube-proxy-replacement"]
	return mode == "true" || mode == "strict"
}

// ClaimsUnclassed reports whether Cilium's LB-IPAM is set to manage Services without a
// loadBalancerClass. LB-IPAM is idle while there are no Pools.
func (c Cilium) ClaimsUnclassed() bool {
	ipam := c.Settings["default-lb-service-ipam"]
	return c.Installed && c.Settings["enable-lb-ipam"] != "false" && (ipam == "" || ipam == "lbipam")
}

// AppliesRangesEverywhere reports whether Cilium is set to apply spec.loadBalancerSourceRanges at node
// ports and external IPs too.
func (c Cilium) AppliesRangesEverywhere() bool {
	return c.Settings["bpf-lb-source-range-all-types"] == "true"
}

// RoutesInBPF reports whether Cilium, if it replaces kube-proxy, sends the pods' outgoing packets past
// netfilter.
func (c Cilium) RoutesInBPF() bool {
	return c.Settings["enable-bpf-masquerade"] == "true" && c.Settings["enable-host-legacy-routing"] != "true"
}

// usesXDP reports whether Cilium's load balancer runs in XDP, which precedes every tcx program.
func (c Cilium) usesXDP() bool {
	mode := cmp.Or(c.Settings["node-port-acceleration"], c.Settings["bpf-lb-acceleration"])
	return mode != "" && mode != "disabled"
}

// WhyBypassed explains why the service proxy keeps f from working on some of nodes, or returns "" if
// it does not. f is DrainConnections or FilterRanges, which work with Cilium and Calico on the
// nodes that report the announcer's eBPF program.
func (c *Cluster) WhyBypassed(f serviceproxy.Feature, nodes []string) string {
	proxy := c.Proxy()
	why := proxy.WhyNot(f)
	if why == "" || !proxy.HasProgram() || len(nodes) == 0 {
		return why
	}
	if proxy == serviceproxy.Cilium && c.Cilium.Value.usesXDP() {
		return "Cilium serves Services in XDP, which bypasses the nftables table and the announcer's eBPF program"
	}
	var without, unread []string
	var firstError string
	for _, node := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		switch s, answered := c.Reports.Summaries[node]; {
		case !answered:
			unread = append(unread, node)
		case s.Datapath == nil:
			without = append(without, node)
		case !s.Datapath.ProgramRuns:
			without = append(without, node)
			if firstError == "" && s.Datapath.ProgramError != "" {
				firstError = " (" + node + ": " + s.Datapath.ProgramError + ")"
			}
		}
	}
	switch {
	case len(without) > 0:
		return why + ", and the announcer's eBPF program does not run on " + output.ShortList(without) + firstError
	case len(unread) > 0:
		return why + ", and whether the announcer's eBPF program runs on " + output.ShortList(unread) + " could not be read"
	}
	return ""
}

// CiliumWithBGP is why connections to an IP that is advertised by BGP are not drained with Cilium.
const CiliumWithBGP = "with Cilium, the connections to IPs that are advertised by BGP are not drained"

// WhyNotDrained explains why the service proxy keeps the connections to some IPs from being drained,
// or returns "" if it does not. newOwners take the IPs over in layer 2 mode, and byBGP is whether
// one of the IPs is advertised by BGP.
func (c *Cluster) WhyNotDrained(newOwners []string, byBGP bool) string {
	withCilium := c.Proxy() == serviceproxy.Cilium
	if withCilium && byBGP {
		return CiliumWithBGP
	}
	if why := c.WhyBypassed(serviceproxy.DrainConnections, newOwners); why != "" || !withCilium {
		return why
	}
	// The program only punts packets to the nftables rules, which relay them.
	for _, node := range newOwners {
		d := c.Reports.Summaries[node].Datapath
		if cause := cmp.Or(d.Error, d.Lacks(debugapi.PartLingering)); cause != "" {
			return "the nftables rules on " + node + " cannot relay them: " + cause
		}
	}
	return ""
}
