package status

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/alertstates"
)

const nobodyAnnounces = "AnnouncerNobodyAnnounces/"

var (
	switchOff     = everyLink(func(l *plan.Link) { l.Up = false })
	onlyBGP       = advertise("{bgp: {}}")
	bothProtocols = advertise("{layer2: {}, bgp: {}}")
	noNodeMatches = advertise("{nodeSelector: rack=z, layer2: {}}")
	onlySharer    = advertise("{serviceSelector: app=sharer, layer2: {}}")
	routedSharer  = advertise("{serviceSelector: app=sharer, bgp: {}}")
	noGossip      = closeGossip("n1", "n2", "n3")
	rpFilter      = everyLink(func(l *plan.Link) { l.Prefixes, l.DropsIPv4 = nil, true })
)

// alertState is a change of a healthy cluster, with the resulting reason of Announced and all
// alerts that must fire.
type alertState struct {
	name, reason, alerts string
	steps                []alertStep
}

var alertStates = []alertState{
	// The Service is reachable.
	{"dual stack", "Layer2", "", steps(dualStack)},
	{"dual stack, moved twice", "Layer2", "", steps(dualStack, moveAll(2))},
	{"dual stack, moved four times", "Layer2", "AnnouncerAddressesWander", steps(dualStack, moveAll(4))},
	{"the pod has restarted four times", "Layer2", "", steps(func(c *alertCluster) {
		for _, ready := range slices.Repeat([][]string{nil, {"n1"}}, 4) {
			c.service.Endpoints.Ready = ready
			c.run(time.Minute)
		}
	})},
	{"both protocols", "Layer2AndBGP", "", steps(bothProtocols)},
	{"only BGP", "BGP", "", steps(onlyBGP)},
	{"BGP serves, and layer 2 has no node", "BGP", "", steps(advertise("{nodeSelector: rack=z, layer2: {}}, {name: routed, bgp: {}}"))},
	{"layer 2 serves, and BGP has no session", "Layer2", "", steps(bothProtocols, noSessions)},
	{"a rollout of the pods", "Layer2", "", steps(localOn("n2"), func(c *alertCluster) { c.service.Endpoints.Terminating = []string{"n1"} })},
	{"a rollout of the announcers, while routers keep the route", "BGP", "", steps(onlyBGP, localOn("n1"), func(c *alertCluster) {
		c.Config.BGP.Peers[0].Implied.GracefulRestart = time.Hour
		c.run(time.Minute)
	}, restartN1)},
	{"a rollout of the announcers that is stuck", "Layer2", "AnnouncerKeepsFailing", steps(restartN1)},
	{"an announcer is in a minority", "Layer2", "", steps(localOn("n1"), viewOf("n3", func(s *plan.Snapshot) { s.Members = s.Members[2:] }))},
	{"a foreign host also responds", "AddressConflict", "AnnouncerAddressConflict", steps(foreignHost)},

	// The owner responds for the address while it awaits its replacement, but some clients cannot reach it.
	{"a new address is the last of its subnet", "SubnetBoundary", "", steps(func(c *alertCluster) {
		c.OwnSubnets = []netip.Prefix{netip.MustParsePrefix("192.0.2.96/29")}
		c.service.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.103")}
		c.service.Unannounced = c.service.Addresses
	})},

	// We should not announce the address.
	{"no pod", "NoEndpoints", "", steps(switchOff, func(c *alertCluster) { c.service.Endpoints.Ready = nil })},
	{"only a terminating pod", "NoEligibleNode", "", steps(noNodeMatches, func(c *alertCluster) {
		c.service.Endpoints = plan.Endpoints{Terminating: []string{"n1"}}
	})},
	{"another controller's address", "NotAllocated", "", steps(func(c *alertCluster) { c.service.Allocated = false })},
	{"the Service is being deleted", "Layer2", "", steps(func(c *alertCluster) { c.service.Deleting = true })},
	{"others announce the pool", "AnnouncedByOthers", "", steps(
		configure("pools: [{addresses: [192.0.2.101], announcedByOthers: true}]\nadvertisements: [{nodeSelector: 'rack,!rack', layer2: {}}]"),
		controllerWrites("AnnouncedByOthers"), switchOff)},
	{"a dry run", "Layer2", "", steps(noNodeMatches, func(c *alertCluster) {
		for _, a := range c.announcers {
			a.o.ObserveOnly = true
		}
	})},

	// No protocol reaches an address.
	{"the switch is off", "NoInterface", nobodyAnnounces + "NoInterface", steps(switchOff)},
	{"the switch is off, and so is the API server", "Layer2", nobodyAnnounces + "NoInterface", steps(switchOff, func(c *alertCluster) {
		c.store.fails(errors.New("connection refused"))
	})},
	{"the only node loses its cable", "NoInterface", nobodyAnnounces + "NoInterface", steps(localOn("n1"), func(c *alertCluster) {
		c.Members[0].Links[0].Up = false
	})},
	{"the only node loses its VLAN", "Unheard", nobodyAnnounces + "Unheard", steps(localOn("n1"), func(c *alertCluster) {
		c.Members[0].Links[0].Unheard = true
	})},
	{"rp_filter drops everything", "ReversePathFilter", nobodyAnnounces + "ReversePathFilter", steps(rpFilter)},
	{"the last node in the subnet has died", "NotInSubnet", nobodyAnnounces + "NotInSubnet", steps(func(c *alertCluster) {
		c.Departed, c.Members = c.Members[:1], c.Members[1:]
	}, everyLink(func(l *plan.Link) { l.Prefixes = nil }))},
	{"no node is selected", "NoEligibleNode", nobodyAnnounces + "NoEligibleNode", steps(noNodeMatches)},
	{"no advertisement", "NoAdvertisement", nobodyAnnounces + "NoAdvertisement", steps(advertise("{serviceSelector: app=z, layer2: {}}"))},
	{"the owner has no socket", "NotAnswered", nobodyAnnounces + "NotAnswered", steps(noSocketOn("n1"))},
	{"the owner has no socket, and BGP no session", "NotAnswered", nobodyAnnounces + "NotAnswered", steps(bothProtocols, noSessions, noSocketOn("n1"))},
	{"the second address's owner has no socket", "Layer2", nobodyAnnounces + "NotAnswered", steps(addAddress("192.0.2.103"), noSocketOn("n2"))},
	{"no BGP session", "NoBGPSession", "AnnouncerNoBGPSession " + nobodyAnnounces + "NoBGPSession", steps(onlyBGP, noSessions)},
	{"the router has only IPv4", "PartlyAnnounced", nobodyAnnounces + "NoEligibleNode", steps(dualStack, onlyBGP)},
	{"the address is left to a foreign host", "AddressConflict", "AnnouncerAddressConflict " + nobodyAnnounces + "AddressConflict", steps(foreignHost, noSocketOn("n1"))},
	{"another Service decides", "Overruled", nobodyAnnounces + "Overruled", steps(editSharer)},
	{"another Service decides the routes", "NoEligibleNode", nobodyAnnounces + "NoEligibleNode", steps(onlyBGP, editSharer)},
	{"the API server's address", "NodeAddress", nobodyAnnounces + "NodeAddress", steps(func(c *alertCluster) { c.Reserved = c.service.Addresses })},
	{"the router's address", "NextHop", nobodyAnnounces + "NextHop", steps(func(c *alertCluster) { c.NextHops = c.service.Addresses })},
	{"a multicast address", "SpecialPurpose", nobodyAnnounces + "SpecialPurpose", steps(func(c *alertCluster) {
		c.service.Addresses = []netip.Addr{netip.MustParseAddr("224.0.0.1")}
	})},
	{"no announcer runs", "NoAnnouncer", "AnnouncerNoneReady", steps(func(c *alertCluster) { c.Members = nil }, controllerWrites("NoAnnouncer"))},

	// Two Services share the address, and only one has an advertisement.
	{"the sharer is announced", "NoAdvertisement", "", steps(share, onlySharer)},
	{"the sharer is routed", "NoAdvertisement", "", steps(share, routedSharer)},
	{"the sharer is routed by a node without gossip", "NoAdvertisement", "", steps(localOn("n1"), share, routedSharer, noGossip)},
	{"the sharer's switch is off", "NoAdvertisement", nobodyAnnounces + "NoInterface", steps(share, onlySharer, switchOff)},
	{"the sharer has no pod", "NoAdvertisement", nobodyAnnounces + "NoAdvertisement", steps(share, onlySharer, func(c *alertCluster) {
		c.Services[1].Endpoints.Ready = nil
	})},

	// Announcers lack a majority, and the address is served.
	{"two of five", "Layer2", "", steps(twoOfFive, localOn("n2"))},
	{"no gossip", "Layer2", "", steps(noGossip, localOn("n1"))},
	{"no gossip, and only BGP", "BGP", "", steps(onlyBGP, noGossip, localOn("n1"))},
	{"no gossip and no quorum, but BGP", "Layer2", "", steps(bothProtocols, requireQuorum, noGossip, localOn("n1"))},
	{"no gossip and no quorum, but BGP for a sharer", "Layer2", "", steps(
		share, advertise("{layer2: {}}, {name: routed, serviceSelector: app=sharer, bgp: {}}"), requireQuorum, noGossip)},
	{"the pod's node has no gossip", "NoEligibleNode", "", steps(closeGossip("n1"), localOn("n1"))},
	{"one node has no quorum", "Layer2", "", steps(requireQuorum, closeGossip("n3"))},
	{"one node has no quorum, and the owner has a stand-in", "Layer2", "AnnouncerKeepsFailing", steps(requireQuorum, closeGossip("n3"), restartN1)},

	// Announcers lack a majority, and the address is not served. Only one of two changes the condition.
	{"two of five, and the pod is elsewhere", "Layer2", nobodyAnnounces + "NoEligibleNode", steps(twoOfFive, localOn("n4"))},
	{"two of five, and rp_filter drops everything", "Layer2", nobodyAnnounces + "ReversePathFilter", steps(twoOfFive, rpFilter)},
	{"one of two has died with the pod", "NoAnnouncer", nobodyAnnounces + "NoEligibleNode", steps(oneOfTwo, localOn("n1"))},
	{"no gossip and no quorum", "Layer2", nobodyAnnounces + "NoQuorum", steps(requireQuorum, noGossip)},
	{"no gossip and no quorum, and BGP for other Services", "Layer2", nobodyAnnounces + "NoQuorum", steps(
		advertise("{layer2: {}}, {name: routed, serviceSelector: app=z, bgp: {}}"), requireQuorum, noGossip)},
	{"no gossip and no quorum, and BGP only for IPv4", "Layer2", nobodyAnnounces + "NoQuorum", steps(dualStack, bothProtocols, requireQuorum, noGossip)},

	// The condition changes only if a majority reports the outage, or the membership does not matter.
	{"the pod's node has no quorum", "NoEligibleNode", nobodyAnnounces + "NoEligibleNode", steps(requireQuorum, closeGossip("n1"), localOn("n1"))},
	{"two of five, and no advertisement", "NoAdvertisement", nobodyAnnounces + "NoAdvertisement", steps(twoOfFive, onlySharer)},
}

func foreignHost(c *alertCluster) { c.announcers["n1"].layer2.Conflicts = foreignClaim("192.0.2.101") }

// This test checks the conditions, and records the metrics. tools/monitoring checks the alerts.
func TestAlertStates(t *testing.T) {
	var recorded []alertstates.State
	for _, state := range alertStates {
		synctest.Test(t, func(t *testing.T) {
			c := newAlertCluster(t)
			before := c.run(time.Minute)
			for _, step := range state.steps {
				step(c)
			}
			after := c.run(time.Minute)
			if got := c.store.observed("web/s101"); got.Reason != state.reason {
				t.Errorf("%s: the condition is %v, want the reason %s", state.name, got, state.reason)
			}
			recorded = append(recorded, alertstates.State{Name: state.name, Alerts: state.alerts, Before: before, After: after})
		})
	}
	alertstates.Check(t, "../../../../manifests/monitoring/alerts.yaml", recorded)
}

func TestEveryReasonHasAnAlertState(t *testing.T) {
	// These results of the election never become the reason of a condition.
	electionOnly := []plan.Reason{plan.Owner, plan.NotOwner, plan.NotCandidate, plan.Honoured, plan.OnlyBGP, plan.Deleting, plan.NoQuorum}
	for _, source := range []struct{ files, section, reason string }{
		{"../../../../docs/reference/services.md", `(?s)### Announced.*## Events`, "(?:True \\||False \\||Unknown \\||`,) `([A-Z]\\w+)"},
		{"../../plan/reason.go", `(?s)Reasons for an address.*Reasons for a Change`, `Reason = "(\w+)"`},
		{"*.go", `(?s).*`, `(?:notAnnounced\(|[rR]eason = )(?:plan\.)?([A-Z]\w+)`},
		{"*.go", `(?s).*`, `= "(\w+)" +// (?:True|False):`},
	} {
		section := regexp.MustCompile(source.section).FindString(readProductFiles(t, source.files))
		found := regexp.MustCompile(source.reason).FindAllStringSubmatch(section, -1)
		if len(found) == 0 {
			t.Errorf("%s has no match for %s", source.files, source.reason)
		}
		for _, m := range found {
			hasRow := slices.ContainsFunc(alertStates, func(s alertState) bool { return s.reason == m[1] })
			if !hasRow && !slices.Contains(electionOnly, plan.Reason(m[1])) {
				t.Errorf("%s has the reason %s: add a row to alertStates", source.files, m[1])
			}
		}
	}
}

// readProductFiles returns the text of the files that match pattern, except tests.
func readProductFiles(t *testing.T, pattern string) string {
	t.Helper()
	files, _ := filepath.Glob(pattern) // the patterns are valid
	var all strings.Builder
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}

// Without the delay, a stream of new addresses would keep the alert pending while each is probed.
func TestUnannouncedAddressAppearsAndDisappearsWithTheCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAlertCluster(t)
		c.run(time.Minute)
		for i, step := range []struct {
			noSocket      bool
			during        time.Duration
			count, reason string
		}{
			{true, unansweredGrace - time.Second, "0", AnnouncedByLayer2},
			{true, 2 * time.Second, "1", NotAnswered},
			{false, time.Second, "0", AnnouncedByLayer2},
			{true, time.Second, "0", AnnouncedByLayer2},
		} {
			c.announcers["n1"].noSocket = step.noSocket
			count := c.run(step.during)[`announcer_unannounced_addresses{instance="n1"}`]
			if reason := c.store.observed("web/s101").Reason; count != step.count || reason != step.reason {
				t.Errorf("step %d: %q unannounced, and the reason %s; want %q and %s", i, count, reason, step.count, step.reason)
			}
		}
	})
}

// With only its gossip port blocked, an announcer takes the others for crashed, and so finds no
// node to advertise the address.
func TestIsolatedAnnouncerReportsNoUnannouncedAddress(t *testing.T) {
	s := routedSnapshot(t, "{bgp: {}}", "daa")
	for _, s.Isolated = range []bool{false, true} {
		svc := &s.Services[0]
		if f := newConditionInputs(pass(s, nil), nil, nil).finding(svc, svc.Addresses[0]); (f.reach == maybeServed) != s.Isolated {
			t.Errorf("isolated: %t, finding: %+v", s.Isolated, f)
		}
	}
}
