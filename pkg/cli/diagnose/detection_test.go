package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestVirtualMachinesAreAdvisedToWaitLonger(t *testing.T) {
	for _, c := range []struct {
		view View
		want Verdict
		says string
	}{
		{View{Detection: config.Fast}, OK, "is fast"},
		{View{Detection: config.Fast, Silence: 300 * time.Millisecond}, OK, "failover: n1 300ms"},
		{View{Detection: config.Fast, VirtualMachine: true}, Warn, "connections: n1; set membership.detection: vm"},
		{View{Detection: config.VM, VirtualMachine: true}, OK, "is vm"},
		{View{Detection: config.LAN, VirtualMachine: true}, OK, "is lan"},
		{View{Why: "refused"}, Unknown, "no announcer"},
	} {
		c.view.Node = "n1"
		if got := detection(Facts{Views: []View{c.view}}); got.Verdict != c.want || !strings.Contains(got.Seen+"; "+got.Do, c.says) {
			t.Errorf("%+v, want %s with %q", got, c.want, c.says)
		}
	}
}
