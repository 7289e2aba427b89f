package main

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// These tests check that the status page is green only if the cluster works, and red only if it
// does not.

// services returns the Services of the fake API server, for editing.
func (s *stage) services() []v1.Service { return s.objects["/api/v1/services"].(v1.ServiceList).Items }

// webWith returns a cluster in which shop/web has the given IPs, and refuses connections if refuses
// is set.
func webWith(t *testing.T, refuses bool, addresses ...string) *stage {
	s := newStage(t)
	s.configure(`pools: [{name: lan, addresses: [192.0.2.100-192.0.2.103, "2001:db8::100/126"]}]` + "\nadvertisements: [{layer2: {interfaces: [eth0]}}]\n")
	s.allocate(addresses...)
	if refuses {
		portIsRefused(s)
	}
	return s
}

func TestPageKeepsAFailureWhenTheIPChanges(t *testing.T) {
	const notServed = "\nshop/web | not served | 192.0.2.102 |"
	for name, between := range map[string][][]string{
		"at once":               nil,
		"after having no IP":    {{}, {}},
		"by way of another one": {{"192.0.2.103"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newLiveCluster(webWith(t, true, "192.0.2.101"))
			c.shows("\nshop/web | not served | 192.0.2.101 |")
			for _, addresses := range between {
				c.become(webWith(t, true, addresses...))
				c.shows("!h1: good(")
			}
			c.become(webWith(t, true, "192.0.2.102"))
			c.shows(notServed, "at its previous IP 192.0.2.101, port 80 is refused", "Probed 1 of 1")
			c.shows(notServed, "!previous IP", "Probed 1 of 1")
			c.become(webWith(t, false, "192.0.2.102"))
			c.shows("h1: good(All Services are served (1))")
		})
	}
}

// While the owner waits for kube-proxy, a refused connection proves nothing either way.
func TestPageIgnoresAProbeOfAnIPThatIsNotAnnouncedYet(t *testing.T) {
	waiting := func() *stage {
		s := webWith(t, true, "192.0.2.102")
		s.on(func(p *debugapi.Plan) { p.Answering = nil }, "n1", "n2", "n3")
		return s
	}
	newLiveCluster(waiting()).shows("\nshop/web | announced |", "Probed 0 of 1", "does not announce the address yet")

	c := newLiveCluster(webWith(t, true, "192.0.2.101"))
	c.shows("\nshop/web | not served |")
	c.become(waiting())
	for range 3 {
		c.shows("\nshop/web | not served |", "at its previous IP")
	}
}

func TestPageDoesNotMoveAFailureToAnotherFamily(t *testing.T) {
	c := newLiveCluster(webWith(t, true, "192.0.2.101"))
	c.shows("\nshop/web | not served |")
	c.become(webWith(t, false, "2001:db8::101"))
	c.takeProbes()
	for range 2 {
		c.shows("!not served", "!port 80 is refused")
	}
	if probes := c.takeProbes(); len(probes) > 0 {
		t.Errorf("it still probes %v", probes)
	}
}

func TestPageKeepsAFailureWithItsServiceWhenIPsAreSwapped(t *testing.T) {
	swapped := func() *stage {
		s := shopWith(t, 1)
		api, other := &s.plan.World.Services[0], &s.plan.World.Services[1]
		api.Addresses, other.Addresses = other.Addresses, api.Addresses
		s.reportOwners()
		return s
	}
	c := newLiveCluster(shopWith(t, 1).with(apiRefusesItsPort))
	c.shows(apiIsNotServed)
	c.become(swapped().with(apiRefusesItsPort))
	for range 2 {
		c.shows("h1: bad(1 of 2 Services is not served: shop/api)", "\nshop/api | not served | 10.1.0.2 |")
	}
	c.become(swapped())
	c.shows("h1: good(")
}

// recreate gives the first Service another UID.
func recreate(s *stage) { s.services()[0].UID = "another" }

func TestPageShowsNoPassOfADeletedService(t *testing.T) {
	for name, successor := range map[string]func(*testing.T) *stage{
		"shop/api": func(t *testing.T) *stage { return shopWith(t, 0).with(recreate) },
		"shop/new": func(t *testing.T) *stage {
			s := stageWith(t, "10.1.0.0/23", "shop/new")
			s.placeFirstServiceOn("n1")
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newLiveCluster(shopWith(t, 0))
			c.shows(apiIsServed)
			c.become(shopWith(t, 0))
			c.shows(apiIsServed)
			c.become(successor(t))
			c.shows("h1: good(All Services are announced (1))", "\n"+name+" | announced | 10.1.0.1 |", "Probed 0 of 1")
		})
	}
}

func TestPageShowsNoFailureOfADeletedService(t *testing.T) {
	c := newLiveCluster(webWith(t, true, "192.0.2.101"))
	c.shows("\nshop/web | not served |")
	successor := webWith(t, false, "192.0.2.102")
	successor.service.UID = "another"
	c.become(successor)
	c.shows("\nshop/web | announced | 192.0.2.102 |", "!previous IP")
}

func TestPageFindsEveryBrokenService(t *testing.T) {
	suite.Slow(t, "is slow")
	c := newLiveCluster(shopWith(t, 39).with(portIsRefused))
	c.shows("16 of 40 Services are not served")
	for _, found := range []int{32, 40} {
		time.Sleep(time.Minute)
		c.shows(fmt.Sprintf("%d of 40 Services are not served", found), fmt.Sprintf("Probed %d of 40", found))
	}
}

func TestPageCountsOnlyTheProbesThatItShows(t *testing.T) {
	c := newLiveCluster(shopWith(t, 3))
	c.shows("p: Probed 4 of 4.\n")
	s := shopWith(t, 3)
	s.services()[1].Status.Conditions[1].Status = metav1.ConditionFalse
	c.become(s)
	c.shows("p: Probed 3 of 4.\n")
}

func TestPageMentionsNoSampleIfAllServicesAreProbed(t *testing.T) {
	c := newLiveCluster(shopWith(t, 19))
	c.shows("p: Probed 16 of 20. The sample changes each minute. To probe all at once, start the page with --try-all.\n")
	s := shopWith(t, 19)
	s.plan.World.Services = s.plan.World.Services[16:]
	s.reportOwners()
	c.become(s)
	c.shows("p: Probed 4 of 4.\n")
}

func TestPageShowsANewServiceAsPending(t *testing.T) {
	const pending, notServed = "h1: doubt(1 of 1 Services is pending: shop/web)", "h1: bad(1 of 1 Services is not served: shop/web)"
	unannounced := func(s *stage) { s.service.Status.Conditions = s.service.Status.Conditions[:1] }
	for name, test := range map[string]struct {
		age    time.Duration
		change func(*stage)
		want   []string
	}{
		"no controller has processed it": {0, func(s *stage) { s.service.Status = v1.ServiceStatus{} }, []string{pending, "| no controller has processed it"}},
		"no announcer has reported":      {90 * time.Second, unannounced, []string{pending, "| no announcer has reported on it yet"}},
		"it is too old":                  {125 * time.Second, unannounced, []string{notServed}},
		"it is served":                   {0, func(*stage) {}, []string{"h1: good("}},
		"its probe fails":                {0, portIsRefused, []string{notServed}},
		"no node is eligible":            {0, func(s *stage) { s.announced(metav1.ConditionFalse, string(plan.NoEligibleNode), "") }, []string{notServed}},
		"it is refused an IP": {0, func(s *stage) {
			unannounced(s)
			s.service.Status.Conditions[0].Status = metav1.ConditionFalse
		}, []string{notServed}},
		"nothing is installed correctly": {0, imagesCannotBePulled, []string{"h1: bad("}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t).with(test.change)
			s.service.CreationTimestamp = metav1.NewTime(time.Now().Add(-test.age))
			for i := range s.service.Status.Conditions {
				s.service.Status.Conditions[i].LastTransitionTime = s.service.CreationTimestamp
			}
			c := newLiveCluster(s)
			c.shows(test.want...)
			if test.want[0] != pending {
				return
			}
			if out, err := command(t, append(s.serve(), "status", "--exit-code")...); err == nil {
				t.Errorf("status exits with 0:\n%s", out)
			}
		})
	}
}

func TestPageShowsAServiceThatHasJustBecomeALoadBalancerAsPending(t *testing.T) {
	now := metav1.Now()
	s := newStage(t)
	s.service.ManagedFields = []metav1.ManagedFieldsEntry{{Time: &now}}
	s.service.Status = v1.ServiceStatus{}
	c := newLiveCluster(s)
	c.shows("\nshop/web | pending |")

	for allocatedAt, want := range map[time.Time]string{now.Time: "pending", now.Add(-time.Hour): "not served"} {
		s = newStage(t)
		s.service.ManagedFields = []metav1.ManagedFieldsEntry{{Time: &now}}
		s.service.Status.Conditions = s.service.Status.Conditions[:1]
		s.service.Status.Conditions[0].LastTransitionTime.Time = allocatedAt
		c.become(s)
		c.shows("\nshop/web | " + want + " |")
	}
}

// The controller's clock may be behind, and a restored Service has the conditions of its backup.
func TestPageShowsANewServiceWithAnOlderConditionAsPending(t *testing.T) {
	s := newStage(t)
	s.service.CreationTimestamp = metav1.Now()
	s.service.Status.Conditions = s.service.Status.Conditions[:1]
	s.service.Status.Conditions[0].LastTransitionTime.Time = time.Now().Add(-time.Hour)
	newLiveCluster(s).shows("\nshop/web | pending |")
}

func TestPageTakesTheAgeOfAServiceFromTheAPIServersClock(t *testing.T) {
	for ahead, want := range map[time.Duration]string{-time.Hour: "| pending |", time.Hour: "| not served |"} {
		s := newStage(t)
		s.service.Status = v1.ServiceStatus{}
		s.service.CreationTimestamp = metav1.NewTime(time.Now().Add(min(ahead, 0)))
		c := newLiveCluster(s)
		c.intercept(&c.api, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			w.Header().Set("Date", time.Now().Add(ahead).UTC().Format(http.TimeFormat))
			next.ServeHTTP(w, r)
		})
		c.shows(want)
	}
}

// withTwoRouters returns a cluster in which each node advertises shop/web to two routers.
func withTwoRouters(t *testing.T) *stage {
	s := newStage(t).with((*stage).onlyBGP)
	s.configure("pools: [{name: lan, addresses: [203.0.113.0/28]}]\nadvertisements: [{bgp: {}}]\n" +
		"bgp: {localASN: 64500, peers: [{name: tor-a, address: 192.0.2.1, asn: 64501}, {name: tor-b, address: 192.0.2.2, asn: 64501}]}\n")
	s.compares()
	return s
}

// withSessions returns a change that applies edit to the sessions of node with the named peers.
func withSessions(node string, peers []string, edit func(*debugapi.BGPSession)) func(*stage) {
	return func(s *stage) {
		s.edits = append(s.edits, func(page *debugapi.Plan) {
			for i := range page.BGP {
				if page.World.Node == node && slices.Contains(peers, page.BGP[i].Peer) {
					edit(&page.BGP[i])
				}
			}
		})
	}
}

// losesSessions returns a change in which node has no session with the named peers, out of two.
func losesSessions(node string, peers ...string) func(*stage) {
	return func(s *stage) {
		withSessions(node, peers, func(b *debugapi.BGPSession) { b.State, b.Why, b.Advertised = "Idle", "hold timer expired", nil })(s)
		i := slices.IndexFunc(s.plan.World.Members, func(m plan.Member) bool { return m.Name == node })
		s.plan.World.Members[i].NoSession = len(peers) == 2
		var lost []plan.PeerFamily
		for _, peer := range peers {
			lost = append(lost, plan.PeerFamily{Peer: peer, Family: config.IPv4})
		}
		s.plan.World.Members[i].LostSessions = plan.NewPeerFamilies(lost...)
	}
}

func TestPageWarnsOfALostSession(t *testing.T) {
	const warning = "h1: doubt(All Services are served (1), but 1 node needs attention)"
	c := newLiveCluster(withTwoRouters(t))
	c.shows("h1: good(", "!bgp:")

	redundant := withTwoRouters(t).with(losesSessions("n3", "tor-b"))
	c.become(redundant)
	c.shows(warning, "p: bgp: tor-b: hold timer expired (n3)", "Nodes\nh3: n3 active, BGP problem\np: 1 address · eth0\np: peer tor-b: hold timer expired\n")
	says(t, redundant.serve(), "status --exit-code", "!tor-b")

	c.become(withTwoRouters(t).with(losesSessions("n3", "tor-a", "tor-b")))
	c.shows(warning, "p: bgp: no BGP session on n3", "!bgp: tor-a", "Nodes\nh3: n3 active, no BGP session\np: 0 addresses")

	c.become(withTwoRouters(t).with(withSessions("n3", []string{"tor-a", "tor-b"}, func(b *debugapi.BGPSession) { b.State = "Left" })))
	c.shows("h1: good(", "!bgp:", "h3: n3 active\n")
}

// In a large cluster, the page queries only some of the announcers.
func TestPageWarnsOfALostSessionThatIsOnlyGossiped(t *testing.T) {
	c := newLiveCluster(withTwoRouters(t).with(losesSessions("n3", "tor-b")))
	c.intercept(&c.announcers, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/n3/") {
			http.NotFound(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
	c.shows("h1: doubt(", "h3: n3 active, BGP problem", "a session is down: kubectl baremetal bgp --node n3")
}

func TestPageIsNotGreenForAnIPWithoutARoute(t *testing.T) {
	peerPerFamily := func() *stage {
		s := newStage(t)
		s.configure(`pools: [{name: lan, addresses: [203.0.113.0/28, "2001:db8:100::/120"]}]` + "\nadvertisements: [{bgp: {}}]\n" +
			`bgp: {localASN: 64500, peers: [{name: four, address: 192.0.2.1, asn: 64501}, {name: six, address: "2001:db8::1", asn: 64501}]}` + "\n")
		s.allocate("203.0.113.1")
		s.announced(metav1.ConditionTrue, "BGP", "advertising 203.0.113.1 from 3 nodes")
		s.compares()
		return s
	}
	c := newLiveCluster(peerPerFamily())
	c.shows("h1: good(All Services are served (1))", "Probed 1 of 1")
	c.become(peerPerFamily().with(losesSessions("n3", "four")))
	c.shows("h1: doubt(", "| 2 nodes by BGP |", "h3: n3 active, BGP problem\np: 0 addresses")

	s := peerPerFamily()
	for _, node := range []string{"n1", "n2", "n3"} {
		losesSessions(node, "four")(s)
	}
	c.become(s)
	c.shows("h1: bad(", "no router has a route to 203.0.113.1", "\nshop/web | in doubt |", "Probed 0 of 1", "!by BGP")
	s.announced(metav1.ConditionFalse, string(plan.NoBGPSession), "not advertising 203.0.113.1")
	c.become(s)
	c.shows("h1: bad(1 of 1 Services is not served: shop/web)")
}

func TestPageIsNotGreenForAClosedIP(t *testing.T) {
	for want, addresses := range map[string][]string{
		"h1: bad(1 of 1 Services is not served: shop/web)":        {"192.0.2.101"},
		"h1: doubt(1 of 1 Services may be unreachable: shop/web)": {"192.0.2.101", "2001:db8::101"},
	} {
		s := webWith(t, false, addresses...)
		s.service.Spec.LoadBalancerSourceRanges = []string{"2001:db8:9::/64"}
		s.service.Status.LoadBalancer.Ingress[0].IPMode = new(v1.LoadBalancerIPModeProxy)
		newLiveCluster(s).shows(want, "it serves nobody over IPv4")
	}
}

func TestPageShowsARebalanceAsOneLine(t *testing.T) {
	began := time.Now().Add(-10 * time.Minute)
	history := []debugapi.Entry{{Time: began.Add(-time.Hour), Kind: debugapi.Drained, Node: "n3"}}
	for i := range 102 {
		ip := debugapi.ServiceAddress{Address: netip.AddrFrom4([4]byte{10, 1, 0, byte(1 + i)}), Services: []string{fmt.Sprint("shop/s", i)}}
		history = append(history, debugapi.Entry{
			Time: began.Add(time.Duration(i) * 2 * time.Second), Kind: debugapi.Moved, From: fmt.Sprint("n", 1+i%2), To: "n3",
			Cause: plan.CauseRebalanced, Addresses: []debugapi.ServiceAddress{ip},
		})
	}
	s := newStage(t)
	s.pages = samples.PagesOf(s.plan, history)
	newLiveCluster(s).shows("| n1 and n2 -> n3, rebalanced: 10.1.0.1 (shop/s0), 10.1.0.2 (shop/s1), 10.1.0.3 (shop/s2) and 99 more",
		"List all 102 addresses", "li: 10.1.0.102 shop/s101, n2 -> n3\n", "| n3: drain requested", "!Older entries")
}
