package daemon

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// discardPort is the port of the discard service (RFC 863).
const discardPort = 9

// proxies knows the hosts that may do proxy ARP: next hops, and hosts that answer for an address
// which a node announces. It is for one goroutine.
type proxies struct {
	host    Host
	cluster interface {
		NextHops() []netip.Addr
		ClaimsServedAddress(mac string) bool
	}

	read     time.Time
	nextHops []string        // their MACs
	known    map[string]bool // the answers since read, by MAC
}

// has tells whether a MAC is that of such a host.
func (p *proxies) has(mac string) bool {
	if time.Since(p.read) >= neighbourCacheTTL {
		p.read = time.Now()
		p.nextHops = p.nextHopMACs()
		p.known = map[string]bool{}
	}
	if _, ok := p.known[mac]; !ok {
		p.known[mac] = slices.Contains(p.nextHops, mac) || p.cluster.ClaimsServedAddress(mac)
	}
	return p.known[mac]
}

// nextHopMACs returns the MACs of the next hops in the neighbour table. The next call also finds
// those that the node had not used.
func (p *proxies) nextHopMACs() []string {
	neighbours, _ := p.host.Neighbours() // after an error, the speaker's next probe asks again
	var macs []string
	for _, hop := range p.cluster.NextHops() {
		found := neighbours[hop.WithZone("")]
		if len(found) == 0 {
			p.resolve(hop)
		}
		macs = append(macs, found...)
	}
	return macs
}

// resolve makes the kernel look for a neighbour by sending it an empty datagram. Asking by netlink
// would need NET_ADMIN.
func (p *proxies) resolve(neighbour netip.Addr) {
	dial := p.host.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(context.Background(), "udp", netip.AddrPortFrom(neighbour, discardPort).String())
	if err != nil {
		return // without a route, the kernel cannot find it
	}
	_, _ = conn.Write(nil)
	_ = conn.Close()
}
