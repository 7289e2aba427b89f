package doctor

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

func TestPrintBeginsWithWhatIsWrong(t *testing.T) {
	d := Diagnosis{Verdict: finding.Fail, Checks: []finding.Finding{
		{Name: "controller", Verdict: finding.OK, Seen: "it leads"},
		{Name: "hosts", Verdict: finding.Unknown, Seen: "nobody answers"},
		{Name: "nodes", Verdict: finding.Warn, Seen: "the cause", Do: "fix it"},
		{Name: "rights", Verdict: finding.Unknown, Seen: "no permission"},
		{Name: "gossip", Verdict: finding.Fail, Seen: "its effect"},
		{Name: "mtu", Verdict: finding.Unknown, Seen: "nobody answers"},
	}}
	const want = `Something does not work. Checks: 1 fail, 1 warn, 3 unknown, 1 ok.

warn     nodes               the cause
                             -> fix it
fail     gossip              its effect

unknown  hosts               nobody answers
                             the same for mtu
unknown  rights              no permission

ok       controller          it leads
`
	var got strings.Builder
	if err := output.Write(&got, output.Text, d); err != nil || got.String() != want {
		t.Errorf("got %v and\n%s", err, &got)
	}
}
