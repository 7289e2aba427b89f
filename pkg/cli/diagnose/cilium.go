package diagnose

import (
	"slices"
	"strings"
)

// Cilium is what matters of its settings. The zero value stands for a cluster without it.
type Cilium struct {
	Installed     bool
	ReplacesProxy bool     // it serves Services in eBPF, ahead of netfilter
	Announces     []string // the settings by which it announces addresses itself

	// ClaimsUnclassed: its LB-IPAM is for Services without a loadBalancerClass. It is idle
	// while there are no Pools.
	ClaimsUnclassed bool
	Pools           Known[[]string]
	Rewritten       []string // our Services whose status it has written
}

// CiliumManager is the name of its LB-IPAM in managedFields.
const CiliumManager = "cilium-operator-lb-ipam"

// CiliumResets says why no connection lingers if it ReplacesProxy.
const CiliumResets = "Cilium serves Services in eBPF, which bypasses the nftables table"

const ciliumLetsGo = "set defaultLBServiceIPAM: none in Cilium's Helm values, or give the Services our loadBalancerClass"

// cilium makes a check for each way in which it is in ours, and none without it.
func cilium(f Facts) []Check {
	c := f.Cilium.Value
	if !c.Installed {
		return nil
	}
	checks := []Check{ciliumIPAM(c)}
	var bare []string
	for _, v := range f.Views {
		for _, link := range v.Aside {
			if _, unaddressed := v.Unaddressed[link]; unaddressed && c.ReplacesProxy {
				bare = append(bare, v.Node+" ("+link+")")
			}
		}
	}
	if len(bare) > 0 {
		checks = append(checks, Check{"cilium-links", Warn,
			"Cilium ignores links without an address, so IPv4 addresses get neither TCP nor UDP on " + strings.Join(bare, ", "),
			"give the link an address; if it is a bridge, also name it in Cilium's devices"})
	}
	return checks
}

func ciliumIPAM(c Cilium) Check {
	const name = "cilium-ipam"
	switch {
	case !c.ClaimsUnclassed:
		return Check{name, OK, "Cilium's LB-IPAM leaves our Services alone", ""}
	case c.Pools.Why != "":
		return unknown(name, c.Pools.Why, "if there is a CiliumLoadBalancerIPPool, "+ciliumLetsGo)
	case len(c.Pools.Value) == 0:
		return Check{name, OK, "Cilium's LB-IPAM has no pool, so it is idle", ""}
	case len(c.Rewritten) > 0:
		return Check{name, Fail, CiliumManager + " removes our addresses from " + strings.Join(c.Rewritten, ", "), ciliumLetsGo}
	}
	return Check{name, Warn, "Cilium's LB-IPAM has pools (" + strings.Join(c.Pools.Value, ", ") + "), so it removes our addresses from Services without a class", ciliumLetsGo}
}

// bypassesNetfilter goes by the Pods if Cilium's settings were not found.
func bypassesNetfilter(f Facts) bool {
	if f.Cilium.Value.Installed {
		return f.Cilium.Value.ReplacesProxy
	}
	runs := func(program string) bool {
		return slices.ContainsFunc(f.Pods.Value, func(p Pod) bool {
			return strings.Contains(p.Name, "/"+program) || slices.ContainsFunc(p.Images, func(image string) bool { return strings.Contains(image, program) })
		})
	}
	return runs("cilium") && !runs("kube-proxy")
}

// bypassed judges the table in a cluster whose Services pass it by. needed is Datapath.NeededFor.
func bypassed(name string, c Cilium, needed []string) Check {
	seen := CiliumResets + ": a move resets connections"
	switch {
	case slices.Contains(needed, "egress") && c.ClaimsUnclassed:
		return Check{name, Fail, seen + ", and from Cilium 1.19 egress cuts a pod off, because Cilium drops the replies",
			"remove the Service's egress annotation, and use Cilium's egress gateway"}
	case len(needed) > 0:
		return Check{name, Warn, seen + ", and " + strings.Join(needed, " and ") + " may have no effect",
			"use ccm-baremetal.io/stay-with-pod for rollouts, and Cilium's egress gateway"}
	}
	return Check{name, Warn, seen, "use ccm-baremetal.io/stay-with-pod for rollouts"}
}
