package status

import (
	"net"

	"github.com/ccm-baremetal/ccm-baremetal/internal/quota"
)

// Any pod can reach the public port. Without limits, a pod could exhaust the announcer's memory and
// file descriptors.
const (
	maxClientConnections = 16
	maxRemoteConnections = 256
)

// limitedListener closes new connections that exceed the per-client or total limit. Connections
// from the node itself do not count towards the total, so that other clients cannot make the
// kubelet's probes fail.
type limitedListener struct {
	net.Listener
	connections *quota.Quota
}

func limit(l net.Listener) net.Listener {
	return limitedListener{l, &quota.Quota{PerSource: maxClientConnections, Total: maxRemoteConnections}}
}

// Accept returns the next connection that is within the limits.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		client := quota.AddressOf(conn.RemoteAddr())
		source := quota.Source{Address: client, Exempt: client == quota.AddressOf(conn.LocalAddr())}
		if admitted, ok := l.connections.Admit(conn, source); ok {
			return admitted, nil
		}
	}
}
