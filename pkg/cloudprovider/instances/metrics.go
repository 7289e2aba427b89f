package instances

import (
	"sync"

	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
)

// counts contains the metric counters, which cannot be derived from the current state.
type counts struct {
	mu       sync.Mutex
	verdicts map[decide.Verdict]int
	labels   int
}

func (c *counts) existence(v decide.Verdict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.verdicts == nil {
		c.verdicts = map[decide.Verdict]int{}
	}
	c.verdicts[v]++
}

func (c *counts) labelled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.labels++
}

func metric(name, help string, labels ...string) *metrics.Desc {
	return metrics.NewDesc("ccm_baremetal_"+name, help, labels, nil, metrics.ALPHA, "")
}

// A collector exports the state of Instances as metrics. Changing a metric's name or labels is an
// API change.
type collector struct {
	metrics.BaseStableCollector

	instances *Instances

	verdicts, suspects, blocked, labels, up, hosts *metrics.Desc
}

// Collector returns the metrics collector, which the caller must register once.
func (i *Instances) Collector() metrics.StableCollector {
	return &collector{
		instances: i,
		verdicts:  metric("node_existence_total", "Existence checks of NotReady Nodes, by verdict.", "verdict"),
		suspects:  metric("nodes_possibly_gone", "NotReady Nodes whose machine seems gone."),
		blocked:   metric("nodes_deletion_held", "Nodes whose machine is gone, but which are kept because of the deletion limit or the control plane."),
		labels:    metric("node_label_patches_total", "Patches of the labels of Nodes."),
		up:        metric("metal3_up", "Whether the BareMetalHosts of the management cluster are known. Absent without nodes.source: metal3."),
		hosts:     metric("metal3_hosts", "BareMetalHosts that are known. Absent without nodes.source: metal3."),
	}
}

// DescribeWithStability implements metrics.StableCollector.
func (c *collector) DescribeWithStability(ch chan<- *metrics.Desc) {
	for _, d := range []*metrics.Desc{c.verdicts, c.suspects, c.blocked, c.labels, c.up, c.hosts} {
		ch <- d
	}
}

// CollectWithStability sends the current metric values to ch.
func (c *collector) CollectWithStability(ch chan<- metrics.Metric) {
	gauge := func(d *metrics.Desc, value int) {
		ch <- metrics.NewLazyConstMetric(d, metrics.GaugeValue, float64(value))
	}
	suspects, blocked := c.instances.countSuspects()
	gauge(c.suspects, suspects)
	gauge(c.blocked, blocked)
	if wanted, up, hosts := c.instances.hosts.state(); wanted {
		gauge(c.up, map[bool]int{true: 1}[up])
		gauge(c.hosts, hosts)
	}
	counts := &c.instances.counts
	counts.mu.Lock()
	defer counts.mu.Unlock()
	for _, v := range []decide.Verdict{decide.Exists, decide.Gone, decide.Unknown} {
		ch <- metrics.NewLazyConstMetric(c.verdicts, metrics.CounterValue, float64(counts.verdicts[v]), string(v))
	}
	ch <- metrics.NewLazyConstMetric(c.labels, metrics.CounterValue, float64(counts.labels))
}

// countSuspects returns the number of Nodes whose machine seems gone, and how many of them have
// their deletion blocked by a safety limit.
func (i *Instances) countSuspects() (suspects, blocked int) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, m := range i.states {
		if m.gone.Times > 0 {
			suspects++
		}
		if m.deletionBlocked {
			blocked++
		}
	}
	return suspects, blocked
}
