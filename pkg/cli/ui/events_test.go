package ui

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestHistoryMergesOnlyConsecutiveMovesOfARebalance(t *testing.T) {
	now := time.Now()
	move := func(secondsAgo time.Duration, from string, cause plan.Cause, host byte) debugapi.Entry {
		ips := []debugapi.ServiceAddress{{Address: netip.AddrFrom4([4]byte{10, 0, 0, host})}}
		return debugapi.Entry{Time: now.Add(-secondsAgo * time.Second), Kind: debugapi.Moved, From: from, To: "n3", Cause: cause, Addresses: ips}
	}
	h := newHistory(now, nil, []debugapi.Entry{
		move(500, "n1", plan.CauseRebalanced, 1),
		move(100, "n1", plan.CauseRebalanced, 2),
		move(98, "n2", plan.CauseRebalanced, 3),
		move(96, "n1", plan.CauseRebalanced, 4),
		move(94, "n2", plan.CauseNoLocalPod, 5),
		move(92, "n2", plan.CauseNoLocalPod, 6),
		move(90, "n1", plan.CauseRebalanced, 7),
	})
	var got []string
	for _, line := range h.Lines {
		got = append(got, line.Text)
	}
	want := []string{
		"n1 -> n3, rebalanced: 10.0.0.7",
		"n2 -> n3, no local pod: 10.0.0.6",
		"n2 -> n3, no local pod: 10.0.0.5",
		"n1 and n2 -> n3, rebalanced: 10.0.0.2, 10.0.0.3 and 10.0.0.4",
		"n1 -> n3, rebalanced: 10.0.0.1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if len(h.Marks) != 6 || h.Omitted != 0 {
		t.Errorf("it has %d marks and omits %d entries, want 6 and 0", len(h.Marks), h.Omitted)
	}
}
