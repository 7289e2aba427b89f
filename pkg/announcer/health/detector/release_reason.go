package detector

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A ReleaseReason explains why a node may not, or may no longer, keep its IPs while its announcer
// is down. Its text appears in the log and in README.md.
type ReleaseReason string

// Reasons from package healthcheck.
const (
	NodeGone       ReleaseReason = "its kubelet and pods do not respond"
	NotForwarding  ReleaseReason = "it no longer answers a SYN"
	NoSign         ReleaseReason = "neither a Service nor its kubelet answers"
	MACUnanswered  ReleaseReason = "it no longer answers at its MAC"
	StandInUnheard ReleaseReason = "a third node gets no reply from its stand-in"
	AnswersDropped ReleaseReason = "the network drops the answers of stand-ins"
)

// Reasons from the Node's state and the configuration.
const (
	standInsOff  ReleaseReason = "membership.standIn is 0s"
	nodeDeleted  ReleaseReason = "its Node does not exist"
	nodeDeleting ReleaseReason = "its Node is being deleted"
	nodeNotReady ReleaseReason = "its Node is not Ready"
	nodeDrained  ReleaseReason = "its Node is drained"
	nodeCordoned ReleaseReason = "its Node is cordoned"
	nodeTainted  ReleaseReason = "its Node is tainted for shutdown or removal"

	// remoteLimit replaces the reasons above on the wire, where they share one code.
	remoteLimit ReleaseReason = "another member does not allow a stand-in for it"
)

// Reasons from this package.
const (
	hostSilent       ReleaseReason = "the host has stopped answering pings"
	announcerDrained ReleaseReason = "its announcer had drained"
	announcerLeft    ReleaseReason = "its announcer has left for good"
	holdExpired      ReleaseReason = "membership.standIn has passed"
	memberReleased   ReleaseReason = "another member has ended its stand-in"
	memberTooOld     ReleaseReason = "a member does not ping other hosts"
	noEchoReply      ReleaseReason = "the host does not answer pings"
	linksUnknown     ReleaseReason = "its interfaces are not known"
	notReviewed      ReleaseReason = "its announcer had only just started"
)

// A HoldLimit specifies how long a Node may keep its IPs while its announcer is down, or why it may
// not.
type HoldLimit struct {
	Duration time.Duration // membership.standIn
	Refused  ReleaseReason // empty if a hold is allowed
}

// HoldLimitOf returns how long n may keep its IPs while its announcer is down, or why it may not.
// standIn is the configured membership.standIn. The Node must be Ready, and not deleted, drained,
// cordoned or tainted for removal.
func HoldLimitOf(n plan.Node, standIn time.Duration) HoldLimit {
	switch {
	case standIn == 0:
		return HoldLimit{Refused: standInsOff}
	case n.Deleting:
		return HoldLimit{Refused: nodeDeleting}
	case !n.Ready:
		return HoldLimit{Refused: nodeNotReady}
	case n.Drain:
		return HoldLimit{Refused: nodeDrained}
	case n.Cordoned:
		return HoldLimit{Refused: nodeCordoned}
	case slices.ContainsFunc(n.Taints, plan.IsAway):
		return HoldLimit{Refused: nodeTainted}
	}
	return HoldLimit{Duration: standIn}
}

// holdRefusal returns why a host may not keep its IPs while its announcer is down, or "" if it may.
func (d *Detector) holdRefusal(host *hostRecord) ReleaseReason {
	switch {
	case host.limit.Refused != "":
		return host.limit.Refused
	case !d.allWatchHosts():
		return memberTooOld
	case host.state == Unreachable:
		return hostSilent
	case !host.verified() && !host.borrowed:
		return noEchoReply
	case host.links.seq == 0:
		return linksUnknown
	}
	return ""
}
