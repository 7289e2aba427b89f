package daemon

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// discardPort is the port of the discard service (RFC 863).
const discardPort = 9

// proxies identifies the hosts that are presumed to do proxy ARP: next hops, and hosts that respond
// for an address that a node announces. The speaker then verifies the presumption. It is not safe
// for concurrent use.
type proxies struct {
	host    Host
	cluster interface {
		NextHops() []netip.Addr
		ClaimsServedAddress(mac string) bool
		Config() (config.Config, error)
		AddressesInUse() map[netip.Addr]bool
		ClusterIPv4(address netip.Addr) netip.Addr
	}

	read     time.Time
	nextHops []string        // the MACs of the next hops
	known    map[string]bool // cached results of has since the time read, by MAC
}

// has reports whether the host with the given MAC is presumed to do proxy ARP, because it is a next
// hop or responds for an address that a node announces. Results are cached briefly.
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

// controls returns the control IPs that the speaker probes to find out whether the host with the
// given MAC really uses address, or only responds for it as a proxy or a node. It implements
// l2.Options.ProxyControls.
func (p *proxies) controls(address netip.Addr, mac string) l2.ProxyControls {
	c, _ := p.cluster.Config() // the speaker gets no address before there is a configuration
	pool, _ := c.PoolOf(address)
	var out l2.ProxyControls
	out.Addresses, out.Range = unannounced.ControlAddresses(pool, address, p.cluster.AddressesInUse())

	// In a pool of one IP, a next hop may be a proxy for only that IP, so no probe can refute the
	// presumption. Any other host must respond for the adjacent IP.
	presumed := p.has(mac)
	if len(out.Addresses) == 0 && !presumed {
		out.Addresses = []netip.Addr{unannounced.Adjacent(address)}
	}

	// A router with a default route may respond for cluster IPs without being a node. For IPv6, a
	// kernel ignores the addresses of kube-ipvs0 on other interfaces.
	if address.Is4() && !slices.Contains(p.nextHops, mac) {
		out.ClusterIP = p.cluster.ClusterIPv4(address)
	}
	return out
}

// nextHopMACs returns the MACs of this node's next hops from the neighbour table. It starts address
// resolution for the missing next hops, so that a later call finds them.
func (p *proxies) nextHopMACs() []string {
	neighbours, _ := p.host.Neighbours() // the speaker's next probe retries after an error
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

// resolve makes the kernel resolve the MAC of neighbour by sending it an empty UDP datagram. Doing
// this by netlink would require NET_ADMIN.
func (p *proxies) resolve(neighbour netip.Addr) {
	dial := p.host.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(context.Background(), "udp", netip.AddrPortFrom(neighbour, discardPort).String())
	if err != nil {
		return // without a route, the kernel cannot resolve it
	}
	_, _ = conn.Write(nil)
	_ = conn.Close()
}
