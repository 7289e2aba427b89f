package service

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

const (
	dualStackPool = "pools:\n- name: public\n  addresses: [192.0.2.10-192.0.2.19, 2001:db8::10-2001:db8::19]\n"
	office4       = "203.0.113.0/24"
	office6       = "2001:db8:f::/48"
	bothOpen      = "192.0.2.10/VIP 2001:db8::10/VIP"
	ipv6Closed    = "192.0.2.10/VIP 2001:db8::10/Proxy"
)

type serviceEdits = []func(*v1.Service)

func withFamilies(policy v1.IPFamilyPolicy) func(*v1.Service) {
	return func(svc *v1.Service) {
		svc.Spec.IPFamilyPolicy, svc.Spec.IPFamilies = &policy, []v1.IPFamily{v1.IPv4Protocol, v1.IPv6Protocol}
	}
}

func withRanges(ranges ...string) func(*v1.Service) {
	return func(svc *v1.Service) { svc.Spec.LoadBalancerSourceRanges = ranges }
}

func withExternalIPs(addresses ...string) func(*v1.Service) {
	return func(svc *v1.Service) { svc.Spec.ExternalIPs = addresses }
}

func withAnnotation(name, value string) func(*v1.Service) {
	return func(svc *v1.Service) {
		if svc.Annotations == nil {
			svc.Annotations = map[string]string{}
		}
		svc.Annotations[name] = value
	}
}

func withAnnotatedRanges(ranges string) func(*v1.Service) {
	return withAnnotation(v1.AnnotationLoadBalancerSourceRangesKey, ranges)
}

// wantModes lets the controller finish. It then checks the IPs of web/s with their modes, and that
// the Allocated condition, as "REASON: MESSAGE", contains text.
func (api *apiserver) wantModes(t *testing.T, want, text string) {
	t.Helper()
	time.Sleep(time.Minute)
	svc, _ := api.get("web/s")
	var got []string
	for _, entry := range svc.Status.LoadBalancer.Ingress {
		got = append(got, fmt.Sprintf("%s/%s", entry.IP, mode(entry)))
	}
	c := balancer.Allocated(svc)
	if strings.Join(got, " ") != want || !strings.Contains(c.Reason+": "+c.Message, text) {
		t.Errorf("got %q with %s: %s\nwant %q with %q", got, c.Reason, c.Message, want, text)
	}
}

func TestSourceRangesOfANewOrRestoredService(t *testing.T) {
	const (
		addIPv6      = "it serves nobody over IPv6, because spec.loadBalancerSourceRanges has no IPv6 range: add the IPv6 ranges of its clients, or ::/1 and 8000::/1"
		moveRanges   = "move the ranges to spec.loadBalancerSourceRanges"
		removeIP     = "remove the address from spec.externalIPs"
		anyClient    = "so only the nftables rules enforce the ranges, and without the rules any client can connect"
		anyClientMay = "so only the nftables rules enforce the ranges, and without the rules any client may be able to connect"
	)
	hasIPv4, hasBoth := given(time.Hour, "192.0.2.10"), given(time.Hour, "192.0.2.10", "2001:db8::10")
	denyList := withAnnotation("service.cilium.io/src-ranges-policy", "deny")
	twoIPs := withAnnotation(lbrequest.AnnotationAddressCount, "2")
	singleStack := func(svc *v1.Service) { svc.Spec.IPFamilies, svc.Spec.IPFamilyPolicy = svc.Spec.IPFamilies[:1], nil }
	for name, c := range map[string]struct {
		edits      serviceEdits
		want, text string
	}{
		"no ranges":                {nil, bothOpen, ""},
		"ranges of both families":  {serviceEdits{withRanges(office4, office6)}, bothOpen, ""},
		"IPv4 ranges":              {serviceEdits{withRanges(office4)}, ipv6Closed, addIPv6},
		"IPv4 ranges, restored":    {serviceEdits{withRanges(office4), hasBoth}, ipv6Closed, addIPv6},
		"IPv4 ranges, adopted":     {serviceEdits{withRanges(office4), showing("192.0.2.10", "2001:db8::10")}, ipv6Closed, addIPv6},
		"IPv4 ranges, foreign":     {serviceEdits{withRanges(office4), showing("2001:db8:9::1")}, "2001:db8:9::1/VIP", "ForeignAddress"},
		"IPv6 ranges":              {serviceEdits{withRanges(office6)}, "192.0.2.10/Proxy 2001:db8::10/VIP", "or 0.0.0.0/1 and 128.0.0.0/1"},
		"IPv6 ranges, only IPv4":   {serviceEdits{withRanges(office6), singleStack}, "192.0.2.10/Proxy", "nobody over IPv4"},
		"spaces and leading zeros": {serviceEdits{withRanges(" 203.000.113.0/24 ")}, ipv6Closed, addIPv6},
		"an IPv4-mapped range":     {serviceEdits{withRanges("::ffff:203.0.113.0/120")}, ipv6Closed, addIPv6},
		"a /0":                     {serviceEdits{withRanges(office4, "0.0.0.0/0")}, bothOpen, ""},
		"the other family's /0":    {serviceEdits{withRanges(office4, "::/0")}, bothOpen, ""},
		"Cilium's deny list":       {serviceEdits{withRanges(office4), denyList}, bothOpen, ""},

		"the annotation":                {serviceEdits{withAnnotatedRanges(office4)}, "", "SourceRangesIgnored: no new address"},
		"the annotation with a /0":      {serviceEdits{withAnnotatedRanges("0.0.0.0/0")}, bothOpen, ""},
		"the annotation opens IPv6":     {serviceEdits{withAnnotatedRanges(office4 + ", ::/0")}, "2001:db8::10/VIP", moveRanges},
		"an empty annotation":           {serviceEdits{withAnnotatedRanges(" ")}, bothOpen, ""},
		"the field overrides it":        {serviceEdits{withAnnotatedRanges(office4), withRanges("0.0.0.0/0")}, bothOpen, ""},
		"the annotation, restored":      {serviceEdits{withAnnotatedRanges(office4), hasBoth}, bothOpen, anyClient},
		"the annotation, adopted":       {serviceEdits{withAnnotatedRanges(office4), showing("192.0.2.10", "2001:db8::10")}, bothOpen, anyClient},
		"the annotation, second family": {serviceEdits{withAnnotatedRanges(office4), hasIPv4}, "192.0.2.10/VIP", moveRanges},
		"the annotation, second IP":     {serviceEdits{withAnnotatedRanges(office4), hasIPv4, singleStack, twoIPs}, "192.0.2.10/VIP 192.0.2.11/VIP", anyClient},
		"the annotation, replaced": {
			serviceEdits{withAnnotatedRanges(office4), hasIPv4, singleStack, withAnnotation(lbrequest.AnnotationAddresses, "192.0.2.15")},
			"192.0.2.15/VIP", anyClient,
		},

		"an external IP":                {serviceEdits{withRanges(office4), withExternalIPs("192.0.2.15"), singleStack}, "", removeIP},
		"an external IP of two":         {serviceEdits{withRanges(office4), withExternalIPs("192.0.2.15"), singleStack, twoIPs}, "192.0.2.10/VIP", removeIP},
		"an external IP without range":  {serviceEdits{withRanges(office4), withExternalIPs("2001:db8::15")}, "192.0.2.10/VIP", removeIP},
		"an external IP, both required": {serviceEdits{withRanges(office4), withExternalIPs("2001:db8::15"), withFamilies(v1.IPFamilyPolicyRequireDualStack)}, "", removeIP},
		"an external IP with a /0":      {serviceEdits{withRanges("0.0.0.0/0"), withExternalIPs("192.0.2.10", "2001:db8::10")}, bothOpen, ""},
		"an external IP in no pool":     {serviceEdits{withRanges(office4, office6), withExternalIPs("198.51.100.1")}, bothOpen, ""},
		"an external IP, restored":      {serviceEdits{withRanges(office4), withExternalIPs("2001:db8::10"), hasBoth}, bothOpen, anyClientMay},
		"an external IP replaces an IP": {
			serviceEdits{withRanges(office4), withExternalIPs("192.0.2.15"), hasIPv4, singleStack, withAnnotation(lbrequest.AnnotationAddresses, "192.0.2.15")},
			"192.0.2.15/VIP", anyClientMay,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.create(lb("s", append(serviceEdits{withFamilies(v1.IPFamilyPolicyPreferDualStack)}, c.edits...)...))
				l := lead(t, api, dualStackPool)
				api.wantModes(t, c.want, c.text)
				if warnings := l.events.With("Warning"); c.text == "" && len(warnings) > 0 {
					t.Errorf("unexpected warnings %q", warnings)
				}
				l.stop()
				before := api.writes()
				lead(t, api, dualStackPool)
				api.wantModes(t, c.want, c.text)
				if n := api.writes() - before; n > 0 {
					t.Errorf("the next leader writes %d times", n)
				}
			})
		})
	}
}

func TestEditedSourceRangesCloseAndOpenAFamily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, dualStackPool)
		api.create(lb("s", withFamilies(v1.IPFamilyPolicyPreferDualStack), withAnnotatedRanges(office4)))
		api.wantModes(t, "", "SourceRangesIgnored")
		api.edit(t, "web/s", withRanges(office4, office6))
		api.wantModes(t, bothOpen, "")
		api.edit(t, "web/s", withRanges(office4))
		api.wantModes(t, ipv6Closed, "nobody over IPv6")
		api.edit(t, "web/s", withRanges(office4, "::/0"))
		api.wantModes(t, bothOpen, "")
		if got := l.events.With("Warning FamilyClosed web/s"); len(got) != 1 {
			t.Errorf("warnings %q, want one", got)
		}
	})
}

func TestRefusedExternalIPIsNotChosenForAnotherService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		lead(t, api, dualStackPool)
		api.create(lb("s", withRanges(office4), withExternalIPs("192.0.2.10")))
		api.wantModes(t, "", "SourceRangesIgnored")
		api.create(lb("other"))
		if got := api.awaitAddress(t, "web/other"); got != "192.0.2.11" {
			t.Errorf("the other Service gets %s", got)
		}
	})
}

func TestDroppedIPModeIsReportedAndNotWrittenAgain(t *testing.T) {
	svc := lb("s", withRanges(office6), given(time.Hour, "192.0.2.10"))
	var patches int
	for range 5 {
		want := grant(allocatedFrom("192.0.2.10"))(svc)
		if body, _ := patch(svc, want); body != nil {
			patches++
		}
		showing("192.0.2.10")(svc)
		svc.Status.Conditions[0] = *want.condition
	}
	if message := balancer.Allocated(svc).Message; patches != 2 || !strings.Contains(message, "any IPv4 client can connect") {
		t.Errorf("%d patches, want 2, and the message %q", patches, message)
	}
}
