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
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// ownerCheck is the name of the step that shows which node announces the IP.
const ownerCheck = "owner"

// Trace shows step by step how far a client's connection to one IP gets. Changing a JSON key is an
// API change.
type Trace struct {
	Address  string   `json:"address"`
	Services []string `json:"services"`
	From     string   `json:"from"`    // the node that acted as the client, if any
	Verdict  Verdict  `json:"verdict"` // the worst verdict of Steps
	Steps    []Check  `json:"steps"`

	Comparisons []locate.Comparison `json:"comparisons"`
}

// attempt combines the probe results for one IP with the other findings about its Services.
type attempt struct {
	model.Probe
	obs      facts
	findings map[string][]Check // by Service

	comparisons []locate.Comparison
}

// attempts returns an attempt for each probed IP, with its faults already located. services
// supplies the findings that were made without probes.
func (f facts) attempts(services []Service) (out []attempt) {
	byName := map[string]*Service{}
	for i := range services {
		byName[services[i].Service] = &services[i]
	}
	for _, p := range f.Probes.Value {
		findings := map[string][]Check{}
		for _, name := range p.Verdict.Services {
			if s := byName[name]; s != nil {
				findings[name] = s.FindingsAbout(p.Verdict.Address)
			}
		}
		a := attempt{Probe: p, obs: f, findings: findings}
		a.comparisons = a.compare()
		out = append(out, a)
	}
	return out
}

// Traces returns a Trace for each probed IP. A Trace begins with the existing findings about the
// IP's Services, which are taken from services.
func Traces(c *model.Cluster, services []Service) []Trace {
	traces := []Trace{}
	for _, a := range factsOf(c).attempts(services) {
		var steps []Check
		for _, service := range a.Verdict.Services {
			for _, known := range a.findings[service] {
				steps = append(steps, Check{known.Name, known.Verdict, service + ": " + known.Seen, known.Do})
			}
		}
		steps = withRoutes(append(steps, clientSteps(a)...), a.Probe)
		traces = append(traces, Trace{a.Verdict.Address.String(), a.Verdict.Services, a.ClientNode, Worst(steps), steps, append([]locate.Comparison{}, a.comparisons...)})
	}
	return traces
}

// clientSteps returns a finding for each step that a client takes to reach the IP, followed by the
// location of the fault for each failing port.
func clientSteps(a attempt) []Check {
	var steps []Check
	if a.onlyRouted() {
		steps = routedPortSteps(a)
	} else {
		steps = layer2Steps(a)
	}
	for _, c := range a.comparisons {
		steps = append(steps, compareSteps(a, c)...)
	}
	return steps
}

// layer2Steps returns the findings for an IP that is announced by layer 2: which node owns it,
// whether ARP or NDP resolves it, and whether each port accepts connections.
func layer2Steps(a attempt) []Check {
	v, c := &a.Verdict, a.Check.Value
	if f := a.obs.Reports; f.OwnerUncertain(v.Address, v.Owner) && (len(f.Responders(v.Address)) > 0 || v.Owner != "") {
		return []Check{partitionedOwnerStep(f, v.Address), unknown("ask", "no node can try it while the announcers do not hear each other", "try it from a client")}
	}
	owner := ownerStep(a.obs, v)
	explained := slices.ContainsFunc(v.Services, func(service string) bool { return Worst(a.findings[service]) == Fail })
	if v.Owner == "" && explained {
		owner.Do = ""
	}
	steps := []Check{owner}
	switch {
	case v.Owner == "":
		return steps
	case a.ClientNode == "":
		return append(steps, unknown("ask", "no other node in the owner's network has an announcer that can ask", "try it from a client"))
	case a.Check.Why != "" || c.Skipped != "":
		return append(steps, unknown("ask", a.ClientNode+" has not asked: "+a.Check.Why+c.Skipped, "try it from a client"))
	case c.Owner != v.Owner:
		return append(steps, unknown("ask", fmt.Sprintf("%s takes %s for the owner", a.ClientNode, c.Owner), "the address may be moving: check again"))
	}
	for _, l := range c.Links {
		steps = append(steps, resolutionStep(a, l))
		for _, p := range l.Ports {
			steps = append(steps, portStep(a, l, p))
		}
	}
	return steps
}

// partitionedOwnerStep reports which nodes announce address during a network partition. It uses
// each node's own report, because one announcer's plan shows only its side of the partition.
func partitionedOwnerStep(f reports.Set, address netip.Addr) Check {
	const name = ownerCheck
	responders := f.Responders(address)
	switch {
	case len(responders) == 1:
		return Check{name, OK, responders[0] + " announces it", ""}
	case len(responders) > 1:
		return Check{name, Warn, output.List(responders) + " each announce it, so connections may break", ""}
	case f.Complete():
		return Check{name, Fail, "no node answers for it", ""}
	}
	return unknown(name, "none of the nodes that could be asked answers for it", "")
}

// mostLeftOut returns the most common reason why nodes are not eligible to announce the IP of v. It
// returns "" if a node is eligible.
func mostLeftOut(v *plan.Verdict) plan.Reason {
	if v.Reason != plan.NoEligibleNode || len(v.LeftOut) == 0 {
		return ""
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(v.LeftOut)), func(a, b plan.Reason) int { return v.LeftOut[a] - v.LeftOut[b] })
}

// ownerStep reports which node announces the IP of v, along with any problem of its interface, or
// why no node does.
func ownerStep(f facts, v *plan.Verdict) Check {
	const name = ownerCheck
	explain := shell.Command("kubectl baremetal explain %s", v.Address)
	switch {
	case mostLeftOut(v) != "":
		most := mostLeftOut(v)
		return Check{name, Fail, fmt.Sprintf("nobody announces it: every node is left out, %d for this reason: %s", v.LeftOut[most], most.Meaning()), cmp.Or(f.remedy(string(most)), explain)}
	case v.Reason == plan.AnnouncedByOthers:
		return unknown(name, v.Reason.Meaning(), "try it from a client")
	case v.Owner == "":
		return Check{name, Fail, "nobody announces it: " + v.Reason.Meaning(), cmp.Or(f.remedy(string(v.Reason)), explain)}
	}
	seen := v.Owner + " announces it on " + orNone(v.OwnerLinks)
	if v.StandIn != "" {
		seen += ", and " + v.StandIn + " stands in for its announcer"
	}
	if twins := f.sameMAC(v.Owner, ownerLink(v)); twins != "" {
		return Check{name, Fail, seen + "; " + twins, sameMACRemedy}
	}
	switch why := v.Behind[v.Owner]; why {
	case plan.LinkDown:
		return Check{name, Fail, seen + "; " + why.Meaning(), "check that the interface is up, its cable and its switch port"}
	case plan.Unheard:
		return Check{name, Fail, seen + "; " + why.Meaning(), f.whyUnheard(v.Owner, ownerLink(v))}
	}
	if l, drops := v.DroppingLink(); drops {
		return Check{name, Fail, seen + "; " + l.Name + " has no IPv4 address, so rp_filter drops all IPv4 there", rpFilterRemedy(l.Name)}
	}
	if _, pooled := f.Reports.Snapshot.Config.PoolOf(v.Address); v.NoSubnet && !pooled {
		return Check{name, Warn, seen + ", but the address is in no node's subnet", ""} // the Service's own finding has the advice
	}
	if v.NoSubnet {
		return Check{name, Warn, seen + ", but the address is in no node's subnet: only clients with a route to it get through", outsideSubnetsRemedy}
	}
	return Check{name, OK, seen, ""}
}

// rpFilterRemedy returns the advice for an interface on which rp_filter drops all IPv4 traffic
// because it has no IPv4 address.
func rpFilterRemedy(link string) string {
	return "give the interface an IPv4 address, or: sysctl net.ipv4.conf.all.rp_filter=0 net/ipv4/conf/" + shell.Quote(link) + "/rp_filter=0"
}

// resolutionStep evaluates the ARP or NDP replies that the probing node received on interface l. The
// result is OK if all replies carry the MAC of the IP's owner.
func resolutionStep(a attempt, l debugapi.CheckedLink) Check {
	v, name := &a.Verdict, "ndp"
	if v.Address.Is4() {
		name = "arp"
	}
	where := fmt.Sprintf("on %s of %s", l.Name, a.ClientNode)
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
	opens := slices.ContainsFunc(l.Ports, func(p debugapi.CheckedPort) bool { return p.State == debugapi.PortOpen })
	switch {
	case len(others) > 0 && len(others) == len(l.Answers):
		return Check{name, Warn, fmt.Sprintf("%s answers %s, and the owner does not", strings.Join(others, ", "), where),
			"that is normal for a switch with proxy ARP; otherwise another machine has the address"}
	case len(others) > 0:
		return Check{name, Fail, fmt.Sprintf("%s answers %s, besides the owner", strings.Join(others, ", "), where), conflictRemedy(l.Answers)}
	case len(l.Answers) > 0:
		return Check{name, OK, fmt.Sprintf("the answer %s is %s, the MAC of %s", where, l.OwnerMAC, v.Owner), ""}
	case a.whyNotResponding() != "":
		return Check{name, Fail, "no answer " + where + ": " + a.whyNotResponding(), "check again in a few seconds; if it lasts: " + a.obs.announcerLog(v.Answerer())}
	case ownerIsReachable(l) || opens:
		return Check{name, Fail, fmt.Sprintf("no answer %s, although other packets of %s arrive there", where, v.Answerer()), lostRepliesRemedy(a)}
	}
	return Check{name, Warn, fmt.Sprintf("no answer %s, and nothing else is heard of %s there", where, v.Answerer()), a.obs.whyUnheard(v.Answerer(), ownerLink(v))}
}

// ownerLink returns the first interface on which an address is announced, or a placeholder.
func ownerLink(v *plan.Verdict) string {
	if len(v.OwnerLinks) == 0 {
		return "INTERFACE"
	}
	return v.OwnerLinks[0]
}

// whyNotResponding returns why the responsible announcer was not yet responding to ARP or NDP for the IP,
// as it reported just before the probe. It returns "" if the announcer was responding or was not
// queried.
func (a attempt) whyNotResponding() string {
	if !a.obs.Reports.NotResponding(&a.Verdict) {
		return ""
	}
	node := a.Verdict.Answerer()
	if order, found := debugapi.FindOrder(a.obs.Reports.Summaries[node].Orders, a.Verdict.Address); found {
		return node + " still " + order.String()
	}
	return node + " says that it does not answer yet"
}

// lostRepliesRemedy returns the advice for an IP whose ARP or NDP replies do not arrive, although other
// packets from the same node do.
func lostRepliesRemedy(a attempt) string {
	repliesGetLost := slices.ContainsFunc(a.comparisons, func(c locate.Comparison) bool {
		return c.PodsAnswer() && c.Served().Sum().AllTimedOut()
	})
	if repliesGetLost {
		return "the pods answer, but nothing arrives with this address as its sender. Port security of a switch or a cloud does that:\n" +
			"allow the pool's addresses on the ports of all nodes (on OpenStack: allowed address pairs)"
	}
	node, link := a.Verdict.Answerer(), ownerLink(&a.Verdict)
	filter := "a switch or hypervisor drops the answers (they leave " + node + "): allow the address in its ARP inspection or port security"
	if a.Verdict.StandIn != "" {
		filter = "the network drops answers that name another MAC than their sender's (they leave " + node + "): set membership.standIn: 0s"
	}
	driver := "the driver hides requests for other addresses, as some do on Wi-Fi (none arrives): ip link set " + shell.Quote(link) + " promisc on"
	u := undecided{differences: a.obs.differences(node, link), possible: []string{filter, driver}, test: capture(node, link)}
	if strings.HasPrefix(link, "wl") {
		slices.Reverse(u.possible)
	}
	u.possible = append(u.possible, "the announcer does not answer (requests arrive, and nothing leaves): see its log")
	return u.String()
}

// foreignRemedy is the advice for a Service IP that a host outside the cluster also uses.
const foreignRemedy = "find that MAC and take the address off its machine, or give the Service another address; no pool may overlap a DHCP range"

// conflictRemedy returns the advice for an IP for which several hosts respond to ARP or NDP.
func conflictRemedy(answers []debugapi.Responder) string {
	if slices.ContainsFunc(answers, func(s debugapi.Responder) bool { return s.Node == "" }) {
		return foreignRemedy
	}
	return "remove the address from that node's interfaces; kube-proxy in IPVS mode puts it there, and needs strictARP"
}

// clients summarizes the connection probes of all IPs as one finding for doctor. A failed probe is
// only a warning, because probes come from nodes, and a policy may block nodes but admit clients.
func clients(f facts) Check {
	const name = "clients"
	switch {
	case f.Reports.Err != nil:
		return unknown(name, noAnnouncer, "try it from a client")
	case f.Probes.Why != "":
		return unknown(name, f.Probes.Why, "")
	}
	var wrong []string
	var do, open, whyUntested string
	services, _ := f.services()
	attempts := f.attempts(services)
	markTried(services, attempts)
	for _, a := range attempts {
		address := a.Verdict.Address.String()
		steps := slices.DeleteFunc(clientSteps(a), func(c Check) bool { return c.Name == ownerCheck && c.Verdict != Fail }) // other checks report these
		step := mostUseful(steps)
		switch {
		case step.Verdict == Fail || step.Verdict == Warn:
			wrong = append(wrong, address+": "+step.Seen)
			do = cmp.Or(do, strings.TrimSpace(step.Do+"\nkubectl baremetal check "+shell.Quote(address)+" shows each step"))
		case len(steps) == 0 || a.onlyRouted() || slices.ContainsFunc(a.Verdict.Services, a.tried):
		case steps[0].Verdict == OK:
			whyUntested = address + " answers ARP or NDP, but " + step.Seen
		default:
			open = address + ": " + step.Seen
		}
	}
	switch {
	case len(wrong) > 0:
		return Check{name, Warn, lines(wrong), do}
	case open != "":
		return unknown(name, open, "try it from a client")
	case countTried(services) == 0 && whyUntested != "":
		return unknown(name, whyUntested, "try it from a client")
	case len(attempts) == 0:
		return Check{name, OK, "no address is announced", ""}
	}
	return Check{name, OK, "no connection from another node has failed; " + f.describeTried(services), ""}
}

// mostUseful returns the most useful step to show: the first failure with advice, or else the
// first warning with advice, or else the first step with the worst verdict. It returns the zero
// Check if there are no steps.
func mostUseful(steps []Check) Check {
	worst := Worst(steps)
	for _, wanted := range []func(Check) bool{
		func(c Check) bool { return c.Verdict == Fail && c.Do != "" },
		func(c Check) bool { return c.Verdict == Warn && c.Do != "" },
		func(c Check) bool { return c.Verdict == worst },
	} {
		if i := slices.IndexFunc(steps, wanted); i >= 0 {
			return steps[i]
		}
	}
	return Check{}
}
