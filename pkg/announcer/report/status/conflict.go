package status

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// correctsConflict reports whether this node announces an address of svc for which its current view
// of address conflicts differs from reported, the conflicts in the Service's condition.
func (in conditionInputs) correctsConflict(svc *plan.Service, reported map[netip.Addr]condition.ConflictReport) bool {
	return slices.ContainsFunc(svc.Addresses, func(address netip.Addr) bool {
		v, seen := in.verdict(address), ""
		if c, ok := in.conflicts[address]; ok {
			seen = c.Describe(v.Owner)
		}
		return seen != reported[address].Text && v.Answerer() == in.pass.Snapshot.Node
	})
}

// conflictsWithOthers counts the reported address conflicts whose other host is not this node. Only
// such conflicts can persist once this node owns the address.
func (in conditionInputs) conflictsWithOthers(reported map[netip.Addr]condition.ConflictReport) (n int) {
	for _, c := range reported {
		if !slices.ContainsFunc(in.pass.Snapshot.Links, func(l plan.Link) bool { return l.MAC != "" && l.MAC == c.MAC }) {
			n++
		}
	}
	return n
}
