package query

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

func trafficLines(e Explanation, pages map[string]debugapi.Traffic, proxy serviceproxy.Proxy) string {
	var b strings.Builder
	e.AddTraffic(pages, proxy)
	e.printTraffic(&b)
	return b.String()
}

func TestTrafficIsCountedOrSaysWhyNot(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.100")
	e := Explanation{Address: address, Owner: "n1", Routers: []Advertiser{
		{Node: "n1"}, {Node: "n2"}, {Node: "n3"}, {Node: "n4"}, {Node: "n5", Reason: plan.Draining},
	}}
	pages := map[string]debugapi.Traffic{
		"n1": {Addresses: []debugapi.Arrivals{{Address: address, Packets: 12, Bytes: 720, Idle: 3500 * time.Millisecond}}},
		"n2": {Addresses: []debugapi.Arrivals{{Address: address.Next(), Packets: 1}}, Period: 90 * time.Second},
		"n3": {NotCounted: "the kernel lacks CONFIG_NFT_COUNTER"},
	}
	const want = `  traffic         n1: 12 packets from clients, 720 bytes, the last 3s ago
                  n2: no packet from a client in the last 1m30s
                  n3: not counted, because the kernel lacks CONFIG_NFT_COUNTER
                  n4: not counted, because its announcer did not answer
`
	if got := trafficLines(e, pages, serviceproxy.IPVS); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got := trafficLines(e, pages, serviceproxy.Cilium); strings.Count(got, "not counted, because Cilium") != 4 {
		t.Errorf("with Cilium:\n%s", got)
	}
}

func TestTrafficQueriesAreLimited(t *testing.T) {
	var e Explanation
	for i := range maxTrafficNodes + 4 {
		e.Routers = append(e.Routers, Advertiser{Node: fmt.Sprint("n", i)})
	}
	if got := trafficLines(e, nil, serviceproxy.Unknown); len(e.TrafficNodes()) != maxTrafficNodes || !strings.HasSuffix(got, " 4 more nodes were not queried\n") {
		t.Errorf("it asks %v, and says:\n%s", e.TrafficNodes(), got)
	}
}
