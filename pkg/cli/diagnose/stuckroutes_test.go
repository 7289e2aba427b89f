package diagnose

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

// The sessions are JSON, because announcers of other releases send them.
func TestStatusWarnsOfRoutesThatCannotChange(t *testing.T) {
	const (
		reason  = "multiple hold times specified"
		working = `{"Peer": "tor", "State": "Established"}`
		stuck   = `{"Peer": "tor", "State": "Established", "Why": "` + reason + `", "Stuck": "` + reason + `"}`
	)
	for name, c := range map[string]struct {
		n1, n2, outageOn string
		want             string // the beginning of the warning; empty for none
	}{
		"healthy":           {n1: working, n2: working},
		"one failed write":  {n1: working, n2: `{"Peer": "tor", "State": "Established", "Why": "` + reason + `"}`},
		"lagging reports":   {n1: working, n2: `{"Peer": "tor", "State": "Established", "Why": "frr-k8s has reported 0 of 1 prefixes so far"}`},
		"one node":          {n1: working, n2: stuck, want: "routes cannot change on n2\n"},
		"two nodes":         {n1: stuck, n2: stuck, want: "routes cannot change on n1 and n2\n"},
		"outage elsewhere":  {n1: `{"Peer": "tor", "State": "Idle"}`, n2: stuck, outageOn: "n1", want: "no BGP session on n1\n"},
		"outage of its own": {n1: working, n2: strings.Replace(stuck, "Established", "Idle", 1), outageOn: "n2", want: "no BGP session on n2\n"},
	} {
		got := sessionsInStatus(t, c.outageOn, c.n1, c.n2)
		switch {
		case c.want == "" && len(got) == 0:
		case c.want == "" || len(got) != 1:
			t.Errorf("%s: got %+v", name, got)
		case got[0].Verdict != finding.Warn || !strings.HasPrefix(got[0].Seen, c.want) || strings.Count(got[0].Seen, reason) != 1:
			t.Errorf("%s: got %+v, want a warning that begins with %q, and has the reason once", name, got[0], c.want)
		}
	}
}

// sessionsInStatus returns the findings of status about BGP, if the first nodes have one session each.
func sessionsInStatus(t *testing.T, outageOn string, sessions ...string) (found []finding.Finding) {
	s := healthy(t)
	s.configure(routed(""))
	for i, text := range sessions {
		if err := json.Unmarshal([]byte("["+text+"]"), &s.pages[i].BGP); err != nil {
			t.Fatal(err)
		}
	}
	s.everywhere(func(p *debugapi.Plan) {
		for i, m := range p.World.Members {
			p.World.Members[i].NoSession = m.Name == outageOn
		}
	})
	for _, c := range Status(s.read()).Checks {
		if c.Name == "bgp" {
			found = append(found, c)
		}
	}
	return found
}
