package docs

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/preview"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Each example is previewed as an edit of the simplest configuration with the same pools and
// protocol, while the first IP of each range is in use.
func TestPreviewOfTheExamplesHasNoFalseWarning(t *testing.T) {
	const simplest = "apiVersion: " + config.APIVersion + "\nkind: CloudConfig\npools: [{addresses: [198.51.100.0/24]}]\n"
	const routed = "bgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501}]}\nadvertisements: [{bgp: {}}]\n"
	got := map[string][]preview.Kind{}
	for page, text := range pages(t) {
		for _, s := range sections(text) {
			for _, example := range s.configurations(t) {
				document := simplest
				if example.Advertisements[0].BGP != nil {
					document += routed
				}
				active, err := config.Load([]byte(document))
				if err != nil {
					t.Fatal(err)
				}
				active.Pools = example.Pools
				where := strings.TrimPrefix(page, root+"/") + ": " + s.title
				if kinds := previewKinds(active, example, s.nodes()); len(kinds) > 0 {
					got[where] = append(got[where], kinds...)
				}
			}
		}
	}
	want := map[string][]preview.Kind{ // these change the peer's address, AS or password, or the gateway
		"docs/bgp.md: One peer for all racks":    {preview.SessionsAtRisk},
		"docs/bgp.md: FRR or BIRD on the node":   {preview.SessionsAtRisk},
		"docs/bgp.md: Passwords":                 {preview.SessionsAtRisk, preview.Prerequisite},
		"docs/routers.md: An AS for each node":   {preview.SessionsAtRisk},
		"docs/vlans.md: A second pool on a VLAN": {preview.ChangesGateway},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func previewKinds(active, next config.Config, nodes []plan.Node) (kinds []preview.Kind) {
	for _, pool := range next.Pools {
		for _, r := range pool.Ranges {
			cluster := snapshotOf(active, nodes, "n1", r.From())
			cluster.Links = append(cluster.Links, plan.Link{Name: "eth1", Up: true}) // for a peer on a second interface
			findings, _ := preview.Edit{Cluster: cluster, Config: next, Subnets: plan.Subnets(cluster.Members)}.Predict()
			for _, f := range findings {
				kinds = append(kinds, f.Kind)
			}
		}
	}
	return kinds
}
