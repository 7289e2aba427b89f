package inspect

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
)

// requests annotates a Service of an editCase. The index is 0 for shop/web, and 1 for shop/api.
func requests(index int, annotation, value string) func(*runningCluster) {
	return func(c *runningCluster) {
		svc := &c.services[index]
		if svc.Annotations == nil {
			svc.Annotations = map[string]string{}
		}
		svc.Annotations[annotation] = value
	}
}

var (
	renameLAN    = replace("{name: lan, addr", "{name: office, addr", "[lan]", "[office]")
	renamePublic = replace("{name: public, addr", "{name: outside, addr", "[public]", "[outside]")

	requestsLAN    = requests(0, lbrequest.AnnotationPool, "lan")
	requestsPublic = requests(1, lbrequest.AnnotationPool, "public")
	requestsItsIP  = requests(0, lbrequest.AnnotationAddresses, "192.0.2.100")
)

// requestWarning matches the warning about a request. The group names the Service and its IPs.
var requestWarning = regexp.MustCompile(`(?m)^warning: pools: (.*), but its request could no longer be granted`)

func TestPreviewWarnsOfRequestsThatCouldNotBeGranted(t *testing.T) {
	wider := replace("192.0.2.100/30", "192.0.2.96/29")
	dualStack := func(c *runningCluster) {
		policy := v1.IPFamilyPolicyPreferDualStack
		c.services[0].Spec.IPFamilyPolicy = &policy
		c.services[0].Spec.IPFamilies = []v1.IPFamily{v1.IPv4Protocol, v1.IPv6Protocol}
	}
	withIPv6 := func(c *runningCluster) {
		status := &c.services[0].Status
		status.LoadBalancer.Ingress = append(status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: "2001:db8::1"})
		status.Conditions[0].Message += `; 2001:db8::1 from pool "lan"`
	}
	sharedIP := func(c *runningCluster) {
		c.addService("dns", "192.0.2.100")
		for _, i := range []int{0, 2} {
			requests(i, lbrequest.AnnotationAddresses, "192.0.2.100")(c)
			requests(i, lbrequest.AnnotationSharingKey, "web")(c)
			c.services[i].Spec.Ports = []v1.ServicePort{{Port: int32(80 + i)}}
		}
	}
	secondInLAN := func(c *runningCluster) {
		c.addService("dns", "192.0.2.101")
		requestsLAN(c)
		requests(2, lbrequest.AnnotationPool, "lan")(c)
	}
	waiter := func(c *runningCluster) {
		svc := waiting("db")
		svc.Annotations[lbrequest.AnnotationPool] = "lan"
		c.services = append(c.services, *svc)
	}
	notAdopted := func(c *runningCluster) { c.services[0].Status.Conditions = nil }
	for want, cases := range map[string][]editCase{
		"": {
			{"a renamed pool without requests", nil, renameLAN, nil},
			{"a renamed pool with a requested IP", nil, renameLAN, requestsItsIP},
			{"a draining pool without requests", nil, poolKey("state: draining"), nil},
			{"a pool only on request", nil, poolKey("autoAssign: false"), requestsLAN},
			{"namespaces that are not enforced", nil, poolKey("namespaces: [blog], enforceNamespaces: false"), requestsLAN},
			{"a full pool for which a Service waits", nil, replace("192.0.2.100/30", "192.0.2.100"), all(requestsLAN, waiter)},
			{"a quota that is just reached", nil, poolKey("maxPerNamespace: 1"), requestsLAN},
			{"a reservation for the Service", nil, poolKey("reservations: [{service: shop/web, addresses: [192.0.2.100]}]"), requestsItsIP},
			{"a preferred family that no pool has", nil, wider, all(requestsLAN, dualStack)},
			{"a shared IP", nil, wider, sharedIP},
			{"a Service that moves", nil, replace("lan, addr", "public, addr", "public, addr", "lan, addr"), requestsLAN},
			{"a Service that is no longer managed", nil, slices.Concat(renameLAN, topLevel("services: {handleUnclassed: false}")), requestsLAN},
			{"a Service without an IP", nil, renameLAN, waiter},
			{"another controller's IP", replace("192.0.2.100/30", "192.0.2.104/30"), renameLAN, all(requestsLAN, notAdopted)},
		},
		"shop/web keeps 192.0.2.100": {
			{"a renamed pool", nil, renameLAN, all(requestsLAN, requestsPublic)},
			{"a pool that was renamed earlier", renameLAN, wider, requestsLAN},
			{"a renamed pool before the adoption", nil, renameLAN, all(requestsLAN, notAdopted)},
			{"a renamed pool and a preferred family", nil, renameLAN, all(requestsLAN, dualStack)},
			{"a draining pool", nil, poolKey("state: draining"), requestsLAN},
			{"a pool for another namespace", nil, poolKey("namespaces: [blog], enforceNamespaces: true"), requestsLAN},
			{"a pool for another namespace, enforced by default", nil, poolKey("namespaces: [blog]"), requestsLAN},
			{"a pool that already was for another namespace", poolKey("namespaces: [blog], onMismatch: reassign"), wider, requestsItsIP},
			{"an IP that leaves its pool", allowMassChange, shrinkLAN, requestsItsIP},
			{"an excluded IP", nil, topLevel("nodes: {excludeAddresses: [192.0.2.100]}"), requestsItsIP},
			{"a reservation for another Service", nil, poolKey("reservations: [{service: shop/db, addresses: [192.0.2.100]}]"), requestsItsIP},
		},
		"shop/web keeps 192.0.2.100 and 2001:db8::1": {
			{"two families", replace("192.0.2.100/30", "192.0.2.100/30, '2001:db8::/120'"), renameLAN, all(requestsLAN, dualStack, withIPv6)},
		},
		"shop/api keeps 198.51.100.1\nshop/web keeps 192.0.2.100": {
			{"two renamed pools", nil, slices.Concat(renameLAN, renamePublic), all(requestsLAN, requestsPublic)},
		},
		"shop/dns keeps 192.0.2.101\nshop/web keeps 192.0.2.100": {
			{"a quota that is exceeded", nil, poolKey("maxPerNamespace: 1"), secondInLAN},
		},
		"shop/dns keeps 192.0.2.100\nshop/web keeps 192.0.2.100": {
			{"a shared IP in a draining pool", nil, poolKey("state: draining"), sharedIP},
		},
	} {
		for _, e := range cases {
			var got []string
			for _, match := range requestWarning.FindAllStringSubmatch(e.run(t), -1) {
				got = append(got, match[1])
			}
			if diff := cmp.Diff(want, strings.Join(got, "\n")); diff != "" {
				t.Errorf("%s: -want +got\n%s", e.name, diff)
			}
		}
	}
}
