package balancer

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ErrNotReady is returned until there is a configuration and the existing allocations have been
// restored.
var ErrNotReady = errors.New("not ready: no configuration yet, or not all Services have been read")

// An Answer is the allocator's decision for a Service, with additional text for events.
type Answer struct {
	ipam.Decision
	// Duplicate names an IP in the Service's status that is allocated to other Services, and names
	// these Services. It is empty if there is no such IP.
	Duplicate string

	// Declined has a sentence for each IP in the status that is replaced because another host or
	// the subnet itself uses it.
	Declined []string

	// Dialects names the other products whose annotations were read.
	Dialects []config.Dialect
}

// A Balancer allocates IPs to Services. It works in memory and never calls the API server. Its
// methods return ErrNotReady until Configure and Restore have been called. It is safe for
// concurrent use.
type Balancer struct {
	labels func(namespace string) map[string]string

	mu       sync.Mutex
	alloc    *ipam.Allocator
	config   config.Config          // the active configuration
	uids     map[ipam.Key]types.UID // the UID of each Service that the allocator may track
	restored bool
}

// New returns a Balancer that calls labels to get a namespace's labels. labels must not block, and
// may return nil.
func New(labels func(namespace string) map[string]string) *Balancer {
	return &Balancer{labels: labels, alloc: ipam.New(), uids: map[ipam.Key]types.UID{}}
}

// Configure activates c, which takes effect for each Service at the next Resync or Decide. It
// overrides cluster.Excluded and cluster.Routers with the values from c.
func (b *Balancer) Configure(c config.Config, cluster ipam.Cluster) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.config = c
	cluster.Excluded, cluster.Routers = c.Nodes.Exclude, c.RouterAddresses()
	b.alloc.Configure(c.Pools, cluster)
}

// Restore loads the existing allocations from the Services' statuses and returns how many Services
// have an IP. Call it once, with all Services, after the first Configure.
func (b *Balancer) Restore(services []*v1.Service) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	var requests []ipam.Request
	for _, svc := range services {
		b.observe(svc, time.Time{}) // frees nothing yet, so it needs no time
		if r, hasAddresses := b.restoreRequest(svc); hasAddresses {
			requests = append(requests, r)
			b.uids[KeyOf(svc)] = svc.UID
		} else if wantsAddresses(svc, b.config.Services) {
			b.alloc.Expect(r)
		}
	}
	b.alloc.Restore(requests)
	b.restored = true
	return len(requests)
}

// Expect registers the IPs that a new Service requests, so that automatic allocation avoids them
// while the Service is still queued.
func (b *Balancer) Expect(svc *v1.Service) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if wantsAddresses(svc, b.config.Services) {
		b.alloc.Expect(b.request(svc))
	}
}

// Observe records which IPs another load balancer has given to svc, so that automatic allocation
// skips them. It reports whether one of them is new, and is also allocated to one of our Services.
// If svc has become ours, its IPs are skipped until Decide adopts them. Observe also frees the IPs of
// a deleted Service that had the same name.
func (b *Balancer) Observe(svc *v1.Service, now time.Time) (collides bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.deletePredecessor(svc, now)
	if b.allocatesFor(svc) {
		return false
	}
	return b.observe(svc, now)
}

// observe passes the unmanaged IPs of svc, if any, to the allocator. b.mu must be held.
func (b *Balancer) observe(svc *v1.Service, now time.Time) (collides bool) {
	var addresses []netip.Addr
	if svc.Spec.Type == v1.ServiceTypeLoadBalancer && !b.allocatesFor(svc) {
		given := Given(svc)
		addresses = slices.DeleteFunc(IngressIPs(svc), func(a netip.Addr) bool { return slices.Contains(given, a) })
	}
	return b.alloc.SetUnmanaged(KeyOf(svc), addresses, now)
}

// allocatesFor reports whether the allocator decides on the IPs of svc. b.mu must be held.
func (b *Balancer) allocatesFor(svc *v1.Service) bool {
	return wantsAddresses(svc, b.config.Services) && foreignHostname(svc) == ""
}

// restoreRequest returns the allocator request for svc, and reports whether its status has IPs to
// restore. That includes a Service that we no longer manage but that still has the Allocated
// condition, because its IP is not free until it is cleaned up. b.mu must be held.
func (b *Balancer) restoreRequest(svc *v1.Service) (r ipam.Request, hasAddresses bool) {
	if !IsManaged(svc, b.config.Services) && Allocated(svc) == nil {
		return r, false
	}
	r = b.request(svc)
	return r, len(r.Held)+len(r.Given) > 0
}

// request returns the allocator request for svc, including any IPs requested through
// spec.externalIPs. b.mu must be held.
func (b *Balancer) request(svc *v1.Service) ipam.Request {
	r := RequestOf(svc, b.labels(svc.Namespace), b.config.Services.Compatibility)
	if len(r.Addresses)+len(r.Pools) == 0 && IsManaged(svc, b.config.Services) {
		r.Addresses = b.requestedExternalIPs(svc, r)
	}
	if len(r.Addresses) > lbrequest.MaxAddresses {
		r.Addresses = nil
		r.Invalid = fmt.Sprintf("spec.externalIPs: too many addresses of pools: name at most %d of each family", config.MaxAddressCount)
	}
	return r
}

// Manages reports whether this controller manages svc under the active configuration. It returns
// ErrNotReady before Restore.
func (b *Balancer) Manages(svc *v1.Service) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.restored {
		return false, ErrNotReady
	}
	return IsManaged(svc, b.config.Services), nil
}

// Decide allocates IPs for a managed Service and records the allocation. It returns ErrNotReady
// before Restore.
func (b *Balancer) Decide(svc *v1.Service, now time.Time) (Answer, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.restored {
		return Answer{}, ErrNotReady
	}
	return b.decide(svc, now), nil
}

// Resync allocates IPs for all Services ahead of their next Decide, under the configuration of the
// last Configure. It first cancels the decisions that have not been written. sent has the IPs of the
// writes that may still be applied, which cannot be cancelled. Resync returns the Services that no
// longer need their turn to be reassigned. Restore must have been called.
func (b *Balancer) Resync(services []*v1.Service, sent map[ipam.Key][]netip.Addr, now time.Time) []ipam.Key {
	b.mu.Lock()
	defer b.mu.Unlock()
	requests := make([]ipam.Request, 0, len(services))
	committed := make(map[ipam.Key][]netip.Addr, len(services))
	for _, svc := range services {
		b.observe(svc, now)
		if !b.allocatesFor(svc) {
			continue
		}
		r := b.track(svc, now)
		requests = append(requests, r)
		// An empty status cancels nothing: someone may have cleared it, and it will be repaired.
		if !hasEmptyStatus(svc) {
			committed[r.Key] = statusIPs(svc)
		}
	}
	maps.Copy(committed, sent)
	return b.alloc.Resync(requests, committed, now)
}

func hasEmptyStatus(svc *v1.Service) bool {
	return Allocated(svc) == nil && len(svc.Status.LoadBalancer.Ingress) == 0
}

// statusIPs returns the IPs that we have allocated to svc according to its status or, without any,
// its ingress IPs.
func statusIPs(svc *v1.Service) []netip.Addr {
	if given := Given(svc); len(given) > 0 {
		return given
	}
	return IngressIPs(svc)
}

// track records the UID of svc, and returns its request for a decision. b.mu must be held.
func (b *Balancer) track(svc *v1.Service, now time.Time) ipam.Request {
	b.deletePredecessor(svc, now)
	b.uids[KeyOf(svc)] = svc.UID
	r := b.request(svc)
	r.InUse = inUse(svc, b.config)
	return r
}

// deletePredecessor frees the IPs of an earlier Service with the name of svc, whose deletion the
// controller has not seen. b.mu must be held.
func (b *Balancer) deletePredecessor(svc *v1.Service, now time.Time) {
	key := KeyOf(svc)
	if uid, known := b.uids[key]; known && uid != svc.UID {
		b.alloc.Delete(key, now)
		delete(b.uids, key)
	}
}

// decide allocates IPs for svc and records the allocation. b.mu must be held.
func (b *Balancer) decide(svc *v1.Service, now time.Time) Answer {
	r := b.track(svc, now)
	if host := foreignHostname(svc); host != "" {
		b.alloc.Release(r.Key, now)
		return b.answer(foreignHostnameDecision(r.Key, host))
	}
	duplicate := b.duplicate(r)
	answer := b.answer(b.alloc.Decide(r, now))
	b.observe(svc, now) // not earlier, or a waiting Service could take the IPs that svc brings along
	answer.Declined = describeDeclined(svc, answer.Addresses)
	if duplicate.remainsAfter(answer.Decision) && answer.Parted == "" {
		answer.Duplicate = duplicate.String()
	}
	return answer
}

// answer returns the Answer for d. b.mu must be held.
func (b *Balancer) answer(d ipam.Decision) Answer {
	return Answer{Decision: d, Dialects: b.config.Services.Compatibility}
}

// Foreign returns the decision for a Service whose status another controller has written, and
// that we leave alone. It returns false for any other Service. Unlike Decide, it allocates nothing.
func (b *Balancer) Foreign(svc *v1.Service) (Answer, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if host := foreignHostname(svc); host != "" {
		return b.answer(foreignHostnameDecision(KeyOf(svc), host)), true
	}
	d, foreign := b.alloc.Foreign(b.request(svc))
	return b.answer(d), foreign
}

func foreignHostnameDecision(key ipam.Key, host string) ipam.Decision {
	message := condition.Allocated(nil, fmt.Sprintf("the status names host %s, which another controller wrote", host), ipam.TakeOver(key))
	return ipam.Decision{Foreign: true, Reason: ipam.ForeignAddress, Message: message}
}

// foreignHostname returns the hostname that another load balancer wrote to the ingress of svc, or
// "". We never write hostnames. It also returns "" if our Allocated condition is True, because we
// then overwrite the hostname.
func foreignHostname(svc *v1.Service) string {
	if c := Allocated(svc); c != nil && c.Status == metav1.ConditionTrue {
		return ""
	}
	for _, entry := range svc.Status.LoadBalancer.Ingress {
		if entry.Hostname != "" {
			return entry.Hostname
		}
	}
	return ""
}

// A duplicate is an IP that is in one Service's status but allocated to other Services.
type duplicate struct {
	address netip.Addr
	holders []ipam.Key
}

// duplicate returns the first IP in r's status that is allocated only to other Services, or the
// zero value. Call it with b.mu held and before the decision, which may change the allocation.
func (b *Balancer) duplicate(r ipam.Request) duplicate {
	mine := b.alloc.Assigned(r.Key)
	for _, a := range r.Held {
		if holders := b.alloc.Holders(a); len(holders) > 0 && !slices.Contains(mine, a) {
			return duplicate{address: a, holders: holders}
		}
	}
	return duplicate{}
}

// remainsAfter reports whether the IP still belongs only to other Services after the decision. The
// decision may have let the Service share it.
func (d duplicate) remainsAfter(decided ipam.Decision) bool {
	return d.address.IsValid() && !slices.Contains(decided.Addresses, d.address)
}

func (d duplicate) String() string {
	return fmt.Sprintf("%s is allocated to %s", d.address, joinKeys(d.holders))
}

// Forget frees all IPs of a deleted Service, whichever controller allocated them. The IPs that we
// allocated are briefly held for it; see EndHolds.
func (b *Balancer) Forget(key ipam.Key, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.alloc.Delete(key, now)
	delete(b.uids, key)
	b.alloc.SetUnmanaged(key, nil, now)
}

// EndHolds lets the next Wake give out the IPs of Services that were deleted and have not returned.
// It returns the time until it is due again, or 0 if no timer is needed.
func (b *Balancer) EndHolds(now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.alloc.EndHolds(now)
}

// Release frees the IPs that we have allocated to a Service, at once.
func (b *Balancer) Release(key ipam.Key, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.alloc.Release(key, now)
	delete(b.uids, key)
}

// Revert undoes a decision that could not be written. Until its next Decide, svc has only the IPs
// in its status.
func (b *Balancer) Revert(svc *v1.Service, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.alloc.Release(KeyOf(svc), now)
	if r, hasAddresses := b.restoreRequest(svc); hasAddresses {
		b.alloc.Restore([]ipam.Request{r})
	}
}

// Assigned returns the IPs allocated to a Service, or nil.
func (b *Balancer) Assigned(key ipam.Key) []netip.Addr {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.alloc.Assigned(key)
}

// EarlierHolders returns the Services in other namespaces that had the shared IP a before the
// Service named by key got it.
func (b *Balancer) EarlierHolders(key ipam.Key, a netip.Addr) []ipam.Key {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.alloc.EarlierHolders(key, a)
}

// IsAllocated reports whether we have allocated a to any Service. An IP that another controller
// wrote, and that we have not adopted, does not count. It returns ErrNotReady before Restore.
func (b *Balancer) IsAllocated(a netip.Addr) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.restored {
		return false, ErrNotReady
	}
	return len(b.alloc.Holders(a)) > 0, nil
}

// Wake retries the Services that are waiting for IPs, and returns the Services whose decision may
// have changed since the last call, oldest first. Their new IPs stay reserved for them.
func (b *Balancer) Wake() []ipam.Key {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.alloc.Wake()
}

// State contains a Balancer's figures for metrics.
type State struct {
	Usage   []ipam.Usage
	Waiting map[ipam.Reason]int

	WaitingForRoom       map[string]int // see ipam.Allocator.WaitingForRoom
	SingleStackFallbacks int            // see ipam.Allocator.SingleStackFallbacks
}

// State returns the usage of each pool and the numbers of Services waiting for an IP.
func (b *Balancer) State(now time.Time) State {
	b.mu.Lock()
	defer b.mu.Unlock()
	return State{
		Usage: b.alloc.Usage(now), Waiting: b.alloc.Waiting(),
		WaitingForRoom: b.alloc.WaitingForRoom(), SingleStackFallbacks: b.alloc.SingleStackFallbacks(),
	}
}

// Known reports whether the allocator tracks svc with the same UID, as opposed to an earlier
// Service of that name or none. It returns ErrNotReady before Restore.
func (b *Balancer) Known(svc *v1.Service) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.restored {
		return false, ErrNotReady
	}
	uid, ok := b.uids[KeyOf(svc)]
	return ok && uid == svc.UID, nil
}

// LeftToOthers reports whether addresses is non-empty and all its IPs are announced by other
// software, because their pools set announcedByOthers.
func (b *Balancer) LeftToOthers(addresses []netip.Addr) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(addresses) > 0 && !slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !b.config.OthersAnnounce(a) })
}
