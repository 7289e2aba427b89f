package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// advertises reports whether a node has sent a BGP route for address to at least one peer: OK, Fail
// or Unknown. The text lists these peers, or explains why there is none.
func advertises(s model.Speaker, address netip.Addr) (Verdict, string) {
	if s.Why != "" {
		return Unknown, s.Why
	}
	byVerdict := map[Verdict][]string{}
	for _, w := range s.Peerings {
		if covers(w.Routes, address) {
			verdict, text := advertisesTo(s, w, address)
			byVerdict[verdict] = append(byVerdict[verdict], text)
		}
	}
	switch {
	case len(byVerdict) == 0:
		return Unknown, "it has no route for the address yet"
	case byVerdict[OK] != nil:
		return OK, output.List(byVerdict[OK])
	case byVerdict[Unknown] != nil:
		return Unknown, strings.Join(byVerdict[Unknown], ", ")
	}
	return Fail, strings.Join(byVerdict[Fail], ", ")
}

// advertisesTo reports whether a node has sent a BGP route for address to the peer of w: OK, Fail
// or Unknown. The text is the peer's name, followed by the reason unless the verdict is OK.
func advertisesTo(s model.Speaker, w plan.Peering, address netip.Addr) (Verdict, string) {
	peer := w.Peer.Name
	i := slices.IndexFunc(s.Sessions, func(b debugapi.BGPSession) bool { return b.Peer == peer })
	if i < 0 {
		return Unknown, peer + ": the session has not started yet"
	}
	b, family := s.Sessions[i], config.FamilyOf(address)
	mayLinger := !s.NoSession && (w.Peer.GracefulRestart > 0 || w.Backend == config.FRRK8s) // see bgp.Outage
	switch {
	case covers(b.Advertised, address):
		return OK, peer
	case b.Mute[family] != "":
		return Fail, fmt.Sprintf("%s: %s is left out: %s", peer, family, b.Mute[family])
	case b.State == "Established" || b.State == "Leaving":
		return Unknown, peer + ": " + cmp.Or(b.Why, "the route has not been sent yet")
	case b.Unknown || mayLinger:
		return Unknown, peer + " may still have the route: " + cmp.Or(b.Why, b.State)
	}
	return Fail, peer + ": " + cmp.Or(b.Why, b.State)
}

func covers(routes []plan.Route, address netip.Addr) bool {
	return slices.ContainsFunc(routes, func(r plan.Route) bool { return r.Prefix.Contains(address) })
}

// withRoutes appends to steps a finding on whether the probed IP is advertised by BGP. It returns
// steps unchanged if no node was queried for its BGP sessions.
func withRoutes(steps []Check, p model.Probe) []Check {
	if len(p.Speakers) == 0 {
		return steps
	}
	step := routeStep(p)
	switch {
	case step.Verdict == Fail && p.Verdict.Owner != "":
		step.Verdict = Warn // clients may come by layer 2
	case step.Verdict == OK && Worst(steps) == Fail:
		step.Do = "" // the fault is on this side of the routers
	}
	return append(steps, step)
}

// onlyRouted reports whether the IP is announced by BGP only.
func (a attempt) onlyRouted() bool { return a.Verdict.Owner == "" && len(a.Verdict.Routed) > 0 }

// routedPortSteps returns a finding for each port of an IP that only BGP announces, based on the
// TCP probes through the nodes that advertise it.
func routedPortSteps(a attempt) (steps []Check) {
	for _, c := range a.comparisons {
		served := c.Served().Sum()
		if served.Sent == 0 {
			continue
		}
		step := tallyStep(a, c, servingNodes(c), served)
		switch {
		case c.Fault.Kind == locate.ForwardingFails && c.Fault.Certainty == locate.Suspected && served.AllTimedOut():
			step.Verdict = Warn // the routers may send the clients' requests to other interfaces
		case served.Failed() && !c.Fault.Found() && !a.causeIsKnown(&c):
			step.Verdict, step.Do = Warn, "check again: single packets were lost, each on another way"
		}
		steps = append(steps, step)
	}
	if len(a.Entries) == 0 {
		return steps // routeStep reports why no node advertises the IP
	}
	for _, service := range a.Verdict.Services {
		if !slices.ContainsFunc(a.comparisons, func(c locate.Comparison) bool { return c.Service == service && c.Served().Sum().Sent > 0 }) {
			steps = append(steps, untestedStep(a, a.untriedPort(service)))
		}
	}
	return steps
}

// untriedPort returns a port result whose Why explains why the Service was not probed through any
// node that advertises it by BGP.
func (a attempt) untriedPort(service string) debugapi.CheckedPort {
	for _, from := range slices.Sorted(maps.Keys(a.Compared)) {
		for _, n := range a.Compared[from].Through {
			if i := slices.IndexFunc(n.Ports, func(p debugapi.CheckedPort) bool { return p.Service == service && p.Why != "" }); i >= 0 {
				return n.Ports[i]
			}
		}
	}
	return debugapi.CheckedPort{Service: service, Why: "that takes an announcer since v0.6.0 that shares a link with an advertising node"}
}

// routeStep sums up which nodes have sent the route for an address, and why others have not.
func routeStep(p model.Probe) Check {
	const name = "bgp"
	found := map[Verdict]byText{OK: {}, Fail: {}, Unknown: {}}
	for _, s := range p.Speakers {
		verdict, text := advertises(s, p.Verdict.Address)
		found[verdict].add(text, s.Node)
	}
	var seen []string
	for _, part := range []struct {
		verdict Verdict
		format  string
	}{{OK, "sent by %s to %s"}, {Fail, "not sent by %s: %s"}, {Unknown, "unknown for %s: %s"}} {
		seen = append(seen, found[part.verdict].sentences(part.format)...)
	}
	if p.NotQueried > 0 {
		seen = append(seen, fmt.Sprintf("%d more were not asked", p.NotQueried))
	}
	c := Check{name, Fail, "the route is " + strings.Join(seen, "; "), seeSessions(cmp.Or(found[Fail].first(), found[Unknown].first()))}
	switch {
	case len(found[OK]) > 0 && len(found[Fail]) == 0:
		c.Verdict, c.Do = OK, "no node can see whether a router accepts it: if requests fail, check its filters ("+bgpTroubles+")"
	case len(found[OK]) > 0:
		c.Verdict = Warn
	case len(found[Unknown]) > 0 || p.NotQueried > 0:
		c.Verdict = Unknown
	}
	return c
}

const bgpTroubles = "docs/bgp.md#if-requests-fail"

func seeSessions(node string) string {
	return "kubectl baremetal bgp --node " + shell.Quote(node) + " shows the sessions; docs/bgp.md#looking-at-sessions has the remedies"
}
