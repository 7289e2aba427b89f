package preview

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// twoRacks has a peer for each rack.
const twoRacks = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [10.1.0.0/16]}]
advertisements: [{bgp: {}}]
bgp:
  localASN: 64500
  peers:
  - {name: a, address: 192.0.2.1, asn: 64501, nodeSelector: rack=0}
  - {name: b, address: 192.0.2.2, asn: 64502, nodeSelector: rack=1}
`

// editOfTwoRacks returns an edit that replaces asn in twoRacks. The first half of the nodes is in
// rack 0. Each Service has one pod, and every second Service has externalTrafficPolicy Local.
func editOfTwoRacks(t *testing.T, asn string, nodes, services int) Edit {
	t.Helper()
	load := func(document string) config.Config {
		c, err := config.Load([]byte(document))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	s := plan.Snapshot{Config: load(twoRacks)}
	for i := range nodes {
		name := fmt.Sprintf("n%03d", i)
		s.Nodes = append(s.Nodes, plan.Node{Name: name, Ready: true, Labels: map[string]string{"rack": fmt.Sprint(2 * i / nodes)}})
		s.Members = append(s.Members, plan.Member{Name: name, Rules: election.Rules})
	}
	address := netip.MustParseAddr("10.1.0.0")
	for i := range services {
		address = address.Next()
		s.Services = append(s.Services, plan.Service{
			Namespace: "shop", Name: fmt.Sprint("s", i), Allocated: true, Addresses: []netip.Addr{address},
			Local: i%2 == 1, Endpoints: plan.Endpoints{Ready: []string{s.Nodes[i%nodes].Name}},
		})
	}
	return Edit{Cluster: s, Config: load(strings.Replace(twoRacks, asn, "64999", 1))}
}

func TestPredictFindsASurvivingSessionOnAnyNode(t *testing.T) {
	for asn, want := range map[string]string{"64501": "[10.1.0.2]", "64502": "[10.1.0.4]"} {
		findings, _ := editOfTwoRacks(t, asn, 4, 4).Predict()
		if len(findings) != 1 || fmt.Sprint(findings[0].Addresses) != want {
			t.Errorf("editing %s gives %v, want only the Local Service in its rack, %s", asn, findings, want)
		}
	}
}

func TestPredictNamesThePeersOfAllNodes(t *testing.T) {
	findings, _ := editOfTwoRacks(t, "64500", 4, 1).Predict()
	for _, want := range []string{"peer a changes its localASN", "peer b changes its localASN"} {
		if len(findings) != 1 || !strings.Contains(findings[0].Message, want) {
			t.Errorf("got %v, want one finding with %q", findings, want)
		}
	}
}

func TestPredictDoesNotPlanEveryRouteOnEveryNode(t *testing.T) {
	const nodes, services = 200, 2000
	edit := editOfTwoRacks(t, "64500", nodes, services)
	var findings []Finding
	allocations := testing.AllocsPerRun(1, func() { findings, _ = edit.Predict() })
	if got, want := Summary(findings), fmt.Sprint(services, " may lose every BGP route"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if allocations > nodes*services {
		t.Errorf("%.0f allocations, want less than one for each pair of node and IP", allocations)
	}
}

func TestUncheckedPathsDoesNotPlanEveryAddressOnEveryNode(t *testing.T) {
	const nodes, services = 200, 2000
	edit := editOfTwoRacks(t, "64502", nodes, services)
	findings, _ := edit.Predict()
	var notes []string
	allocations := testing.AllocsPerRun(1, func() { notes = edit.UncheckedPaths(findings) })
	const want = "[whether clients behind the router 192.0.2.2 (peer b) have another path to 10.1.0.1 (shop/s0), 10.1.0.3 (shop/s2), 10.1.0.5 (shop/s4) and 997 more]"
	if got := fmt.Sprint(notes); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if allocations > nodes*services {
		t.Errorf("%.0f allocations, want less than one for each pair of node and IP", allocations)
	}
}
