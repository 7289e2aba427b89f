package controlplane

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/check"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

func TestFormerOwnerDoesNotCheckItselfForItsSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		own, other uint32
		state      localState
		want       uint32
	}{
		"active":                    {2, 0, configured, 2},
		"it yields":                 {2, 3, configured, 0},
		"it no longer answers":      {0, 3, configured, 0},
		"it has released":           {0, 3, released, 3},
		"it yields another address": {2, 3, released, 3},
	} {
		l := loop{self: owner.Machine{Term: c.own}, view: owner.View{Others: []owner.Machine{{Term: c.other}}}}
		l.self.CheckedTerm = max(c.own, c.other)
		if got := l.subject(&passState{}, &endpoint{state: c.state}); got != (check.Subject{Term: c.want}) {
			t.Errorf("%s: it checks %+v, want term %d", name, got, c.want)
		}
	}
}
