package gossip

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ccm-baremetal/ccm-baremetal/internal/quota"
)

// Any host that reaches the TCP port can use these resources without the key. docs/security.md
// states the limits.
const (
	// A member needs a few connections at a time, and more after this process has stalled.
	maxAcceptedPerSource = 32
	maxAccepted          = 256

	// A member keeps one exit watch open. After a power cut, its former watch stays open for a
	// while.
	maxExitWatchesPerSource = 4
	maxExitWatches          = 64

	// memberlist buffers a whole message before it checks the key, and accepts messages of up to
	// this size. So one source can still send the largest message.
	maxBufferedBytes = 20 << 20
)

var errTooManyBytes = errors.New("too many unauthenticated bytes are buffered")

// limits bounds the resources of accepted connections. The Nodes' addresses do not count towards
// the totals, so other hosts cannot keep a member from joining.
type limits struct {
	connections, exitWatches, bytes quota.Quota

	nodes atomic.Pointer[[]netip.Addr]
}

func newLimits() *limits {
	l := &limits{
		connections: quota.Quota{PerSource: maxAcceptedPerSource, Total: maxAccepted},
		exitWatches: quota.Quota{PerSource: maxExitWatchesPerSource, Total: maxExitWatches},
		bytes:       quota.Quota{PerSource: maxBufferedBytes, Total: maxBufferedBytes},
	}
	l.setNodes(nil)
	return l
}

// setNodes replaces the gossip addresses of the Nodes.
func (l *limits) setNodes(contacts map[string]netip.Addr) {
	addresses := slices.Collect(maps.Values(contacts))
	l.nodes.Store(&addresses)
}

// sourceOf identifies the client of an accepted connection.
func (l *limits) sourceOf(conn net.Conn) quota.Source {
	address := quota.AddressOf(conn.RemoteAddr())
	return quota.Source{Address: address, Exempt: slices.Contains(*l.nodes.Load(), address)}
}

// meteredConn charges the bytes that are read to a quota until the connection is closed. memberlist
// reads one message from each connection, and then closes it.
type meteredConn struct {
	net.Conn
	bytes  *quota.Quota
	source quota.Source

	mu      sync.Mutex
	charged int
	closed  bool
}

func (c *meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	if !c.bytes.Acquire(c.source, n) {
		return 0, errTooManyBytes
	}
	c.charged += n
	return n, err
}

func (c *meteredConn) Close() error {
	c.mu.Lock()
	c.bytes.Release(c.source, c.charged)
	c.charged = 0
	c.closed = true
	c.mu.Unlock()
	return c.Conn.Close()
}
