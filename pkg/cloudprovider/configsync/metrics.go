package configsync

import (
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
)

// A collector exports a Reconciler's state as metrics.
type collector struct {
	metrics.BaseStableCollector

	reconciler           *Reconciler
	stale, info, waiting *metrics.Desc
}

// Collector returns the Reconciler's metrics collector, which the caller must register once.
// Changing a metric name is an API change.
func (rec *Reconciler) Collector() metrics.StableCollector {
	return &collector{
		reconciler: rec,
		stale: metrics.NewDesc("ccm_baremetal_config_stale",
			"Whether the newest configuration was refused and an older one applies.", nil, nil, metrics.ALPHA, ""),
		info: metrics.NewDesc("ccm_baremetal_config_info",
			"Hash of the active configuration; absent without one.", []string{"hash"}, nil, metrics.ALPHA, ""),
		waiting: metrics.NewDesc("ccm_baremetal_pool_subnet_waiting",
			"Whether a pool with host parts has no subnet, or the choice of subnet is ambiguous.", []string{"pool", "family"}, nil, metrics.ALPHA, ""),
	}
}

// DescribeWithStability implements metrics.StableCollector.
func (c *collector) DescribeWithStability(ch chan<- *metrics.Desc) {
	ch <- c.stale
	ch <- c.info
	ch <- c.waiting
}

// CollectWithStability sends the current metric values to ch.
func (c *collector) CollectWithStability(ch chan<- metrics.Metric) {
	c.reconciler.mu.Lock()
	stale, hash := c.reconciler.stale, c.reconciler.current.Config.Hash
	c.reconciler.mu.Unlock()
	ch <- metrics.NewLazyConstMetric(c.stale, metrics.GaugeValue, oneIf(stale))
	if hash != "" {
		ch <- metrics.NewLazyConstMetric(c.info, metrics.GaugeValue, 1, hash)
	}
	for _, s := range c.reconciler.active().States {
		ch <- metrics.NewLazyConstMetric(c.waiting, metrics.GaugeValue, oneIf(s.Verdict != subnet.InUse), s.Pool, string(s.Family))
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
