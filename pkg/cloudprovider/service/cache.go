package service

import (
	"strings"
	"sync"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// mutationCache overlays the informer's Services with newer versions from API responses. That keeps
// a reconcile pass from repeating a write that the informer has not seen yet.
type mutationCache struct {
	lister corelisters.ServiceLister

	mu    sync.Mutex
	newer map[ipam.Key]*v1.Service
}

func newMutationCache(lister corelisters.ServiceLister) *mutationCache {
	return &mutationCache{lister: lister, newer: map[ipam.Key]*v1.Service{}}
}

// get returns the newest known version of a Service, which must not be modified. It returns nil if
// the informer does not have the Service; only the informer decides that a Service is gone.
func (c *mutationCache) get(key ipam.Key) *v1.Service {
	namespace, name, _ := strings.Cut(string(key), "/")
	// The lister reads from memory, so its only error is NotFound.
	listed, err := c.lister.Services(namespace).Get(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	newer, ok := c.newer[key]
	if !ok {
		return listed
	}
	if err != nil || newer.UID != listed.UID || !older(listed, newer) {
		delete(c.newer, key)
		return listed
	}
	return newer
}

// older reports whether a has a lower resourceVersion than b. It returns false if the versions
// cannot be compared, so that the informer's copy wins.
func older(a, b *v1.Service) bool {
	order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, b.ResourceVersion)
	return err == nil && order < 0
}

// put caches a Service from an API response until the informer catches up.
func (c *mutationCache) put(svc *v1.Service) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.newer[balancer.KeyOf(svc)] = svc
}
