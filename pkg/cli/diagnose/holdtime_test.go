package diagnose

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

func TestHoldTimeUsesTheNegotiatedValue(t *testing.T) {
	type timers = debugapi.BGPTimers
	for _, tt := range []struct {
		name, keys string
		agreed     *timers
		verdict    finding.Verdict
		wantText   string
	}{
		{"defaults", "", &timers{HoldSeconds: 9, RestartSeconds: 30}, finding.OK, "at most 30s -> "},
		{"the router's is shorter", ", holdTime: 90s", &timers{HoldSeconds: 9, RestartSeconds: 30}, finding.OK, "at most 30s"},
		{"refused", "", &timers{HoldSeconds: 90, RestartSeconds: 30, HoldRefused: true}, finding.Warn, "tor (90s, the router refused the default) -> set holdTime to the router's minimum, because a lower value keeps the sessions down"},
		{"the router has none", "", &timers{RestartSeconds: 30}, finding.Warn, "tor (no limit"},
		{"no timers are reported", "", nil, finding.Warn, "tor (90s)"},
		{"no graceful restart", "", &timers{HoldSeconds: 9}, finding.OK, "no graceful restart is agreed with tor"},
		{"none is wanted", ", disableGracefulRestart: true", &timers{HoldSeconds: 9}, finding.OK, "at most 30s -> "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := healthy(t)
			s.configure(routed(tt.keys))
			s.pages[0].BGP = []debugapi.BGPSession{{Peer: "tor", State: "Established", Timers: &timers{HoldSeconds: 9, RestartSeconds: 30}}}
			s.pages[1].BGP = []debugapi.BGPSession{{Peer: "tor", State: "Established", Timers: tt.agreed}}
			c := find(Doctor(s.read()), "hold-time")
			if c.Verdict != tt.verdict || !strings.Contains(c.Seen+" -> "+c.Do, tt.wantText) {
				t.Errorf("got %+v, want %q and %q", c, tt.verdict, tt.wantText)
			}
		})
	}
}

func TestAdviceForVirtualMachinesKeepsTheHoldTime(t *testing.T) {
	const keep = "set holdTime: 9s on tor; a router must accept 9s"
	for name, test := range map[string]struct {
		config  string
		refused bool
		want    bool
	}{
		"the default hold time":     {config: routed(""), want: true},
		"an explicit hold time":     {config: routed(", holdTime: 20s")},
		"the router has refused 9s": {config: routed(""), refused: true},
		"no BGP":                    {},
	} {
		s := healthy(t)
		s.configure(test.config)
		s.pages[0].VirtualMachine = true
		s.pages[1].BGP = []debugapi.BGPSession{{Peer: "tor", State: "Established", Timers: &debugapi.BGPTimers{HoldRefused: test.refused}}}
		c := find(Doctor(s.read()), "detection")
		if c.Verdict != finding.Warn || strings.Contains(c.Do, keep) != test.want {
			t.Errorf("%s: got %+v", name, c)
		}
	}
}
