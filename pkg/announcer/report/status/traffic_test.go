package status

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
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
	for _, c := range []struct {
		link      string
		kubeProxy plan.ProxyState
		want      string
	}{
		{"kube-ipvs0", "", counted},
		{"bpfin.cali", plan.ProxyAnswers, notCounted},
		{"cilium_host", "", notCounted},
		{"cilium_host", plan.ProxyAnswers, counted},
		{"cilium_host", plan.ProxyEnded, counted},
		{"ovn-k8s-mp0", "", notCounted},
	} {
		r, s := countingRig(t), testSnapshot(t)
		r.o.LeftOut = func() map[string]string { return map[string]string{c.link: "Virtual"} }
		s.Self.Proxy = c.kubeProxy
		r.Observe(pass(s, nil))
		err := testutil.GatherAndCompare(r.registry, strings.NewReader(c.want),
			"announcer_traffic_counted", "announcer_traffic_bytes_total", "announcer_traffic_packets_total")
		if err != nil {
			t.Errorf("with %s, and kube-proxy in the state %q: %v", c.link, c.kubeProxy, err)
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
