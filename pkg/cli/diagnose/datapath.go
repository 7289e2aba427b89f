package diagnose

import (
	"maps"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// Datapath is what an announcer says of its nftables table.
type Datapath struct {
	On         bool
	Error      string   // why the last write has failed
	NeededFor  []string // what is asked for and needs it
	Unnumbered []string // the links of IPv4 gateways that have no address

	AvoidsDeadNodes bool // that part is turned on, and in the kernel

	LeftOut map[string][]string // the parts that the kernel refuses, by cause
	Resets  []string            // why some lingering connections end early, each as "cause; remedy"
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
	needed = slices.Compact(slices.Sorted(slices.Values(needed)))
	const name, install = "datapath", "install with manifests/datapath, or the chart's datapath: true"
	switch {
	case len(faults) > 0:
		return []Check{{name, Fail, strings.Join(faults, "; "), ""}}
	case len(off) > 0 && len(needed) > 0:
		return []Check{{name, Fail, "no nftables table for " + strings.Join(needed, " and ") + " on " + strings.Join(off, ", "), install}}
	case len(on) == 0:
		return nil
	case len(filtered) > 0:
		return []Check{{name, Fail, "rp_filter drops all requests on a gateway's link without an address: " + strings.Join(filtered, ", "),
			"set net.ipv4.conf.all.rp_filter and net.ipv4.conf.LINK.rp_filter to 0, or give the link an address and use 2"}}
	case bypassesNetfilter(f):
		return []Check{bypassed(name, f.Cilium.Value, needed)}
	}
	checks := limits(name, f.Views, needed)
	if len(off) > 0 {
		checks = append(checks, Check{name, Warn, "no nftables table on " + strings.Join(off, ", ") + ", so a move there resets connections", "finish the rollout"})
	}
	if len(checks) == 0 {
		return []Check{{name, OK, "the nftables table is in place on every node that was asked", ""}}
	}
	return []Check{merged(checks)}
}

// limits returns a check for each cause that keeps a part of the table from working on some nodes.
func limits(name string, views []View, needed []string) (checks []Check) {
	type limit struct {
		verdict  Verdict
		seen, do string
	}
	var order []limit
	nodes := map[limit][]string{}
	add := func(l limit, node string) {
		if nodes[l] == nil {
			order = append(order, l)
		}
		nodes[l] = append(nodes[l], node)
	}
	for _, v := range views {
		for _, cause := range slices.Sorted(maps.Keys(v.Datapath.LeftOut)) {
			parts, verdict := v.Datapath.LeftOut[cause], Warn
			if slices.ContainsFunc(parts, func(part string) bool { return slices.Contains(needed, part) }) {
				verdict = Fail
			}
			add(limit{verdict, "the table works without " + printable.And(parts) + ", because " + cause, "docs/datapath.md says what each part needs of the kernel"}, v.Node)
		}
		for _, text := range v.Datapath.Resets {
			cause, remedy, _ := strings.Cut(text, "; ")
			add(limit{Warn, "some lingering connections end early: " + cause, remedy}, v.Node)
		}
	}
	for _, l := range order {
		checks = append(checks, Check{name, l.verdict, strings.Join(nodes[l], ", ") + ": " + l.seen, l.do})
	}
	return checks
}

// merged makes one check of several with the same name.
func merged(checks []Check) Check {
	var seen, do []string
	for _, c := range checks {
		seen, do = append(seen, c.Seen), append(do, c.Do)
	}
	return Check{checks[0].Name, Worst(checks), strings.Join(seen, "\n"), strings.Join(slices.Compact(do), "; ")}
}
