package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

// otherProgramRemedy returns the advice for an IP that another program on a node announces. It
// names the program if a pod or a setting shows which one it may be.
func otherProgramRemedy(f facts, address netip.Addr, node string) string {
	if slices.ContainsFunc(f.Uses.APIServer, func(a netip.AddrPort) bool { return a.Addr() == address }) {
		return address.String() + " is the API server's address: give the Service another address"
	}

	var hints []string
	for _, p := range products {
		i := slices.IndexFunc(f.AllPods.Value, func(pod model.Pod) bool { return pod.Node == node && p.owns(pod) })
		if i < 0 || p.name == serviceLB.name { // ServiceLB sends no ARP
			continue
		}
		do := "stop it, or limit it to its own loadBalancerClass"
		if p.name == "kube-vip" {
			do = "set svc_enable=false in its environment, so that it serves only the control plane's address"
		}
		hints = append(hints, fmt.Sprintf("%s runs on %s (Pod %s): %s", p.name, node, f.AllPods.Value[i].Key(), do))
	}
	if f.Cilium.Value.Settings["enable-l2-announcements"] == "true" {
		hints = append(hints, "Cilium has enable-l2-announcements: remove the Service from its CiliumL2AnnouncementPolicy")
	}
	if len(hints) == 0 {
		return fmt.Sprintf("stop the program on %s that announces %s, such as keepalived, or kube-vip with svc_enable=true", node, address)
	}
	return strings.Join(hints, "; ")
}
