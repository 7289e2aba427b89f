package ipam

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// model is a slow, simple reference implementation of the rules, which examines every address and
// Service. It uses nothing from the Allocator except its assignments.
type model struct {
	*harness
	freedAt map[netip.Addr]time.Time // when each used address was first seen free again
	inUse   map[netip.Addr]bool
	lastIn  map[netip.Addr]string // the last pool of each address in use
	deleted map[holding]time.Time // when a Service that had an address was deleted
	former  map[holding]time.Time // the same, including the earlier Services of each name, and the addresses left to follow a request
	left    map[holding]time.Time // when a Service may have left an address to follow a request

	heldSince map[netip.Addr]time.Time // when a deletion freed each address that nobody has had since

	confined int // how often starves has excused a Service for its private pool
}

func newModel(w *harness) *model {
	return &model{harness: w, freedAt: map[netip.Addr]time.Time{}, inUse: map[netip.Addr]bool{}, lastIn: map[netip.Addr]string{},
		deleted: map[holding]time.Time{}, former: map[holding]time.Time{}, left: map[holding]time.Time{}, heldSince: map[netip.Addr]time.Time{}}
}

// remove deletes a Service and records its addresses.
func (m *model) remove(key Key) {
	if len(m.a.Assigned(key)) > 0 {
		maps.DeleteFunc(m.deleted, func(h holding, _ time.Time) bool { return h.key == key })
	}
	for _, addr := range m.a.Assigned(key) {
		m.deleted[holding{key, addr}] = m.now
		m.former[holding{key, addr}] = m.now
		if len(m.others(key, addr)) == 0 {
			m.heldSince[addr] = m.now
		}
	}
	m.harness.remove(key)
}

// getsBack reports whether a Service of the same name had addr and was deleted in the last 30 s.
func (m *model) getsBack(key Key, addr netip.Addr) bool {
	at, ok := m.deleted[holding{key, addr}]
	return ok && m.now.Sub(at) < 30*time.Second
}

// note records which addresses are in use. Call it after each step.
func (m *model) note() {
	using := map[netip.Addr]bool{}
	for key, o := range m.objects {
		for _, addr := range slices.Concat(o.status, m.a.Assigned(key)) {
			using[addr] = true
			if slices.Contains(m.a.Assigned(key), addr) {
				delete(m.heldSince, addr)
			}
			if p := m.pool(addr); p != nil {
				m.lastIn[addr] = p.Name
			}
		}
	}
	for addr := range m.inUse {
		if !using[addr] {
			m.freedAt[addr] = m.now
		}
	}
	m.inUse = using
}

// forget simulates a restart: the model keeps only the statuses and the pools named in their
// messages, and forgets all cool-downs.
func (m *model) forget() {
	clear(m.freedAt)
	clear(m.inUse)
	clear(m.lastIn)
	clear(m.deleted)
	clear(m.former)
	clear(m.left)
	clear(m.heldSince)
	for _, o := range m.objects {
		for _, addr := range o.status {
			m.inUse[addr] = true
		}
		for _, c := range condition.Confirmed(o.message) {
			m.lastIn[c.Address] = c.Pool
		}
	}
}

func (m *model) cools(addr netip.Addr) bool {
	freed, ok := m.freedAt[addr]
	return ok && m.now.Sub(freed) < 30*time.Second
}

func contains(ranges []netipx.IPRange, addr netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netipx.IPRange) bool { return r.Contains(addr) })
}

func (m *model) pool(addr netip.Addr) *config.Pool {
	for i := range m.pools {
		if contains(m.pools[i].Ranges, addr) {
			return &m.pools[i]
		}
	}
	return nil
}

func (m *model) named(name string) *config.Pool {
	i := slices.IndexFunc(m.pools, func(p config.Pool) bool { return p.Name == name })
	if i < 0 {
		return nil
	}
	return &m.pools[i]
}

func owner(p *config.Pool, addr netip.Addr) Key {
	for _, r := range p.Reservations {
		if contains(r.Ranges, addr) {
			return Key(r.Namespace + "/" + r.Name)
		}
	}
	return ""
}

func (m *model) barred(addr netip.Addr) bool {
	return m.cluster.NodeAddresses[addr] != "" || slices.Contains(m.cluster.Reserved, addr)
}

func (m *model) forNamespace(p *config.Pool, namespace string) bool {
	return len(p.Namespaces) == 0 && len(p.NamespaceSelector) == 0 || slices.Contains(p.Namespaces, namespace) ||
		len(p.NamespaceSelector) > 0 && p.NamespaceSelector.Matches(m.namespaces[namespace])
}

func avoided(p *config.Pool, addr netip.Addr) bool {
	return p.AvoidBuggyIPs && addr.Is4() && (addr.As4()[3] == 0 || addr.As4()[3] == 255)
}

func isRequested(r Request, p *config.Pool, addr netip.Addr) bool {
	return slices.Contains(r.Addresses, addr) || slices.Contains(r.Pools, p.Name)
}

// isOnlyAddress reports whether p has no other address of addr's family.
func isOnlyAddress(p *config.Pool, addr netip.Addr) bool {
	return !slices.ContainsFunc(p.Ranges, func(r netipx.IPRange) bool { return r.From().Is4() == addr.Is4() && r != single(addr) })
}

// skippedAsOwn reports whether addr, which lies in p, is never chosen because it is one of the
// cluster's own.
func (m *model) skippedAsOwn(p *config.Pool, addr netip.Addr) bool {
	isOwn := slices.Contains(m.listed, addr) || slices.Contains(m.certified, addr) && !m.isCollected(p, addr)
	return isOwn && owner(p, addr) == "" && !isOnlyAddress(p, addr)
}

// source is the pool from which a Service has an address.
type source struct {
	pool     string
	reserved bool // the address is reserved for the Service
}

// poolsOf returns the pool that contains each of a Service's addresses, or that contained it last.
func (m *model) poolsOf(key Key, addresses []netip.Addr) (out []source) {
	for _, addr := range addresses {
		if p := m.pool(addr); p != nil {
			out = append(out, source{p.Name, owner(p, addr) == key})
		} else {
			out = append(out, source{pool: m.lastIn[addr]})
		}
	}
	return out
}

// sourcePools returns the pools from which the current addresses of a Service came.
func (m *model) sourcePools(key Key) []source {
	out := m.poolsOf(key, m.a.Assigned(key))
	for _, c := range m.request(key).Given {
		p := m.pool(c.Address)
		out = append(out, source{c.Pool, p != nil && owner(p, c.Address) == key})
	}
	return out
}

// standing contains the facts besides its request that can entitle a Service to an address.
type standing struct {
	joining     bool     // other Services have the address under the Service's sharing key
	inNamespace bool     // one of them is in the Service's namespace
	sourcePools []source // the pools from which its current addresses came
	follows     bool     // it has or requests the other family in the address's pool
	first       bool     // the others may have joined after it
	getsPublic  bool     // it gets another address from a public pool at the same time

	followsRequest bool // a changed request has just moved the other family into the address's pool
	mayReturn      bool // any address counts that may be a former one
}

// standingOf returns the present standing of r for addr.
func (m *model) standingOf(r Request, addr netip.Addr) standing {
	others := m.others(r.Key, addr)
	return standing{
		joining:     len(others) > 0,
		inNamespace: slices.ContainsFunc(others, func(o Request) bool { return o.Namespace == r.Namespace }),
		sourcePools: m.sourcePools(r.Key),
	}
}

// grantable reports whether the pool rules allow newly allocating addr for r.
func (m *model) grantable(r Request, addr netip.Addr, s standing) bool {
	p := m.pool(addr)
	switch {
	case p == nil || m.barred(addr) || p.State != config.Active || avoided(p, addr):
		return false
	case len(r.Pools) > 0 && !slices.Contains(r.Pools, p.Name):
		return false
	case len(of(familyOf(addr), r.Addresses)) >= max(1, r.Count) && !slices.Contains(r.Addresses, addr):
		return false
	case owner(p, addr) != "":
		return owner(p, addr) == r.Key
	case m.skippedAsOwn(p, addr) && !s.joining && !slices.Contains(r.Addresses, addr) && !m.getsBack(r.Key, addr) && !m.returnsTo(r, p, addr, !s.mayReturn):
		return false
	}
	inPool := slices.ContainsFunc(s.sourcePools, func(from source) bool { return from.pool == p.Name })
	if isRequested(r, p, addr) {
		exempt := slices.Contains(s.sourcePools, source{pool: p.Name})
		if p.EnforceNamespaces != nil {
			exempt = !*p.EnforceNamespaces
		}
		return exempt || m.forNamespace(p, r.Namespace)
	}
	keySuffices := s.joining && (s.inNamespace || inPool || m.getsBack(r.Key, addr))
	isNewAndLocal := r.Local && r.Selector != "" && len(s.sourcePools) == 0
	keyMayNotSuffice := isNewAndLocal || m.wouldBecomePublic(r, p, s)
	automatic := p.AutoAssign && (!keyMayNotSuffice || !s.joining || s.first)
	return (automatic || keySuffices || s.followsRequest || s.follows && leads(p)) && m.forNamespace(p, r.Namespace) && p.ServiceSelector.Matches(r.Labels)
}

// wrong reports whether r's current address addr violates a rule, and whether it should be
// replaced.
func (m *model) wrong(r Request, addr netip.Addr) (offends, replace bool) {
	p := m.pool(addr)
	if p == nil {
		from := m.named(m.lastIn[addr])
		return true, from != nil && from.OnMismatch == config.Reassign
	}
	own := owner(p, addr)
	switch {
	case m.barred(addr), p.State == config.Disabled, avoided(p, addr), own != "" && own != r.Key:
		offends = true
	case own == r.Key:
	case isRequested(r, p, addr):
		offends = p.EnforceNamespaces != nil && *p.EnforceNamespaces && !m.forNamespace(p, r.Namespace)
	default:
		offends = !m.forNamespace(p, r.Namespace) || !p.ServiceSelector.Matches(r.Labels)
	}
	return offends, offends && p.OnMismatch == config.Reassign
}

// others returns the Services other than key that have addr allocated or in their status.
func (m *model) others(key Key, addr netip.Addr) []Request {
	var out []Request
	for k, o := range m.objects {
		if k != key && (slices.Contains(o.status, addr) || slices.Contains(m.a.Assigned(k), addr)) {
			out = append(out, o.spec)
		}
	}
	return out
}

func compatible(a, b Request) bool {
	if a.SharingKey == "" || a.SharingKey != b.SharingKey || a.Local != b.Local || a.Local && a.Selector != b.Selector {
		return false
	}
	return !slices.ContainsFunc(a.Ports, func(p Port) bool { return slices.Contains(b.Ports, p) })
}

// gets reports whether r could get addr right now, after giving up the addresses in instead.
func (m *model) gets(r Request, addr netip.Addr, instead []netip.Addr) bool {
	others := m.others(r.Key, addr)
	given := len(others) == 0 // another writer's address is not shared until it is adopted
	for _, o := range others {
		if !compatible(r, o) {
			return false
		}
		given = given || slices.Contains(m.a.Assigned(o.Key), addr)
	}
	return given && m.grantable(r, addr, m.standingOf(r, addr)) && m.room(r, []netip.Addr{addr}, instead)
}

// room reports whether the namespace's quota lets r gain the addresses in more while giving up the
// addresses in instead.
func (m *model) room(r Request, more, instead []netip.Addr) bool {
	for _, addr := range more {
		p := m.pool(addr)
		if p.MaxPerNamespace == 0 || owner(p, addr) == r.Key {
			continue
		}
		before, after := m.counted(p, r, nil, instead), m.counted(p, r, more, instead)
		if after > before && after > p.MaxPerNamespace {
			return false
		}
	}
	return true
}

// counted returns how many addresses of p the namespace would have if r gained more and lost less.
func (m *model) counted(p *config.Pool, r Request, more, less []netip.Addr) int {
	set := map[netip.Addr]bool{}
	for key, o := range m.objects {
		if o.spec.Namespace != r.Namespace {
			continue
		}
		for _, addr := range slices.Concat(o.status, m.a.Assigned(key)) {
			if contains(p.Ranges, addr) && (key != r.Key || !slices.Contains(less, addr)) {
				set[addr] = true
			}
		}
	}
	for _, addr := range more {
		if contains(p.Ranges, addr) {
			set[addr] = true
		}
	}
	return len(set)
}

// available returns all addresses of family f that r could get after giving up the addresses in
// instead.
func (m *model) available(r Request, f Family, instead []netip.Addr) []netip.Addr {
	var out []netip.Addr
	for _, p := range m.pools {
		for _, span := range p.Ranges {
			for addr := span.From(); addr.IsValid() && !span.To().Less(addr); addr = addr.Next() {
				if addr.Is4() == (f == IPv4) && m.gets(r, addr, instead) {
					out = append(out, m.insteadOf(r, addr)...)
				}
			}
		}
	}
	return out
}

func of(f Family, list []netip.Addr) []netip.Addr {
	var out []netip.Addr
	for _, addr := range list {
		if addr.Is4() == (f == IPv4) {
			out = append(out, addr)
		}
	}
	return out
}

func families(r Request) []Family {
	if r.Policy == SingleStack {
		return r.Families[:1]
	}
	return r.Families
}

// contradictory reports whether r is invalid, so that no pools could ever satisfy it.
func contradictory(r Request) bool {
	if r.Invalid != "" || r.Policy == RequireDualStack && len(r.Families) < 2 {
		return true
	}
	for _, f := range []Family{IPv4, IPv6} {
		n := len(of(f, r.Addresses))
		if r.Count > 0 && n > r.Count || r.PerPool && (n > 0 || len(r.Pools) == 0) || n > 0 && !slices.Contains(families(r), f) {
			return true
		}
	}
	return false
}

// ignoresRanges reports whether r's source ranges would be ignored on addr.
func ignoresRanges(r Request, addr netip.Addr) bool {
	return slices.Contains(r.IgnoredRanges.Families, familyOf(addr)) || slices.Contains(r.IgnoredRanges.ExternalIPs, addr)
}

// mayBeExposed reports whether the next address of family f may be refused because of r's source
// ranges. has lists r's addresses of that family. The replacement of a single address never is.
func (m *model) mayBeExposed(r Request, f Family, has []netip.Addr) bool {
	ignored := func(addr netip.Addr) bool { return ignoresRanges(r, addr) }
	wanted, _ := m.wants(r, f, has)
	if len(has) >= wanted || slices.ContainsFunc(has, ignored) {
		return false
	}
	return slices.ContainsFunc(m.available(r, f, nil), ignored)
}

// isAwaited reports whether a Service other than key requests the free addr, and the pool's rules
// allow that. Others avoid such an address. It stays free if the requester's source ranges would be
// ignored there, or if the Service that avoided it has used up the requester's quota.
func (m *model) isAwaited(key Key, addr netip.Addr) bool {
	for other, o := range m.objects {
		if other != key && slices.Contains(o.spec.Addresses, addr) && m.grantable(o.spec, addr, m.standingOf(o.spec, addr)) {
			return true
		}
	}
	return false
}

// reservedOrAll returns the first of the available addresses that is reserved for the Service, by the
// pools' priority. The Service tries no other, even if this one uses up its quota. Without a reservation,
// it returns them all.
func (m *model) reservedOrAll(key Key, available []netip.Addr) []netip.Addr {
	reserved := slices.DeleteFunc(slices.Clone(available), func(addr netip.Addr) bool { return owner(m.pool(addr), addr) != key })
	if len(reserved) == 0 {
		return available
	}
	return []netip.Addr{slices.MaxFunc(reserved, func(a, b netip.Addr) int { return m.pool(a).Priority - m.pool(b).Priority })}
}

// starves describes an available address that a Service wants but has not got, or returns "".
func (m *model) starves(key Key) string {
	o := m.objects[key]
	r, has := o.spec, o.answer.Addresses
	if o.answer.Foreign || contradictory(r) || awaitsCorrection(r, has) || m.mayAwaitHold(r) {
		return ""
	}
	if r.Policy == RequireDualStack && len(has) == 0 {
		if m.mayBeExposed(r, r.Families[0], nil) || m.mayBeExposed(r, r.Families[1], nil) {
			return ""
		}
		first, second := m.available(r, r.Families[0], nil), m.available(r, r.Families[1], nil)
		reused := m.sharedOrPrevious(key, slices.Concat(first, second))
		first, second = m.unconfined(r, m.reservedOrAll(key, first), reused), m.unconfined(r, m.reservedOrAll(key, second), reused)
		for _, a := range first {
			for _, b := range second {
				if m.room(r, []netip.Addr{a, b}, nil) {
					return fmt.Sprintf("%s could have %s and %s", key, a, b)
				}
			}
		}
		return ""
	}
	for _, f := range families(r) {
		free := m.unconfined(r, m.better(r, f, of(f, has)), m.mayKeep(r, f, has))
		if len(free) > 0 && m.isConfinedInOtherFamily(r, f, has) {
			// The search is repeated for both families, and a pool without autoAssign only stands in for
			// another pool.
			free = slices.DeleteFunc(free, func(addr netip.Addr) bool { return !m.gets(r, addr, of(f, has)) })
		}
		if len(free) > 0 && !m.mayBeExposed(r, f, of(f, has)) {
			return fmt.Sprintf("%s could have %v", key, free)
		}
	}
	return ""
}
