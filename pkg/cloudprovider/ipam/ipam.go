// Package ipam allocates addresses to Services. Given the pools, the existing allocations and a
// request, it returns addresses or a typed reason for refusing them. It does no I/O. The Services'
// statuses are the record of allocations, and an Allocator is rebuilt from them at every start.
//
// # What is allocated
//
// A Service gets the first of these that exists: the addresses that it requests, an address
// reserved for it, an address that it can share through its sharing key, the address that a
// just-deleted Service of the same name had, or the next free address in the pools that select it.
// Pools are tried by priority, then in configuration order. Both families come from one pool if
// possible (dualstack.go), and a Service of a private pool stays out of the open public pools
// (private.go). An address that a waiting Service requests and could get is chosen only if no other
// is free. An address of another load balancer's Service is never chosen (unmanaged.go), and neither
// is one of the cluster's own addresses (own.go).
//
// Within its pool, a new Service prefers an address that it had in the last day (reinstalled.go).
//
// Requesting a pool or an address overrides autoAssign and selection by label, but by default not
// selection by namespace. A sharing key overrides only autoAssign, and normally only within a
// namespace (admission.go). A reservation needs no other permission and no quota. A quota counts
// addresses, including reserved addresses, and counts a shared address once.
//
// Three rules make a Service wait for the address that the search has found: its source ranges would
// be ignored there (ranges.go), it has an unknown annotation (admission.go), or a deleted Service just
// had the address (hold.go). A rule that delays a Service runs after the search, so that the Service
// waits for the address that it would get, and never gets another. The rules for two families and for
// private pools also revise a finished search, so that an upgrade adds no family to a Service.
//
// A Service that requests several addresses of a family gets as many as are available, each by
// these rules.
//
// # What is kept
//
// A Service keeps its addresses when the rules change, and its message names the rule that it now
// violates. It moves only if its pool sets onMismatch: reassign and another address is available.
// Priority, autoAssign, draining and quotas apply only to new allocations. An address that is no
// longer in any pool follows the onMismatch setting of its last pool, if a pool of that name still
// exists.
//
// A request that cannot be met moves nothing, and neither does a request for a second family. A
// Service that requires both families gets both or none, but keeps an address that it already has
// until the other family is available.
//
// When a changed request takes one family out of a pool, the other family follows if it can do so at
// once, and prefers an address that it has left there in the last day (follow.go). It follows only
// in the decision that meets the request, so that an upgrade moves no address.
//
// A Service loses an address without replacement only if it drops the family, requests fewer
// addresses or no longer matches the Services that it shares with, or if another Service turns out
// to have had the address for longer. Services that share an address get 30 s to match again,
// unless their ports clash. A Service that requests its address wins against a Service in another
// namespace that requests nothing and joined later (joined.go).
//
// A Service moves off an address that a node reports as its next hop, regardless of onMismatch. It
// stays if the address is requested or reserved, or has been served for a minute without a conflict
// with another host.
//
// When a pool with host parts (address suffixes) gets a new subnet, each Service immediately gets
// the same host part in the new subnet, regardless of onMismatch. If that address is not available,
// it gets another.
//
// # How it works
//
// Read decide.go first. A Service has one slot for each address that it wants (slot.go). A decision
// places the Service's current addresses in its slots, and then fills one open slot per family in
// each round. So the rules for pools, quotas and sharing need not handle address counts. search.go has
// the order of these rules.
//
// All waiting Services are retried after each batch of changes (wait.go). That is cheap, and a new
// rule need not work out which Services it affects. After a change of the configuration, all
// Services are decided together (resync.go).
//
// A slow test compares the allocator with the previous release's, and accepts only the differences that
// changedRules names, in balancer/previous_release_test.go.
package ipam

import (
	"container/list"
	"net/netip"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Key names a Service: namespace/name.
type Key string

// Family is an address family.
type Family string

// The families, as in Service.spec.ipFamilies.
const (
	IPv4 Family = "IPv4"
	IPv6 Family = "IPv6"
)

// FamilyPolicy specifies whether a Service wants one address family or both.
type FamilyPolicy string

// The policies, as in Service.spec.ipFamilyPolicy.
const (
	SingleStack      FamilyPolicy = "SingleStack"
	PreferDualStack  FamilyPolicy = "PreferDualStack"
	RequireDualStack FamilyPolicy = "RequireDualStack"
)

// Port is a Service port. Services that share an address must not have a Port in common.
type Port struct {
	Protocol string // TCP, UDP, SCTP
	Number   uint16
}

// Request contains a Service's requirements and the relevant parts of its current status.
type Request struct {
	Key             Key
	Namespace, Name string
	Created         time.Time
	Labels          map[string]string
	NamespaceLabels map[string]string

	Families []Family // spec.ipFamilies, in its order
	Policy   FamilyPolicy

	Addresses  []netip.Addr // requested by annotation or spec.loadBalancerIP
	Pools      []string     // requested by annotation
	Invalid    string       // errors from parsing the request; empty if it is valid
	SharingKey string
	Ports      []Port
	Local      bool   // externalTrafficPolicy: Local
	Selector   string // canonical text of the selector; compared for Local only

	// UnknownAnnotation names an annotation that may be a misspelt request, with a hint for the user.
	// It is empty if there is none.
	UnknownAnnotation string

	// SharingKeyInvalid is set if Invalid includes an error in the sharing key. The Service then
	// keeps sharing its address with the other Services, whatever their key is.
	SharingKeyInvalid bool

	// IgnoredRanges lists the addresses that the Service does not get unless it has one of them in
	// that family, or needs a replacement.
	IgnoredRanges IgnoredRanges

	// Count is the number of addresses wanted per family, including Addresses, up to
	// config.MaxAddressCount. Zero means just Addresses or, without any, as many as the Service has
	// and at least one. PerPool instead requests one address from each of Pools.
	Count   int
	PerPool bool

	// Held lists the IPs in status.loadBalancer.ingress, in order, and must not be older than the
	// caller's last write. Given lists the IPs that the Allocated condition confirms, if it is True
	// or has the reason NodeAddress. HeldSince is that condition's transition time. An IP that is
	// in Held but not in Given was written by someone else.
	Held      []netip.Addr
	Given     []condition.Confirmation
	HeldSince time.Time

	// PartsAt is the end of the sharing grace period (Decision.PartsAt) as stored in the condition.
	PartsAt time.Time

	// NextHops lists the IPs in Held that announcers report as next hops of their nodes.
	NextHops []netip.Addr

	// Declined is an IP in Held that another host uses, and that the user wants replaced.
	Declined netip.Addr

	// InUse lists the IPs in Held that another host uses, and through which no client can have
	// reached the Service. The allocator replaces each from its own pool automatically, a limited
	// number of times. If an IP is also in Boundaries, no host uses it, but it is the network or
	// broadcast address of its subnet.
	InUse, Boundaries []netip.Addr

	// Evidence is the announcers' report on how the IPs in Held are served. KeptNextHops lists the
	// IPs that the Allocated condition marks as kept although nodes route via them.
	Evidence     config.Evidence
	KeptNextHops []netip.Addr

	// Overruled is set if announcers report that the node announcing a shared address cannot serve
	// this Service. After a restart, that identifies the Service that was edited.
	Overruled bool
}

// Reason is the reason of the condition ccm-baremetal.io/Allocated. Changing
// a value is an API change.
type Reason string

// Reasons with status True: the addresses of the Decision are valid.
const (
	Allocated           Reason = "Allocated"
	AddressOutsidePools Reason = "AddressOutsidePools" // kept, though its pool is gone
	PartialFamilies     Reason = "PartialFamilies"     // the Service has one of two families, and the other is unavailable
)

// Reasons with status False.
const (
	NoPool              Reason = "NoPool"
	PoolExhausted       Reason = "PoolExhausted"
	AddressNotInPool    Reason = "AddressNotInPool"
	AddressInUse        Reason = "AddressInUse"
	NamespaceNotAllowed Reason = "NamespaceNotAllowed"
	SharingRefused      Reason = "SharingRefused"
	FamilyUnavailable   Reason = "FamilyUnavailable"
	InvalidRequest      Reason = "InvalidRequest"
	QuotaExceeded       Reason = "QuotaExceeded"
	ForeignAddress      Reason = "ForeignAddress"      // written by another controller and in no pool, so left alone
	NodeAddress         Reason = "NodeAddress"         // the address belongs to a Node
	SubnetUnknown       Reason = "SubnetUnknown"       // a pool with host parts waits for its subnet
	SourceRangesIgnored Reason = "SourceRangesIgnored" // clients outside the source ranges could connect to the address
)

// OK reports whether r goes with an Allocated condition of status True.
func (r Reason) OK() bool {
	return r == Allocated || r == AddressOutsidePools || r == PartialFamilies
}

// Decision is the allocator's result for a Request.
type Decision struct {
	// Addresses lists the IPs for the status, in the order of Request.Families. It is also set for
	// ForeignAddress and NodeAddress, which are not OK but leave the ingress unchanged.
	Addresses []netip.Addr
	Reason    Reason

	Foreign    bool // another controller wrote Addresses
	Reassigned bool // onMismatch: reassign replaced working addresses, so the write may be delayed

	// Unmet is set if Reason is OK but the Service is still waiting: an address is missing, a
	// changed request cannot be met, or no replacement is available. The Service keeps its
	// addresses meanwhile, so an impossible request never costs a working address.
	Unmet Reason

	// PartsAt is the end of the grace period for a Service that no longer matches the other
	// Services on its shared address, and zero otherwise. The caller must call Decide again at that
	// time. Parted explains why the Service has just left a shared address, until its status
	// reflects that.
	PartsAt time.Time
	Parted  string

	// HoldEnds is set if the Service waits for an address that a deleted Service just had. After
	// EndHolds at that time, Wake returns the Service if its decision has changed.
	HoldEnds time.Time

	// Renumbered names the addresses that are replaced because their pool has a new subnet, and
	// their replacements. It is empty once the status lists the replacements.
	Renumbered string

	// Message is the message for the Allocated condition. The same state always yields the same
	// message. It confirms exactly Addresses, unless Foreign is set.
	Message string
}

// Cluster lists the addresses that must not be allocated, even if they are in a pool.
type Cluster struct {
	NodeAddresses map[netip.Addr]string // address -> Node name; never allocated
	Reserved      []netip.Addr          // the API server's endpoints; never allocated
	Excluded      []netipx.IPRange      // from nodes.excludeAddresses, disjoint; no new allocations
	Routers       map[netip.Addr]string // see config.Config.RouterAddresses; no new allocations

	Own map[netip.Addr]Own // can be requested, but are normally not chosen automatically
}

// An Allocator tracks which addresses are allocated to which Services. It is not safe for
// concurrent use.
type Allocator struct {
	layout
	exclusions exclusions
	unmanaged  unmanaged

	earlierOwn map[netip.Addr]Own // Cluster.Own before the last Configure

	services      map[Key]*service
	allocations   map[netip.Addr]*allocation
	origins       map[netip.Addr]string                        // the last pool of each address that is now in none
	sharingGroups map[string]map[sharingGroup]*sharedAddresses // by sharing key
	joinNumbers   map[holding]int                              // see joined.go; zeros are not stored

	now           time.Time // the time most recently passed in
	cooling       map[netip.Addr]time.Time
	released      map[Key]releasedService
	cooldownQueue []cooldownEntry // oldest first; an entry is stale if cooling or released has another time
	holds         holds
	memory        addressMemory

	declined map[netip.Addr]bool // these addresses are allocated last

	planned map[*service][]netip.Addr // during a Resync: the new addresses of the cancelled decisions

	requesters requesters
	waiting    map[*service]Waiter
	woken      map[*service]struct{} // Services whose decision has changed since the last Wake

	// These flags describe changes since the waiting Services were last retried.
	changed  bool // pools or allocations have changed, so the next Wake retries
	moreRoom bool // an address may have become available, so the next Decide retries first
}

// New returns an Allocator without pools or allocations.
func New() *Allocator {
	return &Allocator{
		unmanaged:     unmanaged{addresses: map[Key][]netip.Addr{}, services: map[netip.Addr]int{}},
		services:      map[Key]*service{},
		allocations:   map[netip.Addr]*allocation{},
		origins:       map[netip.Addr]string{},
		sharingGroups: map[string]map[sharingGroup]*sharedAddresses{},
		joinNumbers:   map[holding]int{},
		cooling:       map[netip.Addr]time.Time{},
		released:      map[Key]releasedService{},
		holds:         holds{byAddress: map[netip.Addr]*hold{}, awaited: map[sharingGroup]awaitedHold{}},
		memory:        addressMemory{byKey: map[Key]*list.Element{}, order: list.New()},
		declined:      map[netip.Addr]bool{},
		requesters:    newRequesters(),
		waiting:       map[*service]Waiter{},
		woken:         map[*service]struct{}{},
	}
}

// Configure replaces the pools and the excluded addresses. Existing allocations stay, except that
// pools with a new subnet are renumbered. Each Service sees the effect at its next Decide.
func (a *Allocator) Configure(pools []config.Pool, cluster Cluster) {
	excluded := exclusionsOf(cluster)
	excluded.nextHops = a.exclusions.nextHops
	a.earlierOwn = a.exclusions.own
	a.configure(pools, excluded)
}

func (a *Allocator) configure(pools []config.Pool, excluded exclusions) {
	a.layout, a.exclusions = newLayout(pools, excluded), excluded
	for addr, h := range a.allocations {
		a.bindToPool(addr, h)
	}
	for addr := range a.unmanaged.services {
		a.withhold(addr)
	}
	for addr := range a.cooling {
		a.markCooling(addr)
	}
	clear(a.holds.awaited) // the searches may now end elsewhere
	a.followSubnets()
	a.changed, a.moreRoom = true, true
}
