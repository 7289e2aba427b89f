package balancer

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// withHostParts returns a configuration whose pool lan has moved from 10.0.0.0/16 to 10.1.0.0/16.
// keys are further keys of the pool.
func withHostParts(t *testing.T, keys string) config.Config {
	t.Helper()
	document := fakeapi.Head + "pools: [{name: lan, hostParts: [0.0.0.1-0.0.99.255], " + keys + "}]\n"
	c, _, err := config.Resolve([]byte(document), []config.PoolSubnet{{
		Pool: "lan", Subnet: netip.MustParsePrefix("10.1.0.0/16"), Former: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// requesting returns a Service that has the IP address, and one annotation.
func requesting(name, address, annotation, value string) *v1.Service {
	svc := fakeapi.AllocatedService(name, address)
	svc.Annotations = map[string]string{annotation: value}
	return svc
}

func TestUngrantableDecidesEachServiceAsIfItWereTheFirst(t *testing.T) {
	const pool, addresses = lbrequest.AnnotationPool, lbrequest.AnnotationAddresses
	for name, c := range map[string]struct {
		keys string
		a, b *v1.Service
		want []ipam.Key
	}{
		"a refused Service still counts towards the quota": {
			"maxPerNamespace: 1", requesting("a", "10.1.0.1", pool, "lan"), requesting("b", "10.1.0.2", pool, "lan"),
			[]ipam.Key{"shop/a", "shop/b"},
		},
		"a renumbered Service still counts towards the quota": {
			"maxPerNamespace: 1", requesting("a", "10.0.0.1", pool, "lan"), requesting("b", "10.0.0.2", pool, "lan"),
			[]ipam.Key{"shop/a", "shop/b"},
		},
		"a Service that would move keeps its IP": {
			"", requesting("a", "10.1.0.1", addresses, "0.0.0.9"), requesting("b", "10.1.0.2", addresses, "0.0.0.1"),
			[]ipam.Key{"shop/b"},
		},
		"a Service that would move leaves the new IP free": {
			"", requesting("a", "10.1.0.1", addresses, "0.0.0.9"), requesting("b", "10.1.0.2", addresses, "0.0.0.9"),
			nil,
		},
	} {
		for _, services := range [][]*v1.Service{{c.a, c.b}, {c.b, c.a}} {
			found := Snapshot{Services: services}.Ungrantable(withHostParts(t, c.keys), time.Now())
			if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, c.want) {
				t.Errorf("%s, beginning with %s: got %v, want %v", name, services[0].Name, got, c.want)
			}
		}
	}
}

// The test counts heap allocations, which do not depend on the machine's load.
func TestUngrantableGrowsLinearly(t *testing.T) {
	const few, many = 500, 5000
	draining := withHostParts(t, "state: draining")
	allocationsPerService := func(services int) float64 {
		var s Snapshot
		for i := range services {
			address := fmt.Sprintf("10.1.%d.%d", i/250, 1+i%250)
			s.Services = append(s.Services, requesting(fmt.Sprint("s", i), address, lbrequest.AnnotationPool, "lan"))
		}
		allocations := testing.AllocsPerRun(1, func() {
			if got := len(s.Ungrantable(draining, time.Now())); got != services {
				t.Errorf("%d of %d Services are ungrantable, want all", got, services)
			}
		})
		return allocations / float64(services)
	}
	if base, grown := allocationsPerService(few), allocationsPerService(many); grown > 1.5*base {
		t.Errorf("%.0f heap allocations per Service among %d Services, and %.0f among %d", base, few, grown, many)
	}
}
