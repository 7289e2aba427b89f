package inspect

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// documentParts has the alternatives for each part of a configuration. The first is the usual one.
var documentParts = [][]string{
	{"", "services: {handleUnclassed: false}\n", "services: {loadBalancerClass: example.org/other, compatibility: []}\n"},
	{"pools:\n- {name: lan, addresses: "},
	{"[192.0.2.100-192.0.2.120]", "[192.0.2.104-192.0.2.120]", "[192.0.2.200-192.0.2.220]"},
	{"", ", onMismatch: reassign", ", announcedByOthers: true", ", state: disabled, onMismatch: reassign"},
	{"}\n- {name: public, addresses: "},
	{"[198.51.100.0/24, '2001:db8:1::/112']", "[198.51.100.0/24]", "[203.0.113.128/25]"},
	{"}\nadvertisements:\n- {name: first"},
	{", pools: [lan]", "", ", pools: [public]"},
	{"", ", nodeSelector: name=n3", ", nodeSelector: name=none", ", serviceSelector: name!=s1"},
	{", layer2: {}", ", layer2: {interfaces: [eno1]}", ", layer2: {interfaces: [vlan20]}", ", layer2: {}, bgp: {}", ", bgp: {}"},
	{"}\n- {name: second"},
	{", pools: [public]", "", ", pools: [lan]"},
	{"", ", nodeSelector: name=n2", ", nodeSelector: name!=n1", ", serviceSelector: name=s2"},
	{", bgp: {}", ", bgp: {peers: [v6]}", ", bgp: {peers: [v4]}, layer2: {}", ", layer2: {interfaces: ['vlan*']}"},
	{"}\nbgp:\n  localASN: 64500\n  peers:\n  - {name: v4, address: 192.0.2.1, asn: 64501"},
	{"", ", nodeSelector: name=n3", ", families: [IPv6]", ", families: [IPv4, IPv6]", ", port: 197"},
	{"}\n  - {name: v6, address: '2001:db8::1', asn: 64501"},
	{"", ", nodeSelector: name=n1", ", nodeSelector: name=none"},
	{"}\n"},
}

// drawEdit returns two valid configurations. The first one keeps the usual services and pools.
func drawEdit(r *rand.Rand) (before, after string) {
	for _, alternatives := range documentParts {
		part := alternatives[0]
		if strings.Contains(before, "advertisements") && r.IntN(3) == 0 {
			part = alternatives[r.IntN(len(alternatives))]
		}
		before += part
		if r.IntN(4) == 0 {
			part = alternatives[r.IntN(len(alternatives))]
		}
		after += part
	}
	if _, err := config.Load([]byte(fakeapi.Head + after)); err != nil {
		return drawEdit(r) // an advertisement selects a pool with announcedByOthers
	}
	return before, after
}

func drawCluster(t *testing.T, r *rand.Rand, document string) *runningCluster {
	c := newRunningCluster(t, document)
	for i := range 8 {
		network := []string{"192.0.2.", "198.51.100.", "2001:db8:1::"}[r.IntN(3)]
		svc := c.addService(fmt.Sprint("s", i), fmt.Sprint(network, 100+i))
		svc.Local = r.IntN(3) == 0
		svc.Endpoints.Ready = [][]string{{"n1"}, {"n2"}, {"n2", "n3"}, {"n1", "n3"}, nil}[r.IntN(5)]
	}
	switch r.IntN(4) {
	case 0:
		*c.world = plan.Lose(*c.world, "n3")
	case 1:
		*c.world = plan.Drain(*c.world, "n2")
	case 2:
		c.world.Members[2].Links = c.world.Members[2].Links[:1]
	}
	return c
}

// announcedIn returns the IPs that some node announces according to its own plan.
func announcedIn(s plan.Snapshot) (layer2, bgp map[netip.Addr]bool) {
	layer2, bgp = map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, m := range s.Members {
		s.Node, s.Links = m.Name, m.Links
		for _, v := range plan.Decide(s) {
			layer2[v.Address] = layer2[v.Address] || v.Reason == plan.Owner
		}
	}
	for address := range plan.Routed(s) {
		bgp[address] = true
	}
	return layer2, bgp
}

// The controller's part of this property, the changed IPs, is tested in pkg/cloudprovider/service.
func TestPreviewNamesExactlyTheAnnouncementsThatThePlannerStops(t *testing.T) {
	drawn := map[string]int{}
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			before, after := drawEdit(r)
			c := drawCluster(t, r, before)
			out, _ := c.preview(t, after, "-o", "json")
			named := namedIn(t, out)

			edited := *c.world
			edited.Config = loadDocument(t, after)
			hadLayer2, hadBGP := announcedIn(*c.world)
			hasLayer2, hasBGP := announcedIn(edited)
			got, want := map[string]string{}, map[string]string{}
			for _, svc := range c.world.Services {
				ip := svc.Addresses[0]
				kinds := named[ip]
				if kinds["effect Lost"] || kinds["effect Moved"] {
					continue
				}
				wasAnnounced := hadLayer2[ip] || hadBGP[ip]
				isAnnounced := hasLayer2[ip] || hasBGP[ip]
				switch {
				case wasAnnounced && !isAnnounced:
					want[svc.Name] = "everything"
				case hadLayer2[ip] && !hasLayer2[ip]:
					want[svc.Name] = "layer 2"
				case hadBGP[ip] && !hasBGP[ip]:
					want[svc.Name] = "BGP"
				}
				// The guard's effects ignore health, so they also name IPs that are already unannounced.
				byGuard := kinds["effect Unannounced"] && (wasAnnounced || isAnnounced)
				switch {
				case kinds["Unannounced"], kinds["NoInterface"], byGuard:
					got[svc.Name] = "everything"
				case kinds["LosesLayer2"], kinds["LeavesSubnet"] && wasAnnounced && !hasLayer2[ip]:
					got[svc.Name] = "layer 2"
				case kinds["LosesBGP"]:
					got[svc.Name] = "BGP"
				}
				drawn[want[svc.Name]]++
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("what the Services lose, -planner +preview:\n%s\n%s\n%s\n%s", diff, before, after, out)
			}
		})
	}
	t.Log("losses by kind:", drawn)
}

// namedIn returns the fates and the kinds of findings for each IP in the JSON output of check-config.
func namedIn(t *testing.T, out string) map[netip.Addr]map[string]bool {
	var result struct {
		Files []struct {
			Impact struct {
				Effects  []effect
				Findings []struct {
					Kind, Path string
					Addresses  []netip.Addr
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(out), &result); err != nil || strings.Contains(out, "null") {
		t.Fatalf("error %v, or a null, in %s", err, out)
	}
	named := map[netip.Addr]map[string]bool{}
	add := func(address netip.Addr, kind string) {
		if named[address] == nil {
			named[address] = map[string]bool{}
		}
		named[address][kind] = true
	}
	for _, e := range result.Files[0].Impact.Effects {
		add(netip.MustParseAddr(e.Address), "effect "+e.Fate)
	}
	for _, f := range result.Files[0].Impact.Findings {
		if strings.Contains(f.Path, "pools[") {
			t.Errorf("make deploy would stop at the path %s", f.Path)
		}
		for _, address := range f.Addresses {
			add(address, f.Kind)
		}
	}
	return named
}
