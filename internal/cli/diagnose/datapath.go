package diagnose

import (
	"maps"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// installRules is the advice for enabling the optional nftables rules.
const installRules = "install with manifests/datapath, or with Helm's --set datapath=true"

// featuresNeedingRules returns the features in use that require the optional nftables rules: egress,
// gateways, or both.
func (f facts) featuresNeedingRules() (parts []string) {
	s := f.Reports.Snapshot
	if slices.ContainsFunc(s.Services, func(svc plan.Service) bool { return svc.Egress }) {
		parts = append(parts, string(debugapi.PartEgress))
	}
	if slices.ContainsFunc(s.Config.Advertisements, func(a config.Advertisement) bool { return a.Layer2 != nil && len(a.Layer2.Gateways) > 0 }) {
		parts = append(parts, string(debugapi.PartGateways))
	}
	return parts
}

// datapath checks that the optional nftables rules are installed and work on every node. It returns
// nil if they are neither enabled nor needed.
func datapath(f facts) []Check {
	const name = "datapath"
	var on, off, errs, filtered []string
	var broken string // a node that reports an nftables error
	for _, s := range f.summaries {
		switch d := s.Datapath; {
		case s.ObserveOnly:
		case d == nil:
			off = append(off, s.Node)
		case d.Error != "":
			broken = s.Node
			errs = append(errs, s.Node+": "+d.Error)
		default:
			on = append(on, s.Node)
			for _, g := range d.Gateways {
				if g.Unnumbered && g.Address.Is4() && hostLink(s, g.Link).ReversePath > 0 {
					filtered = append(filtered, onLink(s.Node, g.Link))
				}
			}
		}
	}
	needed := f.featuresNeedingRules()
	switch {
	case len(errs) > 0:
		return []Check{{name, Fail, lines(errs), f.announcerLog(broken) + " says more"}}
	case len(off) > 0 && len(needed) > 0:
		return []Check{{name, Fail, "no nftables table for " + strings.Join(needed, " and ") + " on " + list(off), installRules}}
	case len(on) == 0:
		return nil
	case len(filtered) > 0:
		return []Check{{name, Fail, "rp_filter drops all requests on a gateway's interface without an address: " + list(filtered),
			"set net.ipv4.conf.all.rp_filter and net.ipv4.conf.INTERFACE.rp_filter to 0, or give the interface an address and use 2"}}
	case f.serviceProxy.WhyNot(serviceproxy.DrainConnections) != "":
		return []Check{bypassed(name, f, needed)}
	}
	checks := limits(name, f.summaries, needed)
	if why := f.serviceProxy.WhyNot(serviceproxy.AllowEgress); why != "" && slices.Contains(needed, string(debugapi.PartEgress)) {
		checks = append(checks, Check{name, Fail, why + ", so it is left out from v0.5.0 on", "remove the Service's egress annotation"})
	}
	if len(off) > 0 {
		checks = append(checks, Check{name, Warn, "no nftables table on " + list(off) + ", so a move there resets connections", "finish the rollout"})
	}
	if len(checks) > 0 {
		return []Check{merged(checks)}
	}
	c := Check{name, OK, "the nftables table is in place on every node that was asked", ""}
	if why := f.serviceProxy.WhyNot(serviceproxy.CountConnections); why != "" {
		c.Seen += "; draining connections are not counted, because " + why
	}
	if f.serviceProxy == serviceproxy.MaybeCilium {
		c.Verdict = Unknown
	}
	return []Check{c}
}

// bypassed returns the finding, called name, for a cluster whose service proxy bypasses our
// nftables rules, as eBPF proxies do. needed lists the features in use that require the rules.
func bypassed(name string, f facts, needed []string) Check {
	c := Check{name, Warn, f.serviceProxy.WhyNot(serviceproxy.DrainConnections) + ": a move resets connections", "use ccm-baremetal.io/stay-with-pod for rollouts, if the pods accept connections while they terminate"}
	switch {
	case slices.Contains(needed, string(debugapi.PartEgress)) && f.Cilium.Value.ClaimsUnclassed():
		c.Verdict = Fail
		c.Seen += ", and from Cilium 1.19 egress cuts a pod off, because Cilium drops the replies"
		c.Do = "remove the Service's egress annotation, and use Cilium's egress gateway"
	case len(needed) > 0:
		c.Seen += ", and " + strings.Join(needed, " and ") + " may have no effect"
		c.Do += ", and the egress feature of " + string(f.serviceProxy)
	}
	return c
}

// limits returns one finding, called name, for each reason why some of the nftables rules do not
// work on some nodes. It is a failure if it affects a feature in needed, and a warning otherwise.
func limits(name string, summaries []debugapi.Summary, needed []string) (checks []Check) {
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
	for _, s := range summaries {
		if s.Datapath == nil {
			continue
		}
		leftOut := byText{}
		for _, l := range s.Datapath.LeftOut {
			leftOut.add(l.Cause, string(l.Part))
		}
		for _, cause := range slices.Sorted(maps.Keys(leftOut)) {
			parts, verdict := leftOut[cause], Warn
			if slices.ContainsFunc(parts, func(part string) bool { return slices.Contains(needed, part) }) {
				verdict = Fail
			}
			add(limit{verdict, "the table works without " + output.List(parts) + ", because " + cause, "docs/datapath.md says what each part needs of the kernel"}, s.Node)
		}
		for _, r := range s.Datapath.WhyResets() {
			add(limit{Warn, "some draining connections end early: " + r.Cause, r.Remedy}, s.Node)
		}
	}
	for _, l := range order {
		checks = append(checks, Check{name, l.verdict, list(nodes[l]) + ": " + l.seen, l.do})
	}
	return checks
}

// merged combines findings of the same name into one, with the worst verdict. checks must not be
// empty.
func merged(checks []Check) Check {
	var seen, do []string
	for _, c := range checks {
		seen, do = append(seen, c.Seen), append(do, c.Do)
	}
	return Check{checks[0].Name, Worst(checks), strings.Join(seen, "\n"), strings.Join(slices.Compact(do), "; ")}
}
