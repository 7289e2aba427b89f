package status

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// During an upgrade, two releases write and read the same conditions. The messages in this file
// come from commit f22124c, where these tests pass too. Do not edit them: a parser would miss a
// changed message, or two writers would keep overwriting each other.

var v4, v6 = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")

func wantBytes(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("wrote %q\nwant  %q", got, want)
	}
}

func TestAllocatedKeepsItsBytes(t *testing.T) {
	const message = `192.0.2.1 from pool "public"; 2001:db8::1, kept though it is in no pool any more; address 192.0.2.9 is in use by web/other`
	given := []condition.Confirmation{{Address: v4, Pool: "public"}, {Address: v6, Note: "kept though it is in no pool any more"}}
	wantBytes(t, condition.Allocated(given, "192.0.2.9 is in use by web/other"), message)
	if got, want := condition.Confirmed(message), []condition.Confirmation{given[0], {Address: v6}}; !slices.Equal(got, want) {
		t.Errorf("read %+v, want %+v", got, want)
	}
}

func TestPlacedKeepsItsBytes(t *testing.T) {
	const message = "192.0.2.1 has its home on n1; 2001:db8::1 has its home on n2.example.net"
	homes := config.Homes{{Address: v4, Node: "n1"}, {Address: v6, Node: "n2.example.net"}}
	wantBytes(t, homes.String(), message)
	if got := config.ParseHomes(message); !slices.Equal(got, homes) {
		t.Errorf("read %+v, want %+v", got, homes)
	}
}

func TestAnnouncedOwnersKeepTheirBytes(t *testing.T) {
	const message = "announcing 192.0.2.1 from n1; 2 nodes advertise 192.0.2.1 to routers; " +
		"announcing 2001:db8::1 from n2, eth0, eth1 (not from its home n3: NoInterface)" +
		" (in no candidate's subnet: clients need a route to it) (n4 stands in for its announcer); " +
		"not announcing 192.0.2.3 from n1, eth0: no candidate's link is up; " +
		"n1 does not answer for 192.0.2.3, which it should announce: its log says why"
	unreachable := &plan.Verdict{Address: netip.MustParseAddr("192.0.2.3"), Owner: "n1", OwnerLinks: []string{"eth0"}}
	wantBytes(t, summary([]addressState{
		announced(&plan.Verdict{Address: v4, Owner: "n1"}).withAdvertisers(v4, 2),
		announced(&plan.Verdict{
			Address: v6, Owner: "n2", OwnerLinks: []string{"eth0", "eth1"},
			Home: "n3", HomeUnsuitable: plan.NoInterface, NoSubnet: true, StandIn: "n4",
		}),
		linkDown(unreachable), unanswered(unreachable),
	}).Message, message)
	want := map[netip.Addr]condition.OwnerReport{v4: {Owner: "n1"}, v6: {Owner: "n2", Unsuitable: "n3", NoSubnet: true}}
	if got := condition.OwnersIn(message); !maps.Equal(got, want) {
		t.Errorf("read %+v, want %+v", got, want)
	}
}

func TestAnnouncedConflictsKeepTheirBytes(t *testing.T) {
	for message, c := range map[string]Conflict{
		"192.0.2.1 of n1: a foreign station, 02:00:00:00:00:99, claims it on eth0":                                                  {},
		"192.0.2.1 of n1: the announcer of node n2, 02:00:00:00:00:99, claims it on eth0":                                           {Node: "n2", Cause: debugapi.MemberAnnounces},
		"192.0.2.1 of n1: the kernel of node n2 (kube-proxy in IPVS mode without strictARP?), 02:00:00:00:00:99, claims it on eth0": {Node: "n2"},
	} {
		c.Address, c.MAC, c.Link = v4, "02:00:00:00:00:99", "eth0"
		wantBytes(t, c.Describe("n1"), message)
		if got := condition.ConflictsIn(message); len(got) != 1 || got[v4].Text != message {
			t.Errorf("%q is read as %v", message, got)
		}
	}
}

func TestAnnouncedReasonsKeepTheirBytes(t *testing.T) {
	for reason, meaning := range map[plan.Reason]string{
		plan.NotAllocated:    "ccm-baremetal has not confirmed the address, see the condition ccm-baremetal.io/Allocated",
		plan.Deleting:        "the Service is being deleted",
		plan.NodeAddress:     "it is an address of a Node or of the API server",
		plan.SpecialPurpose:  "loopback, multicast, link-local and the like are never announced",
		plan.NoEndpoints:     "no pod behind it is ready",
		plan.NoAdvertisement: "no advertisement selects its pool and its Services",
		plan.OnlyBGP:         "it is advertised to routers, see announcer bgp",
		plan.NoEligibleNode:  "every node is left out",
		plan.NoInterface:     "no usable link for the address",
	} {
		state, _ := conditionInputs{}.withoutOwner(&plan.Verdict{Address: v4, Reason: reason})
		wantBytes(t, state.text, "not announcing 192.0.2.1: "+meaning)
	}
}
