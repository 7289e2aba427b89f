//go:build chromium

package main

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// These tests keep the status page open while the cluster changes.

const (
	phoneWidth      = 390
	refreshInterval = 10 * time.Second
)

// refusesPortsOf returns a change that makes the given Services refuse connections.
func refusesPortsOf(services ...string) func(*stage) {
	return func(s *stage) {
		s.answer = func(l *debugapi.CheckedLink) {
			for _, service := range services {
				if l.Ports[0].Service == service {
					l.Ports[0].State = debugapi.PortClosed
				}
			}
		}
	}
}

func TestChromiumRefreshKeepsSelectionScrollPositionAndFilter(t *testing.T) {
	c := newLiveCluster(shopWith(t, 299).with(refusesPortsOf("team/s290", "team/s295")))
	p := openTab(t, c.page+"#q=team", windowWidth)
	p.shows("bad(2 of 300 Services are not served", "!\nshop/api |")

	// state describes what the user sees of a row, and has selected or typed.
	p.evaluate(`
	  const rowOf = (name) => [...document.querySelectorAll("#services tr")].find((row) => row.cells[0].textContent === name);
	  const state = (name) => [getSelection(), Math.round(rowOf(name).getBoundingClientRect().top / 4), filter.value].join(" | ");`)
	for _, step := range []struct {
		row, selector, selected string
		refuses                 []string // after the refresh
		headline                string
	}{
		{"team/s290", ".why .note", "What to do: ", []string{"team/s290"}, "1 of 300 Services is not served"},
		{"team/s100", ".name", "10.1.0.102", nil, "All Services are announced (300)"},
	} {
		p.evaluate(fmt.Sprintf(`rowOf(%[1]q).scrollIntoView({ block: "center" }); getSelection().selectAllChildren(rowOf(%[1]q).querySelector(%[2]q))`, step.row, step.selector))
		state := fmt.Sprintf(`new Promise(requestAnimationFrame).then(() => state(%q))`, step.row)
		before := p.evaluate(state)
		c.become(shopWith(t, 299).with(refusesPortsOf(step.refuses...)))
		p.advance(refreshInterval)
		p.shows(step.headline, "!\nshop/api |")
		if after := p.evaluate(state); after != before || !strings.HasPrefix(after, step.selected) {
			t.Errorf("before the refresh: %s\nafter it: %s", before, after)
		}
	}
}

func TestChromiumKeepsTheSelectionInARowOrCardWhoseStateChanges(t *testing.T) {
	for name, test := range map[string]struct {
		selector, text string
		change         func(*stage)
		shown          string
	}{
		"Row":  {`tr[data-key="team/s001"] .addresses .name`, "10.1.0.3", func(s *stage) { s.services()[2].Status.Conditions = nil }, "Notes\nteam/s001 | not served |"},
		"Card": {`.node[data-key="n3"] .name`, "n3", thirdNodeDies, "Nodes\nh3: n3 machine silent"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newLiveCluster(shopWith(t, 3))
			p := openTab(t, c.page, windowWidth)
			p.evaluate(fmt.Sprintf(`getSelection().selectAllChildren(document.querySelector(%q))`, test.selector))
			for _, step := range []struct {
				stage *stage
				shown string
			}{{shopWith(t, 3).with(test.change), test.shown}, {shopWith(t, 3), "h1: good("}} {
				c.become(step.stage)
				p.advance(refreshInterval)
				p.shows(step.shown)
				if selected := p.evaluate("getSelection().toString()"); selected != test.text {
					t.Errorf("when the page shows %q, the selection is %q", step.shown, selected)
				}
			}
		})
	}
}

func TestChromiumFilterByNodeFindsItsBGPRoutes(t *testing.T) {
	routed := func(podNode string) *stage {
		s := shopWith(t, 1)
		s.configure("pools: [{name: lan, addresses: [10.1.0.0/23]}]\n" + onePeer)
		s.placeFirstServiceOn(podNode)
		return s
	}
	const local, everywhere = "\nshop/api |", "\nteam/s000 |"
	c := newLiveCluster(routed("n1"))
	p := openTab(t, c.page+"#q=n1", windowWidth)
	p.shows(local, everywhere)
	p.evaluate(`new Promise((done) => { addEventListener("hashchange", () => done()); document.querySelector('.node[data-key="n3"] a').click() })`)
	p.shows("!"+local, everywhere)
	p.screenshot("n3")
	c.become(routed("n3"))
	p.advance(refreshInterval)
	p.shows(local, everywhere)
}

func TestChromiumKeepsAFailedServiceThatLeavesTheSample(t *testing.T) {
	c := newLiveCluster(shopWith(t, 0).with(apiRefusesItsPort))
	p := openTab(t, c.page, windowWidth)
	p.shows(apiIsNotServed)
	c.become(crowdedShop(t).with(apiRefusesItsPort))
	p.advance(refreshInterval)
	p.shows("bad(1 of 41 Services is not served: shop/api)", apiIsNotServed+" 80 | 2 of 2 | n2 |  | AGE [TIME] |")
	c.become(crowdedShop(t))
	p.advance(refreshInterval)
	p.shows("good(All Services are announced (41))", apiIsServed)
}

func TestChromiumShowsThatThePageIsOutOfDate(t *testing.T) {
	const current, stale = "h1: good(All Services are", "h1: bad(This page is out of date)"
	c := newLiveCluster(shopWith(t, 0))
	p := openTab(t, c.page, windowWidth)
	for range 4 {
		p.advance(refreshInterval)
	}
	p.shows(current, "title: All Services are served (1) - here - ccm-baremetal", "ccm-baremetal in context here (SERVER)")

	t.Log("the API server hangs, and responds after 100 s")
	responds := make(chan struct{})
	c.become(shopWith(t, 1))
	c.intercept(&c.api, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		select {
		case <-responds:
			next.ServeHTTP(w, r)
		case <-r.Context().Done():
		}
	})
	p.evaluate("const slowRefresh = advanceClock(10000)")
	p.advance(19 * time.Second)
	p.shows(current)
	p.advance(time.Second)
	p.shows(stale, "title: Out of date - here - ccm-baremetal", "no answer for over 30 seconds", apiIsServed)
	p.screenshot("hanging")
	p.advance(70 * time.Second)
	close(responds)
	p.evaluate("slowRefresh")
	p.shows(current, "\nteam/s000 |", "!no answer")

	t.Log("the API server closes its connections")
	c.intercept(&c.api, func(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) })
	p.advance(refreshInterval)
	p.shows(stale, "The API server cannot be reached.", apiIsServed)

	t.Log("the ui command cannot be reached")
	c.become(shopWith(t, 0))
	p.call("Network.enable", nil, nil)
	p.call("Network.setBlockedURLs", parameters{"urls": []string{"*"}}, nil)
	p.advance(refreshInterval)
	p.shows(stale, "kubectl baremetal ui does not respond")
	p.call("Network.setBlockedURLs", parameters{"urls": []string{}}, nil)
	p.advance(refreshInterval)
	p.shows(current, "!does not respond")
}

func TestChromiumRecoversFromAnErrorOnTheFirstLoad(t *testing.T) {
	c := newLiveCluster(shopWith(t, 0))
	c.intercept(&c.api, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(http.StatusUnauthorized) })
	p := openTab(t, c.page, phoneWidth)
	p.shows("h1: bad(The cluster cannot be read)", "The API server rejects your credentials", "in context here")
	p.screenshot("error")
	const servicesAreVisible = `document.getElementById("services").checkVisibility()`

	t.Log("the outage lasts, and its error changes")
	c.intercept(&c.api, func(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) })
	p.advance(refreshInterval)
	p.shows("h1: bad(The cluster cannot be read)", "The API server cannot be reached", "!No pool is known", "!None is known")
	if p.evaluate(servicesAreVisible) != "false" {
		t.Error("it shows an empty list of Services")
	}
	c.become(shopWith(t, 0))
	p.advance(refreshInterval)
	p.shows(apiIsServed, "!rejects")
	if p.evaluate(servicesAreVisible) != "true" {
		t.Error("the Services stay hidden")
	}
}

// clipped lists the elements whose text is cut off or lies outside the window, and the IPs that are
// broken across lines.
const clipped = `{
  const width = document.documentElement.clientWidth;
  const problems = document.documentElement.scrollWidth > width ? ["the page scrolls sideways"] : [];
  const isIP = (element) => element.matches(".addresses .name, .node li a");
  for (const element of document.querySelectorAll("h1, p, td, .badge, .name, .node li a, details li, #filter, #services, #nodes")) {
    const box = element.getBoundingClientRect();
    const outside = box.left < 0 || box.right > Math.min(width, element.parentElement.closest("li, td, body").getBoundingClientRect().right) + 1;
    const overflows = element.scrollWidth > element.clientWidth + 1;
    const broken = isIP(element) && box.height > 25;
    if (element.checkVisibility() && (outside || overflows || broken)) {
      problems.push(element.outerHTML.slice(0, 100));
    }
  }
  for (const element of document.querySelectorAll("#services .badge, #services .addresses .name, #services .why .note")) {
    if (!element.checkVisibility()) {
      problems.push("hidden: " + element.outerHTML);
    }
  }
  problems.slice(0, 5).join("\n");
}`

// longNames returns a cluster of 300 Services just after n3 has died. Some have the longest
// possible names, and one has the longest possible IP.
func longNames(t *testing.T) *stage {
	const longIP = "2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff"
	var keys []string
	for i := range 300 {
		key := fmt.Sprintf("shop/s%03d", i)
		if i%7 == 0 {
			key = fmt.Sprintf("%s/%s%03d", strings.Repeat("namespace", 7), strings.Repeat("servicename0", 5), i)
		}
		keys = append(keys, key)
	}
	s := stageWith(t, "10.100.100.0/23", keys...)
	s.configure(`pools: [{name: lan, addresses: [10.100.100.0/23, "` + longIP + `/128"]}]` + "\nadvertisements: [{layer2: {interfaces: [eth0]}}]\n")
	s.plan.World.Services[0].Addresses = []netip.Addr{netip.MustParseAddr(longIP)}
	s.reportOwners()
	refusesPortsOf(keys[0], keys[1])(s)
	thirdNodeDies(s)
	return s
}

func TestChromiumFitsLongNamesIntoBothWidths(t *testing.T) {
	c := newLiveCluster(longNames(t), "--try-all")
	p := openTab(t, c.page, windowWidth)
	p.shows("2 of 300 Services are not served", "What to do: ")

	// The list of moved IPs is whole, and stays open.
	p.evaluate(`document.querySelectorAll("summary").forEach((summary) => summary.click())`)
	p.advance(refreshInterval)
	moved := len(longNames(t).plan.Outages[0].Addresses)
	if listed := p.evaluate(`document.querySelectorAll("details[open] li").length`); listed != fmt.Sprint(moved) || moved < 50 {
		t.Errorf("it lists %s of the %d IPs that have moved", listed, moved)
	}

	// The fake announcers need short node names.
	p.evaluate(`document.querySelectorAll("h3 .name, tr:nth-child(2) [data-label] .name").forEach((name) => name.append("-worker0".repeat(7)))`)
	for _, width := range []int{phoneWidth, 800, 1130, windowWidth} {
		p.resize(width)
		if problems := p.evaluate(clipped); problems != "" {
			t.Errorf("at %d pixels:\n%s", width, problems)
		}
		p.evaluate("filter.scrollIntoView()")
		p.screenshot(fmt.Sprint(width))
	}
}

func TestChromiumShowsALostBGPSession(t *testing.T) {
	routed := func() *stage {
		return newStage(t).with((*stage).onlyBGP).with(func(s *stage) { s.compares() })
	}
	c := newLiveCluster(routed())
	p := openTab(t, c.page, phoneWidth)
	p.shows("h1: good(", "| 3 nodes by BGP |", "good(Established)")

	lost := routed()
	lost.plan.World.Members[2].NoSession = true
	lost.edits = append(lost.edits, func(page *debugapi.Plan) {
		if page.World.Node == "n3" {
			page.World.Self.NoSession = true
			page.BGP = []debugapi.BGPSession{{Peer: "tor", Address: "192.0.2.1", State: "Idle", Why: "hold timer expired", Since: sceneTime}}
		}
	})
	c.become(lost)
	p.advance(refreshInterval)
	p.screenshot("lost")
	p.shows("| 2 nodes by BGP |", "hold timer expired", "h3: n3 active, no BGP session\np: 0 addresses", "h1: doubt(")
	if problems := p.evaluate(clipped); problems != "" {
		t.Error(problems)
	}

	c.become(routed())
	p.advance(refreshInterval)
	p.shows("h1: good(", "| 3 nodes by BGP |", "!hold timer expired")
}

func TestChromiumShowsALostRedundantSessionAndAPendingService(t *testing.T) {
	s := withTwoRouters(t).with(losesSessions("n2", "tor-b")).with(losesSessions("n3", "tor-a", "tor-b"))
	created := v1.Service{ObjectMeta: meta("shop", "new"), Spec: v1.ServiceSpec{Type: v1.ServiceTypeLoadBalancer}}
	created.CreationTimestamp = metav1.Now()
	s.objects["/api/v1/services"] = v1.ServiceList{Items: append(s.services(), created)}
	p := openTab(t, newLiveCluster(s).page, windowWidth)
	p.shows("h1: doubt(1 of 2 Services is pending: shop/new)")
	const tones = `Array.from(document.querySelectorAll(".node"), (card) => card.dataset.key + " " + card.classList[1]).join(", ")`
	if got := p.evaluate(tones); got != "n3 bad, n2 doubt, n1 good" {
		t.Errorf("the cards are %s", got)
	}
	for _, width := range []int{phoneWidth, windowWidth} {
		p.resize(width)
		if problems := p.evaluate(clipped); problems != "" {
			t.Errorf("at %d pixels:\n%s", width, problems)
		}
		p.screenshot(fmt.Sprint(width))
	}
}

func TestChromiumShowsAMovedControlPlaneIP(t *testing.T) {
	c := newLiveCluster(shopWith(t, 0).with(controlPlaneOn("n1")))
	p := openTab(t, c.page, windowWidth)
	p.shows("Control plane\np: 192.0.2.10: owned by n1\n")

	// The API server is unreachable while its IP moves.
	c.intercept(&c.api, func(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) })
	p.advance(refreshInterval)
	p.shows("This page is out of date")
	c.become(shopWith(t, 0).with(controlPlaneOn("n2")))
	p.advance(refreshInterval)
	p.shows("h1: good(", "Control plane\np: 192.0.2.10: owned by n2\n")
}

func TestChromiumFilterByStateFindsOnlyThatState(t *testing.T) {
	const broken, working = "\nshop/api |", "\nteam/s000 |"
	c := newLiveCluster(shopWith(t, 1).with(apiRefusesItsPort))
	p := openTab(t, c.page, windowWidth)
	for text, want := range map[string][]string{
		"served":          {"!" + broken, working},
		"served team":     {"!" + broken, working},
		"Not  served":     {broken, "!" + working},
		"not serv":        {broken, "!" + working},
		"shop not served": {broken, "!" + working},
		"serve":           {broken, working},
	} {
		p.evaluate(`filter.value = "` + text + `"; filter.dispatchEvent(new Event("input"))`)
		p.shows(want...)
	}
}
