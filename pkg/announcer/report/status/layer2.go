package status

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// writeLayer2 writes the layer 2 problems in l as human-readable text: interfaces that receive no
// broadcasts, address conflicts, and addresses that are not announced yet.
func writeLayer2(w io.Writer, l Layer2) {
	for _, link := range l.Links {
		if link.Deaf {
			fmt.Fprintf(w, "%s has received no broadcast for half an hour: requests may not arrive\n", link.Name)
		}
	}
	for _, c := range l.Conflicts {
		fmt.Fprintf(w, "conflict: %s is claimed on %s by %s (%s) since %s\n",
			c.Address, c.Link, describeHost(c.MAC, c.Node), c.Cause, c.Since.UTC().Format(time.RFC3339))
	}
	for _, h := range l.Withheld {
		what := "is being probed"
		if h.MAC != "" {
			what = "is left to " + describeHost(h.MAC, h.Node)
		}
		fmt.Fprintf(w, "withheld: %s %s on %s since %s\n", h.Address, what, h.Link, h.Since.UTC().Format(time.RFC3339))
	}
}

// describeHost returns "MAC of NODE", or just the MAC if node is empty.
func describeHost(mac, node string) string {
	if node == "" {
		return mac
	}
	return mac + " of " + node
}

func (col collector) collectLayer2(ch chan<- prometheus.Metric) {
	l := col.o.Layer2()
	for _, protocol := range slices.Sorted(maps.Keys(l.Frames)) {
		collectFrames(ch, protocol, l.Frames[protocol])
	}
	for _, link := range l.Links {
		collectLink(ch, link)
	}
	for _, c := range l.Conflicts {
		emit(ch, prometheus.GaugeValue, "layer2_conflict", "Another host that claims one of our addresses, with the cause, and its node if it is a member.",
			[]string{"address", "link", "mac", "node", "cause"}, value(1, c.Address.String(), c.Link, c.MAC, c.Node, string(c.Cause)))
	}
	for _, h := range l.Withheld {
		emit(ch, prometheus.GaugeValue, "layer2_withheld", "An address that is not announced during a probe, or because the host with this MAC answered.",
			[]string{"address", "link", "mac", "node"}, value(1, h.Address.String(), h.Link, h.MAC, h.Node))
	}
}

func collectFrames(ch chan<- prometheus.Metric, protocol string, f Frames) {
	for _, c := range []struct {
		name, help string
		n          uint64
	}{
		{"layer2_requests_total", "Requests for announced addresses.", f.Requests},
		{"layer2_replies_total", "ARP and NDP replies sent.", f.Replies},
		{"layer2_unsent_total", "Frames that the kernel refused to send.", f.Unsent},
		{"layer2_gratuitous_total", "Gratuitous announcements sent.", f.Gratuitous},
		{"layer2_probes_total", "Duplicate address probes sent.", f.Probes},
		{"layer2_foreign_total", "Frames of other hosts that claimed our addresses.", f.Foreign},
	} {
		emit(ch, prometheus.CounterValue, c.name, c.help, []string{"protocol"}, value(c.n, protocol))
	}
	var dropped []sample
	for _, cause := range slices.Sorted(maps.Keys(f.Dropped)) {
		dropped = append(dropped, value(f.Dropped[cause], protocol, cause))
	}
	emit(ch, prometheus.CounterValue, "layer2_dropped_total", "Frames ignored, by reason.", []string{"protocol", "cause"}, dropped...)
}

func collectLink(ch chan<- prometheus.Metric, link Layer2Link) {
	labels := []string{"link"}
	emit(ch, prometheus.GaugeValue, "layer2_link_open", "Whether every socket of the interface is open.", labels, boolSample(link.Open, link.Name))
	emit(ch, prometheus.GaugeValue, "layer2_link_deaf", "Whether no broadcast has arrived for 30 minutes.", labels, boolSample(link.Deaf, link.Name))
	for _, c := range []struct {
		name, help string
		n          uint64
	}{
		{"layer2_link_errors_total", "Socket and send errors.", link.Errors},
		{"layer2_link_overflow_total", "Frames lost to a full receive buffer.", link.Overflow},
		{"layer2_link_broadcasts_total", "ARP broadcasts received.", link.Broadcasts},
		{"layer2_link_filtered_total", "ARP broadcasts dropped by the socket filter.", link.Filtered},
	} {
		emit(ch, prometheus.CounterValue, c.name, c.help, labels, value(c.n, link.Name))
	}
}
