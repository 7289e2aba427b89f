package lbrequest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestNearMissesAreUnknownNames(t *testing.T) {
	for name, meant := range map[string]string{
		"metallb.universe.io/address-pool":        "metallb.universe.tf/address-pool",
		"metallb.universe.tf/loadBalancerIP":      "metallb.universe.tf/loadBalancerIPs",
		"metallb.universe.io/loadBalancerIP":      "metallb.universe.tf/loadBalancerIPs",
		"metallb.io/loadbalancerips":              "metallb.io/loadBalancerIPs",
		"metal-lb.org/Load-Balancer-IPs":          "metallb.io/loadBalancerIPs",
		"kube-vip.io/loadBalancerIPs":             "kube-vip.io/loadbalancerIPs",
		"lbipam.cilium.io/ip":                     "lbipam.cilium.io/ips",
		"purelb.io/servicegroup":                  "purelb.io/service-group",
		"ccm-bare-metal.io/pool":                  AnnotationPool,
		"ccm-baremetal.com/addresses":             AnnotationAddresses,
		"ccm-baremetal.io.pool":                   AnnotationPool,
		"metallb.universe.org/loadBalancerIP":     "", // four edits
		"ccm-baremetal.com/sharing-key":           "",
		"metallb.universe.io/allow-shared-ip":     "",
		"example.com/address-pool":                "",
		"metallb.io/ip-allocated-from-pool":       "",
		"kube-vip.io/loadbalancerHostname":        "",
		"kube-vip.io/vipHost":                     "",
		"lbipam.cilium.io/sharing-key":            "",
		"purelb.io/allocated-from":                "",
		"external-dns.alpha.kubernetes.io/target": "",
	} {
		got := UnknownNames(map[string]string{name: "internal"}, config.Dialects())
		if meant == "" {
			if got != nil {
				t.Errorf("%s is unknown", name)
			}
			continue
		}
		if hint := NameHint(name, config.Dialects()); !slices.Equal(got, []string{name}) || hint != " (did you mean "+meant+"?)" {
			t.Errorf("%s: got %v%s, want %s", name, got, hint, meant)
		}
	}
}

func TestNamesThatAreReadAreNoNearMisses(t *testing.T) {
	annotations := map[string]string{}
	for _, name := range slices.Concat(AnnotationNames(config.Dialects()), knownNames()) {
		annotations[name] = "x"
	}
	for _, d := range config.Dialects() {
		if got := UnknownNames(annotations, []config.Dialect{d}); got != nil {
			t.Errorf("with %s, these are unknown: %v", d, got)
		}
	}
}

func TestNearMissNeedsAValueItsDialectAndFewAnnotations(t *testing.T) {
	const typo, unknown = "metallb.universe.io/address-pool", prefix + "pools"
	among := func(n int) map[string]string {
		out := map[string]string{typo: "internal", unknown: "internal"}
		for len(out) < n {
			out[fmt.Sprint("example.com/", len(out))] = "x"
		}
		return out
	}
	for name, c := range map[string]struct {
		annotations map[string]string
		dialect     config.Dialect
		want        []string
	}{
		"100 annotations": {among(100), config.MetalLB, []string{unknown, typo}},
		"101 annotations": {among(101), config.MetalLB, []string{unknown}},
		"another dialect": {among(2), config.Cilium, []string{unknown}},
		"no value":        {map[string]string{typo: " "}, config.MetalLB, nil},
	} {
		if got := UnknownNames(c.annotations, []config.Dialect{c.dialect}); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// BenchmarkUnknownNames examines the annotations of a Helm chart, and the most expensive ones.
func BenchmarkUnknownNames(b *testing.B) {
	worst := map[string]string{}
	for i := range maxAnnotations {
		worst[fmt.Sprintf("metallb.universe.tf/loadBalancer%03d", i)] = "x"
	}
	helm := map[string]string{"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop", "metallb.io/address-pool": "lan"}
	for name, annotations := range map[string]map[string]string{"none": nil, "helm": helm, "worst": worst} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				UnknownNames(annotations, config.Dialects())
			}
		})
	}
}
