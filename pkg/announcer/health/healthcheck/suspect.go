package healthcheck

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// This file decides which nodes run a WitnessCheck of which other node, and at which targets.

const (
	// maxWitnesses is how many nodes examine a suspect. The first may be the only other candidate,
	// which has nothing to compare with, and one more may be at fault itself.
	maxWitnesses = 3

	// maxControls is through how many other candidates a witness asks for each address.
	maxControls = 2
)

// Suspect is another node that has its announcer, and may not forward.
type Suspect struct {
	Name        string
	RankedDown  bool     // it is NotForwarding already, so the question is whether it forwards again
	SuspectedBy []string // otherwise, the members that suspect it, in the order of their names

	Targets  []Target  // through the suspect; never empty
	Controls []Control // the same addresses and ports through other candidates

	// OnHost has the addresses whose pods use the suspect's own network.
	OnHost map[netip.Addr]bool
}

// Control is a target through a candidate that is neither the suspect nor the witness.
type Control struct {
	Target
	Node string
}

// Reports yields the forwarding reports of a kind, each with its sender. Those of a member without
// its announcer are outdated.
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

// AnyNotForwarding tells whether a member ranks lower because a witness has accused it.
func AnyNotForwarding(members []plan.Member) bool {
	return slices.ContainsFunc(members, func(m plan.Member) bool { return m.Unfit == plan.NotForwarding })
}

// Suspects returns the nodes of which s.Node is a witness, sorted by name. A healthy cluster has none.
func Suspects(s plan.Snapshot, verdicts []plan.Verdict) []Suspect {
	suspectedBy := map[string][]string{}
	if !AnyNotForwarding(s.Members) {
		for sender, r := range Reports(s.Members, plan.ReportSuspected) {
			suspectedBy[r.Node] = append(suspectedBy[r.Node], sender)
		}
	}
	var suspects []Suspect
	var ports []uint16
	for i := range s.Members {
		m := &s.Members[i]
		suspect := Suspect{Name: m.Name, RankedDown: m.Unfit == plan.NotForwarding, SuspectedBy: suspectedBy[m.Name]}
		// A node never confirms its own suspicion, because the fault may be on its own way to the owner.
		byOther := slices.ContainsFunc(suspect.SuspectedBy, func(name string) bool { return name != s.Node })
		inQuestion := suspect.RankedDown || (byOther && !m.SysctlsOff)
		if !inQuestion || idle(m) {
			continue
		}
		if ports == nil {
			ports = SYNPorts(s, verdicts)
		}
		testable := suspect.testable(verdicts, ports)
		if !slices.Contains(suspect.witnesses(s, verdicts, testable), s.Node) {
			continue
		}
		for _, at := range testable {
			suspect.addTargets(s, &verdicts[at], ports[at])
		}
		if len(suspect.Targets) > 0 {
			suspects = append(suspects, suspect)
		}
	}
	return suspects
}

// CanClear tells whether s.Node, which is NotForwarding, has a witness with a Service to ask for.
func CanClear(s plan.Snapshot, verdicts []plan.Verdict) bool {
	self := Suspect{Name: s.Node, RankedDown: true}
	return len(self.witnesses(s, verdicts, self.testable(verdicts, SYNPorts(s, verdicts)))) > 0
}

// testable returns the indexes of the verdicts whose addresses should answer through the suspect.
// Those that another candidate could serve come first.
func (sus *Suspect) testable(verdicts []plan.Verdict, ports []uint16) []int {
	var shared, alone []int
	for i := 0; i < len(verdicts) && len(shared) < maxTargets; i++ {
		v := &verdicts[i]
		serves := v.Owner == sus.Name || (sus.RankedDown && v.CouldOwn(sus.Name))
		switch {
		case !serves || ports[i] == 0:
		case v.Owner == sus.Name && v.Eligible == 1:
			alone = append(alone, i)
		default:
			shared = append(shared, i)
		}
	}
	all := append(shared, alone...)
	return all[:min(len(all), maxTargets)]
}

// witnesses returns the nodes that examine the suspect. They are in the LAN of its first testable address.
func (sus *Suspect) witnesses(s plan.Snapshot, verdicts []plan.Verdict, testable []int) (names []string) {
	if len(testable) == 0 {
		return nil
	}
	for name := range askers(s, &verdicts[testable[0]]) {
		if name != sus.Name && !slices.Contains(names, name) {
			names = append(names, name)
		}
		if len(names) == maxWitnesses {
			break
		}
	}
	return names
}

// addTargets adds the ways to one address: through the suspect, and through other candidates.
func (sus *Suspect) addTargets(s plan.Snapshot, v *plan.Verdict, port uint16) {
	to := netip.AddrPortFrom(v.Address, port)
	paths := v.PathsTo(member(s, sus.Name))
	if len(paths) == 0 {
		return
	}
	for _, path := range paths {
		sus.Targets = append(sus.Targets, Target{path, to})
	}
	others := slices.DeleteFunc(slices.Clone(v.Candidates), func(name string) bool { return name == sus.Name || name == s.Node })
	for _, name := range others[:min(len(others), maxControls)] {
		for _, path := range v.PathsTo(member(s, name)) {
			sus.Controls = append(sus.Controls, Control{Target{path, to}, name})
		}
	}
	if sus.OnHost == nil {
		sus.OnHost = map[netip.Addr]bool{}
	}
	sus.OnHost[v.Address] = slices.ContainsFunc(s.Services, func(svc plan.Service) bool {
		return slices.Contains(svc.Addresses, v.Address) && !svc.NeedsForwarding(sus.Name)
	})
}
