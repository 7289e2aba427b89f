package probecheck

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// ownerCheck is the name of the step that shows which node announces the IP.
const ownerCheck = "owner"

// layer2Steps returns the findings for an IP that is announced by layer 2: which node owns it,
// whether ARP or NDP resolves it, and whether each port accepts connections.
func layer2Steps(r Result) []finding.Finding {
	v, c := &r.Verdict, r.Check.Value
	if set := r.obs.Reports; set.OwnerUncertain(v.Address, v.Owner) && (len(set.Responders(v.Address)) > 0 || v.Owner != "") {
		return []finding.Finding{partitionedOwnerStep(set, v.Address), finding.Inconclusive("ask", "no node can probe it while the announcers cannot reach each other", "try it from a client")}
	}
	owner := ownerStep(r.obs, v)
	explained := slices.ContainsFunc(v.Services, func(service string) bool { return finding.Worst(r.findings[service]) == finding.Fail })
	if v.Owner == "" && explained {
		owner.Do = ""
	}
	steps := []finding.Finding{owner}
	switch {
	case v.Owner == "":
		return steps
	case r.ClientNode == "" || r.Check.Why != "" || c.Skipped != "":
		return append(steps, finding.Inconclusive("ask", r.whyNoSource(), "try it from a client"))
	case c.Owner != v.Owner:
		return append(steps, finding.Inconclusive("ask", fmt.Sprintf("%s considers %s the owner", r.ClientNode, c.Owner), "the address may be moving: check again"))
	}
	for _, l := range c.Links {
		steps = append(steps, resolutionStep(r, l))
		for _, p := range l.Ports {
			steps = append(steps, portStep(r, l, p))
		}
	}
	return steps
}

// partitionedOwnerStep reports which nodes announce address during a network partition. It uses
// each node's own report, because one announcer's plan shows only its side of the partition.
func partitionedOwnerStep(set reports.Set, address netip.Addr) finding.Finding {
	const name = ownerCheck
	responders := set.Responders(address)
	switch {
	case len(responders) == 1:
		return finding.Pass(name, responders[0]+" announces it")
	case len(responders) > 1:
		return finding.Warning(name, output.List(responders)+" each announce it, so connections may break", "")
	case set.Complete():
		return finding.Failure(name, "no node announces it", "")
	}
	return finding.Inconclusive(name, "none of the nodes that could be queried announces it", "")
}

// ownerStep reports which node announces the IP of v, along with any problem of its interface, or
// why no node does.
func ownerStep(obs observed.State, v *plan.Verdict) finding.Finding {
	const name = ownerCheck
	explain := shell.Command("kubectl baremetal explain %s", v.Address)
	switch l := obs.WhyLeftOut(v); {
	case len(l.PodNodes) > 0:
		return finding.Failure(name, "no node announces it: "+l.AboutPods(), advice.ForLeftOut(obs, l, explain))
	case l.Reason != "":
		return finding.Failure(name, fmt.Sprintf("no node announces it: all nodes are ineligible, %d for this reason: %s", v.LeftOut[l.Reason], l.Reason.Meaning()), advice.ForLeftOut(obs, l, explain))
	case v.Reason == plan.AnnouncedByOthers:
		return finding.Inconclusive(name, v.Reason.Meaning(), "try it from a client")
	case v.Owner == "":
		return finding.Failure(name, "no node announces it: "+v.Reason.Meaning(), cmp.Or(advice.ForReason(obs, string(v.Reason)), explain))
	}
	seen := v.Owner + " announces it on " + finding.ListOrNone(v.OwnerLinks)
	if v.StandIn != "" {
		seen += ", and " + v.StandIn + " stands in for its announcer"
	}
	if twins := obs.SameMAC(v.Owner, observed.OwnerLink(v)); twins != "" {
		return finding.Failure(name, seen+"; "+twins, advice.SameMAC)
	}
	switch why := v.Behind[v.Owner]; why {
	case plan.LinkDown:
		return finding.Failure(name, seen+"; "+why.Meaning(), advice.LinkDown(obs, v))
	case plan.Unheard:
		return finding.Failure(name, seen+"; "+why.Meaning(), advice.UnreachableLink(obs, v.Owner, observed.OwnerLink(v)))
	}
	if l, drops := v.DroppingLink(); drops {
		return finding.Failure(name, seen+"; "+l.Name+" has no IPv4 address, so rp_filter drops all IPv4 there", advice.RPFilter(l.Name))
	}
	if _, pooled := obs.Reports.Snapshot.Config.PoolOf(v.Address); v.NoSubnet && !pooled {
		return finding.Warning(name, seen+", but the address is in no node's subnet", "") // the Service's own finding has the advice
	}
	if v.NoSubnet {
		return finding.Warning(name, seen+", but the address is in no node's subnet: only clients with a route to it get through", advice.OutsideSubnets)
	}
	return finding.Pass(name, seen)
}

// resolutionStep evaluates the ARP or NDP replies that the probing node received on interface l. The
// result is OK if all replies carry the MAC of the IP's owner.
func resolutionStep(r Result, l debugapi.CheckedLink) finding.Finding {
	v, name := &r.Verdict, "ndp"
	if v.Address.Is4() {
		name = "arp"
	}
	where := fmt.Sprintf("on %s of %s", l.Name, r.ClientNode)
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
		return finding.Warning(name, fmt.Sprintf("%s answers %s, and the owner does not", strings.Join(others, ", "), where),
			"that is normal for a switch with proxy ARP; otherwise another host uses the address")
	case len(others) > 0:
		return finding.Failure(name, fmt.Sprintf("%s answers %s, besides the owner", strings.Join(others, ", "), where), conflictRemedy(l.Answers))
	case len(l.Answers) > 0:
		return finding.Pass(name, fmt.Sprintf("the answer %s is %s, the MAC of %s", where, l.OwnerMAC, v.Owner))
	case r.whyNotResponding() != "":
		return finding.Failure(name, "no answer "+where+": "+r.whyNotResponding(), "check again in a few seconds; if it lasts: "+advice.AnnouncerLog(r.obs, v.Answerer()))
	case ownerIsReachable(l) || opens:
		return finding.Failure(name, fmt.Sprintf("no answer %s, although other packets of %s arrive there", where, v.Answerer()), lostRepliesRemedy(r))
	}
	return finding.Warning(name, fmt.Sprintf("no answer %s, and no other packet from %s arrives there", where, v.Answerer()), advice.UnreachableLink(r.obs, v.Answerer(), observed.OwnerLink(v)))
}

// whyNotResponding returns why the responsible announcer was not yet responding to ARP or NDP for
// the IP, as it reported just before the probe. It returns "" if the announcer was responding or
// was not queried.
func (r Result) whyNotResponding() string {
	if !r.obs.Reports.NotResponding(&r.Verdict) {
		return ""
	}
	node := r.Verdict.Answerer()
	if order, found := debugapi.FindOrder(r.obs.Reports.Summaries[node].Orders, r.Verdict.Address); found {
		return node + " still " + order.String()
	}
	return node + " reports that it does not announce the address yet"
}

// lostRepliesRemedy returns the advice for an IP whose ARP or NDP replies do not arrive, although
// other packets from the same node do.
func lostRepliesRemedy(r Result) string {
	repliesGetLost := slices.ContainsFunc(r.comparisons, func(c locate.Comparison) bool {
		return c.PodsAnswer() && c.Served().Sum().AllTimedOut()
	})
	if repliesGetLost {
		return "the pods answer, but nothing arrives with this address as its source. Port security of a switch or a cloud does that:\n" +
			"allow the pool's addresses on the ports of all nodes (on OpenStack: allowed address pairs)"
	}
	node, link := r.Verdict.Answerer(), observed.OwnerLink(&r.Verdict)
	filter := "a switch or hypervisor drops the answers (they leave " + node + "): allow the address in its ARP inspection or port security"
	if r.Verdict.StandIn != "" {
		filter = "the network drops replies whose MAC differs from their sender's (they leave " + node + "): set membership.standIn: 0s"
	}
	driver := "the driver hides requests for other addresses, as some do on Wi-Fi (none arrives): ip link set " + shell.Quote(link) + " promisc on"
	u := advice.UnknownCause{Differences: r.obs.Differences(node, link), Possible: []string{filter, driver}, Test: advice.Capture(node, link)}
	if strings.HasPrefix(link, "wl") {
		slices.Reverse(u.Possible)
	}
	u.Possible = append(u.Possible, "the announcer does not answer (requests arrive, and nothing leaves): see its log")
	return u.String()
}

// conflictRemedy returns the advice for an IP for which several hosts respond to ARP or NDP.
func conflictRemedy(answers []debugapi.Responder) string {
	if slices.ContainsFunc(answers, func(s debugapi.Responder) bool { return s.Node == "" }) {
		return advice.ForeignHost
	}
	return "if it is the control plane's IP, give the Service another address; " +
		"otherwise remove the address from that node's interfaces; kube-proxy in IPVS mode puts it there, and needs strictARP\n" +
		"if the address is in one of Calico's IPPools, follow docs/migrate.md#from-calico"
}
