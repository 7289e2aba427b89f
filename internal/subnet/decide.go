package subnet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Verdict says how a pool stands with its subnet. Changing a value is an API change.
type Verdict string

// The verdicts. With each of them, a pool that has a subnet keeps it.
const (
	InUse        Verdict = "InUse"        // the nodes have the subnet as a preferred one
	SecondPrefix Verdict = "SecondPrefix" // they also have another one that the pool could use
	NoSuccessor  Verdict = "NoSuccessor"  // most have lost it, and agree on no other
	NoReports    Verdict = "NoReports"    // too few announcers answer
	NotFound     Verdict = "NotFound"     // no node has a subnet that the pool selects
	Ambiguous    Verdict = "Ambiguous"    // several subnets could be meant
	Invalid      Verdict = "Invalid"      // the configuration would have errors with the chosen subnet
)

// maxFormer is how many former subnets a pool remembers. A Service needs an older one than
// the last only if its status could not be written between two changes.
const maxFormer = 4

// State is what the controller stores about one family of a pool with host parts. Changing a
// JSON name is an API change.
type State struct {
	Pool   string        `json:"pool"`
	Family config.Family `json:"family"`

	// Subnet is invalid until one was chosen. Former are the earlier ones, the latest first.
	Subnet netip.Prefix   `json:"subnet,omitzero"`
	Former []netip.Prefix `json:"-"`

	// Voters are the Nodes that have had Subnet, each with the interfaces on which it last had
	// it. Only they can move the pool, so nodes of other subnets have no say.
	Voters map[string][]string `json:"voters,omitempty"`

	Verdict Verdict `json:"verdict"`
	Message string  `json:"message,omitempty"` // what was seen; empty for InUse

	// RuledOut is a subnet that the pool could move to without subnet.within. Only NoSuccessor has one.
	RuledOut netip.Prefix `json:"ruledOut,omitzero"`
}

// Decide returns the state after a survey. The selector is the one that the pool has now.
func Decide(s State, selector config.SubnetSelector, survey Survey) State {
	survey = survey.narrowedTo(s.Subnet)
	seen := survey.candidates(s.Family, selector)
	if len(seen) == 0 {
		return s.with(NoReports, "%s", cmp.Or(survey.Problem, "no announcer has reported its subnets"))
	}
	s.Voters = s.votersAfter(survey, selector)
	if voters := s.votersAllowedBy(selector); len(voters) > 0 {
		return s.follow(voters, selector, survey)
	}
	return s.choose(seen, selector, survey)
}

// votersAfter adds the nodes that have the subnet now, and drops those whose Node was deleted.
func (s State) votersAfter(survey Survey, selector config.SubnetSelector) map[string][]string {
	voters := map[string][]string{}
	for _, n := range survey.Nodes {
		if now := n.interfacesWith(s.Subnet, selector); len(now) > 0 {
			voters[n.Name] = now
		} else if before, isVoter := s.Voters[n.Name]; isVoter {
			voters[n.Name] = before
		}
	}
	return voters
}

// votersAllowedBy returns the voters, without those whose subnet or interfaces an edit of the
// selector has ruled out. That takes no report, so it does not depend on who answers.
func (s State) votersAllowedBy(selector config.SubnetSelector) []string {
	if !allowsPrefix(selector, s.Subnet) {
		return nil
	}
	allowed := func(name string) bool { return allowsInterface(selector, name) }
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.Voters)), func(node string) bool {
		return !slices.ContainsFunc(s.Voters[node], allowed)
	})
}

// choose takes a subnet without voters: the first, or one after an edit, or one after all
// voters were deleted. All nodes that have any must agree on it, because the host parts may be
// other hosts' addresses in any other subnet.
func (s State) choose(seen candidates, selector config.SubnetSelector, survey Survey) State {
	if !survey.Complete {
		if s.Verdict != "" && s.Verdict != NoReports {
			return s // a new leader keeps the verdict until it knows as much
		}
		return s.with(NoReports, "waiting for more announcers to report their subnets")
	}
	nodes := seen.nodesWithAny()
	if len(nodes) == 0 {
		others := survey.describe(s.Family, func(subnet Subnet) bool { return !subnet.Virtual })
		return s.with(NotFound, "no node has a preferred %s subnet that the pool selects (seen: %s): check the router, or %s", s.Family, others, selectorHint)
	}
	common := seen.preferredBy(nodes, len(nodes))
	if len(common) != 1 {
		return s.ambiguous(seen.preferredBy(nodes, 1), survey)
	}
	chosen := common[0]
	isFirst := !s.Subnet.IsValid()
	if isFirst && survey.Awaited != "" && selector.Within != chosen {
		return s.with(NoReports, "%s, or set the pool's subnet.within to %s and remove it afterwards", survey.Awaited, chosen)
	}
	votersDeleted := !isFirst && len(s.Voters) == 0 && allowsPrefix(selector, s.Subnet)
	if votersDeleted && len(nodes) <= len(survey.Nodes)/2 {
		return s.with(NoSuccessor, "no node reports %s, and too few have %s: to move there, set the pool's subnet.within and remove it afterwards", s.Subnet, chosen)
	}
	return s.moveTo(chosen, selector, survey)
}

// follow keeps the subnet, unless most voters have lost or deprecated it and agree on one
// other. A voter that does not answer counts for keeping it.
func (s State) follow(voters []string, selector config.SubnetSelector, survey Survey) State {
	// A selector may allow several LANs, and the failure of one is no reason to move to another.
	// Without one, the InternalIP says which interface counts.
	sameLAN := survey
	if selector != (config.SubnetSelector{}) {
		sameLAN = survey.onInterfaces(s.Voters)
	}
	seen := sameLAN.candidates(s.Family, selector)
	var kept, lost []string
	for _, node := range voters {
		switch subnets, answered := seen[node]; {
		case subnets[s.Subnet]:
			kept = append(kept, node)
		case answered:
			lost = append(lost, node)
		}
	}
	majority := len(voters)/2 + 1
	if len(lost) >= majority {
		switch successors := seen.preferredBy(lost, majority); len(successors) {
		case 0:
			unconfined := sameLAN.candidates(s.Family, config.SubnetSelector{Interface: "*"})
			return s.withoutSuccessor(selector, unconfined.preferredBy(lost, majority))
		case 1:
			return s.moveTo(successors[0], selector, survey)
		default:
			return s.ambiguous(successors, survey)
		}
	}
	if len(kept)+len(lost) < majority {
		return s.with(NoReports, "too few announcers in %s report their subnets", s.Subnet)
	}
	others := slices.DeleteFunc(seen.preferredBy(voters, majority), func(p netip.Prefix) bool { return p == s.Subnet })
	if len(others) > 0 {
		return s.with(SecondPrefix, "the nodes have two preferred prefixes, %s and %s: the pool stays until the first is deprecated", s.Subnet, others[0])
	}
	return s.with(InUse, "")
}

// withoutSuccessor says why a pool stays in a lost subnet. The others are what the nodes prefer on
// the same interfaces, whatever subnet.within says. They include no ULA, and are no successors of one.
func (s State) withoutSuccessor(selector config.SubnetSelector, others []netip.Prefix) State {
	isULA := !allowsPrefix(config.SubnetSelector{}, s.Subnet)
	if !selector.Within.IsValid() || isULA || len(others) == 0 {
		return s.with(NoSuccessor, "most nodes have lost or deprecated %s, and agree on no other subnet", s.Subnet)
	}
	s = s.with(NoSuccessor, "most nodes have lost or deprecated %s, and the pool's subnet.within rules out %s", s.Subnet, others[0])
	s.RuledOut = others[0]
	return s
}

const selectorHint = "choose one with the pool's subnet.within or subnet.interface"

func (s State) ambiguous(prefixes []netip.Prefix, survey Survey) State {
	seen := survey.describe(s.Family, func(subnet Subnet) bool { return slices.Contains(prefixes, subnet.Prefix) })
	return s.with(Ambiguous, "the nodes have several %s subnets (%s): %s", s.Family, seen, selectorHint)
}

func (s State) moveTo(prefix netip.Prefix, selector config.SubnetSelector, survey Survey) State {
	if s.Subnet.IsValid() {
		former := slices.DeleteFunc(slices.Concat([]netip.Prefix{s.Subnet}, s.Former), func(p netip.Prefix) bool { return p == prefix })
		s.Former = former[:min(len(former), maxFormer)]
	}
	s.Subnet = prefix
	s.Voters = nil
	s.Voters = s.votersAfter(survey, selector)
	return s.with(InUse, "")
}

func (s State) with(v Verdict, format string, args ...any) State {
	s.Verdict, s.Message = v, fmt.Sprintf(format, args...)
	s.RuledOut = netip.Prefix{}
	return s
}

// Waits tells whether the pool has no subnet, or cannot follow the network without the user.
func (s State) Waits() bool {
	return !s.Subnet.IsValid() || slices.Contains([]Verdict{NotFound, Ambiguous, Invalid}, s.Verdict)
}
