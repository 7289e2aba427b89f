package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Attempt is what is known after one node has asked for an address as a client.
type Attempt struct {
	Verdict plan.Verdict // as plan.Decide returns it
	Asker   string       // empty: no node could be it
	Check   Known[debugpage.Check]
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
	steps := []Check{ownerStep(v)}
	switch {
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

func ownerStep(v *plan.Verdict) Check {
	const name = "owner"
	explain := "kubectl baremetal explain " + v.Address.String()
	switch {
	case v.Owner == "" && len(v.Routed) > 0:
		return unknown(name, "it is advertised by BGP only, which no node can try as a router does", "kubectl baremetal bgp shows the sessions")
	case v.Owner == "":
		return Check{name, Fail, "nobody announces it: " + v.Reason.Meaning(), explain}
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
		return Check{name, Fail, fmt.Sprintf("%s answers %s, besides the owner", strings.Join(others, ", "), where),
			"remove the address from that machine; if it is a node, kube-proxy in IPVS mode needs strictARP"}
	case len(l.Answers) > 0:
		return Check{name, OK, fmt.Sprintf("the answer %s is %s, the MAC of %s", where, l.OwnerMAC, v.Owner), ""}
	case l.Hello && v.StandIn != "":
		return Check{name, Fail, "no answer " + where + ", although the stand-in is heard there",
			"the network drops answers that name another MAC than their sender's: set membership.standIn: 0s"}
	case l.Hello || opens:
		return Check{name, Fail, fmt.Sprintf("no answer %s, although %s is heard there", where, v.Owner),
			"the switch or hypervisor drops answers for addresses that it does not know (ARP inspection, port security), or the owner's log says why it is silent"}
	}
	return Check{name, Warn, fmt.Sprintf("no answer %s, and nothing else is heard of %s there", where, v.Answerer()),
		"check the cable, switch port and VLAN of both nodes; if their ports are isolated from each other, only a client can tell"}
}

// portStep judges the SYNs to one port.
func portStep(a Attempt, l debugpage.CheckedLink, p debugpage.CheckedPort) Check {
	name, owner := "tcp", a.Verdict.Owner
	if p.Port != 0 {
		name = fmt.Sprint("tcp/", p.Port)
	}
	switch {
	case p.State == debugpage.PortOpen:
		return Check{name, OK, fmt.Sprintf("%s opens through %s", p.Service, owner), ""}
	case p.State == debugpage.PortNotTried:
		return unknown(name, p.Service+" is not tried: "+p.Why, "try it from a client")
	case p.State == debugpage.PortClosed:
		return Check{name, Fail, fmt.Sprintf("%s is refused through %s", p.Service, owner), "does the pod listen on the Service's targetPort?"}
	case len(l.Answers) == 0 && !l.Hello:
		return unknown(name, p.Service+" gives no reply, as the owner is not heard at all", "")
	}
	return Check{name, Fail, fmt.Sprintf("%s gives no reply through %s", p.Service, owner),
		fmt.Sprintf("check kube-proxy and the firewall on %s, and the pod network; a NetworkPolicy may also keep %s out", owner, a.Asker)}
}

// clients sums up traces for doctor. A failure is only a warning there: a node is not a
// client, and a policy may keep just nodes out.
func clients(traces Known[[]Trace]) Check {
	const name = "clients"
	if traces.Why != "" {
		return unknown(name, traces.Why, "")
	}
	var wrong []string
	var do, open string
	reached := 0
	for _, t := range traces.Value {
		step := t.Steps[slices.IndexFunc(t.Steps, func(c Check) bool { return c.Verdict == t.Verdict })]
		switch {
		case t.Verdict == Fail || t.Verdict == Warn:
			wrong = append(wrong, t.Address+": "+step.Seen)
			do = step.Do + "; kubectl baremetal check " + t.Address + " shows each step"
		case len(t.Steps) > 1 && t.Steps[1].Verdict == OK:
			reached++
		default:
			open = t.Address + ": " + step.Seen
		}
	}
	switch {
	case len(wrong) > 0:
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
