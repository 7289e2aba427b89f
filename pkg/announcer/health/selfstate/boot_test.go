package selfstate

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
)

// rebooted returns a node after a clean reboot, whose other member has the given election rules.
func rebooted(t *testing.T, rules int) *node {
	n := newNode(t, "yy", nil)
	history := crashed.With(settling.Event{At: noon.Add(-time.Minute), Kind: settling.Stop})
	n.State = New(noon, history, settling.BootRecord{Boot: settling.Boot{ID: "before"}})
	n.Boot.ID = "after"
	n.Cluster.Arrival.Preceded = true
	n.Cluster.Members[1].Rules = rules
	n.Forwards = true
	return n
}

func TestBootedOutlastsAProbeThatEndsSettling(t *testing.T) {
	n := rebooted(t, election.Rules)
	if first := n.Step(noon, n.Inputs); !first.Snapshot.Members[0].Booted {
		t.Errorf("the first election has %+v", first.Snapshot.Members[0])
	}
	n.publishes(30*time.Second-1, "Serving Booted")
	n.publishes(1, "Serving")
}

func TestBootedIsNotSetBesideOlderRules(t *testing.T) {
	if rebooted(t, 8).after(time.Second).Booted {
		t.Error("the node waits")
	}
}
