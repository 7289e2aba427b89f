package timeline

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestOwnCauseReplacesAssumedCause(t *testing.T) {
	const (
		silent, link           = plan.CauseMachineSilent, plan.CauseLinkDown
		stopped, notForwarding = plan.CauseAnnouncerStopped, plan.CauseNotForwarding
		up                     = debugapi.Up
	)
	for name, tt := range map[string]struct {
		journals []Journal
		want     string
	}{
		// After the first flap n1 owns nothing. It takes the address while it is alone.
		"a flapping cable": {[]Journal{
			journal("n1", move(9.9, "n1", "n2", link), doubtful(move(23.9, "n1", "n2", link))),
			journal("n2", down(10, "n1", silent), move(10.1, "n1", "n2", silent), of(12, up, "n1"), down(17, "n1", silent), of(24, up, "n1")),
		}, "10 n1: link down | 10 n1 -> n2, link down | 12 n1: announcer back | 17 n1: link down | 24 n1: announcer back"},
		"the link goes down with the power": {[]Journal{
			journal("n1", move(9.9, "n1", "n2", link), of(60, up, "n1")),
			journal("n2", down(10, "n1", silent), move(10.1, "n1", "n2", silent), of(61, up, "n1")),
		}, "10 n1: machine silent | 10 n1 -> n2, machine silent | 60 n1: announcer back"},
		"a freeze after a flap": {[]Journal{
			journal("n1", move(9.9, "n1", "n2", link)),
			journal("n2", down(10, "n1", silent), move(10.1, "n1", "n2", silent), of(12, up, "n1"), down(17, "n1", silent)),
		}, "10 n1: link down | 10 n1 -> n2, link down | 12 n1: announcer back | 17 n1: machine silent"},
		"a clean reboot": {[]Journal{
			journal("n2", down(10, "n1", stopped), move(11, "n1", "n2", notForwarding), down(11.3, "n1", notForwarding), of(60, up, "n1")),
		}, "10 n1: announcer stopped | 11 n1 -> n2, announcer stopped | 60 n1: announcer back"},
		"forwarding fails long after a stop": {[]Journal{
			journal("n2", down(10, "n1", stopped), down(50, "n1", notForwarding), move(50, "n1", "n2", notForwarding)),
		}, "10 n1: announcer stopped | 50 n1: not forwarding | 50 n1 -> n2, not forwarding"},
		"forwarding fails after a restart": {[]Journal{
			journal("n2", down(10, "n1", stopped), of(12, up, "n1"), move(16, "n1", "n2", notForwarding)),
		}, "10 n1: announcer stopped | 12 n1: announcer back | 16 n1 -> n2, not forwarding"},
		"Kubernetes is killed": {[]Journal{
			journal("n2", down(10, "n1", plan.CauseAnnouncerLost), down(11, "n1", notForwarding), move(11, "n1", "n2", notForwarding)),
		}, "10 n1: announcer lost | 11 n1: not forwarding | 11 n1 -> n2, not forwarding"},
	} {
		if got := merged(tt.journals); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tt.want)
		}
	}
}
