package service

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestServicesFollowTheirPoolAtOnceAndNoGuardCountsThat(t *testing.T) {
	const document = "services: {reassignInterval: 1h}\npools: [{name: lan, hostParts: [0.0.0.200-0.0.0.220]}]\n"
	in := func(subnet string, former ...netip.Prefix) config.Config {
		text := "apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\n" + document
		c, _, err := config.Resolve([]byte(text), []config.PoolSubnet{{Pool: "lan", Subnet: netip.MustParsePrefix(subnet), Former: former}})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	api := newAPIServer()
	l := lead(t, api, document)
	l.Apply(in("192.168.1.0/24"))
	const services = 8
	for i := range services {
		api.create(lb(fmt.Sprintf("s%d", i)))
		api.awaitAddress(t, fmt.Sprintf("web/s%d", i))
	}
	l.settle(t)

	next := in("192.168.2.0/24", netip.MustParsePrefix("192.168.1.0/24"))
	if impact, err := l.Impact(t.Context(), next); err != nil || len(impact.Guarded()) != 0 || impact.InUse != services {
		t.Errorf("the guard counts %q of %d, with error %v", impact.Guarded(), impact.InUse, err)
	}
	l.Apply(next)
	for i := range services {
		key := fmt.Sprintf("web/s%d", i)
		event := fmt.Sprintf("192.168.2.%d replaces 192.168.1.%[1]d", 200+i)
		eventually(t, key+" has the event "+event, func() bool {
			got := l.events.With("Normal Renumbered " + key)
			return len(got) == 1 && strings.Contains(got[0], event)
		})
		if got, want := api.address(t, key), fmt.Sprintf("192.168.2.%d", 200+i); got != want {
			t.Errorf("%s has %s, want %s", key, got, want)
		}
	}
}
