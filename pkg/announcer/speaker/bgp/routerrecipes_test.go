package bgp_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// Headings of docs/routers.md.
const (
	internalSession = "### An internal session"
	asForEachNode   = "### An AS for each node"
	behindGateway   = "### A router behind a gateway"
)

// An original is a whole example of the manual, which the sections of docs/routers.md change.
type original struct {
	label                   string // begins the list item that has the changes
	page, heading, language string
}

var (
	originalConfig = original{"`config.yaml`", "bgp.md", "# BGP", "yaml"}
	originalFRR    = original{"FRR", "bgp.md", "# BGP", "text"}
	originalBIRD   = original{"BIRD", "routers.md", "## BIRD", "text"}

	replacement = regexp.MustCompile("`([^`]+)` with\\s+`([^`]+)`")
	addition    = regexp.MustCompile("add\\s+`([^`]+)`")
)

func (o original) text(t testing.TB) string {
	t.Helper()
	return example(t, o.page, o.heading, o.language)
}

// changedFor returns the example after the replacements and additions that docs/routers.md lists for
// it under a heading.
func (o original) changedFor(t testing.TB, heading string) string {
	t.Helper()
	section, _, _ := strings.Cut(textAfter(t, "routers.md", heading), "\n#")
	item := regexp.MustCompile(`(?m)^- \*\*` + regexp.QuoteMeta(o.label) + `:\*\*.*(\n  .*)*`).FindString(section)
	if item == "" {
		t.Fatalf("%q lists no change for %s", heading, o.label)
	}
	text := o.text(t)
	for _, match := range replacement.FindAllStringSubmatch(item, -1) {
		if !strings.Contains(text, match[1]) {
			t.Fatalf("%q replaces %q, which is not in:\n%s", heading, match[1], text)
		}
		text = strings.ReplaceAll(text, match[1], match[2])
	}
	for _, match := range addition.FindAllStringSubmatch(item, -1) {
		text += match[1] + "\n"
	}
	return text
}

// A recipeRouter is a router for which docs/routers.md has tested settings.
type recipeRouter struct {
	original
	start func(h *host, configuration string)
}

var (
	recipeFRR  = recipeRouter{originalFRR, startFRRWith}
	recipeBIRD = recipeRouter{originalBIRD, func(h *host, configuration string) { runBIRD(h, configuration) }}
)

// withRecipeRouters runs test with BIRD, and outside CI also with FRR, which takes longer to start.
func withRecipeRouters(t *testing.T, test func(*testing.T, recipeRouter)) {
	t.Parallel()
	routers := []recipeRouter{recipeBIRD}
	if suite.All() {
		routers = append(routers, recipeFRR)
	}
	for _, r := range routers {
		t.Run(r.label, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// newServingLAN returns a LAN whose router forwards packets, and whose nodes serve the Service and
// reply through that router.
func newServingLAN(t *testing.T, nodes int) *lan {
	l := newLAN(t, nodes)
	l.router.Sysctl("net/ipv4/ip_forward", "1")
	for _, node := range l.nodes {
		node.run("ip", "route", "add", "default", "via", "192.0.2.1")
		serveName(node)
	}
	return l
}

// newClient connects a client to a router, in a subnet of its own.
func newClient(router *host) *host {
	client := newHostBehind(router, "client", "198.18.0.", "2001:db8:c::")
	client.run("ip", "route", "add", "default", "via", "198.18.0.1")
	return client
}

// checkRequestsReachEachNode checks that a router on the nodes' link forwards a client's requests to
// each of two nodes, and has a next hop for both while both advertise the IP.
func checkRequestsReachEachNode(t *testing.T, r recipeRouter, routerConfig, nodeConfig string) {
	l := newServingLAN(t, 2)
	client := newClient(l.router)
	r.start(l.router, routerConfig)
	announce := func(node *host) *bgp.Speaker {
		return announceWith(t, nodeConfig, node, map[string]string{"kubernetes.io/hostname": node.Name})
	}
	address := recipeAddresses[0]

	first := announce(l.nodes[0])
	waitAnswers(client, "n1", address)
	announce(l.nodes[1])
	waitNextHops(l.router, address, 2)
	first.Set(nil)
	waitAnswers(client, "n2", address)
}

func TestRecipeExternalSession(t *testing.T) {
	withRecipeRouters(t, func(t *testing.T, r recipeRouter) {
		checkRequestsReachEachNode(t, r, r.text(t), originalConfig.text(t))
	})
}

func TestRecipeInternalSession(t *testing.T) {
	withRecipeRouters(t, func(t *testing.T, r recipeRouter) {
		checkRequestsReachEachNode(t, r, r.changedFor(t, internalSession), originalConfig.changedFor(t, internalSession))
	})
}

func TestRecipeASForEachNode(t *testing.T) {
	withRecipeRouters(t, func(t *testing.T, r recipeRouter) {
		checkRequestsReachEachNode(t, r, r.changedFor(t, asForEachNode), example(t, "routers.md", asForEachNode, "yaml"))
	})
}

// newRouterBehindGateway returns a router that reaches a node through the node's gateway. The gateway
// has a route to the pool.
func newRouterBehindGateway(t *testing.T) (router, node *host) {
	l := newServingLAN(t, 1)
	gateway := l.router
	router = newHostBehind(gateway, "r2", "203.0.113.", "2001:db8:2::")
	router.Sysctl("net/ipv4/ip_forward", "1")
	router.run("ip", "route", "add", "192.0.2.0/24", "via", "203.0.113.1")
	gateway.run("ip", "route", "add", "default", "via", "203.0.113.11")
	gateway.run("ip", "route", "add", "198.51.100.0/24", "via", "192.0.2.11")
	return router, l.nodes[0]
}

func TestRecipeRouterBehindAGateway(t *testing.T) {
	withRecipeRouters(t, func(t *testing.T, r recipeRouter) {
		router, node := newRouterBehindGateway(t)
		client := newClient(router)
		r.start(router, r.changedFor(t, behindGateway))
		announceWith(t, originalConfig.changedFor(t, behindGateway), node, nil)
		waitAnswers(client, "n1", recipeAddresses[0])
	})
}

// FRR accepts the connection, but sends its OPEN with a TTL of 1, so the node never receives it.
func TestRecipeWithoutTheRoutersMultihopGetsAHint(t *testing.T) {
	suite.Slow(t, "waits 10 s for the router's OPEN")
	t.Parallel()
	router, node := newRouterBehindGateway(t)
	recipeFRR.start(router, recipeFRR.text(t))
	s := announceWith(t, originalConfig.changedFor(t, behindGateway), node, nil)
	waitState(t, s, bgp.Opening, "its own multihop setting")
}
