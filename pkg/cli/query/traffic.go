package query

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// maxTrafficNodes limits the number of nodes that are queried for an IP's traffic counters.
const maxTrafficNodes = 16

// Traffic is the client traffic that one node has received for an IP. Either Counted or NotCounted
// is set.
type Traffic struct {
	Node       string   `json:"node"`
	Counted    *Counted `json:"counted,omitempty"`
	NotCounted string   `json:"notCounted,omitempty"` // the reason why there is no count
}

// Counted is a reading of the nftables counter for an IP.
type Counted struct {
	Packets uint64 `json:"packets"`
	Bytes   uint64 `json:"bytes"`

	// IdleSeconds is the time since the last packet. Without packets it is a lower bound.
	IdleSeconds int64 `json:"idleSeconds"`
}

// receivers returns the nodes that receive client traffic for the IP: its layer 2 owner, and the
// nodes that advertise it by BGP.
func (e Explanation) receivers() (nodes []string) {
	if e.Owner != "" {
		nodes = append(nodes, e.Owner)
	}
	for _, a := range e.Routers {
		if a.Reason == "" && a.Node != e.Owner {
			nodes = append(nodes, a.Node)
		}
	}
	return nodes
}

// TrafficNodes returns the nodes to query for the IP's traffic counters: up to maxTrafficNodes of
// the nodes that receive its traffic.
func (e Explanation) TrafficNodes() []string {
	nodes := e.receivers()
	return nodes[:min(len(nodes), maxTrafficNodes)]
}

// AddTraffic fills in e.Traffic with the IP's counters on each of TrafficNodes, or the reason why
// there are none. pages has the traffic reports of the nodes that responded, by node name.
func (e *Explanation) AddTraffic(pages map[string]debugapi.Traffic, proxy serviceproxy.Proxy) {
	for _, node := range e.TrafficNodes() {
		page, answered := pages[node]
		if !answered {
			page.NotCounted = "its announcer did not answer"
		}
		t := Traffic{Node: node, NotCounted: cmp.Or(proxy.WhyNot(serviceproxy.CountTraffic), page.NotCounted)}
		if t.NotCounted == "" {
			a := debugapi.Arrivals{Idle: page.Period}
			if i := slices.IndexFunc(page.Addresses, func(a debugapi.Arrivals) bool { return a.Address == e.Address }); i >= 0 {
				a = page.Addresses[i]
			}
			t.Counted = &Counted{Packets: a.Packets, Bytes: a.Bytes, IdleSeconds: int64(a.Idle / time.Second)}
		}
		e.Traffic = append(e.Traffic, t)
	}
}

func (e Explanation) printTraffic(w io.Writer) {
	for i, t := range e.Traffic {
		line(w, title(i, "traffic"), t.String())
	}
	if skipped := len(e.receivers()) - maxTrafficNodes; skipped > 0 && len(e.Traffic) > 0 {
		line(w, "", output.Count(skipped, "more node was", "more nodes were")+" not queried")
	}
}

// String describes the node's traffic counters on one line, or the reason why there are none.
func (t Traffic) String() string {
	c := t.Counted
	if c == nil {
		return t.Node + ": not counted, because " + t.NotCounted
	}
	idle := time.Duration(c.IdleSeconds) * time.Second
	if c.Packets == 0 {
		return fmt.Sprintf("%s: no packet from a client in the last %s", t.Node, idle)
	}
	return fmt.Sprintf("%s: %s from clients, %d bytes, the last %s ago", t.Node, output.Count(int(c.Packets), "packet", "packets"), c.Bytes, idle)
}
