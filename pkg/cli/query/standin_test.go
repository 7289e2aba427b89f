package query

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestStandInsAndMachinesWithoutEchoAreNamed(t *testing.T) {
	p := page(t)
	p.World.Members[0].NoEcho, p.World.Members[2].Away = true, true
	p.World.Services[0].Local, p.World.Services[0].Endpoints.Ready = true, []string{"n3"}
	p.World.Services[2].Allocated = true
	s, err := p.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	p.Verdicts = plan.Decide(s)
	for command, wanted := range map[string][]string{
		"members":              {"active (no ping)", "away (stand-in: n1)"},
		"explain 198.51.100.7": {"n1 does proxy ARP or NDP with the MAC of n3, whose announcer is down"},
		"explain 192.0.2.101":  {"none is possible: n1 does not respond to pings"},
	} {
		out, err := runAgainst(t, p, strings.Fields(command)...)
		for _, want := range wanted {
			if err != nil || !strings.Contains(out, want) {
				t.Errorf("%s does not say %q: %v\n%s", command, want, err, out)
			}
		}
	}
}
