package main

import (
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestPoolCountsWaitingServicesForEachFamily(t *testing.T) {
	const oneIPv4, oneIPv6, manyIPv6 = "192.0.2.101/32", `"2001:db8::1/128"`, `"2001:db8::1-2001:db8::4"`
	four, six, both := []v1.IPFamily{v1.IPv4Protocol}, []v1.IPFamily{v1.IPv6Protocol}, []v1.IPFamily{v1.IPv4Protocol, v1.IPv6Protocol}
	for name, c := range map[string]struct {
		ipv6     string
		families [][]v1.IPFamily // of each new Service
		want4    string          // size, used, free and waiting
		want6    string
	}{
		"IPv4 is full":          {manyIPv6, [][]v1.IPFamily{four, four}, "1 1 0 2", "4 1 3 0"},
		"one of two is missing": {manyIPv6, [][]v1.IPFamily{both}, "1 1 0 1", "4 1 3 0"},
		"both are full":         {oneIPv6, [][]v1.IPFamily{four, six, six, both}, "1 1 0 2", "1 1 0 3"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.configure("pools: [{name: lan, addresses: [" + oneIPv4 + ", " + c.ipv6 + "]}]\n")
			s.allocate("192.0.2.101", "2001:db8::1")
			s.service.Spec.IPFamilies = both
			services := []v1.Service{*s.service}
			for i, families := range c.families {
				svc := v1.Service{ObjectMeta: meta("team", string(rune('a'+i))), Spec: v1.ServiceSpec{Type: v1.ServiceTypeLoadBalancer, IPFamilies: families}}
				if len(families) == 2 {
					svc.Spec.IPFamilyPolicy = new(v1.IPFamilyPolicyRequireDualStack)
				}
				services = append(services, svc)
			}
			s.objects["/api/v1/services"] = v1.ServiceList{Items: services}
			says(t, s.serve(), "pools", "lan active IPv4 "+c.want4, "lan active IPv6 "+c.want6)
		})
	}
}
