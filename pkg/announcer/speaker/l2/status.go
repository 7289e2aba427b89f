package l2

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// answering returns the IPs for which the speaker responds, sorted, each with the interfaces on
// which it does. It must run on the loop goroutine.
func (s *Speaker) answering() []plan.Announcement {
	found := map[netip.Addr]plan.Announcement{}
	for _, index := range slices.Sorted(maps.Keys(s.links)) {
		l := s.links[index]
		for c := range l.answeredClaims() {
			a, ok := found[c.address]
			if !ok {
				a = c.want
				a.Links = nil
			}
			a.Links = append(a.Links, l.Link)
			found[c.address] = a
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b plan.Announcement) int {
		return a.Address.Compare(b.Address)
	})
}

// linkStats returns the counters and the socket state of each interface, sorted by name. It must
// run on the loop goroutine.
func (s *Speaker) linkStats(now time.Time) []LinkStats {
	var out []LinkStats
	for _, l := range s.links {
		l.broadcastCheck.count(now)
		st := LinkStats{
			Name: l.Name, Open: true, Errors: l.errors,
			Broadcasts: l.broadcastCheck.received, Filtered: l.broadcastCheck.filtered(), Deaf: l.broadcastCheck.timedOut,
		}
		for _, r := range l.responders() {
			r.countOverflow()
			st.Errors += r.errors
			st.Overflow += r.overflow
			st.Open = st.Open && !r.needsSocket()
		}
		out = append(out, st)
	}
	slices.SortFunc(out, func(a, b LinkStats) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// answeredClaims iterates over the claims that are announced or being handed over on the interface.
// It skips claims whose socket is closed, and all claims if the interface has no carrier.
func (l *link) answeredClaims() iter.Seq[*claim] {
	return func(yield func(*claim) bool) {
		for _, r := range l.responders() {
			if !l.HasCarrier() || !r.isOpen() {
				continue
			}
			for _, c := range r.claims {
				if c.in(announcing, yielding) && !yield(c) {
					return
				}
			}
		}
	}
}
