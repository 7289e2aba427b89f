package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// familyDecision is what a decision works out for one family that a Service wants.
type familyDecision struct {
	family        Family
	kept          []netip.Addr // what it holds and may go on holding
	requestsOther bool         // whether it asks for another address than it holds
	needsSearch   bool         // whether it has to look for an address, whatever the cause
	got           netip.Addr   // what it found, if it is valid
	refused       *refusal     // why it found nothing
}

// addresses are what the Service has of the family in the end.
func (s familyDecision) addresses() []netip.Addr {
	if s.got.IsValid() {
		return []netip.Addr{s.got}
	}
	return s.kept
}

// keeps tells whether the Service goes on holding an address of the family, or
// replaces it.
func (s familyDecision) keeps() bool { return len(s.kept) > 0 }

func (s familyDecision) empty() bool { return len(s.addresses()) == 0 }

// Decide answers a request and remembers the answer as held (assumed, until
// the Service's status shows it). It is idempotent: the same request in the
// same state gets the same answer. A Service that gets less than it asked for
// is remembered as waiting; those that wait already are served before a
// newcomer.
//
// What a Service is moved away from is not free at once: it stays taken until
// a request shows in Held just what was decided, or until Release. So a
// status that could not be written never shows an address that another
// Service has.
func (a *Allocator) Decide(r Request, now time.Time) Decision {
	a.expireCooldowns(now)
	a.confirmStatus(r)
	if a.moreRoom {
		a.retryWaiting()
	}
	s := a.upsert(r)
	d := a.decide(s)
	delete(a.woken, s)
	a.confirmStatus(r)
	return d
}

// confirmStatus frees what a Service was moved away from, if its status shows just
// what it holds now.
func (a *Allocator) confirmStatus(r Request) {
	if s := a.services[r.Key]; s != nil && sameAddresses(r.Held, s.held) {
		a.releaseDropped(s)
	}
}

// decide works out what a Service gets and makes it hold just that.
func (a *Allocator) decide(s *service) Decision {
	if stray, foreign := a.foreign(s); foreign {
		d := a.leaveAlone(s, stray)
		a.setWaiting(s, d, nil)
		return d
	}
	decisions := a.checkHeld(s)
	full := a.findAddresses(s, decisions)
	if s.require && !slices.ContainsFunc(decisions, familyDecision.keeps) && slices.ContainsFunc(decisions, familyDecision.empty) {
		for i := range decisions {
			decisions[i].got = netip.Addr{}
		}
	}
	a.assign(s, decisions)
	d := a.answer(s, decisions)
	a.setWaiting(s, d, full)
	return d
}

// leaveAlone is the answer to a Service whose status others have written, with
// an address that is in no pool.
func (a *Allocator) leaveAlone(s *service, stray netip.Addr) Decision {
	d := Decision{Addresses: slices.Clone(s.held), Foreign: true, Reason: ForeignAddress,
		Message: config.Verdict(nil, fmt.Sprintf("%s was not given by this controller and is in no pool: left alone", stray), TakeOver(s.key))}
	for _, addr := range s.held {
		if b, excluded := a.exclusions.why(addr); excluded && b.reason == NodeAddress {
			d.Reason = NodeAddress
			d.Message = config.Verdict(nil, fmt.Sprintf("%s was not given by this controller and is %s", addr, b.text), TakeOver(s.key))
			break
		}
	}
	return d
}

// TakeOver says how a Service gets an address from us whose status others have
// written.
func TakeOver(key Key) string {
	namespace, name, _ := strings.Cut(string(key), "/")
	return fmt.Sprintf("if no other controller serves it, clear its status: kubectl -n %s patch service %s --subresource=status --type=merge -p '{\"status\":{\"loadBalancer\":null}}'",
		namespace, name)
}

// foreign tells whether what the status shows was written by others and is
// none of our business, and by which address one can tell.
func (a *Allocator) foreign(s *service) (netip.Addr, bool) {
	if s.ours {
		return netip.Addr{}, false
	}
	for _, addr := range s.held {
		if a.allocations[addr].segment == nil {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// checkHeld sorts what a Service holds by family, without what it cannot keep,
// and says for which families it has to look for an address.
func (a *Allocator) checkHeld(s *service) []familyDecision {
	decisions := make([]familyDecision, 0, len(s.families))
	contradiction := s.contradiction() != nil
	for _, f := range s.families {
		t := familyDecision{family: f}
		for _, addr := range s.held {
			if familyOf(addr) == f && !a.lost(s, addr) {
				t.kept = append(t.kept, addr)
			}
		}
		t.requestsOther = contradiction || a.asksForOther(s, t)
		t.needsSearch = len(t.kept) == 0 || t.requestsOther
		for _, addr := range t.kept {
			_, move := a.mismatch(s, addr)
			t.needsSearch = t.needsSearch || move
		}
		decisions = append(decisions, t)
	}
	return decisions
}

// lost tells whether a Service cannot keep an address because of others who
// hold it: it has changed so that they do not share any more, or its status
// showed an address that was theirs.
func (a *Allocator) lost(s *service, addr netip.Addr) bool {
	return slices.ContainsFunc(a.conflictingUsers(s, addr), func(u *service) bool {
		return u.ours || !s.ours && seniority(u.precedence, s.precedence) < 0
	})
}

// asksForOther tells whether a Service asks for another address, or for
// another pool, than it has in a family.
func (a *Allocator) asksForOther(s *service, t familyDecision) bool {
	if addr, ok := s.wantsAddress(t.family); ok && (len(t.kept) != 1 || t.kept[0] != addr) {
		return true
	}
	names := s.wantsPools()
	return len(names) > 0 && slices.ContainsFunc(t.kept, func(addr netip.Addr) bool {
		seg := a.allocations[addr].segment
		return seg == nil || !slices.Contains(names, seg.pool.Name)
	})
}

// mismatch says what is wrong with an address that a Service holds, "" if
// nothing, and whether the pool wants such an address replaced.
func (a *Allocator) mismatch(s *service, addr netip.Addr) (text string, move bool) {
	h := a.allocations[addr]
	p := a.byName[a.origins[addr]]
	if h.segment != nil {
		p = h.segment.pool
	}
	move = p != nil && p.OnMismatch == config.Reassign
	if b, excluded := a.exclusions.why(addr); excluded {
		return "it is " + b.text, move
	}
	if h.segment == nil {
		return "it is in no pool any more", move
	}
	if text = a.violatedRule(s, addr, h.segment); text == "" {
		return "", false
	}
	return text, move
}

// violatedRule says which rule of its pool an address offends that a Service holds,
// "" if none. Rules about what is given out next are none of them.
func (a *Allocator) violatedRule(s *service, addr netip.Addr, seg *segment) string {
	p := seg.pool
	switch {
	case p.State == config.Disabled:
		return p.closed().text
	case p.avoids(addr):
		return fmt.Sprintf("pool %q avoids .0 and .255", p.Name)
	case seg.owner == s.key:
		return ""
	case seg.owner != "":
		return "it is reserved for " + string(seg.owner)
	}
	requested, _ := s.wantsAddress(familyOf(addr))
	asked := requested == addr || slices.Contains(s.wantsPools(), p.Name)
	if no := p.serves(s, asked); no != nil {
		return no.text
	}
	return ""
}

// findAddresses searches for an address of each family that needs one. It returns
// the pools that had no room.
func (a *Allocator) findAddresses(s *service, decisions []familyDecision) []string {
	q := search{Allocator: a, s: s}
	var families []Family
	q.gone = slices.Clone(s.held)
	for _, t := range decisions {
		q.gone = slices.DeleteFunc(q.gone, func(addr netip.Addr) bool { return slices.Contains(t.kept, addr) })
		if t.needsSearch {
			families = append(families, t.family)
			q.replaced[t.family.index()] = t.kept
		} else if seg := a.allocations[t.kept[0]].segment; seg != nil && q.preferredPool == nil {
			q.preferredPool = seg.pool
		}
	}
	q.run(families)
	for i := range decisions {
		t := &decisions[i]
		t.got, t.refused = q.found[t.family.index()], q.refused[t.family.index()]
	}
	return q.fullPools
}

// assign makes a Service hold the addresses of the decisions, in their order.
func (a *Allocator) assign(s *service, decisions []familyDecision) {
	var want []netip.Addr
	for _, t := range decisions {
		want = append(want, t.addresses()...)
	}
	for _, addr := range slices.Clone(s.held) {
		if !slices.Contains(want, addr) {
			a.drop(s, addr)
		}
	}
	for _, addr := range want {
		if !slices.Contains(s.held, addr) {
			a.claim(s, addr)
		}
	}
	switch {
	case len(want) == 0:
		s.ours, s.since = false, 0
	case !s.ours:
		s.ours, s.since = true, microsOf(a.now)
		for _, addr := range want {
			a.markChanged(addr, s.sharing != nil) // what was only written to a status may be shared from now on
		}
	}
	s.held = want
	for _, t := range decisions {
		if t.got.IsValid() && t.keeps() {
			s.reassigned = !t.requestsOther
		}
	}
}
