package bgp_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// recipeAddresses are the IPs of the test's Service. Most recipes announce only the first.
var recipeAddresses = []string{"198.51.100.1", "2001:db8:1::1"}

// textAfter returns the rest of docs/name after a heading, or "" if the page has no such heading.
func textAfter(t testing.TB, name, heading string) string {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut("\n"+string(page), "\n"+heading+"\n")
	return rest
}

// example returns the first code block in the given language after a heading of docs/name.
func example(t testing.TB, name, heading, language string) string {
	t.Helper()
	_, rest, _ := strings.Cut(textAfter(t, name, heading), "```"+language+"\n")
	block, _, found := strings.Cut(rest, "```")
	if !found {
		t.Fatalf("the manual has no example after %q", heading)
	}
	return block
}

// frrOfTheManual returns the router's configuration in the manual's first example.
func frrOfTheManual(t testing.TB) string {
	t.Helper()
	return example(t, "bgp.md", "# BGP", "text")
}

// followRecipe runs a speaker on a node, with the example under a heading of the manual.
// Both the Node and the Service get labels. edit has pairs of an old and a new text.
func followRecipe(t *testing.T, heading string, node *host, labels map[string]string, edit ...string) *bgp.Speaker {
	t.Helper()
	text := strings.NewReplacer(edit...).Replace(example(t, "bgp.md", "## "+heading, "yaml"))
	return announceWith(t, "apiVersion: "+config.APIVersion+"\nkind: "+config.Kind+"\n"+text, node, labels)
}

// announceWith runs a speaker on a node, with a whole config.yaml. Both the Node and the Service get
// labels.
func announceWith(t *testing.T, configuration string, node *host, labels map[string]string) *bgp.Speaker {
	t.Helper()
	c, err := config.Load([]byte(configuration))
	node.Must(err)
	var addresses []netip.Addr
	for _, a := range recipeAddresses {
		addresses = append(addresses, netip.MustParseAddr(a))
	}
	s := bgp.New(bgp.Options{
		Node: node.Name, Dial: node.dial, NodeStays: func(context.Context) bool { return true },
		Log: slog.New(slog.NewTextHandler(t.Output(), nil)).With("node", node.Name),
	})
	t.Cleanup(s.Close)
	s.Set(plan.Peerings(plan.Snapshot{
		Node: node.Name, Config: c, Nodes: []plan.Node{{Name: node.Name, Labels: labels}}, Members: []plan.Member{{Name: node.Name}},
		Services: []plan.Service{{
			Namespace: "shop", Name: "web", Labels: labels, Allocated: true, Addresses: addresses,
			Endpoints: plan.Endpoints{Ready: []string{node.Name}},
		}},
	}))
	return s
}

// waitOnlyNextHop waits until the router's kernel sends the Service's packets to one node.
func waitOnlyNextHop(router *host, node string) {
	router.T.Helper()
	eventually(router.T, func() error {
		if out := router.run("ip", "route", "show", recipeAddresses[0]); strings.Count(out, "via ") != 1 || !strings.Contains(out, "via "+node+" ") {
			return fmt.Errorf("the route is %q, want only %s", out, node)
		}
		return nil
	})
}

func TestRecipeOnePeerForAllRacks(t *testing.T) {
	t.Parallel()
	for _, asn := range []string{"64501", "64502"} {
		rack := newLAN(t, 1)
		rack.router.Address("lo", "10.255.0.1/32")
		rack.nodes[0].run("ip", "route", "add", "default", "via", "192.0.2.1")
		newFRR(rack.router, strings.Replace(frrOfTheManual(t), "router bgp 64501", "router bgp "+asn, 1))
		s := followRecipe(t, "One peer for all racks", rack.nodes[0], nil)
		waitOnlyNextHop(rack.router, "192.0.2.11")
		if got := s.Sessions()[0]; fmt.Sprint(got.ASN) != asn {
			t.Errorf("the session of the rack with AS %s is %+v", asn, got)
		}
	}
}

func TestRecipeCommunities(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		role, communities string
		lowered           bool // whether the router's policy lowers the local preference
	}{
		{"primary", "64500:100", false},
		{"backup", "64500:100 64500:200", true},
	} {
		t.Run(c.role, func(t *testing.T) {
			l := newLAN(t, 1)
			router := newFRR(l.router, frrOfTheManual(t)+example(t, "bgp.md", "## Communities", "text"))
			followRecipe(t, "Communities", l.nodes[0], map[string]string{"role": c.role})
			waitOnlyNextHop(l.router, "192.0.2.11")
			route := router.vtysh("show bgp ipv4 unicast " + recipeAddresses[0])
			if !strings.Contains(route, "Community: "+c.communities+"\n") {
				t.Errorf("want the communities %s:\n%s", c.communities, route)
			}
			if lowered := strings.Contains(route, "localpref 50"); lowered != c.lowered {
				t.Errorf("lowered local preference: got %t, want %t:\n%s", lowered, c.lowered, route)
			}
		})
	}
}

// BIRD ignores the community, so it goes by the AS path or by the local preference.
func TestRecipeReserveNodes(t *testing.T) {
	t.Parallel()
	birdIn := func(asn int) func(*host) {
		return func(h *host) {
			newBIRD(h, fmt.Sprintf(`template bgp node { local 192.0.2.1 as %d; passive; ipv4 { import all; export none; }; }
				protocol bgp n1 from node { neighbor 192.0.2.11 as 64500; }
				protocol bgp n2 from node { neighbor 192.0.2.12 as 64500; }`, asn))
		}
	}
	for name, c := range map[string]struct {
		startRouter func(*host)
		edit        []string
	}{
		"FRR":           {startRouter: frrWith("")},
		"BIRD":          {startRouter: birdIn(64501)},
		"internal BIRD": {startRouter: birdIn(64500), edit: []string{"asn: 64501", "asn: internal"}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLAN(t, 2)
			c.startRouter(l.router)
			followRecipe(t, "Reserve nodes", l.nodes[0], map[string]string{"role": "reserve"}, c.edit...)
			waitOnlyNextHop(l.router, "192.0.2.11")
			active := followRecipe(t, "Reserve nodes", l.nodes[1], nil, c.edit...)
			waitOnlyNextHop(l.router, "192.0.2.12")
			active.Set(nil)
			waitOnlyNextHop(l.router, "192.0.2.11")
		})
	}
}
