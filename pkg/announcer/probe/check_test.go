package probe

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/evidence"
)

func TestCheckCountsTheAnswersToItsSYNs(t *testing.T) {
	for want, pods := range map[debugpage.CheckedPort][]evidence.Port{
		{State: debugpage.PortOpen, Sent: 9, Opened: 9}:             {evidence.Open},
		{State: debugpage.PortOpen, Sent: 9, Opened: 3}:             {evidence.Open, evidence.Silent, evidence.Silent},
		{State: debugpage.PortOpen, Sent: 9, Opened: 6, Refused: 3}: {evidence.Open, evidence.Open, evidence.Closed},
		{State: debugpage.PortClosed, Sent: 9, Refused: 9}:          {evidence.Closed},
		{State: debugpage.PortSilent, Sent: 9}:                      {evidence.Silent},
	} {
		var sent atomic.Int32
		var got debugpage.CheckedPort
		tryPort(t.Context(), &got, func(context.Context) (evidence.Port, error) { return pods[int(sent.Add(1))%len(pods)], nil })
		if got != want || sent.Load() != 9 {
			t.Errorf("after %d SYNs: got %+v, want %+v", sent.Load(), got, want)
		}
	}
}
