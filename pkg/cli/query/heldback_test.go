package query

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

var waitsForKubeProxy = debugapi.Order{
	Address: netip.MustParseAddr("192.0.2.101"), Action: plan.Wait, Row: "KubeProxyPending", Why: "the address is new",
}

func TestExplainSaysWhyTheOwnerWaits(t *testing.T) {
	p := page(t)
	p.Answering = nil
	p.Orders = []debugapi.Order{waitsForKubeProxy}
	for want, format := range map[string]string{
		"NOT answering\n  delayed         " + p.World.Node + " waits: the address is new (KubeProxyPending)\n": "text",
		`"row": "KubeProxyPending"`: "json",
	} {
		out, err := runAgainst(t, p, "explain", "192.0.2.101", "-o", format)
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%v, without %q:\n%s", err, want, out)
		}
	}
}

// The plugin reads the whole page of one announcer, which need not be the owner's.
func TestExplainTakesTheReasonFromTheOwnersSummary(t *testing.T) {
	p := page(t)
	answer, err := Explain(p, "192.0.2.101")
	if err != nil {
		t.Fatal(err)
	}
	e := &answer.Addresses[0]
	p.Answering = nil
	p.Orders = []debugapi.Order{waitsForKubeProxy}
	e.Confirm(reports.Set{Summaries: map[string]debugapi.Summary{e.Owner: p.Summary()}})
	if want := (Delay{e.Owner, plan.Wait, "KubeProxyPending", "the address is new"}); e.Delay == nil || *e.Delay != want {
		t.Errorf("got %+v, want %+v", e.Delay, want)
	}
}
