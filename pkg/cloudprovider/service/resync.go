package service

import (
	"net/netip"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// resync applies the current configuration and Nodes, and queues all Services.
//
// It allocates for all Services in one step, which Impact and check-config repeat to predict the
// result. The queue cannot guarantee an order: a Service may be queued already, or be delayed until
// its last write finishes.
func (c *Controller) resync(now time.Time) {
	c.relisted.Store(false)
	// With two lists, a Service that becomes a LoadBalancer in between could lose its external IP.
	all := c.listAll()
	c.configure(all)
	services := c.latestOf(all)
	for _, key := range c.balancer.Resync(services, c.sent.unsettled(services), now) {
		c.reassignLimiter.forget(key)
	}
	for _, svc := range services {
		c.queue.Add(balancer.KeyOf(svc))
	}
}

// latestOf is like concerning, but includes the writes that the informer has not seen yet.
func (c *Controller) latestOf(all []*v1.Service) []*v1.Service {
	var out []*v1.Service
	for _, listed := range c.concerning(all) {
		if svc := c.latest.get(balancer.KeyOf(listed)); svc != nil {
			out = append(out, svc)
		}
	}
	return out
}

// sentWrites records the last allocation that was sent to the API server for each Service, until
// its status is up to date.
type sentWrites map[ipam.Key]sentWrite

type sentWrite struct {
	resourceVersion string // the version of the Service that the patch applies to
	addresses       []netip.Addr
}

func (s sentWrites) add(w write) {
	if w.want.condition != nil {
		s[balancer.KeyOf(w.svc)] = sentWrite{w.svc.ResourceVersion, balancer.IPsOf(w.want.ingress)}
	}
}

// unsettled returns the IPs of the writes whose result is unknown. Even a write that has timed out
// may be applied, but only to its own version of the Service, so any later version shows the result.
func (s sentWrites) unsettled(services []*v1.Service) map[ipam.Key][]netip.Addr {
	out := map[ipam.Key][]netip.Addr{}
	for _, svc := range services {
		key := balancer.KeyOf(svc)
		if w, sent := s[key]; sent && w.resourceVersion == svc.ResourceVersion {
			out[key] = w.addresses
		}
	}
	return out
}
