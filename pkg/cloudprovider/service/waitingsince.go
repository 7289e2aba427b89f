package service

import (
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// waitingSince records when each Service started waiting for an IP, for the latency metric.
type waitingSince struct {
	mu    sync.Mutex
	since map[ipam.Key]time.Time
}

func newWaitingSince() *waitingSince {
	return &waitingSince{since: map[ipam.Key]time.Time{}}
}

// createdAt estimates when a newly seen Service was created. Its timestamp has only whole seconds
// and clocks differ, so the estimate is the end of that second, or now if that is earlier.
func createdAt(svc *v1.Service, now time.Time) time.Time {
	if end := svc.CreationTimestamp.Add(time.Second); end.Before(now) {
		return end
	}
	return now
}

// start records since as the time when svc started waiting for an IP. It does nothing if svc is not
// a LoadBalancer, has an ingress, or is already recorded.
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

// take removes and returns the time when a Service started waiting for an IP.
func (s *waitingSince) take(key ipam.Key) (since time.Time, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, ok = s.since[key]
	delete(s.since, key)
	return since, ok
}
