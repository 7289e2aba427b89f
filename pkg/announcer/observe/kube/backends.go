package kube

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// endpointsOf converts the endpoints of an EndpointSlice. Each gets the slice's first TCP port and
// its own first IP, which is the IP that kube-proxy uses. Endpoints without a valid IP are skipped.
func endpointsOf(o *discoveryv1.EndpointSlice) []plan.Endpoint {
	var port uint16
	if ports := slicePorts(o); len(ports) > 0 {
		port = ports[0].number
	}
	out := make([]plan.Endpoint, 0, len(o.Endpoints))
	for _, e := range o.Endpoints {
		addresses := parseAddrs(e.Addresses)
		if len(addresses) == 0 {
			continue
		}
		endpoint := plan.Endpoint{Address: addresses[0], TCPPort: port, Selected: isSelectedPod(o, e), ForZones: hintedZones(e)}
		endpoint.Ready, _ = usable(e.Conditions)
		if e.NodeName != nil {
			endpoint.Node = intern(*e.NodeName)
		}
		out = append(out, endpoint)
	}
	return out
}

func hintedZones(e discoveryv1.Endpoint) (zones []string) {
	if e.Hints == nil {
		return nil
	}
	for _, zone := range e.Hints.ForZones {
		zones = append(zones, zone.Name)
	}
	return zones
}

// optsOutOfMarks reports whether the Service's annotation opts out of having its pods marked not
// ready when their node dies. As in the controller, any value other than "true" opts out, including
// a typo.
func optsOutOfMarks(o *corev1.Service) bool {
	value, set := o.Annotations[config.AnnotationMarkDeadPods]
	return set && value != "true"
}

// Backends returns the Services that have an IP allocated by our controller and at least one
// endpoint on the given nodes, each with all its endpoints. The caller may keep the result, but
// must not modify it.
func (w *Watcher) Backends(nodes map[string]bool) plan.Backends {
	c, known, _ := w.activeConfig.current()
	w.mu.Lock()
	defer w.mu.Unlock()
	var out plan.Backends
	there := map[netip.Addr]bool{}
	for key, s := range w.services.rows {
		if !known || !s.Allocated || !s.ours(c.Services) || !w.noteEndpointsOn(nodes, key, there) {
			continue
		}
		b := plan.Backed{Name: key, Addresses: s.Addresses, Ports: s.Ports, Local: s.Local, Affinity: s.Affinity, OptedOut: s.optedOut}
		for part := range w.slicesFor(key) {
			if b.Endpoints == nil {
				b.Endpoints = slices.Clip(part.endpoints) // most Services have one slice, which needs no copy
			} else {
				b.Endpoints = append(b.Endpoints, part.endpoints...)
			}
		}
		out.Services = append(out.Services, b)
	}
	slices.SortFunc(out.Services, func(a, b plan.Backed) int { return cmp.Compare(a.Name, b.Name) })
	out.Elsewhere = w.namedElsewhere(nodes, there)
	return out
}

// noteEndpointsOn adds the IPs of the Service's endpoints on the given nodes to set, and reports
// whether it found any.
func (w *Watcher) noteEndpointsOn(nodes map[string]bool, service string, set map[netip.Addr]bool) (found bool) {
	for part := range w.slicesFor(service) {
		for _, e := range part.endpoints {
			if nodes[e.Node] {
				set[e.Address] = true
				found = true
			}
		}
	}
	return found
}

// namedElsewhere returns the subset of addresses that some EndpointSlice lists on a node outside
// nodes.
func (w *Watcher) namedElsewhere(nodes map[string]bool, addresses map[netip.Addr]bool) map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, part := range w.slices.rows {
		for _, e := range part.endpoints {
			if addresses[e.Address] && e.Node != "" && !nodes[e.Node] {
				out[e.Address] = true
			}
		}
	}
	return out
}
