package kube

import (
	"sync"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Conntrack reads how full the host's conntrack table is. Its methods are safe for concurrent use.
type Conntrack struct {
	dir string // directory of the netfilter sysctls

	mu          sync.Mutex
	hasFault    bool
	fullAtFault bool
}

// NewConntrack returns a Conntrack for the host's network namespace.
func NewConntrack() *Conntrack { return &Conntrack{dir: netSysctls + "/netfilter"} }

// ObserveFault takes whether this node currently fails to forward traffic. When such a fault
// begins, it records whether the conntrack table is full, for Usage to report until the fault
// clears. A faulty node loses its traffic, so the table has usually drained before a user looks at
// it.
func (c *Conntrack) ObserveFault(hasFault bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if hasFault != c.hasFault {
		c.hasFault = hasFault
		c.fullAtFault = hasFault && c.read().Full()
	}
}

// Usage returns the conntrack table's entry count and limit, and whether it was full when the
// current forwarding fault began. The numbers are zero if conntrack is not available.
func (c *Conntrack) Usage() debugapi.Conntrack {
	usage := c.read()
	c.mu.Lock()
	defer c.mu.Unlock()
	usage.FullAtFault = c.fullAtFault
	return usage
}

func (c *Conntrack) read() debugapi.Conntrack {
	entries, entriesErr := readNumber(c.dir + "/nf_conntrack_count")
	limit, limitErr := readNumber(c.dir + "/nf_conntrack_max")
	if entriesErr != nil || limitErr != nil {
		return debugapi.Conntrack{}
	}
	return debugapi.Conntrack{Entries: entries, Limit: limit}
}
