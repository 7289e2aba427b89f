package service

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
)

// These tests follow the manual's advice for Services whose IPs the pools would not give them again.

const (
	lanPool    = "pools:\n- {name: lan, addresses: [192.168.1.10-192.168.1.11]}\n"
	publicPool = "- name: public\n  addresses: [203.0.113.10-203.0.113.19, 2001:db8::10-2001:db8::19]\n"
)

// A placedService is a Service with the IPs that it has got without a request.
type placedService struct {
	name, ips string
	edits     serviceEdits
}

var preferDualStack = withFamilies(v1.IPFamilyPolicyPreferDualStack)

func sharingAt(port int) func(*v1.Service) {
	return sharingBy(lbrequest.AnnotationSharingKey, "k", port)
}

// overflowed returns the Services of a LAN pool that has overflowed into a public pool.
func overflowed() []placedService {
	return []placedService{
		{"private", "192.168.1.10", nil},
		{"mixed", "192.168.1.11,2001:db8::15", serviceEdits{preferDualStack}},
		{"dual", "203.0.113.16,2001:db8::16", serviceEdits{preferDualStack}},
		{"http", "203.0.113.17", serviceEdits{sharingAt(80)}},
		{"https", "203.0.113.17", serviceEdits{sharingAt(443)}},
	}
}

// leadPlaced starts a controller on services and others, and checks that it changes no IP.
func leadPlaced(t *testing.T, document string, services []placedService, others ...*v1.Service) *leader {
	t.Helper()
	api := newAPIServer()
	for _, s := range services {
		api.create(lb(s.name, append(s.edits, given(time.Hour, strings.Split(s.ips, ",")...))...))
	}
	for _, svc := range others {
		api.create(svc)
	}
	l := lead(t, api, document)
	wantPlaced(t, api, services)
	return l
}

func wantPlaced(t *testing.T, api *apiserver, services []placedService) {
	t.Helper()
	time.Sleep(time.Minute)
	for _, s := range services {
		if got := api.address(t, "web/"+s.name); got != s.ips {
			t.Errorf("%s has %q, want %q", s.name, got, s.ips)
		}
	}
}

// restoreWithoutStatus creates the Services of api in a new cluster, which only has their manifests.
// Services that request nothing come first.
func restoreWithoutStatus(t *testing.T, api *apiserver, document string) *apiserver {
	t.Helper()
	saved, restored := api.list().Items, newAPIServer()
	slices.SortFunc(saved, func(a, b v1.Service) int { return strings.Compare(a.Name, b.Name) })
	for _, requests := range []bool{false, true} {
		for _, svc := range saved {
			if requests == (svc.Annotations[lbrequest.AnnotationAddresses] != "") {
				svc.Status, svc.CreationTimestamp.Time = v1.ServiceStatus{}, time.Time{}
				restored.create(&svc)
			}
		}
	}
	lead(t, restored, document)
	time.Sleep(time.Minute)
	return restored
}

func requestPresentIPs(t *testing.T, api *apiserver, services []placedService) {
	t.Helper()
	for _, s := range services {
		api.edit(t, "web/"+s.name, withAnnotation(lbrequest.AnnotationAddresses, s.ips))
		wantPlaced(t, api, services)
	}
}

func TestPublicIPOfALANServiceIsKeptByARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		services := overflowed()
		api := leadPlaced(t, lanPool+publicPool, services).api
		wantPlaced(t, restoreWithoutStatus(t, api, lanPool+publicPool), []placedService{
			{name: "dual", ips: "192.168.1.10"}, {name: "http", ips: "192.168.1.11"}, {name: "https", ips: "192.168.1.11"}, {name: "mixed"}, {name: "private"},
		})
		requestPresentIPs(t, api, services[1:])
		wantPlaced(t, restoreWithoutStatus(t, api, lanPool+publicPool), services)
	})
}

func TestRequestForThePublicPoolReplacesAPrivateIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := leadPlaced(t, lanPool+publicPool, overflowed()).api
		api.edit(t, "web/mixed", fromPool("public"))
		api.wantAddress(t, "web/mixed", "203.0.113.10,2001:db8::15")
	})
}

func TestLANPoolOverflowsIntoAPublicPoolWithASelector(t *testing.T) {
	const selector = "  serviceSelector: \"!no-overflow\"\n  onMismatch: reassign\n"
	synctest.Test(t, func(t *testing.T) {
		l := leadPlaced(t, lanPool+publicPool, overflowed())
		l.api.create(lb("waits", preferDualStack))
		wantPlaced(t, l.api, []placedService{{name: "waits"}})
		l.Apply(load(t, lanPool+publicPool+selector))
		l.api.create(lb("dns", sharingAt(53)))
		wantPlaced(t, l.api, append(overflowed(), placedService{name: "waits", ips: "203.0.113.10,2001:db8::10"}, placedService{name: "dns", ips: "203.0.113.17"}))
	})
}

func TestBorrowedIPIsKeptByARequest(t *testing.T) {
	const document = "pools:\n" + publicPool
	synctest.Test(t, func(t *testing.T) {
		services := []placedService{
			{"dual", "203.0.113.10,2001:db8::15", serviceEdits{preferDualStack}},
			{"http", "203.0.113.11", serviceEdits{sharingAt(80)}},
			{"https", "203.0.113.11", serviceEdits{sharingAt(443)}},
		}
		api := leadPlaced(t, document, services, lb("borrows", external("203.0.113.10", "203.0.113.11"))).api
		wantPlaced(t, restoreWithoutStatus(t, api, document), []placedService{
			{name: "dual", ips: "203.0.113.12,2001:db8::10"}, {name: "http", ips: "203.0.113.13"}, {name: "https", ips: "203.0.113.13"},
		})
		requestPresentIPs(t, api, services)
		wantPlaced(t, restoreWithoutStatus(t, api, document), services)
	})
}
