package daemon

import (
	"context"
	"log/slog"
	"net"
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
)

// livenessAddress returns the target of the manifests' liveness probe, and reports whether a
// listener on public accepts connections to it. The probe avoids the Node's IP, which a network
// manager may remove while the interface has no carrier.
func livenessAddress(public netip.AddrPort) (target netip.AddrPort, covered bool) {
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1}) // an IPv6-only host has it too
	bound := public.Addr().Unmap()

	// Go's listener on :: also accepts IPv4, regardless of the sysctl bindv6only.
	return netip.AddrPortFrom(loopback, public.Port()), bound.IsUnspecified() || bound == loopback
}

// listenForLiveness opens a listener for the liveness probe. It returns nil if the listener on
// public is sufficient, or if the port is in use on loopback. The latter is not an error, because
// the user's own manifest may probe the public address.
func listenForLiveness(public netip.AddrPort, log *slog.Logger) net.Listener {
	target, covered := livenessAddress(public)
	if covered {
		return nil
	}
	listener, err := net.Listen("tcp", target.String())
	if err != nil {
		log.Warn("cannot serve /healthz on loopback; free the port, or point the liveness probe at --bind-address", "err", err)
		return nil
	}
	return listener
}

// serveLiveness serves /healthz on listener until ctx is cancelled. It returns immediately if
// listener is nil.
func serveLiveness(ctx context.Context, page *status.Status, listener net.Listener) error {
	if listener == nil {
		return nil
	}
	return page.ServeLiveness(ctx, listener)
}
