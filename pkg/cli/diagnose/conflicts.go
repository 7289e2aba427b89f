package diagnose

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// conflicts fails if another host responds to ARP or NDP for a Service IP. It uses both the
// announcers' reports, which show a conflict first, and the Services' conditions, which still show
// it until a new owner has probed.
func conflicts(obs observed.State) finding.Finding {
	const name = "conflicts"
	all := map[string]string{} // by address
	remedy := advice.ForeignHost
	for i := range obs.Services.Value {
		if announced := balancer.Announced(&obs.Services.Value[i]); announced != nil {
			for address, c := range condition.ConflictsIn(announced.Message) {
				all[address.String()] = c.Text
				if c.ProgramNode != "" {
					remedy = otherProgramRemedy(obs, address, c.ProgramNode)
				}
			}
			if command := servicecheck.DeclineCommand(&obs.Services.Value[i], announced.Message); command != "" {
				remedy = "no pool may overlap a DHCP range; for another address: " + command
			}
		}
	}
	for _, s := range obs.Summaries {
		for _, c := range s.Conflicts {
			all[c.Address.String()] = c.Describe(s.Node)
			switch c.Cause {
			case debugapi.KernelAnswers:
				remedy = kernelRemedy(obs, c)
			case debugapi.OtherProgram:
				remedy = otherProgramRemedy(obs, c.Address, c.Node)
			default:
			}
		}
	}
	switch {
	case len(all) > 0:
		return finding.Failure(name, condition.ForDisplay(strings.Join(slices.Sorted(maps.Values(all)), "\n")), remedy)
	case obs.Services.Why != "":
		return finding.Inconclusive(name, obs.Services.Why, "")
	}
	return finding.Pass(name, "no address conflict is reported")
}

// kernelRemedy returns the advice for a conflict in which a node's kernel responds to ARP or NDP
// for a Service IP. It suspects IPVS only if no other use of the IP is known.
func kernelRemedy(obs observed.State, c debugapi.Conflict) string {
	if use := obs.Uses.Describe(c.Address); use != "" {
		return c.Address.String() + " " + use + ": give the Service another address, unless that use is a leftover"
	}
	return "look for the address on " + c.Node + "; kube-proxy in IPVS mode puts it on kube-ipvs0, and then needs strictARP: true"
}

// otherProgramRemedy returns the advice for an IP that another program on a node announces. It
// names the program if a pod or a setting shows which one it may be.
func otherProgramRemedy(obs observed.State, address netip.Addr, node string) string {
	if obs.Uses.IsAPIServer(address) {
		return address.String() + " is the API server's address: give the Service another address"
	}

	var hints []string
	for _, p := range observed.Products {
		i := slices.IndexFunc(obs.AllPods.Value, func(pod model.Pod) bool { return pod.Node == node && p.Owns(pod) })
		if i < 0 || p.Name == observed.ServiceLB.Name { // ServiceLB sends no ARP
			continue
		}
		do := "stop it, or limit it to its own loadBalancerClass"
		if p == observed.KubeVIP {
			do = advice.KubeVIP
		}
		hints = append(hints, fmt.Sprintf("%s runs on %s (Pod %s): %s", p.Name, node, obs.AllPods.Value[i].Key(), do))
	}
	if obs.Cilium.Value.Settings["enable-l2-announcements"] == "true" {
		hints = append(hints, "Cilium has enable-l2-announcements: remove the Service from its CiliumL2AnnouncementPolicy")
	}
	if len(hints) == 0 {
		return fmt.Sprintf("stop the program on %s that announces %s, such as keepalived, unless it also holds the control plane's IP: "+
			"then remove only %[2]s from its configuration. For kube-vip, follow step 5 of docs/migrate.md#from-kube-vip. "+
			"For Calico, which responds for the IPs of its own pools, follow docs/migrate.md#from-calico", node, address)
	}
	return strings.Join(hints, "; ")
}
