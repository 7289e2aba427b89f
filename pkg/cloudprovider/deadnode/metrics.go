package deadnode

import (
	"sync"

	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode/decide"
)

// counts contains a Marker's metric counters. The zero value is ready for concurrent use.
type counts struct {
	mu       sync.Mutex
	marked   int
	verdicts map[decide.Verdict]int
}

func (c *counts) addMarked(pods int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marked += pods
}

func (c *counts) addVerdict(v decide.Verdict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.verdicts == nil {
		c.verdicts = map[decide.Verdict]int{}
	}
	c.verdicts[v]++
}

// read returns the number of marked pods and the count for each final verdict. It includes zero
// counts, so that Prometheus sees the first occurrence as an increase.
func (c *counts) read() (marked int, verdicts map[decide.Verdict]int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	verdicts = map[decide.Verdict]int{}
	for _, v := range decide.FinalVerdicts() {
		verdicts[v] = c.verdicts[v]
	}
	return c.marked, verdicts
}

type collector struct {
	metrics.BaseStableCollector

	marker                               *Marker
	marked, verdicts, reporters, watched *metrics.Desc
}

// Collector returns the Marker's metrics collector, which the caller must register once. Changing a
// metric name is an API change.
func (m *Marker) Collector() metrics.StableCollector {
	return &collector{
		marker: m,
		marked: metrics.NewDesc("ccm_baremetal_dead_node_pods_marked_total",
			"Pods of dead nodes that this replica marked not ready.", nil, nil, metrics.ALPHA, ""),
		verdicts: metrics.NewDesc("ccm_baremetal_dead_node_reports_total",
			"Dead nodes that announcers reported, by this replica's verdict.", []string{"verdict"}, nil, metrics.ALPHA, ""),
		reporters: metrics.NewDesc("ccm_baremetal_dead_node_witnesses",
			"Announcers that report dead nodes to this replica. With 0 it marks no pod.", nil, nil, metrics.ALPHA, ""),
		watched: metrics.NewDesc("ccm_baremetal_dead_node_watched_nodes",
			"Nodes that this replica watches for failure; 0 if marking is off.", nil, nil, metrics.ALPHA, ""),
	}
}

// DescribeWithStability implements metrics.StableCollector.
func (c *collector) DescribeWithStability(ch chan<- *metrics.Desc) {
	ch <- c.marked
	ch <- c.verdicts
	ch <- c.reporters
	ch <- c.watched
}

// CollectWithStability sends the current metric values to ch.
func (c *collector) CollectWithStability(ch chan<- metrics.Metric) {
	marked, verdicts := c.marker.counts.read()
	ch <- metrics.NewLazyConstMetric(c.marked, metrics.CounterValue, float64(marked))
	for v, n := range verdicts {
		ch <- metrics.NewLazyConstMetric(c.verdicts, metrics.CounterValue, float64(n), string(v))
	}
	ch <- metrics.NewLazyConstMetric(c.reporters, metrics.GaugeValue, float64(c.marker.evidence.reporterCount()))
	nodes, _ := c.marker.watched()
	ch <- metrics.NewLazyConstMetric(c.watched, metrics.GaugeValue, float64(len(nodes)))
}
