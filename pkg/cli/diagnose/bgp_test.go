package diagnose

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

func TestRefusedReconnectsNameTheRouterAndItsNodes(t *testing.T) {
	session := func(timers *debugapi.BGPTimers) []debugapi.BGPSession {
		return []debugapi.BGPSession{{Peer: "tor", Address: "192.0.2.1", State: "Established", Timers: timers}}
	}
	s := healthy(t)
	s.configure(routed(""))
	s.pages[0].BGP = session(nil) // as with FRR
	s.pages[1].BGP = session(&debugapi.BGPTimers{HoldSeconds: 9, RestartSeconds: 30})
	if c := find(Doctor(s.read()), "bgp-reconnect"); c.Verdict != "" {
		t.Errorf("without a refusal: got %+v", c)
	}

	s.pages[1].BGP = session(&debugapi.BGPTimers{HoldSeconds: 9, RestartSeconds: 30, ReconnectRefused: true})
	c := find(Doctor(s.read()), "bgp-reconnect")
	want := "router tor (192.0.2.1) refused to reconnect with " + s.pages[1].World.Node + " during"
	if c.Verdict != finding.Warn || !strings.HasPrefix(c.Seen, want) || !strings.Contains(c.Do, "bgp listen range") {
		t.Errorf("got %+v, want a warning that begins with %q", c, want)
	}
	if !strings.Contains(c.Do, "clients are cut off until") {
		t.Errorf("the advice does not warn of the outage: %q", c.Do)
	}
	wantInHelp(t, []finding.Finding{c})
}

func TestSecondSpeakerIsShownOnceInEachCommand(t *testing.T) {
	const why = "another BGP program"
	for name, c := range map[string]struct{ state, outageOn string }{
		"our session is up":          {"Established", ""},
		"our session is down":        {"Idle", "n2"},
		"another node has an outage": {"Established", "n1"},
	} {
		s := healthy(t)
		s.configure(routed(""))
		s.pages[1].BGP = []debugapi.BGPSession{{Peer: "tor", State: c.state, Why: why, SecondSpeaker: true}}
		s.everywhere(func(p *debugapi.Plan) {
			for i, m := range p.World.Members {
				p.World.Members[i].NoSession = m.Name == c.outageOn
			}
		})
		for _, got := range []finding.Finding{Status(s.read()).Check("bgp"), find(Doctor(s.read()), "bgp")} {
			if got.Verdict == finding.OK || strings.Count(got.Seen, why) != 1 {
				t.Errorf("%s: got %+v", name, got)
			}
		}
	}
}
