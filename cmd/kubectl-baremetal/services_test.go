package main

import (
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

// Both conditions of such a Service are True, so neither reason reveals the problem.
func TestServiceWithTooFewAddressesSaysSo(t *testing.T) {
	a := newAPI(t)
	web := a.objects["/api/v1/services"].(v1.ServiceList).Items[0]
	web.Annotations = map[string]string{"ccm-baremetal.io/addresses": "192.0.2.101,192.0.2.102,192.0.2.200"}
	web.Status.LoadBalancer.Ingress = []v1.LoadBalancerIngress{{IP: "192.0.2.101"}, {IP: "192.0.2.102"}}
	web.Status.Conditions[0].Message = `192.0.2.101 from pool "lan"; 192.0.2.102 from pool "lan"; it has 2 of 3 IPv4 addresses`
	a.objects["/api/v1/services"] = v1.ServiceList{Items: []v1.Service{web}}
	for args, want := range map[string]string{
		"services -o wide": "192.0.2.101,192.0.2.102 Allocated Announced lan ",
		"pools":            "shop/web AddressNotInPool",
		"ui --once":        `192.0.2.101</span><br><span class="name">192.0.2.102<`,
	} {
		out, err := command(t, append(strings.Fields(args), "--kubeconfig", a.serve(t))...)
		if text := strings.Join(strings.Fields(out), " "); err != nil || !strings.Contains(text, want) || !strings.Contains(text, "it has 2 of 3") {
			t.Errorf("%s does not say %q and what is missing: %v\n%s", args, want, err, out)
		}
	}
}

func TestExternalIPIsReportedOnlyIfNothingServesIt(t *testing.T) {
	const pool = "pools: [{name: lan, addresses: [192.0.2.11-192.0.2.103]}]\n"
	for name, c := range map[string]struct {
		address  string
		change   func(*stage)
		reported bool
	}{
		"a free IP of the pool":  {"192.0.2.103", nil, true},
		"its own IP":             {"192.0.2.101", nil, false},
		"an IP outside the pool": {"198.51.100.7", nil, false},
		"a Node's IP":            {"192.0.2.12", nil, false},
		"the API server's IP":    {"192.0.2.50", virtualAPIAddress, false},
		"an excluded IP":         {"192.0.2.103", func(s *stage) { s.configure(pool + "nodes: {excludeAddresses: [192.0.2.103]}\n") }, false},
		"a pool that others announce": {"198.51.100.7", func(s *stage) {
			s.configure("pools: [{name: lan, addresses: [192.0.2.100/30]}, {name: calico, addresses: [198.51.100.0/28], announcedByOthers: true}]\n" +
				"advertisements: [{pools: [lan], layer2: {}}]\n")
		}, false},
		"the IP of a Service in another namespace": {"192.0.2.103", func(s *stage) {
			other := s.plan.World.Services[0]
			other.Namespace, other.Addresses = "games", []netip.Addr{netip.MustParseAddr("192.0.2.103")}
			s.plan.World.Services = append(s.plan.World.Services, other)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.configure(pool)
			s.service.Spec.ExternalIPs = []string{c.address}
			if c.change != nil {
				c.change(s)
			}
			want := "!spec.externalIPs"
			if c.reported {
				want = "spec.externalIPs has " + c.address + ", which is not announced"
			}
			flags := s.serve()
			for _, line := range []string{"status --exit-code", "services -n shop"} {
				says(t, flags, line, want, "error: <nil>")
			}
		})
	}
}
