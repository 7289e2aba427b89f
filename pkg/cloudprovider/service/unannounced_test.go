package service

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

func (api *apiserver) wantUnannounced(t *testing.T, key, want string) {
	t.Helper()
	api.awaitAddress(t, key)
	synctest.Wait()
	svc, _ := api.get(key)
	message := balancer.Allocated(svc).Message
	if got := fmt.Sprint(condition.UnannouncedIn(message)); got != "["+want+"]" {
		t.Fatalf("%s says %q, want the mark on [%s]", key, message, want)
	}
}

// ourAnnotation sets an annotation under our prefix.
func ourAnnotation(name, value string) func(*v1.Service) {
	return func(svc *v1.Service) { metav1.SetMetaDataAnnotation(&svc.ObjectMeta, balancer.Prefix+name, value) }
}

// refuses makes a Service keep a withheld address until somebody declines it.
const refuses = "advertisements: [{layer2: {conflictDetection: refuse}}]\n"

const byAHost = "a foreign station, 02:00:00:00:00:99, claims it on eth0"

func withholds(address string) func(*v1.Service) {
	return withAnnounced(metav1.ConditionFalse, "AddressConflict", address+" of n1: withheld: "+byAHost)
}

func TestMarkIsOnlyOnChosenUnsharedAddresses(t *testing.T) {
	shares := ourAnnotation("sharing-key", "key")
	otherPort := func(svc *v1.Service) { svc.Spec.Ports[0].Port = 443 }
	for name, c := range map[string]struct {
		document string
		service  *v1.Service
		want     string
	}{
		"chosen":               {"", lb("s"), "192.0.2.11"},
		"from a named pool":    {"", lb("s", ourAnnotation("pool", "public")), "192.0.2.11"},
		"requested":            {"", lb("s", ourAnnotation("addresses", "192.0.2.11")), ""},
		"adopted":              {"", lb("s", showing("192.0.2.11")), ""},
		"of a former release":  {"", lb("s", given(time.Hour, "192.0.2.11")), ""},
		"shared":               {"", lb("s", shares, otherPort), ""},
		"reserved":             {"  reservations: [{service: web/s, addresses: [192.0.2.11]}]\n", lb("s"), ""},
		"warn is written down": {"advertisements: [{layer2: {conflictDetection: warn}}]\n", lb("s"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.create(lb("other", shares, given(time.Hour, "192.0.2.10")))
				api.create(c.service)
				lead(t, api, pool(5)+c.document)
				api.wantUnannounced(t, "web/s", c.want)
			})
		})
	}
}

func TestMarkLastsUntilTheAddressIsTaken(t *testing.T) {
	for name, end := range map[string]func(*v1.Service){
		"announced":                withAnnounced(metav1.ConditionTrue, "Layer2", "announcing 192.0.2.10 from n1, eth0"),
		"announced beside a proxy": withAnnounced(metav1.ConditionFalse, "AddressConflict", "192.0.2.10 of n1: "+byAHost),
		"requested":                ourAnnotation("addresses", "192.0.2.10"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				first := lead(t, api, pool(5)+refuses)
				api.create(lb("s"))
				api.awaitAddress(t, "web/s")
				api.edit(t, "web/s", withholds("192.0.2.10"))
				first.stop()
				lead(t, api, pool(5)+refuses)
				time.Sleep(time.Hour)
				api.wantUnannounced(t, "web/s", "192.0.2.10")

				api.edit(t, "web/s", end)
				api.wantUnannounced(t, "web/s", "")
				api.edit(t, "web/s", withAnnounced(metav1.ConditionFalse, "NoEndpoints", "not announcing 192.0.2.10"))
				api.wantUnannounced(t, "web/s", "")
				if n := api.writes(); n != 2 {
					t.Errorf("%d writes, want one with the mark and one without", n)
				}
			})
		})
	}
}

func TestMarkWaitsForTheOwnerOfASecondAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		lead(t, api, pool(5)+refuses)
		api.create(lb("s", ourAnnotation("address-count", "2")))
		api.awaitAddress(t, "web/s")
		const first = "announcing 192.0.2.10 from n1, eth0; "
		api.edit(t, "web/s", withAnnounced(metav1.ConditionTrue, "Layer2", first+"announcing 192.0.2.11 from n2, eth0"))
		time.Sleep(10 * time.Second)
		api.edit(t, "web/s", withAnnounced(metav1.ConditionFalse, "PartlyAnnounced", first+"192.0.2.11 of n2: withheld: "+byAHost))
		time.Sleep(time.Minute)
		api.wantUnannounced(t, "web/s", "192.0.2.11")
	})
}

func TestDeclineReplacesOnlyAWithheldAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(3)+refuses)
		api.create(lb("s"))
		for _, address := range []string{"192.0.2.10", "192.0.2.11"} {
			api.edit(t, "web/s", ourAnnotation("decline", address))
			time.Sleep(time.Hour) // the previous address has cooled down
			api.wantUnannounced(t, "web/s", address)
			api.edit(t, "web/s", withholds(address))
			synctest.Wait()
		}
		api.wantUnannounced(t, "web/s", "192.0.2.12")

		api.create(lb("last", ourAnnotation("decline", "true")))
		api.wantUnannounced(t, "web/last", "192.0.2.10") // no other address is free
		if got := l.events.With("Warning UnknownAnnotation"); len(got) != 1 {
			t.Errorf("warnings %q, want one for the value that is no address", got)
		}
	})
}

func (api *apiserver) wantIngress(t *testing.T, key, want string) {
	t.Helper()
	synctest.Wait()
	svc, _ := api.get(key)
	if got := fmt.Sprint(balancer.IngressIPs(svc)); got != "["+want+"]" {
		t.Fatalf("%s has %s, want [%s]: %s", key, got, want, balancer.Allocated(svc).Message)
	}
}

func TestAddressInUseIsReplacedAndPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		l := lead(t, api, pool(3))
		api.create(lb("s"))
		api.wantUnannounced(t, "web/s", "192.0.2.10")
		api.edit(t, "web/s", withholds("192.0.2.10"))
		api.wantUnannounced(t, "web/s", "192.0.2.11")
		if got := l.events.With("Warning AddressDeclined web/s: 192.0.2.11 replaces 192.0.2.10, which the machine with the MAC 02:00:00:00:00:99"); len(got) != 1 {
			t.Errorf("events %q, want one that names the MAC", l.events.With(""))
		}

		time.Sleep(time.Hour) // it has cooled down
		api.create(lb("next"))
		api.wantUnannounced(t, "web/next", "192.0.2.12")
		api.create(lb("last"))
		api.wantUnannounced(t, "web/last", "192.0.2.10")
	})
}

func TestAddressInUseIsReplacedFiveTimesInARow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		lead(t, api, pool(10))
		api.create(lb("s"))
		for last := 10; last <= 15; last++ {
			address := fmt.Sprint("192.0.2.", last)
			api.wantUnannounced(t, "web/s", address)
			api.edit(t, "web/s", withholds(address))
		}
		time.Sleep(time.Hour)
		api.wantIngress(t, "web/s", "192.0.2.15")

		api.edit(t, "web/s", ourAnnotation("decline", "192.0.2.15"))
		api.wantIngress(t, "web/s", "192.0.2.16")

		// Once the Service is served, the limit resets for its next address.
		const served = "announcing 192.0.2.16 from n1, eth0"
		api.edit(t, "web/s", withAnnounced(metav1.ConditionTrue, "Layer2", served))
		synctest.Wait()
		api.edit(t, "web/s", ourAnnotation("address-count", "2"))
		api.wantUnannounced(t, "web/s", "192.0.2.17")
		api.edit(t, "web/s", withAnnounced(metav1.ConditionFalse, "PartlyAnnounced", served+"; 192.0.2.17 of n1: withheld: "+byAHost))
		api.wantIngress(t, "web/s", "192.0.2.16 192.0.2.18")
	})
}

func TestAddressInUseWaitsForOneThatIsNotKnownToBeInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		lead(t, api, pool(3))
		api.create(lb("other", given(time.Hour, "192.0.2.12")))
		api.create(lb("s"))
		for _, address := range []string{"192.0.2.10", "192.0.2.11"} {
			api.wantUnannounced(t, "web/s", address)
			api.edit(t, "web/s", withholds(address))
		}
		time.Sleep(time.Hour)
		api.wantUnannounced(t, "web/s", "192.0.2.11")

		api.edit(t, "web/other", func(svc *v1.Service) { svc.Spec.Type = v1.ServiceTypeClusterIP })
		api.wantUnannounced(t, "web/s", "192.0.2.12")
	})
}

func TestAddressThatClientsMayKnowIsNotReplaced(t *testing.T) {
	const peer = "bgp: {peers: [{name: tor, address: 198.51.100.1, asn: 64500, localASN: 64501}]}\n"
	shares := ourAnnotation("sharing-key", "key")
	announce := func(message string) func(*testing.T, *apiserver) {
		return func(t *testing.T, api *apiserver) {
			api.edit(t, "web/s", withAnnounced(metav1.ConditionTrue, "Layer2", message))
		}
	}
	for name, c := range map[string]struct {
		document string
		before   func(*testing.T, *apiserver)
	}{
		"requested": {before: func(t *testing.T, api *apiserver) { api.edit(t, "web/s", ourAnnotation("addresses", "192.0.2.10")) }},
		"shared": {before: func(t *testing.T, api *apiserver) {
			api.create(lb("second", shares, func(svc *v1.Service) { svc.Spec.Ports[0].Port = 443 }))
			api.wantIngress(t, "web/second", "192.0.2.10")
		}},
		"announced before":  {before: announce("announcing 192.0.2.10 from n1, eth0")},
		"advertised before": {before: announce("1 node advertises 192.0.2.10 to routers")},
		"also by BGP":       {document: peer + "advertisements: [{name: a, layer2: {}}, {name: b, bgp: {}}]\n"},
		"on two interfaces": {document: "advertisements: [{layer2: {interfaces: [eth0, eth1]}}]\n"},
		"by a glob":         {document: "advertisements: [{layer2: {interfaces: [eth*]}}]\n"},
		"advertised twice":  {document: "advertisements: [{name: a, layer2: {}}, {name: b, layer2: {interfaces: [eth1]}}]\n"},
		"refuse":            {document: refuses},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				lead(t, api, pool(5)+c.document)
				api.create(lb("s", shares))
				api.wantUnannounced(t, "web/s", "192.0.2.10")
				if c.before != nil {
					c.before(t, api)
					synctest.Wait()
				}
				api.edit(t, "web/s", withholds("192.0.2.10"))
				time.Sleep(time.Hour)
				api.wantIngress(t, "web/s", "192.0.2.10")
			})
		})
	}
}
