package service

import (
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// waitingSince remembers since when Services without an address have wanted one.
type waitingSince struct {
	mu    sync.Mutex
	since map[ipam.Key]time.Time
}

func newWaitingSince() *waitingSince {
	return &waitingSince{since: map[ipam.Key]time.Time{}}
}

// createdAt returns when a Service that is seen for the first time was created. Its
// time stamp has whole seconds only, and clocks differ: a Service that was
// created within this second counts as created when it is seen.
func createdAt(svc *v1.Service, now time.Time) time.Time {
	if end := svc.CreationTimestamp.Add(time.Second); end.Before(now) {
		return end
	}
	return now
}

// start records that a Service wants an address, unless it has one or has
// wanted one before.
func (s *waitingSince) start(svc *v1.Service, since time.Time) {
	if svc.Spec.Type != v1.ServiceTypeLoadBalancer || len(svc.Status.LoadBalancer.Ingress) > 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.since[balancer.KeyOf(svc)]; !known {
		s.since[balancer.KeyOf(svc)] = since
	}
}

// take returns since when a Service has wanted an address, once.
func (s *waitingSince) take(key ipam.Key) (since time.Time, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, ok = s.since[key]
	delete(s.since, key)
	return since, ok
}
