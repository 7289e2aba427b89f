package plan

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// tier is the health class of a candidate. Only the candidates of the best tier that has any
// compete for an address.
type tier int

// The tiers, best first. Those from draining on are the last resort. An unfit node is still a
// candidate: if all nodes are unfit, either the health check is wrong or answering does no harm. A
// node whose link is down serves nobody, so it comes last. It is still a candidate, so that it
// answers as soon as the carrier is back.
const (
	normal tier = iota
	settling
	stale
	draining
	notReady
	noNetwork
	dataPathDown
	noQuorum // it announces nothing
	unheard
	linkDown
)

// tierReasons has the Reason that users see for each tier.
var tierReasons = [...]Reason{
	normal:       "",
	settling:     Settling,
	stale:        Stale,
	draining:     Draining,
	notReady:     NodeNotReady,
	noNetwork:    NetworkUnavailable,
	dataPathDown: DataPathDown,
	noQuorum:     NoQuorum,
	unheard:      Unheard,
	linkDown:     LinkDown,
}

// unfitTier returns the tier for a value of Standing.Unfit. An unknown one ranks as DataPathDown.
// So do ForwardingOff and NotForwarding, on which releases that do not know them therefore agree.
func unfitTier(unfit Reason) tier {
	switch unfit {
	case "":
		return normal
	case NodeNotReady:
		return notReady
	case NetworkUnavailable:
		return noNetwork
	}
	return dataPathDown
}

// bgpUnfitTier is unfitTier for BGP, which needs no quorum. Witnesses have tested only layer 2.
func bgpUnfitTier(unfit Reason) tier {
	if unfit == NoQuorum || unfit == NotForwarding {
		return normal
	}
	return unfitTier(unfit)
}

// tier returns the member's tier, leaving aside whether it drains or is unfit.
func (m *Member) tier() tier {
	switch {
	case m.Stale:
		return stale
	case m.Settling:
		return settling
	}
	return normal
}

// lastResortTier returns the member's tier when nodes that drain or are unfit are admitted.
func (m *Member) lastResortTier() tier {
	switch {
	case m.Unfit != "":
		return unfitTier(m.Unfit)
	case m.Draining:
		return draining
	}
	return m.tier()
}

// oldestRules are those of the first release.
const oldestRules = 2

// These are the versions of election.Rules from which each rule applies.
const (
	removalRules         = 3 // a node that is about to be removed is a last resort
	subnetRules          = 3 // nodes in an address's subnet exclude the others
	placementRules       = 3 // preferences, homes and the other addresses of a Service count
	podNetworkRules      = 4 // NetworkUnavailable excludes no node
	keepingRules         = 4 // a settling node keeps the homes that it serves
	narrowestSubnetRules = 4 // the link with the narrowest subnet wins
	stayWithPodRules     = 4 // a terminating pod may count like a ready one
	drainedSiblingRules  = 5 // a drained node is not free for a Service's other addresses
	unawareRules         = 5 // a member that has missed a move is passed over
	quorumRankRules      = 5 // a member without a quorum ranks below other unfit ones
	nextHopRules         = 6 // a node that routes via an address is a last resort
	sharingRules         = 6 // Services that still match decide for a shared address
)

// rulesOf returns the number of the rules to decide by: the lowest that a live
// member knows, this one included. A member that tells none knows the oldest.
func rulesOf(members []Member) int {
	rules := election.Rules
	for i := range members {
		rules = min(rules, max(members[i].Rules, oldestRules))
	}
	return rules
}

// tieredCandidates are candidates by tier.
type tieredCandidates struct {
	tiers [linkDown + 1][]string // each sorted by name
	size  int                    // of all tiers together
}

func (c *tieredCandidates) add(t tier, node string) {
	c.tiers[t] = append(c.tiers[t], node)
	c.size++
}

// best returns the best tier that has a candidate, and whether there is one.
func (c *tieredCandidates) best() (tier, bool) {
	for t := range c.tiers {
		if len(c.tiers[t]) > 0 {
			return tier(t), true
		}
	}
	return 0, false
}

// hasHealthyBesides tells whether a candidate other than these nodes neither leaves nor is unfit.
func (c *tieredCandidates) hasHealthyBesides(nodes []string) bool {
	isOther := func(name string) bool { return !slices.Contains(nodes, name) }
	return slices.ContainsFunc(slices.Concat(c.tiers[:stale+1]...), isOther)
}

// has tells whether a node is a candidate.
func (c *tieredCandidates) has(node string) bool {
	for _, names := range c.tiers {
		if _, found := slices.BinarySearch(names, node); found {
			return true
		}
	}
	return false
}

// behind returns all candidates that do not stand in the normal tier, each
// with the reason; nil if there are none.
func (c *tieredCandidates) behind() map[string]Reason {
	var out map[string]Reason
	for t, names := range c.tiers {
		for _, name := range names {
			if tier(t) == normal {
				break
			}
			if out == nil {
				out = map[string]Reason{}
			}
			out[name] = tierReasons[t]
		}
	}
	return out
}
