package gather

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestSessionsSayWhatIsWrong(t *testing.T) {
	got := sessions(debugpage.Plan{BGP: []debugpage.BGPSession{
		{Peer: "a", State: "Established"},
		{Peer: "b", State: "Established", Why: "FRR could not apply its configuration", Mute: map[config.Family]string{config.IPv6: "no next hop"}},
		{Peer: "c", State: "Idle"},
		{Peer: "d", State: "Left", Why: "Draining"},
		{Peer: "e", State: "Established", BFD: "down"},
	}})
	want := []diagnose.Session{
		{Peer: "a"},
		{Peer: "b", Why: "FRR could not apply its configuration, IPv6: no next hop"},
		{Peer: "c", Down: true, Why: "Idle"},
		{Peer: "d"},
		{Peer: "e", Why: "BFD is not up", BFDDown: true},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
