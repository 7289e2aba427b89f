package service

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// counts contains the metric counters, which cannot be derived from the current state.
type counts struct {
	duplicates, repairs, restored atomic.Int64

	mu        sync.Mutex
	patches   map[outcome]int
	decisions map[ipam.Reason]int
}

func (c *counts) decided(r ipam.Reason) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.decisions == nil {
		c.decisions = map[ipam.Reason]int{}
	}
	c.decisions[r]++
}

func (c *counts) decisionsByReason() map[ipam.Reason]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.decisions)
}

func (c *counts) patch(o outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.patches == nil {
		c.patches = map[outcome]int{}
	}
	c.patches[o]++
}

func (c *counts) patched(o outcome) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.patches[o]
}

// metric describes one metric. Changing a name or a label is an API change.
func metric(name, help string, labels ...string) *metrics.Desc {
	return metrics.NewDesc("ccm_baremetal_"+name, help, labels, nil, metrics.ALPHA, "")
}

// A collector exports a Controller's state as metrics.
type collector struct {
	metrics.BaseStableCollector

	controller *Controller

	size, used, cooling, refused, waiting, fallback, moving, decisions, patches, duplicates, repairs, restored *metrics.Desc
}

// newLatency returns the allocation latency histogram. Its buckets distinguish immediate
// allocations from waits for the API server or for a free IP.
func newLatency() *metrics.Histogram {
	return metrics.NewHistogram(&metrics.HistogramOpts{
		Name:           "ccm_baremetal_allocation_latency_seconds",
		Help:           "Time from a Service becoming a LoadBalancer to its first address.",
		Buckets:        []float64{0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100, 300},
		StabilityLevel: metrics.ALPHA,
	})
}

// Latency returns the histogram of how long Services wait for their first IP. The caller must
// register it once.
func (c *Controller) Latency() metrics.Registerable { return c.latency }

// Collector returns the controller's metrics collector, which the caller must register once.
func (c *Controller) Collector() metrics.StableCollector {
	return &collector{
		controller: c,
		size:       metric("pool_addresses", "Free and allocated addresses.", "pool", "family"),
		used:       metric("pool_addresses_used", "Addresses that are allocated, or still listed in a status.", "pool", "family"),
		cooling:    metric("pool_addresses_cooling", "Recently freed addresses, which are allocated last.", "pool", "family"),
		refused:    metric("pool_services_waiting", "Services that have no address because this pool is full.", "pool"),
		waiting:    metric("services_waiting", "Services with unmet requests, by reason.", "reason"),
		fallback:   metric("services_single_stack_fallback", "PreferDualStack Services whose pools offer one family."),
		moving:     metric("services_moving", "Services queued for onMismatch: reassign."),
		decisions:  metric("decisions_total", "Allocation decisions, by reason.", "reason"),
		patches:    metric("service_patches_total", "Status patches, by result.", "result"),
		duplicates: metric("duplicate_addresses_total", "Addresses found in a second Service's status."),
		repairs:    metric("status_repairs_total", "Repairs of a status that another writer changed."),
		restored:   metric("restored_services", "Services with an address when this leader started."),
	}
}

// DescribeWithStability implements metrics.StableCollector.
func (c *collector) DescribeWithStability(ch chan<- *metrics.Desc) {
	for _, d := range []*metrics.Desc{c.size, c.used, c.cooling, c.refused, c.waiting, c.fallback, c.moving, c.decisions, c.patches, c.duplicates, c.repairs, c.restored} {
		ch <- d
	}
}

// CollectWithStability sends the current metric values to ch.
func (c *collector) CollectWithStability(ch chan<- metrics.Metric) {
	gauge := func(d *metrics.Desc, value float64, labels ...string) {
		ch <- metrics.NewLazyConstMetric(d, metrics.GaugeValue, value, labels...)
	}
	counter := func(d *metrics.Desc, value float64, labels ...string) {
		ch <- metrics.NewLazyConstMetric(d, metrics.CounterValue, value, labels...)
	}
	state := c.controller.balancer.State(time.Now())
	for _, u := range state.Usage {
		gauge(c.size, float64(u.Size), u.Pool, string(u.Family))
		gauge(c.used, float64(u.Held), u.Pool, string(u.Family))
		gauge(c.cooling, float64(u.Cooling), u.Pool, string(u.Family))
	}
	for pool, services := range state.WaitingForRoom {
		gauge(c.refused, float64(services), pool)
	}
	for _, reason := range sortedReasons(state.Waiting) {
		gauge(c.waiting, float64(state.Waiting[reason]), string(reason))
	}
	gauge(c.fallback, float64(state.SingleStackFallbacks))
	gauge(c.moving, float64(c.controller.reassignLimiter.waiting(time.Now())))
	counts := &c.controller.counts
	decisions := counts.decisionsByReason()
	for _, reason := range sortedReasons(decisions) {
		counter(c.decisions, float64(decisions[reason]), string(reason))
	}
	for _, o := range outcomes() {
		counter(c.patches, float64(counts.patched(o)), string(o))
	}
	counter(c.duplicates, float64(counts.duplicates.Load()))
	counter(c.repairs, float64(counts.repairs.Load()))
	gauge(c.restored, float64(counts.restored.Load()))
}

func sortedReasons(counted map[ipam.Reason]int) []ipam.Reason {
	return slices.Sorted(maps.Keys(counted))
}
