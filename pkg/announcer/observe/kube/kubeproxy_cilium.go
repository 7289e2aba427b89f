package kube

import (
	"errors"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Cilium can take over from a kube-proxy that still responds, or has exited. It then refuses binds to
// node ports at the node's own IPs, including all of 127.0.0.0/8. Beside kube-proxy it admits them.

// maxNodePortBinds is the number of Services whose node port is tried. Cilium admits some ports: those that
// its Envoy serves, and those of a Service that it has not seen yet.
const maxNodePortBinds = 8

var (
	unusualLoopback = [4]byte{127, 79, 56, 1} // no program is expected to listen on this IP

	// Cilium admits a bind to the broadcast address, so only a socket on all addresses conflicts with it.
	broadcast = [4]byte{255, 255, 255, 255}
)

// CiliumHasNodePorts reports whether this node runs Cilium, and Cilium serves the node ports of the Services
// in snapshot. It does not block. It is not cached, so that it already applies to the first nftables rules.
func (s *Source) CiliumHasNodePorts(snapshot plan.Snapshot) bool {
	table, err := s.watcher.o.Links.Table()
	if err != nil || snapshot.Config.DataPathCheck == config.DataPathOff {
		return false
	}
	_, hasCilium := table.LeftOut[serviceproxy.CiliumInterface]
	return hasCilium && ciliumRefusesBind(snapshot.Services, tryBind)
}

// ciliumRefusesBind reports whether bind fails for a node port of the services in the way that only Cilium
// causes.
func ciliumRefusesBind(services []plan.Service, bind func(ip [4]byte, port plan.Port) error) bool {
	return slices.ContainsFunc(sampleNodePorts(services), func(port plan.Port) bool {
		return errors.Is(bind(unusualLoopback, port), syscall.EADDRINUSE) && bind(broadcast, port) == nil
	})
}

// sampleNodePorts returns one IPv4 node port for each of the first services that have one. It skips
// Cilium's Gateways, which could fill the sample.
func sampleNodePorts(services []plan.Service) (ports []plan.Port) {
	canBind := func(p plan.Port) bool { return p.Protocol == plan.TCP || p.Protocol == plan.UDP }
	for i := 0; i < len(services) && len(ports) < maxNodePortBinds; i++ {
		svc := &services[i]
		hasIPv4 := slices.ContainsFunc(svc.Addresses, netip.Addr.Is4) || svc.ClusterIP.Is4()
		if svc.Exposure == nil || !hasIPv4 || serviceproxy.IsCiliumGateway(svc.Labels, nil) {
			continue
		}
		if at := slices.IndexFunc(svc.Exposure.NodePorts, canBind); at >= 0 {
			ports = append(ports, svc.Exposure.NodePorts[at])
		}
	}
	return ports
}

// tryBind binds a socket to a TCP or UDP port, and closes it. It neither listens nor sends.
func tryBind(ip [4]byte, port plan.Port) error {
	kind := syscall.SOCK_STREAM
	if port.Protocol == plan.UDP {
		kind = syscall.SOCK_DGRAM
	}
	fd, err := syscall.Socket(syscall.AF_INET, kind|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }() // nothing is pending
	// This lets a server that starts at the same moment bind the port too.
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return syscall.Bind(fd, &syscall.SockaddrInet4{Addr: ip, Port: int(port.Number)})
}
