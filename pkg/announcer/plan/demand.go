package plan

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// demand contains one Service's requirements for the node that announces its address.
type demand struct {
	holder         int           // the Service's index in Verdict.Holders
	advertisements []int         // the advertisements that match the Service and the address's pool
	reachability   *reachability // the nodes that they select, and the state of their interfaces
	local          bool          // the Service has policy Local
	eligible       []int         // policy Local: the nodes with a qualifying endpoint
	serving        []int         // policy Local: the nodes with a ready or terminating endpoint
	mismatched     bool          // see Service.Parting
}

// fits reports whether the node at the given index is selected by the Service's advertisements and,
// with externalTrafficPolicy Local, has an endpoint. The result depends only on API objects, so it
// does not change when an announcer starts or stops.
func (d demand) fits(node int) bool {
	return d.reachability.reasons[node] != NotSelected && (!d.local || contains(d.eligible, node))
}

// demands returns the node requirements of the Services that take part in the election for address,
// in order of precedence. For every Service on the address, it records in reasons whether it takes
// part, or why not. routing lists the nodes to exclude because they use the address as a next hop.
// The result is valid until the next call.
func (v *view) demands(address netip.Addr, reasons []Holder, routing []int) []demand {
	out := v.demandBuffer[:0]
	pool, _ := v.config.PoolOf(address)
	ban := v.forbiddenReason(address)
	for i, h := range v.byAddress[address].holders {
		matching := v.matching(h.selected, pool.Name)
		reason := ban
		if reason == "" {
			reason = h.skipReason(matching)
		}
		reasons[i] = Holder{Service: h.key, Reason: reason}
		if reason == Honoured {
			out = append(out, demand{
				holder:         i,
				advertisements: matching,
				reachability:   v.reachability(address, matching, routing),
				local:          h.Local,
				eligible:       h.layer2Eligible(),
				serving:        h.serving,
				mismatched:     h.Parting,
			})
		}
	}
	v.sortDemands(address, out)
	v.demandBuffer = out
	return out
}

// forbiddenReason returns why address must not be announced even if a Service's status lists it, or
// "" if it may be announced.
func (v *view) forbiddenReason(address netip.Addr) Reason {
	switch {
	case !address.IsValid() || address.Zone() != "" || config.SpecialPurpose(address) != "":
		return SpecialPurpose
	case v.reserved[address] != "":
		return v.reserved[address]
	case v.config.OthersAnnounce(address):
		return AnnouncedByOthers
	}
	return ""
}

// skipReason returns why the Service does not take part in the layer 2 election, or Honoured if it
// does. matching lists the advertisements that select the Service and the address's pool.
func (h holder) skipReason(matching []int) Reason {
	switch {
	case h.Deleting:
		return Deleting
	case !h.Allocated:
		return NotAllocated
	case !h.usable:
		return NoEndpoints
	case len(matching) == 0:
		return NoAdvertisement
	}
	return Honoured
}
