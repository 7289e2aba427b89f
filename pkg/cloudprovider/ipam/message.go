package ipam

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// answer puts a decision into words.
func (a *Allocator) answer(s *service, decisions []familyDecision) Decision {
	d := Decision{Addresses: slices.Clone(s.held), Reason: a.reason(s, decisions), Reassigned: s.reassigned && !slices.ContainsFunc(s.dropped, a.exclusions.has)}
	confirmed := make([]config.Confirmation, 0, len(s.held))
	for _, addr := range s.held {
		confirmed = append(confirmed, a.describe(s, addr))
	}
	var remarks []string
	if s.require && slices.ContainsFunc(decisions, familyDecision.empty) {
		remarks = append(remarks, "both families are required")
	}
	for _, t := range decisions {
		if t.refused == nil {
			continue
		}
		if d.Unmet == "" && d.Reason.OK() {
			d.Unmet = t.refused.reason
		}
		if text := t.explain(); !slices.Contains(remarks, text) {
			remarks = append(remarks, text)
		}
	}
	d.Message = config.Verdict(confirmed, remarks...)
	return d
}

// explain says why the Service does not have what it should of this family.
func (s familyDecision) explain() string {
	switch {
	case len(s.kept) == 0:
		return s.refused.text
	case s.requestsOther:
		return "the request cannot be met: " + s.refused.text
	}
	return "nothing to replace it: " + s.refused.text
}

func (a *Allocator) reason(s *service, decisions []familyDecision) Reason {
	out := Allocated
	for _, t := range decisions {
		if t.empty() && len(s.held) > 0 {
			out = PartialFamilies
		}
		if t.refused != nil && len(s.held) == 0 {
			return t.refused.reason
		}
	}
	for _, addr := range s.held {
		if _, others := a.exclusions.hosts[addr]; others {
			return NodeAddress
		}
		if a.allocations[addr].segment == nil {
			out = AddressOutsidePools
		}
	}
	return out
}

// describe says where an address that a Service holds is from, and what is
// wrong with it.
func (a *Allocator) describe(s *service, addr netip.Addr) config.Confirmation {
	c := config.Confirmation{Address: addr, Pool: a.origins[addr]}
	if seg := a.allocations[addr].segment; seg != nil {
		c.Pool = seg.pool.Name
	}
	if wrong, _ := a.mismatch(s, addr); wrong != "" {
		c.Note = "kept though " + wrong
	}
	return c
}
