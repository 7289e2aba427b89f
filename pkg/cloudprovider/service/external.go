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

// externalIPEvents returns the events about the external IPs that a Service has got: was
// is how it was before, nil if it is new. kube-proxy sends what arrives for an
// external IP to its Service, whoever was given that address.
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

// externalConflicts returns the events about addresses that a Service is about to
// get and that are external IPs of others.
func externalConflicts(svc *v1.Service, given []netip.Addr, index cache.Indexer) []event {
	var out []event
	for _, a := range given {
		users, _ := index.IndexKeys(byExternalIP, a.String()) // the only error is that there is no such index
		users = slices.DeleteFunc(users, func(key string) bool { return key == string(balancer.KeyOf(svc)) })
		if len(users) > 0 {
			slices.Sort(users)
			out = append(out, event{v1.EventTypeWarning, reasonExternalIP,
				sanitize.Event(fmt.Sprintf("%s is an external IP of %s, which receives the traffic to its own ports", a, strings.Join(users, ", ")))})
		}
	}
	return out
}
