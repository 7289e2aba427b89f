package sourceranges

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// admitted describes whom the ranges admit in a family.
func admitted(r Ranges, f config.Family) string {
	switch {
	case r.Closes(f) && r.Filters(f):
		return "nobody"
	case r.Filters(f):
		return fmt.Sprint(r.In(f))
	case r.Limits(f):
		return "left to the proxy"
	}
	return "everybody"
}

func TestRangesAreDecidedForEachFamily(t *testing.T) {
	for name, c := range map[string]struct {
		field, annotation, policy string
		ipv4, ipv6                string
	}{
		"no ranges":             {ipv4: "everybody", ipv6: "everybody"},
		"an empty annotation":   {annotation: " , ", ipv4: "everybody", ipv6: "everybody"},
		"both families":         {field: "2001:db8::/32,192.0.2.0/24", ipv4: "[192.0.2.0/24]", ipv6: "[2001:db8::/32]"},
		"one family":            {field: "192.0.2.0/24", ipv4: "[192.0.2.0/24]", ipv6: "nobody"},
		"a /0":                  {field: "192.0.2.0/24,0.0.0.0/0", ipv4: "everybody", ipv6: "everybody"},
		"the other family's /0": {field: "192.0.2.0/24,::/0", ipv4: "[192.0.2.0/24]", ipv6: "everybody"},
		"two halves":            {field: "8000::/1,::/1", ipv4: "nobody", ipv6: "[::/1 8000::/1]"},
		"sloppy entries":        {field: " 192.0.2.9/24 ,192.000.002.0/24,nonsense", ipv4: "[192.0.2.0/24]", ipv6: "nobody"},
		"an IPv4-mapped range":  {field: "::ffff:192.0.2.0/120", ipv4: "[192.0.2.0/24]", ipv6: "nobody"},
		"the annotation":        {annotation: "198.51.100.0/24, 192.0.2.7/32", ipv4: "[192.0.2.7/32 198.51.100.0/24]", ipv6: "nobody"},
		"field and annotation":  {field: "0.0.0.0/0", annotation: "192.0.2.0/24", ipv4: "everybody", ipv6: "everybody"},
		"a deny list":           {field: "192.0.2.0/24", policy: "Deny", ipv4: "left to the proxy", ipv6: "everybody"},
		"an allow list":         {field: "192.0.2.0/24", policy: "allow", ipv4: "[192.0.2.0/24]", ipv6: "nobody"},
	} {
		svc := &v1.Service{}
		svc.Annotations = map[string]string{v1.AnnotationLoadBalancerSourceRangesKey: c.annotation, ciliumPolicy: c.policy}
		if c.field != "" {
			svc.Spec.LoadBalancerSourceRanges = strings.Split(c.field, ",")
		}
		r := Of(svc)
		if ipv4, ipv6 := admitted(r, config.IPv4), admitted(r, config.IPv6); ipv4 != c.ipv4 || ipv6 != c.ipv6 {
			t.Errorf("%s admits %s and %s, want %s and %s", name, ipv4, ipv6, c.ipv4, c.ipv6)
		}
		if want := name == "the annotation"; r.Annotated != want {
			t.Errorf("%s: Annotated is %t", name, r.Annotated)
		}
	}
}

func TestForeignNeedsAnIngressWithoutAConfirmedIP(t *testing.T) {
	ours, others := v1.LoadBalancerIngress{IP: "192.0.2.1"}, v1.LoadBalancerIngress{IP: "203.0.113.1"}
	const confirmation = `192.0.2.1 from pool "lan"`
	for name, c := range map[string]struct {
		ingress []v1.LoadBalancerIngress
		message string
		want    bool
	}{
		"a new Service":      {},
		"a waiting Service":  {message: "no address is free"},
		"our IP":             {ingress: []v1.LoadBalancerIngress{ours}, message: confirmation},
		"our IP and another": {ingress: []v1.LoadBalancerIngress{others, ours}, message: confirmation},
		"no condition":       {ingress: []v1.LoadBalancerIngress{ours}, want: true},
		"an overwritten IP":  {ingress: []v1.LoadBalancerIngress{others}, message: confirmation, want: true},
		"an IP left alone":   {ingress: []v1.LoadBalancerIngress{others}, message: "address 203.0.113.1 was not given by this controller", want: true},
		"a host name":        {ingress: []v1.LoadBalancerIngress{{Hostname: "lb.example.net"}}, message: "left alone", want: true},
	} {
		svc := &v1.Service{}
		svc.Status.LoadBalancer.Ingress = c.ingress
		if c.message != "" {
			svc.Status.Conditions = []metav1.Condition{{Type: config.ConditionAllocated, Message: c.message}}
		}
		if got := Foreign(svc); got != c.want {
			t.Errorf("%s: Foreign is %t", name, got)
		}
	}
}
