package status

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// countingRig returns a rig with traffic counters for one of its three addresses, and for a
// released address.
func countingRig(t *testing.T) *rig {
	r := newRig()
	r.o.Traffic = func() debugapi.Traffic {
		return debugapi.Traffic{Addresses: []debugapi.Arrivals{
			{Address: netip.MustParseAddr("192.0.2.101"), Packets: 3, Bytes: 180},
			{Address: netip.MustParseAddr("192.0.2.199"), Packets: 1, Bytes: 60},
		}}
	}
	r.Observe(pass(testSnapshot(t), nil))
	return r
}

func TestTrafficMetrics(t *testing.T) {
	const (
		gauge = `
# HELP announcer_traffic_counted Whether this node counts traffic. That needs the nftables table, and a service proxy that does not bypass it.
# TYPE announcer_traffic_counted gauge
announcer_traffic_counted `
		notCounted = gauge + "0\n"
		counted    = gauge + `1
# HELP announcer_traffic_bytes_total Bytes from clients that arrived at this node for an address, with IP headers. Absent until the first.
# TYPE announcer_traffic_bytes_total counter
announcer_traffic_bytes_total{address="192.0.2.101",services="web/s101"} 180
# HELP announcer_traffic_packets_total Packets from clients that arrived at this node for an address. Absent until the first.
# TYPE announcer_traffic_packets_total counter
announcer_traffic_packets_total{address="192.0.2.101",services="web/s101"} 3
`
	)
	for link, want := range map[string]string{"kube-ipvs0": counted, "bpfin.cali": notCounted, "cilium_host": notCounted, "ovn-k8s-mp0": notCounted} {
		r := countingRig(t)
		r.o.LeftOut = func() map[string]string { return map[string]string{link: "Virtual"} }
		err := testutil.GatherAndCompare(r.registry, strings.NewReader(want),
			"announcer_traffic_counted", "announcer_traffic_bytes_total", "announcer_traffic_packets_total")
		if err != nil {
			t.Errorf("with %s: %v", link, err)
		}
	}
}

func TestTrafficPageHasTheRequestedAddresses(t *testing.T) {
	for query, want := range map[string]int{"": 2, "?address=192.0.2.101&address=192.0.2.103": 1} {
		_, body := serve(t, countingRig(t).Status)(true, debugapi.TrafficPath+query)
		var got debugapi.Traffic
		if err := json.Unmarshal([]byte(body), &got); err != nil || got.Node != "n1" || len(got.Addresses) != want || got.Addresses[0].Packets != 3 {
			t.Errorf("%q: %v\n%s", query, err, body)
		}
	}
}
