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
//
// An address that a Service has left to follow a request is a former address too (follow.go).

const (
	formerPeriod       = 24 * time.Hour
	maxFormerNames     = 10000
	maxFormerAddresses = 2 * config.MaxAddressCount // of one name
)

// addressMemory contains the former addresses of each namespace and name.
type addressMemory struct {
	byKey map[Key]*list.Element
	order *list.List // of rememberedName, the least recently updated first

	// recheckAt is when the first address that a search has considered expires or becomes available, or
	// zero. A Service may be waiting for that address, for example because of its source ranges.
	recheckAt time.Time
}

// rememberedName contains the former addresses of one namespace and name.
type rememberedName struct {
	key       Key
	addresses []formerAddress // the most recent first; never empty
}

type formerAddress struct {
	addr    netip.Addr
	expires time.Time
}

// remember records addresses that a Service gives up now.
func (m *addressMemory) remember(key Key, addresses []netip.Addr, now time.Time) {
	if len(addresses) == 0 {
		return
	}
	var all []formerAddress
	for _, addr := range addresses {
		all = append(all, formerAddress{addr, now.Add(formerPeriod)})
	}
	for _, old := range m.addressesOf(key) {
		if !slices.Contains(addresses, old.addr) && len(all) < maxFormerAddresses {
			all = append(all, old)
		}
	}
	if e := m.byKey[key]; e != nil {
		m.order.Remove(e)
	}
	m.byKey[key] = m.order.PushBack(rememberedName{key, all})
	m.prune(now)
}

// prune forgets the names whose addresses have all expired, and the oldest beyond maxFormerNames.
func (m *addressMemory) prune(now time.Time) {
	for m.order.Len() > 0 {
		oldest := m.order.Front().Value.(rememberedName)
		if m.order.Len() <= maxFormerNames && now.Before(oldest.addresses[0].expires) {
			return
		}
		m.order.Remove(m.order.Front())
		delete(m.byKey, oldest.key)
	}
}

func (m *addressMemory) addressesOf(key Key) []formerAddress {
	if e := m.byKey[key]; e != nil {
		return e.Value.(rememberedName).addresses
	}
	return nil
}

// formerAddresses returns the former addresses that s prefers, the most recent first, and when a waiting
// Service must be retried for them. A family that follows a request prefers them all. Otherwise only a
// new Service does, and not while they cool down.
func (a *Allocator) formerAddresses(s *service, follows bool) (out []netip.Addr, retryAt time.Time) {
	for _, former := range a.memory.addressesOf(s.key) {
		freed, cools := a.cooling[former.addr]
		switch {
		case !a.now.Before(former.expires):
		case follows, s.hasNoAddress() && !cools:
			out, retryAt = append(out, former.addr), earlier(retryAt, former.expires)
		case cools && a.exclusions.own[former.addr].ListedBy != "":
			retryAt = earlier(retryAt, freed.Add(cooldownPeriod)) // it is not even a last resort until then
		}
	}
	return out, retryAt
}

// earlier returns the earlier of two times, of which zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// expireFormerAddresses schedules a retry of the waiting Services once recheckAt has passed.
func (a *Allocator) expireFormerAddresses() {
	if at := a.memory.recheckAt; !at.IsZero() && !a.now.Before(at) {
		a.memory.recheckAt, a.changed = time.Time{}, true
	}
}
