package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// ownerCheck is the name of the step that says which node answers.
const ownerCheck = "owner"

// Attempt is what is known after one node has asked for an address as a client.
type Attempt struct {
	Verdict plan.Verdict // as plan.Decide returns it
	Asker   string       // empty: no node could be it
	Check   Known[debugpage.Check]

	Findings map[string][]Check // by Service
	Backends map[string]Backend // of the Services whose ports do not all open
	Split    *Split             // nil: the Verdict is not disputed
}

// Split is what is known of an address while announcers do not hear each other. Then the
// Verdict is the view of one side.
type Split struct {
	Answerers []string // the nodes that say that they answer
	Complete  bool     // all have said
}

// Trace says step by step how far a client gets. The names in it are those of the JSON output;
// changing one is an API change.
type Trace struct {
	Address  string   `json:"address"`
	Services []string `json:"services"`
	From     string   `json:"from"`    // the node that has asked; empty: none
	Verdict  Verdict  `json:"verdict"` // the gravest
	Steps    []Check  `json:"steps"`
}

// Follow explains an attempt.
func Follow(a Attempt) Trace {
	steps := follow(a)
	return Trace{a.Verdict.Address.String(), a.Verdict.Services, a.Asker, Worst(steps), steps}
}

func follow(a Attempt) []Check {
	v, c := &a.Verdict, a.Check.Value
	var steps []Check
	for _, service := range v.Services {
		for _, finding := range a.Findings[service] {
			steps = append(steps, Check{finding.Name, finding.Verdict, service + ": " + finding.Seen, finding.Do})
		}
	}
	if a.Split != nil && (len(a.Split.Answerers) > 0 || v.Owner != "") {
		return append(steps, splitStep(*a.Split), unknown("ask", "no node can try it while the announcers do not hear each other", "try it from a client"))
	}
	owner := ownerStep(v)
	if v.Owner == "" && Worst(steps) == Fail {
		owner.Do = "" // the finding is the cause
	}
	switch steps = append(steps, owner); {
	case v.Owner == "":
		return steps
	case a.Asker == "":
		return append(steps, unknown("ask", "no other node in the owner's network has an announcer that can ask", "try it from a client"))
	case a.Check.Why != "" || c.Skipped != "":
		return append(steps, unknown("ask", a.Asker+" has not asked: "+a.Check.Why+c.Skipped, "try it from a client"))
	case c.Owner != v.Owner:
		return append(steps, unknown("ask", fmt.Sprintf("%s takes %s for the owner", a.Asker, c.Owner), "the address may be moving: check again"))
	}
	for _, l := range c.Links {
		steps = append(steps, answerStep(a, l))
		for _, p := range l.Ports {
			steps = append(steps, portStep(a, l, p))
		}
	}
	return steps
}

// splitStep goes by what the nodes say of themselves.
func splitStep(s Split) Check {
	const name = ownerCheck
	switch {
	case len(s.Answerers) == 1:
		return Check{name, OK, s.Answerers[0] + " announces it", ""}
	case len(s.Answerers) > 1:
		return Check{name, Warn, printable.And(s.Answerers) + " each announce it, so connections may break", ""}
	case s.Complete:
		return Check{name, Fail, "no node answers for it", ""}
	}
	return unknown(name, "none of the nodes that could be asked answers for it", "")
}

// MostLeftOut returns the reason that rules out the most nodes, empty if the address has a candidate.
func MostLeftOut(v *plan.Verdict) plan.Reason {
	if v.Reason != plan.NoEligibleNode || len(v.LeftOut) == 0 {
		return ""
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(v.LeftOut)), func(a, b plan.Reason) int { return v.LeftOut[a] - v.LeftOut[b] })
}

func ownerStep(v *plan.Verdict) Check {
	const name = ownerCheck
	explain := "kubectl baremetal explain " + v.Address.String()
	switch {
	case v.Owner == "" && len(v.Routed) > 0:
		return unknown(name, "it is advertised by BGP only, which no node can try as a router does", "kubectl baremetal bgp shows the sessions")
	case MostLeftOut(v) != "":
		most := MostLeftOut(v)
		return Check{name, Fail, fmt.Sprintf("nobody announces it: every node is left out, %d for this reason: %s", v.LeftOut[most], most.Meaning()), cmp.Or(remedies[string(most)], explain)}
	case v.Reason == plan.AnnouncedByOthers:
		return unknown(name, v.Reason.Meaning(), "try it from a client")
	case v.Owner == "":
		return Check{name, Fail, "nobody announces it: " + v.Reason.Meaning(), cmp.Or(remedies[string(v.Reason)], explain)}
	}
	seen := v.Owner + " announces it on " + orNone(v.OwnerLinks)
	if v.StandIn != "" {
		seen += ", and " + v.StandIn + " stands in for its announcer"
	}
	if why := v.Behind[v.Owner]; why == plan.LinkDown || why == plan.Unheard {
		return Check{name, Fail, seen + "; " + why.Meaning(), "check its cable, switch port and VLAN"}
	}
	if l, drops := v.DroppingLink(); drops {
		return Check{name, Fail, seen + "; " + l.Name + " has no IPv4 address, so rp_filter drops all IPv4 there", openLink(l.Name)}
	}
	if v.NoSubnet {
		return Check{name, Warn, seen + ", but the address is in no node's subnet: only clients with a route to it get through", outsideSubnetsRemedy}
	}
	return Check{name, OK, seen, ""}
}

// openLink says how a link without an IPv4 address comes to take IPv4.
func openLink(link string) string {
	return "give the link an IPv4 address, or: sysctl net.ipv4.conf.all.rp_filter=0 net/ipv4/conf/" + link + "/rp_filter=0"
}

// answerStep judges the answers to ARP or NDP.
func answerStep(a Attempt, l debugpage.CheckedLink) Check {
	v, name := &a.Verdict, "ndp"
	if v.Address.Is4() {
		name = "arp"
	}
	where := fmt.Sprintf("on %s of %s", l.Name, a.Asker)
	var others []string
	for _, s := range l.Answers {
		switch {
		case s.MAC == l.OwnerMAC:
		case s.Node == "":
			others = append(others, s.MAC+" (no node)")
		default:
			others = append(others, s.MAC+" ("+s.Node+")")
		}
	}
	opens := slices.ContainsFunc(l.Ports, func(p debugpage.CheckedPort) bool { return p.State == debugpage.PortOpen })
	switch {
	case len(others) > 0 && len(others) == len(l.Answers):
		return Check{name, Warn, fmt.Sprintf("%s answers %s, and the owner does not", strings.Join(others, ", "), where),
			"that is normal for a switch with proxy ARP; otherwise another machine has the address"}
	case len(others) > 0:
		return Check{name, Fail, fmt.Sprintf("%s answers %s, besides the owner", strings.Join(others, ", "), where), rivalRemedy(l.Answers)}
	case len(l.Answers) > 0:
		return Check{name, OK, fmt.Sprintf("the answer %s is %s, the MAC of %s", where, l.OwnerMAC, v.Owner), ""}
	case l.Hello && v.StandIn != "":
		return Check{name, Fail, "no answer " + where + ", although other packets of the stand-in arrive there",
			"the network drops answers that name another MAC than their sender's: set membership.standIn: 0s"}
	case l.Hello || opens:
		return Check{name, Fail, fmt.Sprintf("no answer %s, although other packets of %s arrive there", where, v.Owner),
			"a switch or hypervisor probably drops the answers: allow the address in its ARP inspection or port security; otherwise read the log of the announcer on " + v.Owner}
	}
	return Check{name, Warn, fmt.Sprintf("no answer %s, and nothing else is heard of %s there", where, v.Answerer()),
		"check the cable, switch port and VLAN of both nodes; if their ports are isolated from each other, only a client can tell"}
}

// foreignRemedy is for an address that a machine outside the cluster has too.
const foreignRemedy = "find that MAC and take the address off its machine, or give the Service another address; no pool may overlap a DHCP range"

// rivalRemedy says what to do about several stations that answer for one address.
func rivalRemedy(answers []debugpage.Station) string {
	if slices.ContainsFunc(answers, func(s debugpage.Station) bool { return s.Node == "" }) {
		return foreignRemedy
	}
	return "remove the address from that node's interfaces; kube-proxy in IPVS mode puts it there, and needs strictARP"
}

// clients sums up traces for doctor. A failure is only a warning there: a node is not a
// client, and a policy may keep just nodes out.
func clients(traces Known[[]Trace]) Check {
	const name, wrongAtMost = "clients", 5
	if traces.Why != "" {
		return unknown(name, traces.Why, "")
	}
	var wrong []string
	var do, open string
	reached := 0
	for _, t := range traces.Value {
		steps := slices.DeleteFunc(slices.Clone(t.Steps), func(c Check) bool { // other checks have these
			return c.Name == AnnotationsFinding || c.Name == ownerCheck && c.Verdict != Fail
		})
		if len(steps) == 0 {
			continue
		}
		worst := Worst(steps)
		step := steps[slices.IndexFunc(steps, func(c Check) bool { return c.Verdict == worst })]
		switch {
		case worst == Fail || worst == Warn:
			wrong = append(wrong, t.Address+": "+step.Seen)
			if do = "kubectl baremetal check " + t.Address + " shows each step"; step.Do != "" {
				do = step.Do + "; " + do
			}
		case steps[0].Verdict == OK:
			reached++
		default:
			open = t.Address + ": " + step.Seen
		}
	}
	switch {
	case len(wrong) > 0:
		if more := len(wrong) - wrongAtMost; more > 0 {
			wrong = append(wrong[:wrongAtMost], fmt.Sprintf("and %d more", more))
		}
		return Check{name, Warn, strings.Join(wrong, "\n"), do}
	case open != "":
		return unknown(name, open, "try it from a client")
	case reached == 0:
		return Check{name, OK, "no address is announced by layer 2", ""}
	}
	return Check{name, OK, fmt.Sprintf("other nodes reach a sample of each owner's addresses: %d", reached), ""}
}

// replies hints at the way back. No node can try it: it takes a client behind a router.
func replies(f Facts) []Check {
	var aside []string
	for _, v := range f.Views {
		for _, link := range v.Detours {
			aside = append(aside, v.Node+" ("+link+")")
		}
	}
	if len(aside) == 0 {
		return nil
	}
	return []Check{unknown("replies", "replies to clients behind a router leave by the default route, and not by the link of the address, on "+strings.Join(aside, ", "),
		"try it from such a client: a router or firewall that checks sources drops them; then name the router of that link in layer2.gateways (docs/datapath.md)")}
}
