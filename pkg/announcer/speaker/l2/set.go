package l2

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// linkTarget is the desired state of one interface.
type linkTarget struct {
	link   plan.Link
	mac    mac
	claims map[netip.Addr]*plan.Announcement
}

// groupByLink groups announcements by interface index. It skips invalid addresses and actions, and
// interfaces without an Ethernet MAC, and returns their errors along with the remaining result.
func groupByLink(want []plan.Announcement) (map[int]*linkTarget, error) {
	out := map[int]*linkTarget{}
	unfit := map[int]error{}
	var errs []error
	for i := range want {
		a := &want[i]
		if !a.Address.IsValid() {
			errs = append(errs, errors.New("announce an invalid address"))
			continue
		}
		if !a.Action.Speaks() {
			errs = append(errs, fmt.Errorf("announce %s: invalid action %q", a.Address, a.Action))
			continue
		}
		for _, l := range a.Links {
			if out[l.Index] == nil && unfit[l.Index] == nil {
				address, err := parseMAC(l.MAC)
				if err != nil {
					unfit[l.Index] = fmt.Errorf("announce on %s: %w", l.Name, err)
					errs = append(errs, unfit[l.Index])
					continue
				}
				out[l.Index] = &linkTarget{link: l, mac: address, claims: make(map[netip.Addr]*plan.Announcement, len(want))}
			}
			if w := out[l.Index]; w != nil {
				w.claims[a.Address.Unmap()] = a
			}
		}
	}
	return out, errors.Join(errs...)
}

// set applies want: it first withdraws the IPs that are no longer desired, then adds or updates the
// others and reconciles the sockets. It must run on the loop goroutine.
func (s *Speaker) set(now time.Time, want []plan.Announcement) error {
	targets, err := groupByLink(want)
	errs := []error{err}
	if len(want) > 0 {
		s.members.learn(now, want[0].Peers) // all announcements have the same Peers
	}
	s.withdraw(now, targets)
	s.adopt(now, targets)
	s.recognizeMembers(now)
	for _, index := range slices.Sorted(maps.Keys(s.links)) {
		l := s.links[index]
		for _, r := range l.responders() {
			if r.changed {
				errs = append(errs, r.sync(now, l, s.ownMACs))
			}
			errs = append(errs, s.reconcileSocket(now, l, r))
		}
		s.checkBroadcasts(now, l) // start counting as soon as the socket opens
	}
	return errors.Join(errs...)
}

// withdraw removes the interfaces and IPs that are not in targets, and starts the handover of IPs
// that another node owns now.
func (s *Speaker) withdraw(now time.Time, targets map[int]*linkTarget) {
	for index, l := range s.links {
		w := targets[index]
		if w == nil {
			l.close(now)
			delete(s.links, index)
			continue
		}
		var moved []*claim
		for _, r := range l.responders() {
			for address, c := range r.claims {
				a, ok := w.claims[address]
				switch {
				case !ok:
					l.remove(now, c)
				case a.Action != plan.Yield:
				// adopt updates the claim.
				case c.in(released):
				// The loop is about to remove the claim.
				case c.in(yielding):
					c.updateYielding(*a) // the announcement may name more members
				case c.answers():
					c.updateYielding(*a)
					moved = append(moved, c)
				default:
					// A claim that was not responding has nothing to hand over.
					l.remove(now, c)
				}
			}
		}
		l.yield(now, moved)
	}
}

// adopt creates or updates the state of each interface in targets, and the claim for each of its
// IPs.
func (s *Speaker) adopt(now time.Time, targets map[int]*linkTarget) {
	nodeMACs := ownMACs(targets)
	for index, w := range targets {
		l := s.links[index]
		if l == nil {
			l = newLink(&s.arp, &s.ndp)
			s.links[index] = l
		}
		l.update(now, w.link, w.mac)
		l.periodicProbe.needed = false
		for address, a := range w.claims {
			l.adopt(now, address, a)
		}
		for _, r := range l.responders() {
			r.changed = r.changed || !slices.Equal(nodeMACs, s.ownMACs)
		}
	}
	s.ownMACs = nodeMACs
}

// adopt creates or updates the claim for address on this interface. It ignores the action Yield,
// which never creates a claim, and which withdraw has already applied to an existing claim.
func (l *link) adopt(now time.Time, address netip.Addr, a *plan.Announcement) {
	if a.Action == plan.Yield {
		return
	}
	l.periodicProbe.needed = l.periodicProbe.needed || a.Action.ProbesAlways()
	r := l.responder(address)
	if c := r.claims[address]; c != nil {
		delete(l.yielding, c)
		c.update(now, *a)
		return
	}
	r.claims[address] = newClaim(l, address, *a)
	r.changed = true
	r.hasPending = true
}

// ownMACs returns the MACs of the interfaces in targets and of their bond ports, sorted.
func ownMACs(targets map[int]*linkTarget) []mac {
	var out []mac
	for _, w := range targets {
		out = append(out, w.mac)
		for _, text := range w.link.PortMACs {
			if port, err := parseMAC(text); err == nil {
				out = append(out, port)
			}
		}
	}
	slices.SortFunc(out, func(a, b mac) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(out)
}
