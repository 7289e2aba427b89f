package migrate

import (
	"fmt"
	"strings"
	"testing"
)

// Each input has n selectors, and matches each of them against n objects. Parsing a selector for
// every match would make the allocations grow with the square of n.
func TestSelectorsAreParsedOnce(t *testing.T) {
	const (
		metalLB      = "---\n{apiVersion: metallb.io/v1beta1, metadata: {name: o-N, labels: {id: o-N}}, kind: "
		cilium       = "---\n{apiVersion: cilium.io/v2, metadata: {name: o-N, labels: {id: o-N}}, kind: "
		selector     = "{matchLabels: {id: o-N}}"
		metalLBPool  = metalLB + "IPAddressPool, spec: {addresses: [10.0.N.0/24]}}\n"
		ciliumPolicy = cilium + "CiliumL2AnnouncementPolicy, spec: {loadBalancerIPs: true, "
		service      = "---\n{apiVersion: v1, kind: Service, spec: {type: LoadBalancer}, metadata: {name: o-N, labels: {id: o-N}, annotations: {service.cilium.io/node-selector: edge}}}\n"
	)
	for name, c := range map[string]struct{ once, each string }{
		"MetalLB's pools":   {"", metalLBPool + metalLB + "L2Advertisement, spec: {ipAddressPoolSelectors: [" + selector + "]}}\n"},
		"Cilium's Services": {ciliumPool, service + ciliumPolicy + "serviceSelector: " + selector + "}}\n"},
		"Cilium's Nodes":    {ciliumPool, service + ciliumPolicy + "nodeSelector: {matchExpressions: [{key: edge, operator: Exists}]}}}\n"},
		"Cilium's advertisements": {ciliumPool,
			cilium + "CiliumBGPClusterConfig, spec: {bgpInstances: [{localASN: 1, peers: [{name: o-N, peerAddress: 10.0.N.1, peerASN: 2, peerConfigRef: {name: o-N}}]}]}}\n" +
				cilium + "CiliumBGPPeerConfig, spec: {families: [{afi: ipv4, advertisements: " + selector + "}]}}\n" +
				cilium + "CiliumBGPAdvertisement, spec: {advertisements: [{advertisementType: Service, service: {addresses: [LoadBalancerIP]}, selector: {}}]}}\n"},
		"frr-k8s's Nodes": {ipAddressPool,
			metalLB + "BGPPeer, spec: {myASN: 1, peerASN: 2, peerAddress: 198.51.100.1, nodeSelectors: [" + selector + "]}}\n" +
				"---\n{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRConfiguration, metadata: {name: o-N}, spec: {nodeSelector: {matchLabels: {id: other}}, bgp: {routers: [{asn: 1, neighbors: [{address: 198.51.100.1, asn: 2}]}]}}}\n"},
		"Flux's patches": {"", metalLBPool +
			"---\n{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: o-N}, spec: {patches: [{patch: x, target: {labelSelector: id=other-N}}]}}\n"},
	} {
		t.Run(name, func(t *testing.T) {
			const n = 50
			few, many := allocationsOfImport(t, c.once, c.each, n), allocationsOfImport(t, c.once, c.each, 4*n)
			if many > 5*few {
				t.Errorf("%.0f allocations for %d selectors, but %.0f for four times as many", few, n, many)
			}
		})
	}
}

// allocationsOfImport imports once and n copies of each, in which a number replaces N.
func allocationsOfImport(t *testing.T, once, each string, n int) float64 {
	t.Helper()
	text := []byte(once)
	for i := range n {
		numbered := strings.NewReplacer("-N", fmt.Sprintf("-%d", i), ".N.", fmt.Sprintf(".%d.", i))
		text = append(text, numbered.Replace(each)...)
	}
	return testing.AllocsPerRun(1, func() {
		if _, err := Import([]Source{{Name: "f", Text: text}}); err != nil {
			t.Fatal(err)
		}
	})
}
