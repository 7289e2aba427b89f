package healthcheck

import (
	"slices"
	"time"
)

// A NetworkPolicy or a firewall may admit the clients and no node, so that probes fail through every
// node. If one node then begins to answer, it has probably lost that filter, for example by
// "nft flush ruleset". Moving the IPs there would admit every client.
//
// An outage of all nodes looks the same, and a node that stays broken after it must lose its IPs. Only
// the duration distinguishes the two cases.

// blockedAfter is how long probes must fail through every node until a policy or a firewall is assumed
// to block them. A shorter time makes more outages permanent.
const blockedAfter = 15 * time.Minute

// blockState records whether the probe rounds of a PeerCheck point to a policy or a firewall.
type blockState uint8

const (
	notBlocked        blockState = iota
	failingEverywhere            // since blockCheck.deadline was set, no probe has reached a pod through any node
	blocked                      // that has lasted until the deadline, and the suspect has not answered since
)

// blockInputs are the inputs to blockTable.
type blockInputs struct {
	suspectAnswers bool
	allFail        bool // the round had controls, and no probe has reached a pod
	expired        bool // the deadline has passed
}

var blockTable = table[blockState, blockInputs]{
	{[]blockState{notBlocked}, func(f blockInputs) bool { return f.allFail }, failingEverywhere},
	{[]blockState{failingEverywhere}, func(f blockInputs) bool { return !f.allFail }, notBlocked},
	{[]blockState{failingEverywhere}, func(f blockInputs) bool { return f.expired }, blocked},
	{[]blockState{blocked}, func(f blockInputs) bool { return f.suspectAnswers }, notBlocked},
}

// blockCheck detects that a policy or a firewall blocks the probes of a suspect. The zero value is
// ready to use.
type blockCheck struct {
	state    blockState
	deadline time.Time // when failingEverywhere becomes blocked
}

// record applies the result of a probe round: whether the suspect has answered, and the outcomes of
// the controls.
func (b *blockCheck) record(now time.Time, suspectAnswers bool, controls []PortResult) {
	if b.state == notBlocked {
		b.deadline = now.Add(blockedAfter)
	}
	controlsFail := len(controls) > 0 && !slices.ContainsFunc(controls, PortResult.reachedPod)
	b.state = blockTable.next(b.state, blockInputs{
		suspectAnswers: suspectAnswers, allFail: controlsFail && !suspectAnswers, expired: !now.Before(b.deadline),
	})
}

// limit returns due, or the deadline if a probe round is needed there. Otherwise the backoff could
// postpone the decision by minutes.
func (b *blockCheck) limit(due time.Time) time.Time {
	if b.state == failingEverywhere && b.deadline.Before(due) {
		return b.deadline
	}
	return due
}
