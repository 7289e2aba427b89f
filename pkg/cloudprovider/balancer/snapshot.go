package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A Snapshot contains a cluster's objects at one moment. It is enough to reconstruct the
// allocations of a running controller.
type Snapshot struct {
	Services   []*v1.Service // oldest first
	Nodes      []*v1.Node
	Namespaces map[string]map[string]string // labels by name
	Cluster    ipam.Cluster
}

// NewSnapshot builds a Snapshot from listed objects. slice is the API server's EndpointSlice, or
// nil. The Snapshot lacks the IPs in the API server's certificate.
func NewSnapshot(services []v1.Service, nodes []v1.Node, namespaces []v1.Namespace, slice *discovery.EndpointSlice) Snapshot {
	s := Snapshot{Namespaces: map[string]map[string]string{}}
	for i := range services {
		s.Services = append(s.Services, &services[i])
	}
	slices.SortFunc(s.Services, ByAge)
	for i := range nodes {
		s.Nodes = append(s.Nodes, &nodes[i])
	}
	for _, n := range namespaces {
		s.Namespaces[n.Name] = n.Labels
	}
	s.Cluster = ClusterOf(s.Nodes, slice, nil)
	s.Cluster.Own = OwnIPs(s.Services, nil)
	return s
}

// balancer returns a new Balancer, configured with c and loaded with the snapshot's allocations.
func (s Snapshot) balancer(c config.Config) *Balancer {
	b := New(s.labels)
	b.Configure(c, s.Cluster)
	b.Restore(s.Services)
	return b
}

func (s Snapshot) labels(namespace string) map[string]string { return s.Namespaces[namespace] }

// wantsAddresses reports whether svc is managed by this controller and is not being deleted.
func wantsAddresses(svc *v1.Service, rules config.Services) bool {
	return svc.DeletionTimestamp == nil && IsManaged(svc, rules)
}

// Allocations lists pool usage, allocated IPs and the Services waiting for IPs.
type Allocations struct {
	Pools   []PoolUse // in configuration order, IPv4 first
	Holders []Holder  // sorted by address, then by Service
	Waiting []Waiter  // oldest first
}

// PoolUse is the usage of one IP family of a pool.
type PoolUse struct {
	ipam.Usage
	State   config.PoolState
	Free    uint64 // IPs that could be allocated now
	Waiting int    // Services waiting for a free IP of this family in the pool
}

// Holder is one IP together with a Service that it is allocated to.
type Holder struct {
	Address netip.Addr
	Pool    string // empty if the IP is in no pool
	Service ipam.Key
	Since   time.Time
	Reason  ipam.Reason
}

// Waiter is a managed Service whose request is not fully met.
type Waiter struct {
	Service ipam.Key
	Created time.Time
	Reason  ipam.Reason
	Message string
	Pools   []string // the pools that would serve it if they had room, sorted
}

// Pending is the reason of a Waiter that the controller has not processed yet. Changing it is an
// API change.
const Pending ipam.Reason = "Pending"

// Allocations returns pool usage, allocated IPs and waiting Services under c. The reason for a wait
// comes from the Service's Allocated condition, or is predicted if the condition is missing.
func (s Snapshot) Allocations(c config.Config, now time.Time) Allocations {
	b := s.balancer(c)
	out := Allocations{Holders: s.holders(b.alloc.Holdings())}
	usage := b.alloc.Usage(now)
	answers := map[ipam.Key]Answer{}
	for _, svc := range s.Services {
		if wantsAddresses(svc, c.Services) {
			answers[KeyOf(svc)], _ = b.Decide(svc, now) // fails only before Restore
		}
	}
	b.Wake()
	pools := map[ipam.Key][]string{}
	waiting := map[string][]ipam.Waiter{} // by pool
	for _, w := range b.alloc.Waiters() {
		pools[w.Key] = w.Pools
		for _, p := range w.Pools {
			waiting[p] = append(waiting[p], w)
		}
	}
	for _, svc := range s.Services {
		if answer, ok := answers[KeyOf(svc)]; ok {
			if w, waits := waiter(svc, answer); waits {
				w.Pools = pools[w.Service]
				out.Waiting = append(out.Waiting, w)
			}
		}
	}
	for _, u := range usage {
		use := PoolUse{Usage: u}
		for _, w := range waiting[u.Pool] {
			if w.WaitsFor(u.Pool, u.Family) {
				use.Waiting++
			}
		}
		use.Free = u.Size - min(u.Size, uint64(u.Held))
		use.State = c.Pools[slices.IndexFunc(c.Pools, func(p config.Pool) bool { return p.Name == u.Pool })].State
		out.Pools = append(out.Pools, use)
	}
	return out
}

// holders expands holdings to one entry per IP and Service, and adds the time and reason from each
// Service's Allocated condition.
func (s Snapshot) holders(holdings []ipam.Holding) []Holder {
	byKey := make(map[ipam.Key]*v1.Service, len(s.Services))
	for _, svc := range s.Services {
		byKey[KeyOf(svc)] = svc
	}
	var out []Holder
	for _, h := range holdings {
		for _, key := range h.Services {
			holder := Holder{Address: h.Address, Pool: h.Pool, Service: key}
			if c := Allocated(byKey[key]); c != nil {
				holder.Since, holder.Reason = c.LastTransitionTime.Time, ipam.Reason(c.Reason)
			}
			out = append(out, holder)
		}
	}
	return out
}

// waiter reports whether svc is still waiting for some or all of its IPs, and returns the reason.
// answer is the allocator's predicted decision.
func waiter(svc *v1.Service, answer Answer) (Waiter, bool) {
	w := Waiter{Service: KeyOf(svc), Created: svc.CreationTimestamp.Time}
	switch c := Allocated(svc); {
	case c == nil:
		w.Reason = Pending
		w.Message = fmt.Sprintf("ccm-baremetal has not processed it yet; expected result: %s: %s", answer.Reason, answer.Message)
	case c.Status != metav1.ConditionTrue:
		w.Reason, w.Message = ipam.Reason(c.Reason), c.Message
	case answer.Reason == ipam.PartialFamilies:
		w.Reason, w.Message = answer.Reason, answer.Message
	case answer.Unmet != "":
		w.Reason, w.Message = answer.Unmet, answer.Message
	default:
		return w, false
	}
	return w, true
}

// ByAge orders Services by creation time, oldest first, and then by key.
func ByAge(a, b *v1.Service) int {
	if order := a.CreationTimestamp.Time.Compare(b.CreationTimestamp.Time); order != 0 {
		return order
	}
	return slices.Compare([]byte(KeyOf(a)), []byte(KeyOf(b)))
}
