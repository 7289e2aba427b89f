package settling

import (
	"testing"
	"time"
)

var (
	firstBoot  = Boot{ID: "b1", NodeUID: "u1"}
	secondBoot = Boot{ID: "b2", NodeUID: "u1"}
)

func TestBootWaitNeedsProofOfABoot(t *testing.T) {
	newNode := BootRecord{Waiting: true}
	for name, test := range map[string]struct {
		stored BootRecord
		inputs BootInputs
		waits  bool
	}{
		"a boot":                      {BootRecord{Boot: firstBoot}, BootInputs{Boot: secondBoot, Preceded: true}, true},
		"a boot that pings missed":    {BootRecord{Boot: firstBoot}, BootInputs{Boot: secondBoot, Preceded: true, Resumed: true}, true},
		"a new Node":                  {newNode, BootInputs{Boot: firstBoot, Preceded: true}, true},
		"a Node that was recreated":   {BootRecord{Boot: firstBoot}, BootInputs{Boot: Boot{ID: "b1", NodeUID: "u2"}, Preceded: true}, true},
		"a restart during the wait":   {BootRecord{firstBoot, true}, BootInputs{Boot: firstBoot, Preceded: true, Resumed: true}, true},
		"a restart":                   {BootRecord{Boot: firstBoot}, BootInputs{Boot: firstBoot, Preceded: true}, false},
		"an upgrade":                  {BootRecord{}, BootInputs{Boot: firstBoot, Preceded: true}, false},
		"an upgrade with a stand-in":  {BootRecord{}, BootInputs{Boot: firstBoot, Preceded: true, Resumed: true}, false},
		"a restart without the file":  {newNode, BootInputs{Boot: firstBoot, Preceded: true, Resumed: true}, false},
		"a new cluster":               {newNode, BootInputs{Boot: firstBoot}, false},
		"a boot of the whole site":    {BootRecord{Boot: firstBoot}, BootInputs{Boot: secondBoot}, false},
		"a boot beside older members": {BootRecord{Boot: firstBoot}, BootInputs{Boot: secondBoot, Preceded: true, OlderMember: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			test.inputs.Settle = settle
			w := NewBootWait(test.stored)
			stored := test.stored
			for _, after := range []time.Duration{0, settle - 1, settle} {
				r := w.Step(noon.Add(after), test.inputs)
				if r.Record != nil {
					stored = *r.Record
				}
				waits := test.waits && after < settle
				if r.Waiting() != waits || stored != (BootRecord{test.inputs.Boot, waits}) {
					t.Errorf("after %s: waits until %v, and has stored %+v", after, r.Until, stored)
				}
			}
			if r := w.Step(noon.Add(time.Hour), test.inputs); r != (BootResult{}) {
				t.Errorf("at rest: %+v", r)
			}
		})
	}
}

func TestBootWaitWithALateBootID(t *testing.T) {
	for late, until := range map[time.Duration]time.Time{time.Second: noon.Add(settle), settle: {}} {
		w := NewBootWait(BootRecord{Boot: firstBoot})
		for _, reported := range []Boot{firstBoot, {}} {
			if r := w.Step(noon, BootInputs{Boot: reported, Settle: settle, Preceded: true}); r != (BootResult{}) {
				t.Errorf("with %+v: %+v", reported, r)
			}
		}
		r := w.Step(noon.Add(late), BootInputs{Boot: secondBoot, Settle: settle, Preceded: true})
		if !r.Until.Equal(until) || r.Record == nil || r.Record.Boot != secondBoot {
			t.Errorf("%s late: waits until %v, and stores %+v", late, r.Until, r.Record)
		}
	}
}

// The node advertises by then, and would withdraw its routes.
func TestBootWaitDoesNotBeginAgain(t *testing.T) {
	for name, first := range map[string]BootInputs{
		"the last older member is upgraded": {Boot: secondBoot, Settle: settle, Preceded: true, OlderMember: true},
		"settle is raised from 0s":          {Boot: secondBoot, Preceded: true},
	} {
		w := NewBootWait(BootRecord{Boot: firstBoot})
		before := w.Step(noon, first)
		after := w.Step(noon.Add(time.Second), BootInputs{Boot: secondBoot, Settle: settle, Preceded: true})
		if before.Waiting() || after.Waiting() {
			t.Errorf("%s: %+v, then %+v", name, before, after)
		}
	}
}
