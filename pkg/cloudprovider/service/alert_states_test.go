package service

import (
	"fmt"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/test/alertstates"
)

// This test checks the conditions, and records the metrics. tools/monitoring checks the alerts.
func TestAlertStates(t *testing.T) {
	const (
		onlyIPv4  = `{name: public, addresses: [192.0.2.10-192.0.2.19]}`
		onRequest = `{name: public, addresses: [192.0.2.10-192.0.2.19], autoAssign: false}`
		oneIPv6   = `{name: public, addresses: [192.0.2.10-192.0.2.19, "2001:db8::1/128"]}`
		partial   = "CCMBaremetalServicesWaiting/PartialFamilies"
	)
	dualStack := func(policy v1.IPFamilyPolicy) func(*v1.Service) {
		return func(svc *v1.Service) {
			svc.Spec.IPFamilies = []v1.IPFamily{v1.IPv4Protocol, v1.IPv6Protocol}
			svc.Spec.IPFamilyPolicy = &policy
		}
	}
	requests := func(address string) func(*v1.Service) {
		return func(svc *v1.Service) { svc.Spec.LoadBalancerIP = address }
	}
	prefers, requires := dualStack(v1.IPFamilyPolicyPreferDualStack), dualStack(v1.IPFamilyPolicyRequireDualStack)
	ipv6 := func(svc *v1.Service) { svc.Spec.IPFamilies = []v1.IPFamily{v1.IPv6Protocol} }
	holder := func() *v1.Service { return lb("holder", ipv6, given(time.Hour, "2001:db8::1")) }
	type services = []*v1.Service

	var recorded []alertstates.State
	for _, state := range []struct {
		name, pool     string
		services       services
		reason, alerts string // reason applies to web/s
	}{
		{"both families", oneIPv6, services{lb("s", prefers)}, "Allocated", ""},
		{"IPv6 is preferred, and in no pool", onlyIPv4, services{lb("s", prefers)}, "PartialFamilies", ""},
		{"IPv6 is preferred, and no pool is automatic", onRequest, services{lb("s", prefers, requests("192.0.2.10"))}, "PartialFamilies", ""},
		{"IPv6 is requested, and in no pool", onlyIPv4, services{lb("s", prefers, requests("2001:db8::1"), given(time.Hour, "192.0.2.10"))}, "PartialFamilies", partial},
		{"IPv6 is required, and in no pool", onlyIPv4, services{lb("s", requires)}, "FamilyUnavailable", "CCMBaremetalServicesWaiting/FamilyUnavailable"},
		{"IPv6 is required later by one of two Services", onlyIPv4, services{lb("other", prefers), lb("s", requires, given(time.Hour, "192.0.2.10"))}, "PartialFamilies", partial},
		{"IPv6 is preferred, and its pool is full", oneIPv6, services{holder(), lb("s", prefers)}, "PartialFamilies", partial},
		{"IPv6 is the only family, and its pool is full", oneIPv6, services{holder(), lb("s", ipv6)}, "PoolExhausted", "CCMBaremetalPoolExhausted CCMBaremetalServicesWaiting/PoolExhausted"},
	} {
		api := newAPIServer()
		for _, svc := range state.services {
			api.create(svc)
		}
		l := lead(t, api, fmt.Sprintf("pools: [%s]\n", state.pool))
		api.awaitReason(t, "web/s", state.reason)
		for _, svc := range state.services {
			eventually(t, svc.Name+" has a condition", func() bool { return api.reason(t, "web/"+svc.Name) != "" })
		}
		registry := metrics.NewKubeRegistry()
		registry.CustomMustRegister(l.Collector())
		after := alertstates.Samples{`announcer_ready{instance="n1"}`: "1"}
		after.Scrape(t, "leader", metrics.HandlerFor(registry, metrics.HandlerOpts{}))
		recorded = append(recorded, alertstates.State{Name: state.name, Alerts: state.alerts, After: after})
		l.stop()
	}
	alertstates.Check(t, "../../../manifests/monitoring/alerts.yaml", recorded)
}
