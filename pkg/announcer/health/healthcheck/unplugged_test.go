package healthcheck

import (
	"maps"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// An owner does not yield an IP to the ARP replies of an unplugged node. If that lasted after the
// cable is repaired, the next partition would give the IP two owners.
func TestUnpluggedNoteExpiresAfterTwoSeconds(t *testing.T) {
	nodes := []plan.Node{{Name: "n1"}, {Name: "n2"}}
	hello := map[[6]byte]string{UnpluggedNote("n2"): "02:00:00:00:00:02"}
	unplugged := map[string]string{"n2": "02:00:00:00:00:02"}
	u := UnpluggedNodes{}
	for _, step := range []struct {
		at      time.Duration
		what    string
		senders map[[6]byte]string
		want    map[string]string
	}{
		{0, "n2 says so", hello, unplugged},
		{time.Second, "it repeats that", hello, unplugged},
		{2900 * time.Millisecond, "some hellos may have been lost", nil, unplugged},
		{3 * time.Second, "it has stopped saying so", nil, nil},
	} {
		if got := u.Step(time.Unix(0, 0).Add(step.at), nodes, step.senders); !maps.Equal(got, step.want) {
			t.Errorf("at %s, %s: got %v, want %v", step.at, step.what, got, step.want)
		}
	}
}
