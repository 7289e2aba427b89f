package main

import (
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
