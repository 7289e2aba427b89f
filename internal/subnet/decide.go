package subnet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Verdict is the status of a pool's subnet selection. Changing a value is an API change.
type Verdict string

// The verdicts. None of them takes away the subnet that a pool already has.
const (
	InUse        Verdict = "InUse"        // the nodes have the subnet, and it is not deprecated
	SecondPrefix Verdict = "SecondPrefix" // the nodes also have another subnet that the pool could use
	NoSuccessor  Verdict = "NoSuccessor"  // most nodes have lost the subnet, and agree on no replacement
	NoReports    Verdict = "NoReports"    // too few announcers respond
	NotFound     Verdict = "NotFound"     // no node has a subnet that the pool selects
	Ambiguous    Verdict = "Ambiguous"    // several subnets match
	Invalid      Verdict = "Invalid"      // the configuration would have errors with the chosen subnet
)

// maxFormer is the number of former subnets stored per pool. A Service needs more than the most
// recent only if its status could not be written between two changes.
const maxFormer = 4

// State is the stored subnet selection for one family of a pool with host parts. Changing a JSON
// name is an API change.
type State struct {
	Pool   string        `json:"pool"`
	Family config.Family `json:"family"`

	// Subnet is invalid until a subnet has been chosen. Former lists the previous subnets, most
	// recent first.
	Subnet netip.Prefix   `json:"subnet,omitzero"`
	Former []netip.Prefix `json:"-"`

	// Voters maps each Node that has been in Subnet to the interfaces on which it last had the
	// subnet. Only these Nodes can move the pool, so nodes in other subnets have no influence.
	Voters map[string][]string `json:"voters,omitempty"`

	Verdict Verdict `json:"verdict"`
	Message string  `json:"message,omitempty"` // explains the verdict; empty for InUse

	// RuledOut is a subnet that the pool could move to if subnet.within allowed it. It is set only
	// with NoSuccessor.
	RuledOut netip.Prefix `json:"ruledOut,omitzero"`
}

// Decide chooses, keeps or changes a pool's subnet, based on the subnets that the nodes report in
// survey. It returns the successor of state s. selector is the pool's current subnet selector.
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

// votersAfter returns s.Voters, the nodes that decide on subnet changes, updated from survey. It
// adds the nodes that now have the pool's subnet, and drops deleted Nodes. A node that has lost the
// subnet remains a voter.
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

// votersAllowedBy returns the names of the nodes in s.Voters whose recorded subnet and interfaces
// still match selector, which the user may have edited. It uses only stored state, so the result
// does not depend on which announcers respond.
func (s State) votersAllowedBy(selector config.SubnetSelector) []string {
	if !allowsPrefix(selector, s.Subnet) {
		return nil
	}
	allowed := func(name string) bool { return allowsInterface(selector, name) }
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.Voters)), func(node string) bool {
		return !slices.ContainsFunc(s.Voters[node], allowed)
	})
}

// choose selects a subnet from scratch: for a new pool, after a selector change, or after all Nodes
// in the old subnet were deleted. All nodes with a candidate in seen must have exactly one in
// common, because in the wrong subnet the pool's addresses could belong to other hosts. Otherwise
// the returned State explains why the pool is waiting.
func (s State) choose(seen candidates, selector config.SubnetSelector, survey Survey) State {
	if !survey.Complete {
		if s.Verdict != "" && s.Verdict != NoReports {
			return s // a new leader keeps the stored verdict until its survey is complete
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
		return s.with(NoReports, "%s, or set the pool's subnet.within to %s and undo that edit afterwards", survey.Awaited, chosen)
	}
	votersDeleted := !isFirst && len(s.Voters) == 0 && allowsPrefix(selector, s.Subnet)
	if votersDeleted && len(nodes) <= len(survey.Nodes)/2 {
		return s.with(NoSuccessor, "no node reports %s, and too few have %s: to move there, set the pool's subnet.within and undo that edit afterwards", s.Subnet, chosen)
	}
	return s.moveTo(chosen, selector, survey)
}

// follow returns the next state of a pool that has a subnet. voters are the nodes that have been in
// that subnet. The pool moves only if most voters have lost or deprecated the subnet and agree on a
// single replacement. A voter that does not respond counts in favour of staying.
func (s State) follow(voters []string, selector config.SubnetSelector, survey Survey) State {
	// A selector may match several LANs, and the failure of one LAN is no reason to move to
	// another. Without a selector, the InternalIP already determines the interface.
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
		// A host may remove only some addresses of an unplugged interface, so a subnet that is left
		// there is no successor. It still makes the choice ambiguous, or a pulled cable would decide it.
		plugged := sameLAN.withCarrier()
		successors := plugged.candidates(s.Family, selector).preferredBy(lost, majority)
		switch all := seen.preferredBy(lost, majority); {
		case len(successors) == 0:
			unconfined := plugged.candidates(s.Family, config.SubnetSelector{Interface: "*"})
			return s.withoutSuccessor(selector, unconfined.preferredBy(lost, majority))
		case len(all) == 1:
			return s.moveTo(successors[0], selector, survey)
		default:
			return s.ambiguous(all, survey)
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

// withoutSuccessor returns s with the verdict NoSuccessor, for a pool whose subnet was lost without
// a replacement. others are the subnets that the nodes now prefer on the same interfaces, ignoring
// subnet.within. If only that setting prevents a move, the first is recorded as RuledOut. others
// contains no ULA prefix, and is never suggested as the replacement for one.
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

// IsWaiting reports whether the pool has no subnet yet, or needs user action to move to a new
// subnet.
func (s State) IsWaiting() bool {
	return !s.Subnet.IsValid() || slices.Contains([]Verdict{NotFound, Ambiguous, Invalid}, s.Verdict)
}
