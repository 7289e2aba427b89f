package service

import (
	"maps"
	"reflect"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// isRestored reports whether the existing allocations have been loaded. Informer events are dropped
// until then, because restore queues all Services anyway.
func (c *Controller) isRestored() bool {
	select {
	case <-c.restored:
		return true
	default:
		return false
	}
}

func (c *Controller) onService() cache.ResourceEventHandler {
	enqueue := func(versions ...*v1.Service) {
		if c.isRestored() && slices.ContainsFunc(versions, c.concerns) {
			c.queue.Add(balancer.KeyOf(versions[0]))
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(obj any) {
			if svc, ok := obj.(*v1.Service); ok && c.isRestored() {
				c.waitingSince.start(svc, createdAt(svc, time.Now()))
				c.balancer.Expect(svc)
				c.noteListing(nil, svc)
				c.emit(svc, externalIPEvents(c.balancer, nil, svc))
			}
			enqueue(obj.(*v1.Service))
		},
		UpdateFunc: func(was, is any) {
			before, after := was.(*v1.Service), is.(*v1.Service)
			if c.isRestored() {
				c.waitingSince.start(after, time.Now()) // it may have become a LoadBalancer, or lost its IP
				c.noteListing(before, after)
				c.emit(after, externalIPEvents(c.balancer, before, after))
			}
			enqueue(before, after) // an unmanaged Service frees its IPs by changing its type
		},
		DeleteFunc: func(obj any) {
			// obj may be a tombstone.
			if key, err := cache.DeletionHandlingMetaNamespaceKeyFunc(obj); err == nil && c.isRestored() {
				c.queue.Add(ipam.Key(key))
				c.noteListing(lastState(obj), nil)
			}
		},
	}
}

// lastState returns the deleted Service in obj, or nil if a tombstone has none.
func lastState(obj any) *v1.Service {
	if tombstone, ok := obj.(cache.DeletedFinalStateUnknown); ok {
		obj = tombstone.Obj
	}
	svc, _ := obj.(*v1.Service)
	return svc
}

func (c *Controller) emit(svc *v1.Service, events []event) {
	for _, e := range events {
		c.events.Event(svc, e.kind, e.reason, e.message)
	}
}

func (c *Controller) onNamespace() cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(obj any) { c.enqueueNamespace(obj.(*v1.Namespace).Name) },
		UpdateFunc: func(was, is any) {
			if !maps.Equal(was.(*v1.Namespace).Labels, is.(*v1.Namespace).Labels) {
				c.enqueueNamespace(is.(*v1.Namespace).Name)
			}
		},
	}
}

// enqueueNamespace queues the Services of a namespace, oldest first.
func (c *Controller) enqueueNamespace(namespace string) {
	if !c.isRestored() {
		return
	}
	all, _ := c.services.Services(namespace).List(labels.Everything()) // reads from memory
	slices.SortFunc(all, balancer.ByAge)
	for _, svc := range all {
		if c.concerns(svc) {
			c.queue.Add(balancer.KeyOf(svc))
		}
	}
}

func (c *Controller) onNode() cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { c.enqueueResync() },
		UpdateFunc: func(was, is any) {
			before, after := was.(*v1.Node), is.(*v1.Node)
			if !reflect.DeepEqual(allocationInput(before), allocationInput(after)) {
				c.enqueueResync()
			}
		},
		DeleteFunc: func(any) { c.enqueueResync() },
	}
}

func (c *Controller) onAPIServerSlice() cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { c.enqueueResync() },
		UpdateFunc: func(any, any) { c.enqueueResync() },
		DeleteFunc: func(any) { c.enqueueResync() },
	}
}

// enqueueResync queues a pass over the configuration, the Nodes and all Services.
func (c *Controller) enqueueResync() {
	if c.isRestored() {
		c.queue.Add(resyncKey)
	}
}
