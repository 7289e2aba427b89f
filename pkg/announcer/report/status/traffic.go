package status

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

func (s *Status) traffic() debugapi.Traffic {
	if s.o.Traffic == nil {
		return debugapi.Traffic{NotCounted: "the announcer keeps no nftables table"}
	}
	return s.o.Traffic()
}

// serveTraffic serves this node's traffic counters as JSON, limited to the request's address
// parameters if it has any.
func (s *Status) serveTraffic(w http.ResponseWriter, r *http.Request) {
	t := s.traffic()
	t.Node = s.o.Node
	if requested := r.URL.Query()["address"]; len(requested) > 0 {
		t.Addresses = slices.DeleteFunc(t.Addresses, func(a debugapi.Arrivals) bool { return !slices.Contains(requested, a.Address.String()) })
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(t); err != nil {
		s.o.Log.Debug("debug page not written", "err", err)
	}
}

// proxy returns this node's service proxy.
func (s *Status) proxy(p *Pass) serviceproxy.Proxy {
	return serviceproxy.OnNode(debugapi.Plan{World: p.Snapshot, LeftOut: s.o.LeftOut()}.Interfaces(), p.Snapshot.Self.Proxy)
}

// collectTraffic sends the packet and byte counters of the addresses that have received traffic on
// this node. It omits idle addresses, because with BGP every node would otherwise export every
// address.
func (col collector) collectTraffic(ch chan<- prometheus.Metric, p *Pass) {
	t := debugapi.Traffic{NotCounted: col.proxy(p).WhyNot(serviceproxy.CountTraffic)}
	if t.NotCounted == "" {
		t = col.traffic()
	}
	var packets, bytes []sample
	for _, a := range t.Addresses {
		services := servicesOf(p.Verdicts, a.Address)
		if len(services) == 0 {
			continue // the address has been released
		}
		labels := []string{a.Address.String(), output.ShortList(services)}
		packets = append(packets, value(a.Packets, labels...))
		bytes = append(bytes, value(a.Bytes, labels...))
	}
	labels := []string{"address", "services"}
	emit(ch, prometheus.GaugeValue, "traffic_counted", "Whether this node counts traffic. That needs the nftables table, and a service proxy that does not bypass it.",
		nil, boolSample(t.NotCounted == ""))
	emit(ch, prometheus.CounterValue, "traffic_packets_total", "Packets from clients that arrived at this node for an address. Absent until the first.", labels, packets...)
	emit(ch, prometheus.CounterValue, "traffic_bytes_total", "Bytes from clients that arrived at this node for an address, with IP headers. Absent until the first.", labels, bytes...)
}
