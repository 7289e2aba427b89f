package status

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// reasonEgressIncomplete is the reason of a Warning. Changing it is an API change.
const reasonEgressIncomplete = "EgressIncomplete" // the Service requests egress, but some or all of its pods use a different source IP

func (s *Status) datapath() *debugapi.Datapath {
	if s.o.Datapath == nil {
		return nil
	}
	return s.o.Datapath()
}

func (col collector) collectDatapath(ch chan<- prometheus.Metric, p *Pass) {
	d := col.datapath()
	if d == nil {
		return
	}
	var lingering, leftOut []sample
	for _, l := range d.LeftOut {
		leftOut = append(leftOut, value(1, string(l.Part)))
	}
	countsAll := len(d.Lingering) > 0 && col.proxy(p).WhyNot(serviceproxy.CountConnections) == ""
	for _, l := range d.Lingering {
		if l.Connections != nil && (*l.Connections > 0 || countsAll) {
			lingering = append(lingering, value(*l.Connections, l.Address.String()))
		}
	}
	emit(ch, prometheus.GaugeValue, "datapath_ok", "Whether the nftables table is in place. Only with --datapath.", nil, boolSample(!d.Starting && d.Error == ""))
	emit(ch, prometheus.GaugeValue, "datapath_left_out", "1 for each part of the nftables table that the kernel refuses.", []string{"part"}, leftOut...)
	emit(ch, prometheus.GaugeValue, "dead_node_services", "Services with a ready endpoint on a dead node. New connections avoid it if the outcome is Protected. Only with --datapath.",
		[]string{"node", "outcome"}, deadNodeServices(d.DeadNodes)...)
	emit(ch, prometheus.GaugeValue, "lingering_connections", "TCP connections that are still draining after their address left this node.", []string{"address"}, lingering...)
}

func deadNodeServices(nodes []debugapi.DeadNode) (out []sample) {
	for _, n := range nodes {
		counts := map[decide.Outcome]int{}
		for _, outcome := range n.Services {
			counts[outcome]++
		}
		for outcome, count := range counts {
			out = append(out, value(count, n.Name, string(outcome)))
		}
	}
	return out
}

// egressNote is the part of the condition's message that describes a Service's egress SNAT.
type egressNote struct {
	text     string
	complete bool
}

// egressNotes returns the condition text for each Service that requests egress SNAT, by
// namespace/name. egressWorks is ConditionOptions.EgressWorks.
func egressNotes(p Pass, egressWorks func() bool) map[string]egressNote {
	notes := map[string]egressNote{}
	for service, families := range decide.Egresses(p.Snapshot, p.Verdicts) {
		var parts []string
		complete := true
		for _, e := range families {
			switch {
			case egressWorks == nil:
				e.Refusal = "it needs the nftables rules (Helm value datapath=true)"
			case e.Refusal == "" && !egressWorks():
				e.Refusal = "the announcer on " + p.Snapshot.Node + " cannot set its nftables table"
			}
			parts = append(parts, e.String())
			complete = complete && e.Complete()
		}
		notes[service] = egressNote{strings.Join(parts, "; "), complete}
	}
	return notes
}

// warnOfEgress emits a periodic Warning event if note shows that the Service's egress SNAT is
// incomplete. It is called only once the note is in the condition, by which time a rollout is
// usually over. warned is c.warned from the previous pass.
func (c *Conditions) warnOfEgress(service string, note egressNote, warned map[string]time.Time, now time.Time) {
	if !note.complete {
		c.warnAgain(service, reasonEgressIncomplete, note.text, warned, now)
	}
}
