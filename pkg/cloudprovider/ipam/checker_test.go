package ipam

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// check checks the result of a step against the model. had and shown are the Services' allocations
// and statuses before the step.
func (l *randomWalk) check(had, shown map[Key][]netip.Addr) {
	l.checkPairs()
	l.checkFreeSets()
	for _, key := range l.order {
		o := l.objects[key]
		if !l.broken {
			if unfed := l.starves(key); unfed != "" {
				l.t.Errorf("%s, but it has %v: %s %s", unfed, o.answer.Addresses, o.answer.Reason, o.answer.Message)
			}
			if !slices.Equal(o.status, o.answer.Addresses) {
				l.t.Errorf("%s shows %v and not %v", key, o.status, o.answer.Addresses)
			}
		}
		l.checkDecision(key)
		l.checkMessage(key)
		l.checkLosses(key, had[key])
		l.checkNumber(key, had[key])
		l.checkGains(key, slices.Concat(had[key], shown[key]), had, shown)
	}
}

// checkPairs fails the test if two Services have an address that they may not share.
func (l *randomWalk) checkPairs() {
	for i, a := range l.order {
		for _, b := range l.order[:i] {
			for _, addr := range l.a.Assigned(a) {
				if slices.Contains(l.a.Assigned(b), addr) && !compatible(l.objects[a].spec, l.objects[b].spec) && !l.mayDiffer(a, b) {
					l.t.Errorf("%s and %s both have %s", a, b, addr)
				}
			}
		}
	}
}

// mayDiffer reports whether two Services have no port in common and one of them is in its sharing
// grace period.
func (l *randomWalk) mayDiffer(a, b Key) bool {
	soon := func(key Key) bool {
		left := l.objects[key].answer.PartsAt.Sub(l.now)
		return 0 < left && left <= 31*time.Second
	}
	clash := slices.ContainsFunc(l.objects[a].spec.Ports, func(p Port) bool { return slices.Contains(l.objects[b].spec.Ports, p) })
	return !clash && (soon(a) || soon(b))
}

// checkDecision checks that the reason, message and addresses of a Service's decision are
// consistent.
func (l *randomWalk) checkDecision(key Key) {
	r, d := l.objects[key].spec, l.objects[key].answer
	switch {
	case d.Message == "" || d.Reason == "":
		l.t.Errorf("%s has an answer without words: %+v", key, d)
	case d.Reason.OK() == (len(d.Addresses) == 0) && !d.Foreign && d.Reason != NodeAddress:
		l.t.Errorf("%s has %v with reason %s", key, d.Addresses, d.Reason)
	case d.Reason.OK() && d.Unmet == "" && contradictory(r):
		l.t.Errorf("%s asks for the impossible and is told that all is well: %+v", key, d)
	}
	if !d.Reason.OK() {
		return
	}
	for _, f := range families(r) {
		if len(of(f, d.Addresses)) == 0 && (d.Unmet == "" || d.Reason == Allocated) {
			l.t.Errorf("%s lacks %s without a word: %+v", key, f, d)
		}
	}
}

// checkMessage checks that a decision's message confirms exactly its addresses, and that the
// decision is still up to date.
func (l *randomWalk) checkMessage(key Key) {
	d := l.objects[key].answer
	want := d.Addresses
	if d.Foreign || !d.Reason.OK() && d.Reason != NodeAddress {
		want = nil
	}
	if got := addressesOf(condition.Confirmed(d.Message)); !slices.Equal(got, want) {
		l.t.Errorf("%s has %v, but the message confirms %v: %s", key, d.Addresses, got, d.Message)
	}
	if l.broken {
		return
	}
	if l.mayAwaitHold(l.objects[key].spec) {
		return // a Service that already waits keeps its message during a hold
	}
	if now := l.a.Decide(l.request(key), l.now); !now.equal(d) {
		l.t.Errorf("%s was answered %+v, but now it is %+v", key, d, now)
	}
}

// checkLosses fails the test if a Service lost an address in before without a rule that requires
// it. It exempts the Service that the step changed.
func (l *randomWalk) checkLosses(key Key, before []netip.Addr) {
	o := l.objects[key]
	for _, addr := range before {
		if slices.Contains(o.answer.Addresses, addr) || key == l.target {
			continue
		}
		_, replace := l.wrong(o.spec, addr)
		requested := false
		for _, got := range of(familyOf(addr), o.answer.Addresses) {
			p := l.pool(got)
			requested = requested || p != nil && isRequested(o.spec, p, got) || slices.Contains(l.followsInto(key, addr, before), p)
		}
		if !replace && !requested && !l.parted(key) && !l.displaced(o.spec, addr) {
			l.t.Errorf("%s lost %s and has %v: %s", key, addr, o.answer.Addresses, o.answer.Message)
		}
	}
}

// parted reports whether a Service's sharing grace period has ended in this step.
func (l *randomWalk) parted(key Key) bool {
	return !l.parting[key].IsZero() && !l.parting[key].After(l.now)
}

// displaced reports whether r requests nothing, and cannot share addr with a Service in another
// namespace that requests it. The order in which they joined is covered by the scenarios.
func (l *randomWalk) displaced(r Request, addr netip.Addr) bool {
	return len(r.Addresses)+len(r.Pools)+r.Count == 0 && slices.ContainsFunc(l.others(r.Key, addr), func(other Request) bool {
		return other.Namespace != r.Namespace && slices.Contains(other.Addresses, addr) && !compatible(r, other)
	})
}

// checkGains fails the test if a Service got a new address against the rules, or out of order.
func (l *randomWalk) checkGains(key Key, before []netip.Addr, had, shown map[Key][]netip.Addr) {
	o := l.objects[key]
	if o.answer.Foreign {
		return
	}
	for _, addr := range o.answer.Addresses {
		if slices.Contains(before, addr) {
			continue
		}
		others := l.others(key, addr)
		for _, other := range others {
			adopted := l.foreignWrite && l.objects[other.Key].answer.Foreign // we allocated it to neither
			// The known fault late-write-of-a-sharer: a late patch starts a sharing grace period.
			late := l.foreignWrite && (l.target == key || l.target == other.Key) && l.mayDiffer(key, other.Key)
			if !compatible(o.spec, other) && !adopted && !late {
				l.t.Errorf("%s got %s, which %s has or shows", key, addr, other.Key)
			}
		}
		shared := len(others) > 0
		if key == l.target && l.foreignWrite {
			continue // an address from another writer is adopted regardless of the rules
		}
		if ignoresRanges(o.spec, addr) && len(of(familyOf(addr), before)) == 0 {
			l.t.Errorf("%s got %s, on which its source ranges are ignored", key, addr)
		}
		if !l.mayHaveGained(key, addr, before, had) {
			l.t.Errorf("%s got %s, which is not for it", key, addr)
			continue
		}
		for other, object := range l.objects { // it may have joined a Service that has moved since
			requests := len(object.spec.Addresses)+len(object.spec.Pools) > 0
			hadIt := l.reconfigured && slices.Contains(had[other], addr) || requests && other != key && slices.Contains(shown[other], addr)
			shared = shared || hadIt && compatible(o.spec, object.spec)
		}
		if !l.writesFailed {
			l.checkWithheld(key, addr, before, shared)
		}
		p := l.pool(addr)
		if shared || l.writesFailed || slices.Contains(o.spec.Addresses, addr) || owner(p, addr) != "" {
			continue
		}
		l.checkOrder(key, p, addr, before)
	}
}

// mayHaveGained reports whether the rules allowed a Service to get addr at some time in the step.
// before lists the Service's earlier addresses, and had those of all Services.
func (l *randomWalk) mayHaveGained(key Key, addr netip.Addr, before []netip.Addr, had map[Key][]netip.Addr) bool {
	o := l.objects[key]
	sourcePools := slices.Concat(l.formerPools[key], l.poolsOf(key, before))
	beside := slices.Concat(before, o.answer.Addresses)
	for _, f := range o.spec.IgnoredRanges.Families { // an address can choose the pool before it is refused
		beside = append(beside, l.available(o.spec, f, nil)...)
	}
	allowed := func(addr netip.Addr) bool {
		s := l.standingOf(o.spec, addr)
		s.sourcePools, s.mayReturn = sourcePools, true
		s.follows = slices.Contains(l.poolsBeside(o.spec, familyOf(addr), beside, leads), l.pool(addr))
		s.followsRequest = l.hasFollowed(key, addr, before)
		s.getsPublic = slices.ContainsFunc(beside, func(other netip.Addr) bool { return other != addr && isPublic(l.pool(other)) })
		s.first = !slices.ContainsFunc(l.others(key, addr), func(other Request) bool { return slices.Contains(had[other.Key], addr) })
		// After a cluster-wide change, or a restart that ends a hold, the Service that it joined may have left
		// already.
		if (l.reconfigured || l.restarted) && o.spec.SharingKey != "" {
			s.joining = true
			for other, object := range l.objects {
				s.inNamespace = s.inNamespace || object.spec.Namespace == o.spec.Namespace && slices.Contains(had[other], addr)
			}
		}
		return l.grantable(o.spec, addr, s) || l.wasGrantable(o.spec, addr, s)
	}
	// One new address can admit the Service to the rest of its pool.
	for _, other := range o.answer.Addresses {
		if allowed(other) {
			sourcePools = append(sourcePools, l.poolsOf(key, []netip.Addr{other})...)
		}
	}
	return allowed(addr)
}

// wasGrantable is like grantable, but uses the namespace labels from before the step. A new label
// reaches the Services one at a time, and an earlier Service may free an address that a later one
// is waiting for.
func (l *randomWalk) wasGrantable(r Request, addr netip.Addr, s standing) bool {
	now := l.namespaces
	defer func() { l.namespaces = now }()
	l.namespaces = l.labelled
	return l.grantable(r, addr, s)
}

// checkOrder fails the test if another free address of p should have been allocated before got. It
// skips pools in which an address was allocated and freed within one step, because the model has
// not seen that cool-down.
func (l *randomWalk) checkOrder(key Key, p *config.Pool, got netip.Addr, before []netip.Addr) {
	if l.getsBack(key, got) || l.mayBeFormer(key, got) && l.hasFollowed(key, got, before) {
		return
	}
	if l.hadInLastDay(key, got) {
		l.regained++
		if l.skippedAsOwn(p, got) {
			l.regainedListed++
		}
	}
	for _, u := range l.a.Usage(l.now) {
		if u.Pool == p.Name && u.Family == familyOf(got) && u.Cooling != l.cooling(p, u.Family) {
			return
		}
	}
	tired := l.cools(got) || l.inUse[got] || l.isCollected(p, got)
	for _, span := range p.Ranges {
		for addr := span.From(); addr.IsValid() && !span.To().Less(addr); addr = addr.Next() {
			free := !l.inUse[addr] && len(l.others("", addr)) == 0 && !l.barred(addr) && !avoided(p, addr) && owner(p, addr) == ""
			if !free || addr.Is4() != got.Is4() || l.cools(addr) || l.skippedAsOwn(p, addr) || l.isCollected(p, addr) || l.isAwaited(key, addr) {
				continue
			}
			if tired {
				l.t.Errorf("%s got %s, which is a last resort, though %s is free", key, got, addr)
			}
			l.checkPrecedence(key, p, got, addr, before)
		}
	}
}

// cooling returns the number of recently freed addresses of family f in p.
func (l *randomWalk) cooling(p *config.Pool, f Family) int {
	n := 0
	for addr := range l.freedAt {
		if familyOf(addr) == f && contains(p.Ranges, addr) && l.cools(addr) && !l.inUse[addr] &&
			len(l.others("", addr)) == 0 && !l.barred(addr) && !avoided(p, addr) && !l.skippedAsOwn(p, addr) {
			n++
		}
	}
	return n
}

// counts returns the number of unreserved addresses that each namespace has, keyed by "pool
// namespace".
func (l *randomWalk) counts() map[string]int {
	out := map[string]int{}
	for _, p := range l.pools {
		for _, namespace := range []string{"shop", "web"} {
			n := l.counted(&p, Request{Namespace: namespace}, nil, nil)
			for _, r := range p.Reservations {
				for _, span := range r.Ranges { // each is a single address
					has := func(r Request) bool { return r.Namespace == namespace }
					if slices.ContainsFunc(l.others("", span.From()), has) {
						n--
					}
				}
			}
			out[p.Name+" "+namespace] = n
		}
	}
	return out
}

// checkQuotas fails the test if a namespace has grown beyond its quota since before. Reserved and
// adopted addresses do not count.
func (l *randomWalk) checkQuotas(before map[string]int) {
	if l.foreignWrite {
		return
	}
	after := l.counts()
	for _, p := range l.pools {
		for _, namespace := range []string{"shop", "web"} {
			name := p.Name + " " + namespace
			if p.MaxPerNamespace > 0 && after[name] > before[name] && after[name] > p.MaxPerNamespace {
				l.t.Errorf("namespace %s has %d addresses of pool %s", namespace, after[name], p.Name)
			}
		}
	}
}
