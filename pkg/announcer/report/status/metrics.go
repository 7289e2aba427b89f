package status

import (
	"slices"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Gossip has the counters of package gossip.
type Gossip struct {
	Joins, JoinFailures, Rejected, Garbled, Updates int
	HealthScore                                     int // 0 is healthy
}

// counters are the metrics that count events. All other metrics are rendered by collector.
type counters struct {
	passes   *prometheus.CounterVec
	duration prometheus.Histogram
	moves    *prometheus.CounterVec
	causes   *prometheus.CounterVec
	takeover prometheus.Histogram
}

// register creates the Prometheus registry and registers all metrics. Their names and labels are
// part of the API.
func (s *Status) register() {
	s.counters = counters{
		passes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "announcer_passes_total",
			Help: "Passes of the reconcile loop, by result.",
		}, []string{"result"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "announcer_pass_duration_seconds",
			Help:    "Duration of the passes of the reconcile loop.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5},
		}),
		moves: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "announcer_moves_total",
			Help: "Addresses that left their node, by reason.",
		}, []string{"cause"}),
		causes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "announcer_move_causes_total",
			Help: "Addresses that left their node, by what made them move.",
		}, []string{"cause"}),
		takeover: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "announcer_takeover_duration_seconds",
			Help:    "Time from the start of the pass that took over an address until the node announces it.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5},
		}),
	}
	// Initialize the series to 0, because Prometheus sees no increase in a series that starts above
	// zero.
	for _, result := range []string{"ok", "failed"} {
		s.counters.passes.WithLabelValues(result)
	}
	for _, cause := range plan.Causes() {
		s.counters.causes.WithLabelValues(string(cause))
	}
	s.registry = prometheus.NewRegistry()
	s.registry.MustRegister(s.counters.passes, s.counters.duration, s.counters.moves, s.counters.causes, s.counters.takeover, collector{s},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

func (c counters) count(p Pass) {
	result := "ok"
	if p.Err != nil {
		result = "failed"
	}
	c.passes.WithLabelValues(result).Inc()
	c.duration.Observe(p.Took.Seconds())
	for _, change := range p.Changes {
		if change.From != "" && change.From != change.To {
			c.moves.WithLabelValues(string(change.Cause)).Inc()
			c.causes.WithLabelValues(string(change.Why)).Inc()
		}
	}
}

// collector renders the current state at each scrape, so that a series disappears together with
// its subject.
type collector struct{ *Status }

// Describe sends no descriptors, which makes the collector unchecked, because its series depend on
// the current state.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the metrics for the last reconcile pass and the current state of the components.
func (col collector) Collect(ch chan<- prometheus.Metric) {
	p := col.last.Load()
	col.collectConfig(ch, p)
	col.collectPlan(ch, p)
	col.collectAnswering(ch)
	col.collectUnannounced(ch)
	col.collectGossip(ch, p)
	col.collectForwarding(ch, p)
	col.collectLayer2(ch)
	col.collectBGP(ch, p)
	col.collectDatapath(ch, p)
	col.collectTraffic(ch, p)
}

// emit sends samples to ch as the metric "announcer_" + name. labels lists the label names.
func emit(ch chan<- prometheus.Metric, kind prometheus.ValueType, name, help string, labels []string, samples ...sample) {
	desc := prometheus.NewDesc("announcer_"+name, help, labels, nil)
	for _, x := range samples {
		ch <- prometheus.MustNewConstMetric(desc, kind, x.value, validLabels(x.labels)...)
	}
}

// validLabels returns a copy of values in which invalid UTF-8 is escaped. An interface's name may
// contain any bytes, and one invalid label value would fail the whole scrape.
func validLabels(values []string) []string {
	valid := slices.Clone(values)
	for i, v := range values {
		if !utf8.ValidString(v) {
			valid[i] = sanitize.Interface(v)
		}
	}
	return valid
}

type sample struct {
	value  float64
	labels []string
}

func value[N int | uint64](n N, labels ...string) sample { return sample{float64(n), labels} }

func boolSample(set bool, labels ...string) sample {
	if set {
		return value(1, labels...)
	}
	return value(0, labels...)
}

func (col collector) collectConfig(ch chan<- prometheus.Metric, p *Pass) {
	emit(ch, prometheus.GaugeValue, "ready", "Whether the announcer is ready, as /readyz reports.", nil, boolSample(col.Ready() == nil))
	emit(ch, prometheus.GaugeValue, "observe_only", "Whether the announcer only observes.", nil, boolSample(col.o.ObserveOnly))
	emit(ch, prometheus.GaugeValue, "config_refused", "Whether the newest configuration was refused.", nil, boolSample(col.o.ConfigError() != nil))
	emit(ch, prometheus.GaugeValue, "restart_required", "Whether a change of the gossip's port, address or detection waits for a restart.", nil, boolSample(len(col.o.NeedsRestart()) > 0))
	if p.known() {
		emit(ch, prometheus.GaugeValue, "config_info", "The hash of the active configuration.", []string{"hash"}, value(1, p.Snapshot.Config.Hash))
	}
	emit(ch, prometheus.GaugeValue, "api_unreachable", "Kinds of object that cannot be read from the API server now.", nil, value(len(col.o.Unreachable())))
}

func (col collector) collectPlan(ch chan<- prometheus.Metric, p *Pass) {
	reasons, excluded := map[plan.Reason]int{}, map[plan.Reason]int{}
	for _, v := range p.Verdicts {
		reasons[v.Reason]++
		for reason, n := range v.LeftOut {
			excluded[reason] += n
		}
	}
	emit(ch, prometheus.GaugeValue, "addresses", "Addresses, by the reason why this node announces them or not.",
		[]string{"reason"}, byLabel(reasons)...)
	emit(ch, prometheus.GaugeValue, "excluded_candidates", "Nodes that cannot announce an address, summed over all addresses, by reason.",
		[]string{"reason"}, byLabel(excluded)...)
	emit(ch, prometheus.GaugeValue, "standing_in", "Addresses for which this node does proxy ARP or NDP while the owner's announcer is not running.",
		[]string{"owner"}, byLabel(plan.StandsInFor(p.Verdicts, col.o.Node))...)
	emit(ch, prometheus.GaugeValue, "surplus_addresses", "Addresses of this node that a rebalance could move to emptier nodes.",
		nil, value(plan.Surplus(p.Snapshot, p.Verdicts)))
	emit(ch, prometheus.GaugeValue, "services", "Services that we manage.", nil, value(len(p.Snapshot.Services)))
	emit(ch, prometheus.GaugeValue, "nodes", "Node objects.", nil, value(len(p.Snapshot.Nodes)))
}

// byLabel returns one sample per entry of counts, with the key as its label value. The samples are
// unordered, because the registry sorts them.
func byLabel[L ~string](counts map[L]int) []sample {
	var samples []sample
	for label, n := range counts {
		samples = append(samples, value(n, string(label)))
	}
	return samples
}

func (col collector) collectAnswering(ch chan<- prometheus.Metric) {
	var announced, proxied []sample
	var yielding int
	for _, a := range col.o.Answering() {
		if a.Action == plan.Yield {
			yielding++
		}
		if a.OwnerMACs != nil {
			proxied = append(proxied, value(1, a.Address.String()))
		}
		if !a.Owns() {
			continue
		}
		for _, l := range a.Links {
			announced = append(announced, value(1, a.Address.String(), l.Name))
		}
	}
	emit(ch, prometheus.GaugeValue, "announced", "An address that this node announces, and the interface.", []string{"address", "link"}, announced...)
	emit(ch, prometheus.GaugeValue, "proxied", "An address for which this node is the stand-in.", []string{"address"}, proxied...)
	emit(ch, prometheus.GaugeValue, "handing_over", "Addresses for which this node still responds to ARP or NDP until their new owner announces them.", nil, value(yielding))
}

func (col collector) collectGossip(ch chan<- prometheus.Metric, p *Pass) {
	g := col.o.Gossip()
	live := slices.DeleteFunc(slices.Clone(p.Snapshot.Members), func(m plan.Member) bool { return m.Away })
	emit(ch, prometheus.GaugeValue, "members", "Live announcers, this one included.", nil, value(len(live)))
	emit(ch, prometheus.GaugeValue, "member_states", "Members, by each state other than the normal one.",
		[]string{"state"}, states(p.Snapshot.Members)...)
	emit(ch, prometheus.GaugeValue, "member_returns", "Members that returned after they were wrongly declared dead.", nil, value(p.Snapshot.Returns))
	emit(ch, prometheus.GaugeValue, "gossip_health_score", "How far this process lags in the gossip; 0 is healthy.", nil, value(g.HealthScore))
	for _, c := range []struct {
		name, help string
		n          int
	}{
		{"gossip_joins_total", "Attempts to join a member that had answered.", g.Joins},
		{"gossip_join_failures_total", "Failed attempts to join a member.", g.JoinFailures},
		{"gossip_rejected_total", "Packets and streams refused: wrong key, other cluster, or unreadable.", g.Rejected},
		{"gossip_garbled_total", "Authentic messages refused: unreadable or out of bounds.", g.Garbled},
		{"gossip_updates_total", "State updates gossiped.", g.Updates},
	} {
		emit(ch, prometheus.CounterValue, c.name, c.help, nil, value(c.n))
	}
}

// states returns one sample per abnormal member state, such as draining or stale, with the number
// of members in that state.
func states(members []plan.Member) []sample {
	counts := map[string]int{"passive": 0, "draining": 0, "settling": 0, "stale": 0, "unfit": 0, "away": 0, "no_echo": 0, "no_bgp_session": 0}
	for i := range members {
		m := &members[i]
		for state, is := range map[string]bool{
			"passive": m.Passive, "draining": m.Draining, "settling": m.Settling, "stale": m.Stale, "unfit": m.Unfit != "",
			"away": m.Away, "no_echo": m.NoEcho, "no_bgp_session": m.NoSession,
		} {
			if is {
				counts[state]++
			}
		}
	}
	return byLabel(counts)
}
