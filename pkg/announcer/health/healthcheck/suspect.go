package healthcheck

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// This file decides which nodes run a PeerCheck on a suspect, and which targets they probe.

const (
	// maxProbingPeers is how many peers probe a suspect. The first may be the only other candidate,
	// which has no node to compare with, and another may be faulty itself.
	maxProbingPeers = 3

	// maxControls is the number of other candidates through which a peer probes each IP, for
	// comparison.
	maxControls = 2
)

// A Suspect is another node whose announcer runs, but which may be failing to forward traffic.
type Suspect struct {
	Name        string
	RankedDown  bool     // it already ranks as NotForwarding, so the check looks for recovery
	SuspectedBy []string // otherwise, the members that suspect it
	HasAnswered bool     // probes through it used to work for one of those members

	Targets  []Target  // through the suspect; never empty
	Controls []Control // the conclusive targets again, through other candidates

	// OnHost is true for the IPs whose pods use the suspect's host network.
	OnHost map[netip.Addr]bool
}

// A Control is a target for comparison, reached through a candidate that is neither the suspect nor
// the probing node.
type Control struct {
	Target
	Node string
}

// Reports iterates over the gossiped forwarding reports of the given kind, yielding the sender's
// name and the report. It skips members without an active announcer, whose reports are outdated.
func Reports(members []plan.Member, kind plan.ReportKind) iter.Seq2[string, plan.ForwardingReport] {
	return func(yield func(string, plan.ForwardingReport) bool) {
		for i := range members {
			m := &members[i]
			for j := range m.Links {
				for _, r := range m.Links[j].Forwarding {
					counts := r.Kind == kind && !idle(m)
					if counts && !yield(m.Name, r) {
						return
					}
				}
			}
		}
	}
}

// Suspects returns the nodes that s.Node must probe because they are reported as not forwarding,
// sorted by name. A healthy cluster has none.
func Suspects(s plan.Snapshot, verdicts []plan.Verdict) []Suspect {
	stopped, unanswered := reporters(s.Members, plan.ReportSuspected), reporters(s.Members, plan.ReportUnanswered)
	var suspects []Suspect
	var services []*plan.Service
	for i := range s.Members {
		m := &s.Members[i]
		suspect := Suspect{
			Name: m.Name, RankedDown: m.Unfit == plan.NotForwarding,
			SuspectedBy: stopped[m.Name], HasAnswered: len(stopped[m.Name]) > 0,
		}
		// A settling node may have just booted, and its kube-proxy and pod network may not be up
		// yet.
		if !m.Settling {
			suspect.SuspectedBy = slices.Concat(stopped[m.Name], unanswered[m.Name])
		}
		// A node never confirms its own suspicion, because the fault may be on its own path to the
		// owner.
		byOther := slices.ContainsFunc(suspect.SuspectedBy, func(name string) bool { return name != s.Node })
		inQuestion := suspect.RankedDown || (byOther && !m.SysctlsOff)
		if !inQuestion || idle(m) {
			continue
		}
		if services == nil {
			services = synServices(s, verdicts)
		}
		testable := suspect.testable(s, verdicts, services)
		if !slices.Contains(suspect.probingPeers(s, verdicts, testable), s.Node) {
			continue
		}
		for _, at := range testable {
			suspect.addTargets(s, &verdicts[at], services[at])
		}
		if len(suspect.Targets) > 0 {
			suspects = append(suspects, suspect)
		}
	}
	return suspects
}

// reporters maps the name of each node to the members that have sent a report of the given kind
// about it.
func reporters(members []plan.Member, kind plan.ReportKind) map[string][]string {
	senders := map[string][]string{}
	for sender, r := range Reports(members, kind) {
		senders[r.Node] = append(senders[r.Node], sender)
	}
	return senders
}

// CanClear reports whether any peer could detect that s.Node, which ranks as NotForwarding, has
// recovered. That needs a peer in its LAN and a Service to probe.
func CanClear(s plan.Snapshot, verdicts []plan.Verdict) bool {
	self := Suspect{Name: s.Node, RankedDown: true}
	return len(self.probingPeers(s, verdicts, self.testable(s, verdicts, synServices(s, verdicts)))) > 0
}

// testable returns the indexes of up to maxTargets verdicts whose IPs should respond through the
// suspect. IPs that can prove a fault come first, followed by IPs that can only clear the suspect.
// It returns nil if no IP can prove a fault.
func (sus *Suspect) testable(s plan.Snapshot, verdicts []plan.Verdict, services []*plan.Service) []int {
	evidence, others := sus.classify(s, verdicts, services, false)
	if len(evidence) == 0 {
		var restrictedOthers []int
		evidence, restrictedOthers = sus.classify(s, verdicts, services, true)
		others = append(others, restrictedOthers...)
	}
	if len(evidence) == 0 {
		return nil
	}
	all := append(evidence, others...)
	return all[:min(len(all), maxTargets)]
}

// classify returns the indexes of the verdicts whose IPs can prove a fault of the suspect, and of those
// that can only clear it. It considers the Services that have source ranges, or those that have none.
func (sus *Suspect) classify(s plan.Snapshot, verdicts []plan.Verdict, services []*plan.Service, restricted bool) (evidence, others []int) {
	for i, svc := range services {
		if len(evidence) == maxTargets {
			break
		}
		if svc == nil || svc.Restricted != restricted {
			continue
		}
		v := &verdicts[i]
		serves := v.Owner == sus.Name || (sus.RankedDown && v.CouldOwn(sus.Name))
		onlyCandidate := v.Owner == sus.Name && v.Eligible == 1
		switch {
		case !serves || !canProbe(s, v, svc, sus.Name):
		case onlyCandidate || !givesEvidence(svc, sus.Name):
			others = append(others, i)
		default:
			evidence = append(evidence, i)
		}
	}
	return evidence, others
}

// probingPeers returns up to maxProbingPeers nodes that should probe the suspect. They are in the
// LAN of the IP in verdicts[testable[0]].
func (sus *Suspect) probingPeers(s plan.Snapshot, verdicts []plan.Verdict, testable []int) (names []string) {
	if len(testable) == 0 {
		return nil
	}
	for name := range probeSources(s, &verdicts[testable[0]]) {
		if name != sus.Name && !slices.Contains(names, name) {
			names = append(names, name)
		}
		if len(names) == maxProbingPeers {
			break
		}
	}
	return names
}

// addTargets adds the SYN targets for v's IP: through the suspect to Targets, and through other
// candidates to Controls.
func (sus *Suspect) addTargets(s plan.Snapshot, v *plan.Verdict, svc *plan.Service) {
	targets := targetsThrough(s, v, svc, sus.Name)
	if len(targets) == 0 {
		return
	}
	sus.Targets = append(sus.Targets, targets...)
	sus.Controls = append(sus.Controls, controls(s, v, svc, sus.Name)...)
	if sus.OnHost == nil {
		sus.OnHost = map[netip.Addr]bool{}
	}
	sus.OnHost[v.Address] = !svc.NeedsForwarding(sus.Name)
}

// controls returns the targets for svc at v's IP through up to maxControls other candidates, with
// which s.Node can compare suspect.
func controls(s plan.Snapshot, v *plan.Verdict, svc *plan.Service, suspect string) (out []Control) {
	nodes := 0
	for _, name := range ComparableNodes(svc, suspect, v.Candidates) {
		if name == s.Node || !canProbe(s, v, svc, name) {
			continue
		}
		for _, target := range targetsThrough(s, v, svc, name) {
			target.ClusterIP = netip.AddrPort{}
			out = append(out, Control{target, name})
		}
		nodes++
		if nodes == maxControls {
			break
		}
	}
	return out
}
