package balancer

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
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

	Leaks []RouteLeak // sorted by address; empty if no configuration is active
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

// Guarded returns one sentence for each affected IP that counts towards a mass change. IPs that
// only follow their pool to a new subnet do not count.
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

// Impact predicts how c would affect the IPs in the Services' statuses. before is the active
// configuration, or nil if there is none. It runs the controller's steps on a new Balancer, and omits
// the effects that before has too, such as the remaining moves of a renumbering.
func (s Snapshot) Impact(before *config.Config, c config.Config, now time.Time) Impact {
	if before == nil {
		return s.firstImpact(c, now)
	}
	unedited := s.resumed(*before, now)
	served := unedited.served(s.Services)
	losesAnyway := fates(unedited.settle(s.Services, served, now))
	uncoveredAnyway := fates(s.uncovered(*before, served))

	edited := s.resumed(*before, now)
	edited.Configure(c, s.Cluster)
	edited.Resync(s.Services, nil, now)
	inUse := edited.served(s.Services) // includes the IPs that c adopts
	maps.Copy(inUse, served)
	effects := edited.settle(s.Services, inUse, now)
	leaks := s.routeLeaks(*before, c, served, fates(effects))
	effects = slices.DeleteFunc(effects, func(e Effect) bool {
		anyway := losesAnyway[holding{e.Service, e.Address}]
		return anyway == e.Fate || anyway == Lost
	})
	for _, e := range s.uncovered(c, served) {
		if uncoveredAnyway[holding{e.Service, e.Address}] == Unannounced {
			continue
		}
		if c.OthersAnnounce(e.Address) { // counts, because nothing proves that others announce it
			e.Message = fmt.Sprintf("%s keeps %s, and we stop announcing it: its pool has announcedByOthers", e.Service, e.Address)
		}
		effects = append(effects, e)
	}
	impact := newImpact(inUse.count(), effects, s.notAnnounced(c, served))
	impact.Leaks = leaks
	return impact
}

// firstImpact predicts the effect of c when no configuration is active. The baseline is the IPs in
// the Services' Allocated conditions; which of them were announced is unknown.
func (s Snapshot) firstImpact(c config.Config, now time.Time) Impact {
	b := s.balancer(c)
	b.Resync(s.Services, nil, now)
	inUse := collect(s.Services, confirmedIPs)
	return newImpact(inUse.count(), b.settle(s.Services, inUse, now), s.notAnnounced(c, inUse))
}

// resumed returns a Balancer in the state of a controller that runs with c: its Services wait for
// IPs or for their turn to move. It omits the new Services that no controller has processed yet.
func (s Snapshot) resumed(c config.Config, now time.Time) *Balancer {
	b := s.balancer(c)
	b.Resync(slices.DeleteFunc(slices.Clone(s.Services), hasEmptyStatus), nil, now)
	return b
}

// serviceIPs contains IPs by Service.
type serviceIPs map[ipam.Key][]netip.Addr

// collect returns the result of ips for each Service of type LoadBalancer that is not being deleted.
func collect(services []*v1.Service, ips func(*v1.Service) []netip.Addr) serviceIPs {
	out := serviceIPs{}
	for _, svc := range services {
		if svc.Spec.Type != v1.ServiceTypeLoadBalancer || svc.DeletionTimestamp != nil {
			continue
		}
		if addresses := ips(svc); len(addresses) > 0 {
			out[KeyOf(svc)] = addresses
		}
	}
	return out
}

func confirmedIPs(svc *v1.Service) []netip.Addr { return ConfirmedBy(Allocated(svc)) }

// count returns the number of distinct IPs.
func (ips serviceIPs) count() int {
	distinct := map[netip.Addr]bool{}
	for _, addresses := range ips {
		for _, a := range addresses {
			distinct[a] = true
		}
	}
	return len(distinct)
}

// served returns the IPs in the statuses of the managed Services, unless they are left to another
// controller.
func (b *Balancer) served(services []*v1.Service) serviceIPs {
	return collect(services, func(svc *v1.Service) []netip.Addr {
		if _, foreign := b.Foreign(svc); foreign || !IsManaged(svc, b.config.Services) {
			return nil
		}
		return statusIPs(svc)
	})
}

// settle returns an Effect for each IP in had that its Service would be without, once the
// controller has finished the work of the last Resync. b must not be used afterwards.
func (b *Balancer) settle(services []*v1.Service, had serviceIPs, now time.Time) []Effect {
	var out []Effect
	for _, svc := range services {
		if svc.DeletionTimestamp == nil && !IsManaged(svc, b.config.Services) {
			out = append(out, unmanagedEffects(KeyOf(svc), had[KeyOf(svc)])...)
			b.Release(KeyOf(svc), now)
		}
	}
	for _, l := range b.alloc.Settle(had) {
		out = append(out, effect(l))
	}
	return out
}

// A holding is one IP of one Service.
type holding struct {
	service ipam.Key
	address netip.Addr
}

func fates(effects []Effect) map[holding]Fate {
	out := map[holding]Fate{}
	for _, e := range effects {
		out[holding{e.Service, e.Address}] = e.Fate
	}
	return out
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

// notAnnounced returns an Effect for each IP in ips that nothing would announce under c: no Node is
// selected, and its pool does not set announcedByOthers.
func (s Snapshot) notAnnounced(c config.Config, ips serviceIPs) []Effect {
	return slices.DeleteFunc(s.uncovered(c, ips), func(e Effect) bool { return c.OthersAnnounce(e.Address) })
}

// uncovered returns an Effect for each Service and IP in ips that no Node is selected to announce
// under c, in any order.
func (s Snapshot) uncovered(c config.Config, ips serviceIPs) []Effect {
	covered := newCoverage(c, s.Nodes)
	coveredWithoutLabel := covered.withoutLabel(s.Nodes)
	var out []Effect
	for a, holders := range s.holdersOf(ips) {
		if covered.has(a, holders) {
			continue
		}
		reason := NotSelected
		if coveredWithoutLabel.has(a, holders) {
			reason = ExcludeLabel
		}
		for _, svc := range holders {
			out = append(out, losesAnnouncement(KeyOf(svc), a, reason))
		}
	}
	return out
}

// holdersOf returns the Services that have each IP in ips, oldest first.
func (s Snapshot) holdersOf(ips serviceIPs) map[netip.Addr][]*v1.Service {
	byAddress := map[netip.Addr][]*v1.Service{}
	for _, svc := range s.Services {
		for _, a := range ips[KeyOf(svc)] {
			byAddress[a] = append(byAddress[a], svc)
		}
	}
	return byAddress
}

func losesAnnouncement(key ipam.Key, a netip.Addr, reason NoNodeReason) Effect {
	return Effect{Service: key, Address: a, Fate: Unannounced,
		Message: fmt.Sprintf("%s keeps %s, and nobody announces it: %s", key, a, reason.Explain())}
}
