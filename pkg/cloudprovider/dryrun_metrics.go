package cloudprovider

import (
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
)

// blockedWrites describes the metric that counts writes blocked by a dry run. Changing its name or
// a label is an API change.
var blockedWrites = metrics.NewDesc("ccm_baremetal_withheld_writes_total",
	"Writes skipped in a dry run; absent otherwise.", []string{"verb", "resource"}, nil, metrics.ALPHA, "")

// A dryRunCollector exports the number of writes that a dry run has blocked.
type dryRunCollector struct {
	metrics.BaseStableCollector

	filter *dryrun.Filter
}

// DescribeWithStability implements metrics.StableCollector.
func (d *dryRunCollector) DescribeWithStability(ch chan<- *metrics.Desc) { ch <- blockedWrites }

// CollectWithStability sends the number of blocked writes for each verb and resource to ch.
func (d *dryRunCollector) CollectWithStability(ch chan<- metrics.Metric) {
	for _, c := range d.filter.Blocked() {
		ch <- metrics.NewLazyConstMetric(blockedWrites, metrics.CounterValue, float64(c.N), c.Verb, c.Resource)
	}
}
