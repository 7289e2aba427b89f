package status

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// isSessionUp reports whether the BGP session is established, which includes a graceful shutdown in
// progress.
func isSessionUp(b BGPSession) bool { return b.State == "Established" || b.State == "Leaving" }

const sessionUpHelp = "Whether the session is established. Absent after a planned close and in a dry run."

// shouldBeUp reports whether the BGP session is expected to be established. It is not in a dry run,
// or after a drained or excluded node has closed it.
func (col collector) shouldBeUp(b BGPSession) bool { return b.State != "Left" && !col.o.ObserveOnly }

func (col collector) collectBGP(ch chan<- prometheus.Metric, p *Pass) {
	unadvertised := 0
	for i := range p.Verdicts {
		if p.Verdicts[i].LacksSessions() {
			unadvertised++
		}
	}
	emit(ch, prometheus.GaugeValue, "bgp_unadvertised_addresses", "Addresses that only BGP announces, and none of whose nodes has a session for them.", nil, value(unadvertised))
	emit(ch, prometheus.CounterValue, "bgp_reloads_total", "FRR reconfigurations; 0 with other backends.", nil, value(col.o.Reloads()))
	for _, b := range col.o.BGP() {
		gauge := func(name, help string, labels []string, x sample) {
			emit(ch, prometheus.GaugeValue, "bgp_"+name, help, labels, x)
		}
		peer := []string{"peer"}
		if col.shouldBeUp(b) {
			gauge("session_up", sessionUpHelp, peer, boolSample(isSessionUp(b), b.Peer))
		}
		if isSessionUp(b) {
			gauge("session_established_timestamp_seconds", "When the session came up, or began to close.", peer, sample{float64(b.Since.Unix()), []string{b.Peer}})
		}
		if b.BFD != "" {
			gauge("bfd_up", "Whether the BFD session with a router is up.", peer, boolSample(b.BFD == "up", b.Peer))
		}
		gauge("routes_stuck", "Whether FRR has not received or applied the routes for a router for 45 s; 0 with the default backend.", peer, boolSample(b.Stuck != "", b.Peer))
		advertised := map[config.Family]int{}
		for _, r := range b.Advertised {
			advertised[config.FamilyOf(r.Prefix.Addr())]++
		}
		for _, f := range b.Families {
			gauge("advertised_prefixes", "Prefixes advertised to a router.", []string{"peer", "family"}, value(advertised[f], b.Peer, string(f)))
		}
		gauge("wanted_prefixes", "Prefixes to advertise to a router.", peer, value(b.Wanted, b.Peer))
		counters := []struct {
			name, help string
			n          uint64
		}{
			{"sessions_total", "Sessions established.", b.Times},
			{"updates_sent_total", "UPDATE messages to a router.", b.UpdatesSent},
			{"updates_received_total", "UPDATE messages received and dropped.", b.UpdatesReceived},
		}
		if b.Uncounted {
			counters = counters[:1]
		}
		for _, c := range counters {
			emit(ch, prometheus.CounterValue, "bgp_"+c.name, c.help, peer, value(c.n, b.Peer))
		}
	}
}
