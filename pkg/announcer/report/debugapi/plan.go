// Package debugapi defines the paths and JSON formats of an announcer's debug pages. Packages
// status, journal and prober serve the pages, and the commands read them without importing the
// announcer's implementation. Most field names are JSON keys, so changing one is an API change.
// Read plan.go first, then summary.go.
package debugapi

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// PlanPath is where an announcer serves its Plan.
const PlanPath = "/debug/plan"

// Plan is the content of /debug/plan: the inputs and results of the last reconcile pass. Changing a
// field name is an API change.
type Plan struct {
	Time  time.Time // when the last pass started
	Error string    // the error of the last pass, if any

	// Document is the text of the configuration, and World is the rest of the snapshot.
	// World.Config is not on the page; the Snapshot method restores it.
	Document string
	World    plan.Snapshot

	// Verdicts contains the election results, with truncated lists of candidates and excluded
	// nodes. For the full lists, call plan.Explain with the snapshot.
	Verdicts  []plan.Verdict
	Answering []plan.Announcement // the addresses actually announced, including handovers in progress
	LeftOut   map[string]string   // the local interfaces that are never used for announcements, with the cause
	Layer2    Layer2
	BGP       []BGPSession // sorted by peer name

	ObserveOnly bool       // dry run: the page shows what would be announced
	Moves       []Move     // the most recent moves, newest first
	Host        []HostLink // this node's interface settings, sorted by name

	NeedsRestart []string // the changes that take effect only after a restart

	Datapath *Datapath // nil if the nftables rules are disabled

	Version string   // the announcer's version
	Outages []Outage // the nodes whose announcer has gone down, sorted by name

	// Orders lists the addresses for which this node stays silent, waits or probes first, sorted by
	// address.
	Orders []Order `json:",omitempty"`

	VirtualMachine bool `json:",omitzero"` // the node runs under a hypervisor

	Conntrack Conntrack `json:",omitzero"`

	// Stopping is true once the announcer has begun to exit. World may not show that, because no pass
	// runs before a restart.
	Stopping bool `json:",omitempty"`
}

// Move records that an address has gained, lost or changed its owner.
type Move struct {
	Time     time.Time // start of the pass that detected the move
	Address  netip.Addr
	From, To string      // old and new owner; empty if there is none
	Cause    plan.Reason // why From lost the address, or why it has no owner
	Services []string    // the Services that use the address, sorted
	Why      plan.Cause
}

// Snapshot reconstructs the election's input from the page, including the parsed configuration, so
// that the election can be repeated elsewhere.
func (p Plan) Snapshot() (plan.Snapshot, error) {
	c, _, err := config.LoadAccepted([]byte(p.Document))
	if err != nil {
		return plan.Snapshot{}, fmt.Errorf("load the configuration of the plan: %w", err)
	}
	s := p.World
	s.Config = c
	return s, nil
}

// Sure reports whether the announcer is in contact with a majority of announcers, so that its view
// represents the cluster.
func (p Plan) Sure() bool {
	s, err := p.Snapshot()
	return err == nil && s.Confidence() == plan.Sure
}
