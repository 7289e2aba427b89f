package service

import (
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// correctionPeriod is how long an IP's owner has to correct the Announced condition. One node
// writes the condition for all IPs of a Service, and assumes that the other owners announce theirs.
// An owner that withholds its IP because of a conflict reports that within about 10 s.
const correctionPeriod = 30 * time.Second

// assumption records since when the Announced condition has listed some marked IPs as announced,
// while their owners may still correct it.
type assumption struct {
	addresses []netip.Addr
	since     time.Time
}

// unannounced returns the IPs of svc that its Allocated condition should mark as not announced yet.
// An IP loses the mark once the Announced condition lists it as announced. If the IPs have
// different owners, that is delayed by correctionPeriod, and svc is requeued.
func (c *Controller) unannounced(svc *v1.Service, now time.Time) []netip.Addr {
	key := balancer.KeyOf(svc)
	assumed := c.assumptions[key]
	delete(c.assumptions, key)

	marked, announced := c.balancer.Unannounced(svc), balancer.Announced(svc)
	if len(marked) == 0 || announced == nil {
		return marked
	}
	var taken, others []netip.Addr
	reported := condition.TakenIn(announced.Message)
	for _, a := range marked {
		if slices.Contains(reported, a) {
			taken = append(taken, a)
		} else {
			others = append(others, a)
		}
	}
	if len(taken) == 0 || haveOneOwner(balancer.IngressIPs(svc), announced.Message) {
		return others
	}

	if !slices.Equal(assumed.addresses, taken) {
		assumed = assumption{taken, now}
	}
	c.assumptions[key] = assumed
	if left := correctionPeriod - now.Sub(assumed.since); left > 0 {
		c.queue.AddAfter(key, left)
		return marked
	}
	return others
}

// haveOneOwner reports whether an Announced message names the same announcing node for all
// addresses. If so, that node wrote the message, and assumed nothing about other nodes.
func haveOneOwner(addresses []netip.Addr, message string) bool {
	reports := condition.OwnersIn(message)
	return !slices.ContainsFunc(addresses, func(a netip.Addr) bool {
		return reports[a].Owner != reports[addresses[0]].Owner
	})
}
