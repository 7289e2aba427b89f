package kube

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// namedPort is a TCP port of a Service or an EndpointSlice. The ports of the two are matched by
// name.
type namedPort struct {
	name   string
	number uint16
}

func servicePorts(o *corev1.Service) (ports []namedPort) {
	for _, p := range o.Spec.Ports {
		if p.Protocol == "" || p.Protocol == corev1.ProtocolTCP {
			ports = append(ports, namedPort{intern(p.Name), uint16(p.Port)})
		}
	}
	return ports
}

func slicePorts(o *discoveryv1.EndpointSlice) (ports []namedPort) {
	for _, p := range o.Ports {
		if p.Port == nil || p.Protocol != nil && *p.Protocol != corev1.ProtocolTCP {
			continue
		}
		port := namedPort{number: uint16(*p.Port)}
		if p.Name != nil {
			port.name = intern(*p.Name)
		}
		ports = append(ports, port)
	}
	return ports
}

// ReadyPods returns the ready pods behind a TCP port of a Service (namespace/name), sorted by IP.
// Each TCPPort is the pod's target port. Like Pods, it omits manually written endpoints.
func (w *Watcher) ReadyPods(service string, port uint16) []plan.Endpoint {
	w.mu.Lock()
	defer w.mu.Unlock()
	ports := w.services.rows[service].tcpPorts
	i := slices.IndexFunc(ports, func(p namedPort) bool { return p.number == port })
	if i < 0 {
		return nil
	}
	var pods []plan.Endpoint
	for part := range w.slicesFor(service) {
		target := slices.IndexFunc(part.tcpPorts, func(p namedPort) bool { return p.name == ports[i].name })
		if target < 0 {
			continue
		}
		for _, e := range part.endpoints {
			if e.Ready && e.Selected {
				e.TCPPort = part.tcpPorts[target].number
				pods = append(pods, e)
			}
		}
	}
	slices.SortFunc(pods, func(a, b plan.Endpoint) int { return a.Address.Compare(b.Address) })
	return slices.CompactFunc(pods, func(a, b plan.Endpoint) bool { return a.Address == b.Address })
}
