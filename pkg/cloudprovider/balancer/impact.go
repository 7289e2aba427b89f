package balancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Fate is the kind of effect that a configuration would have on an IP in use. Changing a value is
// an API change.
type Fate string

// The values of Fate.
const (
	Lost        Fate = "Lost"        // the Service would lose the IP without replacement
	Moved       Fate = "Moved"       // the Service would get another IP
	Unannounced Fate = "Unannounced" // the Service would keep the IP, but no Node would announce it
)

// An Effect describes how a configuration would affect one IP of one Service.
type Effect struct {
	Service ipam.Key
	Address netip.Addr
	Fate    Fate
	To      netip.Addr // the new IP; valid only for Moved
	Message string     // one sentence that describes the effect and its cause

	Renumbered bool // the IP changes because its pool has a new subnet
}

// An Impact describes how a configuration would affect the IPs in use.
type Impact struct {
	InUse   int      // the number of allocated IPs; a shared IP counts once
	Effects []Effect // sorted by address, then by Service; one for each pair

	// NotAnnounced lists all IPs that no Node would be selected to announce, including IPs for which that
	// is already the case. It is sorted like Effects, and omits pools with announcedByOthers.
	NotAnnounced []Effect
}

// Addresses returns one sentence for each affected IP, sorted by IP.
func (i Impact) Addresses() []string {
	var out []string
	for n, e := range i.Effects {
		if n == 0 || i.Effects[n-1].Address != e.Address {
			out = append(out, e.Message)
		}
	}
	return out
}

// Guarded returns one sentence for each affected IP that counts towards the MassChange limit. IPs
// that only follow their pool to a new subnet do not count.
func (i Impact) Guarded() []string {
	i.Effects = slices.DeleteFunc(slices.Clone(i.Effects), func(e Effect) bool { return e.Renumbered })
	return i.Addresses()
}

// newImpact builds an Impact with both lists sorted. If effects has several entries for the same IP
// and Service, it keeps the first.
func newImpact(inUse int, effects, notAnnounced []Effect) Impact {
	same := func(a, b Effect) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Service, b.Service))
	}
	slices.SortStableFunc(effects, same)
	effects = slices.CompactFunc(effects, func(a, b Effect) bool { return same(a, b) == 0 })
	slices.SortFunc(notAnnounced, same)
	return Impact{InUse: inUse, Effects: effects, NotAnnounced: notAnnounced}
}

// Impact predicts how replacing the active configuration with c would affect the IPs in use.
// services must include every Service that may have an IP. It changes nothing.
func (b *Balancer) Impact(c config.Config, services []*v1.Service, nodes []*v1.Node) Impact {
	b.mu.Lock()
	defer b.mu.Unlock()
	var effects []Effect
	for _, svc := range services {
		if IsManaged(svc, b.config.Services) && !IsManaged(svc, c.Services) {
			effects = append(effects, unmanagedEffects(KeyOf(svc), b.alloc.Assigned(KeyOf(svc)))...)
		}
	}
	for _, l := range b.alloc.LossesUnder(c) {
		effects = append(effects, effect(l))
	}
	type holding struct { // without the message, because the reason may change
		service ipam.Key
		address netip.Addr
	}
	uncoveredBefore := map[holding]bool{}
	for _, e := range b.uncovered(b.config, services, nodes) {
		uncoveredBefore[holding{e.Service, e.Address}] = true
	}
	for _, e := range b.uncovered(c, services, nodes) {
		if uncoveredBefore[holding{e.Service, e.Address}] {
			continue
		}
		if c.OthersAnnounce(e.Address) { // counts, because nothing proves that others announce it
			e.Message = fmt.Sprintf("%s keeps %s, and we stop announcing it: its pool has announcedByOthers", e.Service, e.Address)
		}
		effects = append(effects, e)
	}
	return newImpact(len(b.alloc.Holdings()), effects, b.notAnnounced(c, services, nodes))
}

func effect(l ipam.Loss) Effect {
	e := Effect{Service: l.Key, Address: l.Address, Fate: Lost, To: l.To, Message: l.Message, Renumbered: l.Renumbered}
	if l.To.IsValid() {
		e.Fate = Moved
	}
	return e
}

func unmanagedEffects(key ipam.Key, addresses []netip.Addr) []Effect {
	var out []Effect
	for _, a := range addresses {
		out = append(out, Effect{Service: key, Address: a, Fate: Lost, Message: fmt.Sprintf("%s loses %s: ccm-baremetal would no longer manage it", key, a)})
	}
	return out
}

// notAnnounced returns an Effect for each allocated IP that nothing would announce under c: no Node
// is selected, and its pool does not set announcedByOthers. b.mu must be held.
func (b *Balancer) notAnnounced(c config.Config, services []*v1.Service, nodes []*v1.Node) []Effect {
	return slices.DeleteFunc(b.uncovered(c, services, nodes), func(e Effect) bool { return c.OthersAnnounce(e.Address) })
}

// uncovered returns an Effect for each Service and allocated IP that no Node is selected to
// announce under c. b.mu must be held.
func (b *Balancer) uncovered(c config.Config, services []*v1.Service, nodes []*v1.Node) []Effect {
	covered := newCoverage(c, nodes)
	coveredWithoutLabel := covered.withoutLabel(nodes)
	byKey := make(map[ipam.Key]*v1.Service, len(services))
	for _, svc := range services {
		byKey[KeyOf(svc)] = svc
	}
	var out []Effect
	for _, h := range b.alloc.Holdings() {
		var holders []*v1.Service
		for _, key := range h.Services {
			if svc := byKey[key]; svc != nil {
				holders = append(holders, svc)
			}
		}
		if covered.has(h.Address, holders) {
			continue
		}
		reason := NotSelected
		if coveredWithoutLabel.has(h.Address, holders) {
			reason = ExcludeLabel
		}
		for _, svc := range holders {
			out = append(out, losesAnnouncement(KeyOf(svc), h.Address, reason))
		}
	}
	return out
}

func losesAnnouncement(key ipam.Key, a netip.Addr, reason NoNodeReason) Effect {
	return Effect{Service: key, Address: a, Fate: Unannounced,
		Message: fmt.Sprintf("%s keeps %s, and nobody announces it: %s", key, a, reason.Explain())}
}

// FirstImpact predicts the effect of c when no configuration is active. The baseline is the IPs in
// the Services' Allocated conditions; which of them were announced is unknown. b must be new, and
// must not be used afterwards.
func (b *Balancer) FirstImpact(c config.Config, snapshot Snapshot, now time.Time) Impact {
	services := snapshot.Services
	b.Configure(c, snapshot.Cluster)
	b.Restore(services)
	b.mu.Lock()
	notAnnounced := b.notAnnounced(c, services, snapshot.Nodes)
	b.mu.Unlock()
	var effects []Effect
	inUse := map[netip.Addr]struct{}{}
	for _, svc := range services {
		given := allocatedTo(svc)
		if len(given) == 0 {
			continue
		}
		for _, a := range given {
			inUse[a] = struct{}{}
		}
		effects = append(effects, b.firstEffects(svc, given, now)...)
	}
	return newImpact(len(inUse), effects, notAnnounced)
}

// firstEffects runs the allocator for svc and returns an Effect for each of its current IPs, given,
// that it would not keep.
func (b *Balancer) firstEffects(svc *v1.Service, given []netip.Addr, now time.Time) []Effect {
	key := KeyOf(svc)
	if ours, _ := b.Ours(svc); !ours { // fails only before Restore
		return unmanagedEffects(key, given)
	}
	answer, _ := b.Decide(svc, now) // fails only before Restore
	var out []Effect
	for _, a := range given {
		if slices.Contains(answer.Addresses, a) {
			continue
		}
		e := Effect{Service: key, Address: a, Fate: Lost, Message: fmt.Sprintf("%s loses %s: %s", key, a, answer.Message)}
		if to := ipam.Replacement(a, given, answer.Addresses); to.IsValid() {
			e.Fate, e.To = Moved, to
			e.Message = fmt.Sprintf("%s moves from %s to %s: %s", key, a, to, answer.Message)
		}
		out = append(out, e)
	}
	return out
}

// allocatedTo returns the IPs that the Allocated condition of svc confirms. It returns nil if svc
// is not of type LoadBalancer or is being deleted.
func allocatedTo(svc *v1.Service) []netip.Addr {
	if svc.Spec.Type != v1.ServiceTypeLoadBalancer || svc.DeletionTimestamp != nil {
		return nil
	}
	return ConfirmedBy(Allocated(svc))
}

// MassChange returns an error if a configuration would remove, change or stop announcing more than
// five IPs and more than a fifth of the inUse IPs. lost has one sentence for each affected IP.
// allowed, the value of services.allowMassChange, disables the check.
//
// The guard is deterministic: it depends on selectors and labels, never on taints or health (see
// coverage). Without an accepted configuration, the Services' conditions are the baseline (see
// FirstImpact).
func MassChange(lost []string, inUse int, allowed bool) error {
	if allowed || len(lost) <= 5 || 5*len(lost) <= inUse {
		return nil
	}
	return fmt.Errorf("%d of %d addresses in use would be taken away, moved or announced by no Node; if that is intended, set services.allowMassChange: true; %s",
		len(lost), inUse, strings.Join(lost, "; "))
}
