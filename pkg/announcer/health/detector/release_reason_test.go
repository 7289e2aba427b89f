package detector

import (
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// because returns the causes of the log entries of the given kind.
func because(e Effects, kind LogKind) (why []ReleaseReason) {
	for _, n := range e.Log {
		if n.Kind == kind {
			why = append(why, ReleaseReason(n.Cause))
		}
	}
	return why
}

func TestHoldEndsForTheOneReasonThatApplies(t *testing.T) {
	for why, limit := range map[ReleaseReason]HoldLimit{
		standInsOff:    HoldLimitOf(plan.Node{Ready: true}, 0),
		nodeDeleting:   HoldLimitOf(plan.Node{Ready: true, Deleting: true}, time.Minute),
		nodeNotReady:   HoldLimitOf(plan.Node{}, time.Minute),
		nodeDrained:    HoldLimitOf(plan.Node{Ready: true, Drain: true, Cordoned: true}, time.Minute),
		nodeCordoned:   HoldLimitOf(plan.Node{Ready: true, Cordoned: true}, time.Minute),
		nodeTainted:    HoldLimitOf(plan.Node{Ready: true, Taints: []string{"node.kubernetes.io/out-of-service"}}, time.Minute),
		holdExpired:    HoldLimitOf(plan.Node{Ready: true}, time.Second),
		AnswersDropped: {Refused: AnswersDropped},
	} {
		inLAN(t, 3, func(l *simLAN) {
			l.lose(l.hosts[0])
			l.want(2*time.Second, "(A) B C")
			l.limits["A"] = limit
			if got := because(l.hosts[1].do(Review{l.limits}), FailedOver); !slices.Equal(got, []ReleaseReason{why}) {
				t.Errorf("the hold ends because %q, want %q", got, why)
			}
		})
	}
}

func TestRefusedHoldLogsItsReason(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*simLAN)
		want   []ReleaseReason
	}{
		"it is held":             {func(*simLAN) {}, nil},
		"its Node is cordoned":   {func(l *simLAN) { l.limits["A"] = HoldLimit{Refused: nodeCordoned} }, []ReleaseReason{nodeCordoned}},
		"a firewall drops pings": {func(l *simLAN) { l.hosts[0].firewall = true }, []ReleaseReason{noEchoReply}},
	} {
		inLAN(t, 3, func(l *simLAN) {
			c.before(l)
			l.run(2 * time.Second)
			goodBye := l.hosts[0].self.metadata
			goodBye.seq, goodBye.leaving, goodBye.restarting = goodBye.seq+1, true, true
			if got := because(l.hosts[1].state("A", goodBye), NotHeld); !slices.Equal(got, c.want) {
				t.Errorf("%s: it is refused because %q, want %q", name, got, c.want)
			}
		})
	}
}
