// Package placement chooses the home of each layer 2 IP: the assigned node, on which the IP stays
// while it can.
//
// The inputs are Services, Nodes, the configuration and the owners that announcers report.
// [Table.Place] returns the homes to store in a Service's status. The package does no I/O. The
// controller stores its choices, and the announcer and the plugin predict them (predict.go). Read
// choose.go first.
//
// Spreading IPs evenly without moving any requires state, which a hash does not have. So a new IP
// is assigned to the least loaded node, as is an IP whose home is drained. That is the only move
// that this package starts. Otherwise the home follows the IP: when the announcers elect a node
// other than the home, that node becomes the home. Choosing again would move the IP twice.
package placement

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Service contains the fields of a Service that placement depends on.
type Service struct {
	Key       string // namespace/name
	Created   time.Time
	Labels    map[string]string
	Addresses []netip.Addr // the IPs that the allocator has just decided on

	// The ingress IPs, homes and owners in the Service's current status.
	Ingress []netip.Addr
	Stored  config.Homes
	Reports map[netip.Addr]condition.OwnerReport
}

// A Table tracks the homes of all IPs. It is not safe for concurrent use.
type Table struct {
	config    config.Config
	nodes     []Node                  // sorted by name
	scopes    map[string]*scope       // cached by the set of matching advertisements
	holders   map[netip.Addr]holders  // no entry is empty
	addresses map[string][]netip.Addr // by Service key
	load      map[string]int          // the number of homes on each node
}

// holder is one Service that uses an IP, with the home and owner that its status records for the
// IP.
type holder struct {
	service string
	created time.Time
	home    string
	report  condition.OwnerReport
}

// holders lists the Services that share one IP, oldest first.
type holders []holder

// deciding returns the oldest Service that has a home (assigned node) for the shared IP. The
// announcers use that Service's home. It returns the zero value if no Service has a home.
func (h holders) deciding() holder {
	for _, c := range h {
		if c.home != "" {
			return c
		}
	}
	return holder{}
}

func (h holders) home() string { return h.deciding().home }

// report returns the announcing node as recorded by the oldest Service that records one. A Service
// without endpoints records none.
func (h holders) report() condition.OwnerReport {
	for _, c := range h {
		if c.report.Owner != "" {
			return c.report
		}
	}
	return condition.OwnerReport{}
}

func (h holders) of(service string) holder {
	if i := slices.IndexFunc(h, func(c holder) bool { return c.service == service }); i >= 0 {
		return h[i]
	}
	return holder{}
}

func (h holders) without(service string) holders {
	return slices.DeleteFunc(slices.Clone(h), func(c holder) bool { return c.service == service })
}

func (h holders) with(c holder) holders {
	others := h.without(c.service)
	i, _ := slices.BinarySearchFunc(others, c, func(a, b holder) int {
		return cmp.Or(a.created.Compare(b.created), cmp.Compare(a.service, b.service))
	})
	return slices.Insert(others, i, c)
}

// New returns an empty Table. It assigns no homes until Configure is called.
func New() *Table {
	return &Table{holders: map[netip.Addr]holders{}, addresses: map[string][]netip.Addr{}, load: map[string]int{}}
}

// Configure sets the configuration and the nodes for later calls to Place.
func (t *Table) Configure(c config.Config, nodes []Node) {
	t.config, t.scopes = c, map[string]*scope{}
	t.nodes = slices.SortedFunc(slices.Values(nodes), func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
}

// Restore loads the IPs and homes from a Service's status into the table, without choosing any.
// Call it for every Service before the first Place.
func (t *Table) Restore(s Service) {
	t.addresses[s.Key] = s.Ingress
	for _, a := range s.Ingress {
		t.set(a, t.holders[a].with(holder{s.Key, s.Created, s.Stored.Of(a), s.Reports[a]}))
	}
}

// Release removes the Service with the given key from the table.
func (t *Table) Release(key string) {
	t.retainOnly(key, nil)
	delete(t.addresses, key)
}

// Place chooses and records a home (assigned node) for each IP of s, for the caller to store in the
// status. outdated lists the keys of other Services that share one of the IPs, now have a stale
// home, and must be placed again.
func (t *Table) Place(s Service) (homes config.Homes, outdated []string) {
	t.retainOnly(s.Key, s.Addresses)
	for _, a := range s.Addresses {
		before := t.holders[a].of(s.Key)
		mine := holder{s.Key, s.Created, cmp.Or(s.Stored.Of(a), before.home), s.Reports[a]}
		t.set(a, t.holders[a].with(mine)) // a stored home overrides an earlier choice that was never written
		mine.home = t.choose(s, a)
		t.set(a, t.holders[a].with(mine))
		if mine.home == "" {
			continue
		}
		homes = append(homes, config.Home{Address: a, Node: mine.home})
		for _, other := range t.holders[a] {
			if mine.home != before.home && other.home != mine.home {
				outdated = append(outdated, other.service)
			}
		}
	}
	return homes, outdated
}

// retainOnly makes addresses the only IPs recorded for the Service with the given key.
func (t *Table) retainOnly(key string, addresses []netip.Addr) {
	for _, a := range t.addresses[key] {
		if !slices.Contains(addresses, a) {
			t.set(a, t.holders[a].without(key))
		}
	}
	t.addresses[key] = addresses
}

// set replaces the Services recorded for address, and updates the per-node count of homes.
func (t *Table) set(address netip.Addr, all holders) {
	if home := t.holders[address].home(); home != "" {
		t.load[home]--
		if t.load[home] == 0 {
			delete(t.load, home)
		}
	}
	if home := all.home(); home != "" {
		t.load[home]++
	}
	t.holders[address] = all
	if len(all) == 0 {
		delete(t.holders, address)
	}
}
