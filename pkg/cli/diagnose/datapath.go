package diagnose

import (
	"slices"
	"strings"
)

// Datapath is what an announcer says of its nftables table.
type Datapath struct {
	On         bool
	Error      string   // why the kernel does not have all of it
	NeededFor  []string // what is asked for and needs it
	Unnumbered []string // the links of IPv4 gateways that have no address
}

// datapath makes a check only where the table is used or needed.
func datapath(f Facts) []Check {
	var on, off, needed, faults, filtered []string
	for _, v := range f.Views {
		d := v.Datapath
		switch needed = append(needed, d.NeededFor...); {
		case v.Why != "" || v.ObserveOnly:
		case !d.On:
			off = append(off, v.Node)
		case d.Error != "":
			faults = append(faults, v.Node+": "+d.Error)
		default:
			on = append(on, v.Node)
		}
		for _, link := range d.Unnumbered {
			if v.ReversePath[link] > 0 {
				filtered = append(filtered, v.Node+" ("+link+")")
			}
		}
	}
	slices.Sort(needed)
	const name, install = "datapath", "install with manifests/datapath, or the chart's datapath: true"
	switch {
	case len(faults) > 0:
		return []Check{{name, Fail, strings.Join(faults, "; "), ""}}
	case len(off) > 0 && len(needed) > 0:
		return []Check{{name, Fail, "no nftables table for " + strings.Join(slices.Compact(needed), " and ") + " on " + strings.Join(off, ", "), install}}
	case len(on) == 0:
		return nil
	case len(filtered) > 0:
		return []Check{{name, Fail, "rp_filter drops all requests on a gateway's link without an address: " + strings.Join(filtered, ", "),
			"set net.ipv4.conf.all.rp_filter and net.ipv4.conf.LINK.rp_filter to 0, or give the link an address and use 2"}}
	case len(off) > 0:
		return []Check{{name, Warn, "no nftables table on " + strings.Join(off, ", ") + ", so a move there resets connections", "finish the rollout"}}
	case bypassesNetfilter(f):
		return []Check{{name, Warn, "Cilium runs, and no kube-proxy Pod: if eBPF serves Services, lingering, gateways and egress do not apply",
			"use ccm-baremetal.io/stay-with-pod for rollouts, and Cilium's egress gateway"}}
	}
	return []Check{{name, OK, "the nftables table is in place on every node that was asked", ""}}
}

func bypassesNetfilter(f Facts) bool {
	runs := func(program string) bool {
		return slices.ContainsFunc(f.Pods.Value, func(p Pod) bool {
			return strings.Contains(p.Name, "/"+program) || slices.ContainsFunc(p.Images, func(image string) bool { return strings.Contains(image, program) })
		})
	}
	return runs("cilium") && !runs("kube-proxy")
}
