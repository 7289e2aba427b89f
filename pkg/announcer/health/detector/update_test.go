package detector

import (
	"net/netip"
	"testing"
	"time"
)

func TestUpdateIsAChangeOnlyIfADecisionCanDependOnIt(t *testing.T) {
	for name, c := range map[string]struct {
		edit    func(*metadata)
		changed bool
	}{
		"a repetition":          {func(d *metadata) { d.seq, d.padding = 1, 7 }, false},
		"only a new number":     {func(*metadata) {}, false},
		"it is established now": {func(d *metadata) { d.established = true }, false},
		"it has another key":    {func(d *metadata) { d.keyIDs = "abcd" }, false},
		"it settles":            {func(d *metadata) { d.settling = true }, true},
		"it has other claims":   {func(d *metadata) { d.digest = 3 }, true},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Unix(1_000_000, 0)
			table := New(now, Settings{Name: "self", InstanceID: 1, WatchesHosts: true, Grace: time.Second, IsolationTimeout: time.Minute})
			other := Contact{"other", netip.MustParseAddrPort("192.0.2.2:7956")}
			meta := metadata{instanceID: 2, seq: 1, watchesHosts: true}
			table.Step(now, Joined{Contact: other, Metadata: meta.encode()})

			meta.seq++
			c.edit(&meta)
			effects := table.Step(now, Updated{Contact: other, Metadata: meta.encode()})
			if effects.Err != nil || effects.Changed != c.changed {
				t.Errorf("Changed is %t with the error %v, want %t", effects.Changed, effects.Err, c.changed)
			}
			if ids, _ := table.KeyIDs(now); ids[0] != meta.keyIDs {
				t.Errorf("the table has the keys %q, want %q", ids[0], meta.keyIDs)
			}
		})
	}
}
