package status

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestServiceThatTheOwnerCannotServeIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := oneService(t)
		s.Services = slices.Repeat(s.Services, 3)
		for i, name := range []string{"a-edited", "b-untouched", "c-edited-to-cluster"} {
			s.Services[i].Name, s.Services[i].Local, s.Services[i].Parting = name, i < 2, i != 1
			s.Services[i].Endpoints.Ready = []string{"n2"}
		}
		s.Services[1].Endpoints.Ready = []string{"n1"}
		withConditions(t, newFakeStore(), func(w *writer) {
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t,
				"web/a-edited False Overruled: not serving this Service on 192.0.2.101: no node can serve all Services that share it, and n1 announces it for web/b-untouched",
				"web/b-untouched True Layer2: announcing 192.0.2.101 from n1, eth0",
				"web/c-edited-to-cluster True Layer2: announcing 192.0.2.101 from n1, eth0")
			if !slices.Equal(w.warnings, []string{"web/a-edited Overruled"}) || !condition.OverruledIn(w.observed("web/a-edited").Message) {
				t.Errorf("the warnings are %q, or the controller cannot read the condition", w.warnings)
			}
		})
	})
}

func TestNodeThatRoutesViaAnEstablishedAddressIsWarnedOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := asSeenBy(oneService(t), "n2")
		s.Links = s.Members[1].Links
		s.Members[0].Links[0].RoutesVia = s.Services[0].Addresses
		withConditions(t, newFakeStore(), func(w *writer) {
			for range 4 {
				w.passes(s)
				time.Sleep(30 * time.Second)
			}
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n2, eth0; "+
				"192.0.2.101 stays with this Service although nodes route via it: n1")
			if !slices.Equal(w.warnings, []string{"web/s101 NextHop"}) {
				t.Errorf("the warnings are %q", w.warnings)
			}
		})
	})
}

// The controller and the announcers parse these messages to decide whether a next hop is an
// established Service IP.
func TestEvidenceIsReadFromEveryKindOfPart(t *testing.T) {
	address := netip.MustParseAddr("2001:db8::10")
	verdict := &plan.Verdict{Address: address, Owner: "n1", Holders: []plan.Holder{{Reason: plan.Honoured}}}
	conflict := Conflict{Address: address, Link: "eth0", MAC: "02:00:00:00:00:09"}
	byMember := conflict
	byMember.Node = "n2"
	for message, want := range map[string][3]int{ // served, contested, kept
		announced(verdict).text:                                    {1, 0, 0},
		addressState{}.withAdvertisers(address, 1).text:            {1, 0, 0},
		addressState{}.withAdvertisers(address, 9).text:            {1, 0, 0},
		addressState{}.withoutSession(address).text:                {},
		overruled(verdict).text:                                    {},
		unanswered(verdict).text:                                   {},
		condition.NextHopReport(address):                           {},
		byMember.Describe("n1"):                                    {},
		conflict.Describe("n1"):                                    {0, 1, 0},
		condition.RoutedVia(address, []string{"a", "b", "c", "d"}): {0, 0, 1},
	} {
		e := config.EvidenceIn(message, time.Time{})
		if got := [3]int{len(e.Served), len(e.Contested), len(e.Kept)}; got != want {
			t.Errorf("%q is read as %+v", message, e)
		}
	}
}
