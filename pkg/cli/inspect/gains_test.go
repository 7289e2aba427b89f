package inspect

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// withoutGains removes the lines about routers that would gain IPs from the output of the preview.
func withoutGains(out string) string {
	return regexp.MustCompile(`(?m)^the router .* would gain .*\n`).ReplaceAllString(out, "")
}

func TestPreviewNamesTheRouterThatGainsAnAddress(t *testing.T) {
	const (
		api      = "198.51.100.1 (shop/api)"
		gainsAPI = "the router 192.0.2.2 (peer other) would gain " + api + "\n"
		summary  = "2 addresses in use, 0 would change"
		passes   = summary + "\n"
		objects  = summary + "; not checked: whether the router 192.0.2.2 (peer other) should get " + api +
			", because an advertisement that lists no peers sends to all\n"
	)
	addDMZ := func(keys string) []string {
		return replace("advertisements:\n", "- {name: dmz, addresses: [10.9.0.0/30], autoAssign: false}\nadvertisements:\n- {name: dmz, "+keys+"}\n")
	}
	edge := slices.Concat(addPeer(otherPeer), addDMZ("pools: [dmz], bgp: {peers: [other]}"))
	onlyTor := routeKey("peers: [tor]")
	withoutList := replace(onlyTor[1], onlyTor[0])
	edgeAtN3 := replace(edge[0], strings.Replace(edge[1], "64502", "64502, nodeSelector: name=n3", 1), edge[2], edge[3])
	leftToOthers := slices.Concat(poolKey("announcedByOthers: true"), replace("pools: [lan], ", "pools: [lan], nodeSelector: '"+config.NoNode+"', "))
	otherIsDown := func(c *runningCluster) {
		for i := range c.world.Members {
			c.world.Members[i].LostSessions = plan.NewPeerFamilies(plan.PeerFamily{Peer: "other", Family: config.IPv4})
		}
	}
	for want, cases := range map[string][]editCase{
		gainsAPI + objects: {
			{"an edge router for a new pool", nil, edge, nil},
			{"a peer that selects no node yet", routeLAN("tor"), addPeer("{name: other, address: 192.0.2.2, asn: 64502, nodeSelector: a=b}"), nil},
			{"an edge router, without pods", nil, edge, apiWithoutPods},
			{"the only list is removed", slices.Concat(addPeer(otherPeer), onlyTor), withoutList, nil},
			{"the list is removed while the other session is down", slices.Concat(addPeer(otherPeer), onlyTor), withoutList, otherIsDown},
			{"an edge router at a node without the Local pod", nil, edgeAtN3, func(c *runningCluster) { c.world.Services[1].Local = true }},
			{"an edge router at a drained node", nil, edgeAtN3, func(c *runningCluster) { c.world.Members[2].Draining = true }},
			{"one of two lists is removed", slices.Concat(edge, onlyTor), withoutList, nil},
			{"a new peer beside another advertisement's list", routeLAN("tor"), addPeer(otherPeer), nil},
			{"a list for other Services", nil, slices.Concat(addPeer(otherPeer), addDMZ("serviceSelector: name=none, bgp: {peers: [other]}")), nil},
		},
		gainsAPI + passes: {
			{"a plain second router", nil, addPeer(otherPeer), nil},
			{"a longer list", slices.Concat(addPeer(otherPeer), onlyTor), replace("[tor]", "[tor, other]"), nil},
			{"a list beside an advertisement without one", nil, slices.Concat(addPeer(otherPeer), addDMZ("pools: [dmz, public], bgp: {peers: [other]}")), nil},
		},
		"the router 192.0.2.1 (peer tor) would gain 192.0.2.100 (shop/web)\n" + passes: {
			{"a routed LAN pool", nil, routeLAN("tor"), nil},
		},
		passes: {
			{"an edge router, and a list for the old pool", nil, slices.Concat(edge, onlyTor), nil},
			{"a renamed peer", edge, replace("other", "edge"), nil},
			{"a renamed peer whose session is down", edge, replace("other", "edge"), otherIsDown},
			{"a peer that is down", slices.Concat(addPeer(downPeer), routeLAN("tor")), replace("/30]}\n- {name: public", "/29]}\n- {name: public", "192.0.2.100", "192.0.2.96"), nil},
			{"a router for the other family", routeLAN("tor"), addPeer("{name: other, address: '2001:db8::2', asn: 64502}"), nil},
			{"a pool that others announce", leftToOthers, routeLAN("tor"), nil},
			{"a renamed peer that selects no node", addPeer("{name: other, address: 192.0.2.2, asn: 64502, nodeSelector: a=b}"), replace("other", "edge"), nil},
		},
	} {
		wantCode := 0
		if strings.HasSuffix(want, objects) {
			wantCode = exit.UncheckedEdit
		}
		for _, e := range cases {
			c, edited := e.cluster(t)
			_, code := c.preview(t, edited, "--exit-code")
			if got := e.run(t); got != want || code != wantCode {
				t.Errorf("%s: exit code %d:\n%swant %d:\n%s", e.name, code, got, wantCode, want)
			}
		}
	}
}

func TestPreviewListsGainsInJSON(t *testing.T) {
	c, edited := editCase{edit: addPeer(otherPeer)}.cluster(t)
	out, _ := c.preview(t, edited, "-o", "json")
	var result struct {
		Files []struct {
			Impact struct {
				Gains []struct {
					Router, Peer string
					Addresses    []string
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		t.Fatal(err)
	}
	gains := result.Files[0].Impact.Gains
	if len(gains) != 1 || gains[0].Router != "192.0.2.2" || gains[0].Peer != "other" || !slices.Equal(gains[0].Addresses, []string{"198.51.100.1"}) {
		t.Errorf("got %+v", gains)
	}
}
