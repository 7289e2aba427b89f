package probecheck

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// advertises reports whether a node has sent a BGP route for address to at least one peer: OK, Fail
// or Unknown. The text lists these peers, or explains why there is none.
func advertises(s model.Speaker, address netip.Addr) (finding.Verdict, string) {
	if s.Why != "" {
		return finding.Unknown, s.Why
	}
	byVerdict := map[finding.Verdict][]string{}
	for _, w := range s.Peerings {
		if covers(w.Routes, address) {
			verdict, text := advertisesTo(s, w, address)
			byVerdict[verdict] = append(byVerdict[verdict], text)
		}
	}
	switch {
	case len(byVerdict) == 0:
		return finding.Unknown, "it has no route for the address yet"
	case byVerdict[finding.OK] != nil:
		return finding.OK, output.List(byVerdict[finding.OK])
	case byVerdict[finding.Unknown] != nil:
		return finding.Unknown, strings.Join(byVerdict[finding.Unknown], ", ")
	}
	return finding.Fail, strings.Join(byVerdict[finding.Fail], ", ")
}

// advertisesTo reports whether a node has sent a BGP route for address to the peer of w: OK, Fail
// or Unknown. The text is the peer's name, followed by the reason unless the verdict is OK.
func advertisesTo(s model.Speaker, w plan.Peering, address netip.Addr) (finding.Verdict, string) {
	peer := w.Peer.Name
	i := slices.IndexFunc(s.Sessions, func(b debugapi.BGPSession) bool { return b.Peer == peer })
	if i < 0 {
		return finding.Unknown, peer + ": the session has not started yet"
	}
	b, family := s.Sessions[i], config.FamilyOf(address)
	mayLinger := !s.NoSession && (w.Peer.GracefulRestart > 0 || w.Backend == config.FRRK8s) // see bgp.Outage
	switch {
	case covers(b.Advertised, address):
		return finding.OK, peer
	case b.Mute[family] != "":
		return finding.Fail, fmt.Sprintf("%s: %s is left out: %s", peer, family, b.Mute[family])
	case b.State == "Established" || b.State == "Leaving":
		return finding.Unknown, peer + ": " + cmp.Or(b.Why, "the route has not been sent yet")
	case b.Unknown || mayLinger:
		return finding.Unknown, peer + " may still have the route: " + cmp.Or(b.Why, b.State)
	}
	return finding.Fail, peer + ": " + cmp.Or(b.Why, b.State)
}

func covers(routes []plan.Route, address netip.Addr) bool {
	return slices.ContainsFunc(routes, func(r plan.Route) bool { return r.Prefix.Contains(address) })
}

// withRoutes appends to steps a finding on whether the probed IP is advertised by BGP. It returns
// steps unchanged if no node was queried for its BGP sessions.
func withRoutes(steps []finding.Finding, p model.Probe) []finding.Finding {
	if len(p.Speakers) == 0 {
		return steps
	}
	step := routeStep(p)
	switch {
	case step.Verdict == finding.Fail && p.Verdict.Owner != "":
		step.Verdict = finding.Warn // clients may come by layer 2
	case step.Verdict == finding.OK && finding.Worst(steps) == finding.Fail:
		step.Do = "" // the fault is on this side of the routers
	}
	return append(steps, step)
}

// onlyRouted reports whether the IP is announced by BGP only.
func (r Result) onlyRouted() bool { return r.Verdict.Owner == "" && len(r.Verdict.Routed) > 0 }

// routedPortSteps returns a finding for each port of an IP that only BGP announces, based on the
// TCP probes through the nodes that advertise it.
func routedPortSteps(r Result) (steps []finding.Finding) {
	for _, c := range r.comparisons {
		served := c.Served().Sum()
		if served.Sent == 0 {
			continue
		}
		step := tallyStep(r, c, servingNodes(c), served)
		switch {
		case c.Fault.Kind == locate.ForwardingFails && c.Fault.Certainty == locate.Suspected && served.AllTimedOut():
			step.Verdict = finding.Warn // the routers may send the clients' requests to other interfaces
		case served.Failed() && !c.Fault.Found() && !r.causeIsKnown(&c):
			step.Verdict, step.Do = finding.Warn, "check again: single packets were lost, each on a different path"
		}
		steps = append(steps, step)
	}
	if len(r.Entries) == 0 {
		return steps // routeStep reports why no node advertises the IP
	}
	for _, service := range r.Verdict.Services {
		port := r.skippedPort(service)
		probed := slices.ContainsFunc(r.ports(service), func(c locate.Comparison) bool { return c.Served().Sum().Sent > 0 })
		if !probed || port.NodePort != 0 { // the node port may be closed on only some nodes
			port.Why = cmp.Or(port.Why, r.whyNoSource())
			steps = append(steps, untestedStep(r, port))
		}
	}
	return steps
}

// routeStep sums up which nodes have sent the route for an address, and why others have not.
func routeStep(p model.Probe) finding.Finding {
	const name = "bgp"
	found := map[finding.Verdict]finding.NodesByText{finding.OK: {}, finding.Fail: {}, finding.Unknown: {}}
	for _, s := range p.Speakers {
		verdict, text := advertises(s, p.Verdict.Address)
		found[verdict].Add(text, s.Node)
	}
	var seen []string
	for _, part := range []struct {
		verdict finding.Verdict
		format  string
	}{{finding.OK, "sent by %s to %s"}, {finding.Fail, "not sent by %s: %s"}, {finding.Unknown, "unknown for %s: %s"}} {
		seen = append(seen, found[part.verdict].Sentences(part.format)...)
	}
	if p.NotQueried > 0 {
		seen = append(seen, fmt.Sprintf("%d more were not queried", p.NotQueried))
	}
	c := finding.Failure(name, "the route is "+strings.Join(seen, "; "), advice.SeeSessions(cmp.Or(found[finding.Fail].First(), found[finding.Unknown].First())))
	switch {
	case len(found[finding.OK]) > 0 && len(found[finding.Fail]) == 0:
		c.Verdict = finding.OK
		c.Do = "no node can see whether a router accepts it: if requests fail, check its filters, and that it can resolve the next hop (" + advice.BGPTroubleshooting + ")"
	case len(found[finding.OK]) > 0:
		c.Verdict = finding.Warn
	case len(found[finding.Unknown]) > 0 || p.NotQueried > 0:
		c.Verdict = finding.Unknown
	}
	return c
}
