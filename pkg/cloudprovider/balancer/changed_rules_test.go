package balancer

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file has the entries of changedRules. Remove it with the next release.

// waitsForNearMiss reports whether the Service has a near miss, requests nothing, and waits for its
// first IP.
func (d difference) waitsForNearMiss() bool {
	isNew := d.isCreated() || len(d.had) == 0
	requestsNothing := len(d.requested()) == 0 && !d.requestsPool()
	return isNew && requestsNothing && len(d.svc.IPs) == 0 && d.svc.Annotations[nearMiss] != ""
}

// staysPrivate reports whether the previous release gives the Service a new IP of an open public pool,
// although it requests no pool, is of a private pool, and is not public already.
func (d difference) staysPrivate() bool {
	isOpenAndPublic := func(a netip.Addr) bool { return isOpen(d.pool(a)) && isPublic(d.pool(a)) }
	if d.requestsPool() || !slices.ContainsFunc(d.lost, isOpenAndPublic) {
		return false
	}
	was := ipsOf(d.was, d.svc.key())
	own := slices.Concat(d.requested(), d.reserved())
	if !d.isCreated() || d.isRecreatedAtOnce() {
		own = append(own, except(d.had, except(d.had, was))...) // the previous release keeps them or gives them back
	}
	if slices.ContainsFunc(own, func(a netip.Addr) bool { return isPublic(d.pool(a)) }) {
		return false
	}
	own = append(own, slices.DeleteFunc(slices.Clone(was), func(a netip.Addr) bool { return !d.wasShared(a) })...)
	if d.svc.Annotations[lbrequest.AnnotationAddressCount] != "" {
		own = append(own, d.svc.IPs...) // it keeps its first IP while it looks for the second
	}
	return isPrivate(d.firstPool()) || slices.ContainsFunc(own, func(a netip.Addr) bool { return isPrivate(d.pool(a)) })
}

// returnsToItsIP reports whether the Service's request was changed and restored, and its other family has
// an IP back instead of another IP of the same pool.
func (d difference) returnsToItsIP() bool {
	isUndone := len(d.steps) == 3 && d.steps[2].Edit != nil && d.steps[2].Edit.key() == d.svc.key() && d.steps[1].Pause > 0
	return isUndone && slices.ContainsFunc(d.gained, func(a netip.Addr) bool {
		isInstead := func(b netip.Addr) bool { return a.Is4() == b.Is4() && d.pool(a).Name == d.pool(b).Name }
		return a.Is4() != d.requested()[0].Is4() && slices.Contains(d.had, a) && slices.ContainsFunc(d.lost, isInstead)
	})
}

// mayMissItsIP reports whether a recreated Service may lack an IP that the previous release gives back.
// Either that release gives it only beside a new public IP, or the Service now shares the IP of a
// Service that has stayed private.
func (d difference) mayMissItsIP() bool {
	return d.staysPrivate() || slices.ContainsFunc(d.is, func(other replayService) bool {
		return len(except(d.gained, other.IPs)) < len(d.gained) && d.differenceOf(other).staysPrivate()
	})
}

func isPublic(p config.Pool) bool { return hasIPv4(p) && !p.Ranges[0].From().IsPrivate() }

func isPrivate(p config.Pool) bool { return hasIPv4(p) && !isPublic(p) && !isOpen(p) }

func isOpen(p config.Pool) bool { return p.AutoAssign && len(p.Namespaces)+len(p.ServiceSelector) == 0 }

func hasIPv4(p config.Pool) bool { return len(p.Ranges) > 0 && p.Ranges[0].From().Is4() }

func (d difference) requestsPool() bool { return d.svc.Annotations[lbrequest.AnnotationPool] != "" }

func (d difference) requested() []netip.Addr {
	return lbrequest.Addresses(d.svc.Annotations, "", nil).Value
}

func (d difference) reserved() (out []netip.Addr) {
	for _, p := range d.config.Pools {
		for _, r := range p.Reservations {
			if r.Namespace == d.svc.Namespace && r.Name == d.svc.Name {
				out = append(out, r.Ranges[0].From())
			}
		}
	}
	return out
}

// wasShared reports whether another Service has a with the previous release.
func (d difference) wasShared(a netip.Addr) bool {
	return slices.ContainsFunc(d.was, func(s replayService) bool { return s.key() != d.svc.key() && slices.Contains(s.IPs, a) })
}

// firstPool returns the first active autoAssign pool that selects the Service, or the zero Pool.
func (d difference) firstPool() (first config.Pool) {
	for _, p := range d.config.Pools {
		selects := (len(p.Namespaces) == 0 || slices.Contains(p.Namespaces, d.svc.Namespace)) && p.ServiceSelector.Matches(d.svc.Labels)
		if selects && p.AutoAssign && p.State == config.Active && (first.Name == "" || p.Priority > first.Priority) {
			first = p
		}
	}
	return first
}
