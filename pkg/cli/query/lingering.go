package query

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// Lingering is a former owner that still serves its open connections (connection draining).
type Lingering struct {
	Node        string    `json:"node"`
	Until       time.Time `json:"until"`
	Connections *int      `json:"connections,omitempty"` // set only if Node is the queried node
	NotCounted  string    `json:"notCounted,omitempty"`  // why the connections cannot be counted
}

func lingering(p debugapi.Plan, address netip.Addr) (out []Lingering) {
	if p.Datapath == nil {
		return nil
	}
	for _, l := range p.Datapath.Lingering {
		dead := slices.ContainsFunc(p.Outages, func(o debugapi.Outage) bool { return o.Node == l.Node && o.Cause == plan.CauseMachineSilent })
		if l.Address == address && !dead {
			out = append(out, Lingering{Node: l.Node, Until: l.Until, Connections: l.Connections})
		}
	}
	return out
}

func (l Lingering) String() string {
	text := fmt.Sprintf("%s finishes its connections until %s", l.Node, output.Clock(l.Until, time.Now()))
	if l.NotCounted != "" {
		return text + "; they are not counted, because " + l.NotCounted
	}
	if l.Connections == nil {
		return text + "; the announcer on " + l.Node + " counts them"
	}
	return fmt.Sprintf("%s: %d left", text, *l.Connections)
}

// LimitTo removes from e the data about nftables features that do not work with the given service
// proxy: connection draining, connection counts, and skipping the pods of dead nodes. drains is
// whether the proxy lets the IP's connections be drained.
func (e *Explanation) LimitTo(proxy serviceproxy.Proxy, drains bool) {
	switch {
	case !drains:
		e.Lingering = nil
	case proxy == serviceproxy.Cilium && len(e.Lingering) > 1: // only the latest former owner gets packets
		e.Lingering = []Lingering{slices.MaxFunc(e.Lingering, func(a, b Lingering) int { return a.Until.Compare(b.Until) })}
	}
	if why := proxy.WhyNot(serviceproxy.CountConnections); why != "" {
		for i := range e.Lingering {
			e.Lingering[i].Connections = nil
			e.Lingering[i].NotCounted = why
		}
	}
	if proxy.WhyNot(serviceproxy.AvoidDeadNodes) != "" {
		for i := range e.Endpoints {
			e.Endpoints[i].DeadNodes = nil
		}
	}
}

// dropUnreliableCounts marks connections as not counted if the report p shows a service proxy that may
// bypass conntrack. A count above zero stays, because those connections did not bypass it.
func dropUnreliableCounts(p debugapi.Plan, answer []Explanation) {
	why := serviceproxy.OnNode(p.Interfaces(), p.World.Self.Proxy).WhyNot(serviceproxy.CountConnections)
	if why == "" {
		return
	}
	for _, e := range answer {
		for i, l := range e.Lingering {
			if l.Connections == nil || *l.Connections == 0 {
				e.Lingering[i] = Lingering{Node: l.Node, Until: l.Until, NotCounted: why}
			}
		}
	}
}
