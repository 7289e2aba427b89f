package ipam

import (
	"container/list"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// DNS records outlive a Service that is deleted and installed again later. So among the free addresses
// of a pool, a new Service prefers its former addresses. Unlike the previous address in recreated.go,
// a former address affects neither the choice of the pool nor any other rule.

const (
	formerPeriod       = 24 * time.Hour
	maxFormerNames     = 10000
	maxFormerAddresses = 2 * config.MaxAddressCount // of one name
)

// deletions remembers the addresses of deleted Services.
type deletions struct {
	byKey map[Key]*list.Element
	order *list.List // of deletedName, the least recently deleted first

	// recheckAt is when the first address expires that a search has considered, or zero. A Service
	// may be waiting for that address, for example because of its source ranges.
	recheckAt time.Time
}

// deletedName contains the addresses that the deleted Services of one namespace and name had.
type deletedName struct {
	key       Key
	addresses []formerAddress // the most recent first; never empty
}

type formerAddress struct {
	addr    netip.Addr
	expires time.Time
}

// remember records the addresses of a Service that is deleted now.
func (d *deletions) remember(key Key, addresses []netip.Addr, now time.Time) {
	if len(addresses) == 0 {
		return
	}
	var all []formerAddress
	for _, addr := range addresses {
		all = append(all, formerAddress{addr, now.Add(formerPeriod)})
	}
	for _, old := range d.addressesOf(key) {
		if !slices.Contains(addresses, old.addr) && len(all) < maxFormerAddresses {
			all = append(all, old)
		}
	}
	if e := d.byKey[key]; e != nil {
		d.order.Remove(e)
	}
	d.byKey[key] = d.order.PushBack(deletedName{key, all})
	d.prune(now)
}

// prune forgets the names whose addresses have all expired, and the oldest beyond maxFormerNames.
func (d *deletions) prune(now time.Time) {
	for d.order.Len() > 0 {
		oldest := d.order.Front().Value.(deletedName)
		if d.order.Len() <= maxFormerNames && now.Before(oldest.addresses[0].expires) {
			return
		}
		d.order.Remove(d.order.Front())
		delete(d.byKey, oldest.key)
	}
}

func (d *deletions) addressesOf(key Key) []formerAddress {
	if e := d.byKey[key]; e != nil {
		return e.Value.(deletedName).addresses
	}
	return nil
}

// formerAddresses returns the addresses that deleted Services with the name of s had within
// formerPeriod, the most recent first, and when the first of them expires. It returns none unless s is
// new, and omits the addresses that cool down.
func (a *Allocator) formerAddresses(s *service) (out []netip.Addr, expires time.Time) {
	if !s.hasNoAddress() {
		return nil, expires
	}
	for _, former := range a.deletions.addressesOf(s.key) {
		if _, cools := a.cooling[former.addr]; !cools && a.now.Before(former.expires) {
			out, expires = append(out, former.addr), earlier(expires, former.expires)
		}
	}
	return out, expires
}

// earlier returns the earlier of two times, of which zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// expireFormerAddresses schedules a retry of the waiting Services if a former address has expired.
func (a *Allocator) expireFormerAddresses() {
	if at := a.deletions.recheckAt; !at.IsZero() && !a.now.Before(at) {
		a.deletions.recheckAt, a.changed = time.Time{}, true
	}
}
