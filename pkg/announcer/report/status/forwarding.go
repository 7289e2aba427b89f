package status

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// reasonForwardingFault is the reason of a Warning. Changing it is an API change.
const reasonForwardingFault = "ForwardingFault" // a sysctl disables the node's IP forwarding, or Services do not respond through the node

// ownNode is passed in place of a Service name to write an event on this announcer's Node.
const ownNode = ""

// NoteForwarding queues a Warning event on the local Node when its failure to forward traffic
// starts or changes. It must be called from the reconcile loop's goroutine, and does not block.
func (e *Events) NoteForwarding(self plan.Standing) {
	fault := self.ForwardingFault
	if fault != "" && fault != e.forwardingFault {
		e.Warn(ownNode, reasonForwardingFault, "this node does not forward traffic to Services: "+fault)
	}
	e.forwardingFault = fault
}

func (collector) collectForwarding(ch chan<- prometheus.Metric, p *Pass) {
	var samples []sample
	for _, sysctl := range p.SysctlsOff {
		samples = append(samples, value(1, sysctl))
	}
	samples = append(samples, boolSample(p.Snapshot.Self.Unfit == plan.NotForwarding, "unanswered"))
	emit(ch, prometheus.GaugeValue, "forwarding_fault", "Whether this node fails to forward to Services. The cause label is the name of a sysctl that is 0, or unanswered if TCP probes from other nodes fail.",
		[]string{"cause"}, samples...)
}
