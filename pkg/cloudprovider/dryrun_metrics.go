package cloudprovider

import (
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
)

// withheldWrites describes the metric of a process that only observes.
// Changing its name or a label is an API change.
var withheldWrites = metrics.NewDesc("ccm_baremetal_withheld_writes_total",
	"Writes skipped in a dry run; absent otherwise.", []string{"verb", "resource"}, nil, metrics.ALPHA, "")

// A dryRunCollector renders the writes that a dry run has withheld.
type dryRunCollector struct {
	metrics.BaseStableCollector

	filter *dryrun.Filter
}

// DescribeWithStability names the metric.
func (d *dryRunCollector) DescribeWithStability(ch chan<- *metrics.Desc) { ch <- withheldWrites }

// CollectWithStability reads the counts.
func (d *dryRunCollector) CollectWithStability(ch chan<- metrics.Metric) {
	for _, c := range d.filter.Withheld() {
		ch <- metrics.NewLazyConstMetric(withheldWrites, metrics.CounterValue, float64(c.N), c.Verb, c.Resource)
	}
}
