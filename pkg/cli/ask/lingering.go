package ask

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
)

// Lingering is a former owner that finishes its connections.
type Lingering struct {
	Node        string    `json:"node"`
	Until       time.Time `json:"until"`
	Connections *int      `json:"connections,omitempty"` // only if that node was asked
}

func lingering(p debugpage.Plan, address netip.Addr) (out []Lingering) {
	if p.Datapath == nil {
		return nil
	}
	for _, l := range p.Datapath.Lingering {
		if l.Address == address {
			out = append(out, Lingering{l.Node, l.Until, l.Connections})
		}
	}
	return out
}

func (l Lingering) String() string {
	text := fmt.Sprintf("%s finishes its connections until %s", l.Node, Clock(l.Until, time.Now()))
	if l.Connections == nil {
		return text + "; ask that node for their number"
	}
	return fmt.Sprintf("%s: %d left", text, *l.Connections)
}
