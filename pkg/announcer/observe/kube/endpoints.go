package kube

import (
	"iter"
	"net/netip"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// apiService is the Service of the API server, whose addresses are reserved.
const apiService = "default/kubernetes"

// slice is the part of an EndpointSlice that the announcer uses. The election needs only the names
// of the nodes that have endpoints.
type slice struct {
	service     string // namespace/name of the Service
	ready       []string
	terminating []string

	nodelessReady, nodelessTerminating bool
	hinted                             bool // see plan.Endpoints

	reserved  []netip.Addr    // endpoint IPs; set only for the API server's Service
	endpoints []plan.Endpoint // for egress, Watcher.Pods and Watcher.Backends
	tcpPorts  []namedPort     // for Watcher.ReadyPods
}

// convertSlice reduces an EndpointSlice to its cached form. It returns false for slices without a
// Service, and for FQDN slices, to which nothing can be forwarded. Topology hints affect which
// clients prefer an endpoint, not whether it serves, so the election ignores them.
func convertSlice(o *discoveryv1.EndpointSlice) (slice, bool) {
	name := o.Labels[discoveryv1.LabelServiceName]
	if name == "" || o.AddressType == discoveryv1.AddressTypeFQDN {
		return slice{}, false
	}
	s := slice{service: o.Namespace + "/" + name, endpoints: endpointsOf(o), tcpPorts: slicePorts(o)}
	for _, endpoint := range o.Endpoints {
		s.add(endpoint)
		if s.service == apiService {
			s.reserved = append(s.reserved, parseAddrs(endpoint.Addresses)...)
		}
	}
	s.ready, s.terminating = sorted(s.ready), sorted(s.terminating)
	return s, true
}

func (s *slice) add(endpoint discoveryv1.Endpoint) {
	ready, terminating := usable(endpoint.Conditions)
	s.hinted = s.hinted || endpoint.Hints != nil
	named := endpoint.NodeName != nil && *endpoint.NodeName != ""
	switch {
	case ready && named:
		s.ready = append(s.ready, intern(*endpoint.NodeName))
	case ready:
		s.nodelessReady = true
	case terminating && named:
		s.terminating = append(s.terminating, intern(*endpoint.NodeName))
	case terminating:
		s.nodelessTerminating = true
	}
}

// usable reports whether an endpoint is ready and, if not, whether it is terminating but still
// serving. As the API specifies, a nil Ready or Serving means true, and a nil Terminating means
// false.
func usable(c discoveryv1.EndpointConditions) (ready, servesWhileTerminating bool) {
	ready = c.Ready == nil || *c.Ready
	serving := c.Serving == nil || *c.Serving
	return ready, !ready && serving && c.Terminating != nil && *c.Terminating
}

// merge combines a Service's EndpointSlices into the lists of nodes with ready and with terminating
// endpoints. It removes duplicates, because an endpoint can be in two slices while Kubernetes moves
// it.
func merge(parts iter.Seq[slice]) plan.Endpoints {
	var all slice
	var ready, terminating [][]string
	for part := range parts {
		ready, terminating = append(ready, part.ready), append(terminating, part.terminating)
		all.nodelessReady = all.nodelessReady || part.nodelessReady
		all.nodelessTerminating = all.nodelessTerminating || part.nodelessTerminating
		all.hinted = all.hinted || part.hinted
	}
	all.ready, all.terminating = union(ready), union(terminating)
	return plan.Endpoints{
		Ready:       all.ready,
		Terminating: all.terminating,
		Nodeless:    all.nodelessReady || all.nodelessTerminating && len(all.ready) == 0,
		Hinted:      all.hinted,
	}
}

// union returns the sorted union of sorted, duplicate-free lists. A single list, the common case,
// is returned without copying.
func union(lists [][]string) []string {
	if len(lists) == 1 {
		return lists[0]
	}
	return sorted(slices.Concat(lists...))
}

// sorted sorts names in place, and returns it without duplicates or spare capacity.
func sorted(names []string) []string {
	slices.Sort(names)
	return slices.Clip(slices.Compact(names))
}
