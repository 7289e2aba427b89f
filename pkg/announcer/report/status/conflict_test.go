package status

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// withPair calls test with running condition writers for n1 and n2. The function see feeds both a
// snapshot once a second for the given duration.
func withPair(t *testing.T, test func(one, two *writer, see func(plan.Snapshot, time.Duration))) {
	b := newFakeStore()
	withConditions(t, b, func(one *writer) {
		withConditions(t, b, func(two *writer) {
			test(one, two, func(s plan.Snapshot, length time.Duration) {
				for range length / time.Second {
					one.passes(asSeenBy(s, "n1"))
					two.passes(asSeenBy(s, "n2"))
					time.Sleep(time.Second)
					synctest.Wait()
				}
			})
		})
	})
}

func foreignClaim(address string) []Conflict {
	return []Conflict{{Address: netip.MustParseAddr(address), Link: "eth0", MAC: "02:00:00:00:00:99"}}
}

const claimed = ": a foreign station, 02:00:00:00:00:99, claims it on eth0"

func TestConflictStaysInTheConditionOverAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withPair(t, func(one, two *writer, see func(plan.Snapshot, time.Duration)) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			one.conflicts = foreignClaim("192.0.2.101")
			see(s, time.Minute)
			s.Members[0].Draining, one.conflicts = true, nil
			see(s, 10*time.Second)
			two.conflicts = foreignClaim("192.0.2.101")
			see(s, time.Minute)
			two.conflicts = nil
			see(s, time.Minute)
			one.wantWritten(t,
				"web/s101 False AddressConflict: 192.0.2.101 of n1"+claimed,
				"web/s101 False AddressConflict: 192.0.2.101 of n2"+claimed,
				"web/s101 True Layer2: announcing 192.0.2.101 from n2, eth0")
		})
	})
}

func TestOwnerOfASecondAddressReportsItsConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withPair(t, func(one, two *writer, see func(plan.Snapshot, time.Duration)) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			s.Services[0].Addresses = append(s.Services[0].Addresses, netip.MustParseAddr("192.0.2.103"))
			for _, two.conflicts = range [][]Conflict{nil, foreignClaim("192.0.2.103"), nil} {
				see(s, 5*time.Minute)
			}
			const first = "announcing 192.0.2.101 from n1, eth0; "
			const well = "web/s101 True Layer2: " + first + "announcing 192.0.2.103 from n2, eth0"
			one.wantWritten(t, well, "web/s101 False PartlyAnnounced: "+first+"192.0.2.103 of n2"+claimed, well)
		})
	})
}

func TestConflictsAreReadAsTheyAreWritten(t *testing.T) {
	for _, c := range []Conflict{{Address: netip.MustParseAddr("192.0.2.1")}, {Address: netip.MustParseAddr("2001:db8::1"), Node: "n2"}, {Address: netip.MustParseAddr("192.0.2.1"), Node: "n2", Cause: debugapi.MemberAnnounces}} {
		c.MAC, c.Link = "02:00:00:00:00:99", "bond0.7"
		text := c.Describe("n1.example.com")
		got := condition.ConflictsIn("announcing 192.0.2.9 from n1, eth0; " + text)
		want := condition.ConflictReport{Text: text, Owner: "n1.example.com", MAC: c.MAC}
		if len(got) != 1 || got[c.Address] != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func TestWithheldAddressNamesItsRemedies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withPair(t, func(one, _ *writer, see func(plan.Snapshot, time.Duration)) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			s.Services[0].Unannounced = s.Services[0].Addresses
			one.conflicts = append(foreignClaim("192.0.2.101"), foreignClaim("192.0.2.101")...)
			one.conflicts[0].Spared = true
			see(s, time.Minute)
			one.wantWritten(t, "web/s101 False AddressConflict: 192.0.2.101 of n1: withheld"+claimed+
				"; it is announced once that machine is silent, or with layer2.conflictDetection: warn"+
				"; for another address: kubectl -n web annotate service s101 --overwrite ccm-baremetal.io/decline=192.0.2.101")
		})
	})
}
