package service

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// byExternalIP is the index of Services by the addresses in spec.externalIPs.
const byExternalIP = "external IP"

func externalIPIndex() cache.Indexers {
	return cache.Indexers{byExternalIP: func(obj any) ([]string, error) {
		var out []string
		if svc, ok := obj.(*v1.Service); ok {
			for _, a := range balancer.ExternalIPs(svc) {
				out = append(out, a.String())
			}
		}
		return out, nil
	}}
}

// noteListing schedules a resync if an edit changes which IPs of the pools a ClusterIP or NodePort
// Service lists. was and is are the old and new Service, and either may be nil.
func (c *Controller) noteListing(was, is *v1.Service) {
	before, after := balancer.ListedIPs(was), balancer.ListedIPs(is)
	if slices.Equal(before, after) {
		return
	}
	cfg := c.Config()
	inPool := func(a netip.Addr) bool { _, ok := cfg.PoolOf(a); return ok }
	if slices.ContainsFunc(slices.Concat(before, after), inPool) {
		c.relisted.Store(true)
		c.queue.Add(resyncKey)
	}
}

// externalIPEvents returns warnings for newly added spec.externalIPs that are, or may be, allocated
// to another Service. was and is are the old and new Service, and was is nil on creation.
// kube-proxy sends traffic for an external IP to its Service, regardless of our allocation.
func externalIPEvents(b *balancer.Balancer, was, is *v1.Service) []event {
	before := []netip.Addr(nil)
	if was != nil {
		before = balancer.ExternalIPs(was)
	}
	added := slices.DeleteFunc(balancer.ExternalIPs(is), func(a netip.Addr) bool {
		_, found := slices.BinarySearchFunc(before, a, netip.Addr.Compare)
		return found
	})
	var out []event
	for _, conflict := range firstFew(b.ExternalIPConflicts(is, added)) {
		out = append(out, event{v1.EventTypeWarning, reasonExternalIP, conflict})
	}
	return out
}

// externalConflicts returns a warning for each IP in given, newly allocated to svc, that another
// Service lists in spec.externalIPs. index is the Service informer's indexer.
func externalConflicts(svc *v1.Service, given []netip.Addr, index cache.Indexer) []event {
	var out []event
	for _, a := range given {
		users, _ := index.IndexKeys(byExternalIP, a.String()) // fails only for an unknown index
		users = slices.DeleteFunc(users, func(key string) bool { return key == string(balancer.KeyOf(svc)) })
		if len(users) > 0 {
			slices.Sort(users)
			out = append(out, event{v1.EventTypeWarning, reasonExternalIP,
				sanitize.Event(fmt.Sprintf("%s is an external IP of %s, which may get all traffic to a port that both Services have", a, strings.Join(users, ", ")))})
		}
	}
	return out
}
