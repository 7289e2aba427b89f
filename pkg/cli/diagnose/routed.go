package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// Speaker is what a node says of its BGP sessions.
type Speaker struct {
	Node      string
	Why       string // it could not be asked; empty: it was
	Peerings  []plan.Peering
	Sessions  []debugpage.BGPSession
	NoSession bool // see plan.Standing
}

// advertises tells whether a router has been sent a route to an address: OK, Fail or Unknown.
// It also names these routers, or else says why there is none.
func (s Speaker) advertises(address netip.Addr) (Verdict, string) {
	if s.Why != "" {
		return Unknown, s.Why
	}
	said := map[Verdict][]string{}
	for _, w := range s.Peerings {
		if covers(w.Routes, address) {
			verdict, text := s.advertisesTo(w, address)
			said[verdict] = append(said[verdict], text)
		}
	}
	switch {
	case len(said) == 0:
		return Unknown, "it has no route for the address yet"
	case said[OK] != nil:
		return OK, printable.And(said[OK])
	case said[Unknown] != nil:
		return Unknown, strings.Join(said[Unknown], ", ")
	}
	return Fail, strings.Join(said[Fail], ", ")
}

// advertisesTo is advertises for one peer.
func (s Speaker) advertisesTo(w plan.Peering, address netip.Addr) (Verdict, string) {
	peer := w.Peer.Name
	i := slices.IndexFunc(s.Sessions, func(b debugpage.BGPSession) bool { return b.Peer == peer })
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

// WithRoutes adds to a trace what some of the nodes that should advertise its address say.
// All is the number of those nodes, without the ones that were not asked and report no session.
func (t Trace) WithRoutes(v *plan.Verdict, asked []Speaker, all int) Trace {
	step := routeStep(v.Address, asked, all)
	t.Steps = slices.Clone(t.Steps)
	switch {
	case v.Owner == "":
		t.Steps = slices.DeleteFunc(t.Steps, func(c Check) bool { return c.Name == ownerCheck }) // there is none to try
	case step.Verdict == Fail:
		step.Verdict = Warn // clients may come by layer 2
	}
	t.Steps = append(t.Steps, step)
	t.Verdict = Worst(t.Steps)
	return t
}

func routeStep(address netip.Addr, asked []Speaker, all int) Check {
	const name = "bgp"
	found := map[Verdict]byText{OK: {}, Fail: {}, Unknown: {}}
	for _, s := range asked {
		verdict, text := s.advertises(address)
		found[verdict].add(text, s.Node)
	}
	var seen []string
	for _, part := range []struct {
		verdict Verdict
		format  string
	}{{OK, "sent by %s to %s"}, {Fail, "not sent by %s: %s"}, {Unknown, "unknown for %s: %s"}} {
		seen = append(seen, found[part.verdict].sentences(part.format)...)
	}
	if more := all - len(asked); more > 0 {
		seen = append(seen, fmt.Sprintf("%d more were not asked", more))
	}
	c := Check{name, Fail, "the route is " + strings.Join(seen, "; "), seeSessions(cmp.Or(found[Fail].first(), found[Unknown].first()))}
	switch {
	case len(found[OK]) > 0 && len(found[Fail]) == 0:
		c.Verdict, c.Do = OK, "no node can see whether a router accepts it: if requests fail, check its filters ("+bgpTroubles+")"
	case len(found[OK]) > 0:
		c.Verdict = Warn
	case len(found[Unknown]) > 0 || all > len(asked):
		c.Verdict = Unknown
	}
	return c
}

const bgpTroubles = "docs/bgp.md#if-requests-fail"

func seeSessions(node string) string {
	return "kubectl baremetal bgp --node " + node + " shows the sessions; docs/bgp.md#looking-at-sessions has the remedies"
}

// byText has nodes by what is said of them, so that one cause is one sentence.
type byText map[string][]string

func (b byText) add(text, node string) { b[text] = append(b[text], node) }

// sentences formats the nodes and the text of each group.
func (b byText) sentences(format string) []string {
	var out []string
	for _, text := range slices.Sorted(maps.Keys(b)) {
		out = append(out, fmt.Sprintf(format, printable.Few(b[text]), text))
	}
	return out
}

// first returns one of the nodes, empty if there is none.
func (b byText) first() string {
	if len(b) == 0 {
		return ""
	}
	return b[slices.Min(slices.Collect(maps.Keys(b)))][0]
}

// SessionOutage is what the members say of lost BGP sessions.
type SessionOutage struct {
	Nodes    []string  // that have peers and no session
	Sessions []Session // of the first of them; nil if it could not be asked
	Dark     []string  // the addresses that nobody announces for that reason
}

// sessionOutage makes a check only if a node has no session.
func sessionOutage(f Facts) []Check {
	o := f.SessionOutage
	if len(o.Nodes) == 0 {
		return nil
	}
	c := Check{"bgp", Warn, "no BGP session on " + printable.Few(o.Nodes), seeSessions(o.Nodes[0])}
	if len(o.Dark) > 0 {
		c.Verdict, c.Seen = Fail, c.Seen+", so no router has a route to "+printable.Few(o.Dark)
	}
	for _, s := range o.Sessions {
		c.Seen += fmt.Sprintf("\n%s with peer %s: %s", o.Nodes[0], s.Peer, s.Why)
	}
	return []Check{c}
}

// bfdRemedy is for sessions that are up while their BFD is not.
const bfdRemedy = "turn on single-hop BFD at the router: BIRD needs `direct` on an internal session, and FRR must not have `ebgp-multihop`; see docs/bgp.md#bfd"

// lacksBFD tells whether a node has a session with a peer whose BFD is down.
func lacksBFD(f Facts, peer string) bool {
	return slices.ContainsFunc(f.Views, func(v View) bool {
		return slices.ContainsFunc(v.Sessions, func(s Session) bool { return s.Peer == peer && s.BFDDown })
	})
}

// routedPaths names what breaks routed traffic outside the nodes, where no node can see it.
func routedPaths(f Facts) []Check {
	var nodes, withoutTable int
	for _, v := range f.Views {
		if v.Advertises {
			if nodes++; !v.Datapath.On {
				withoutTable++
			}
		}
	}
	const name = "bgp-paths"
	const stateful = "a router that keeps state, such as pfSense, drops clients in the nodes' LAN, because replies bypass it"
	switch {
	case nodes == 0:
		return nil
	case nodes == 1 || withoutTable == 0 && nodes <= decide.MaxChain:
		return []Check{{name, OK, "not checked: " + stateful + "; " + bgpTroubles + " has the remedy", ""}}
	}
	return []Check{unknown(name,
		"large replies may hang for clients behind a smaller MTU, because a router can send the ICMP error to the wrong node\n"+stateful,
		fmt.Sprintf("for the first, clamp the TCP MSS at the router, or with up to %d nodes install with the chart's datapath: true; for the second, see %s", decide.MaxChain, bgpTroubles))}
}
