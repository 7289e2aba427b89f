package bgp

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// LinkRefreshInterval is how long Links caches the node's addresses.
const LinkRefreshInterval = 10 * time.Second

// Links caches the addresses of the node's interfaces, to find sessions that have no IPv6 next hop.
// FRR 9.1 and newer refuse such a session entirely if IPv6 is enabled on it. Links is not safe for
// concurrent use.
type Links struct {
	// Read returns the addresses of FRR's host, grouped by interface. If it is nil, the interfaces
	// of this process's network namespace are used.
	Read func() ([][]netip.Prefix, error)

	addresses [][]netip.Prefix
	readAt    time.Time
}

// IPv6OverIPv4 reports whether p has an IPv4 address and is configured for both IPv4 and IPv6
// routes.
func IPv6OverIPv4(p config.Peer) bool { return p.Address.Is4() && len(p.Families) > 1 }

// LacksIPv6 reports whether the dual-stack IPv4 session with p must omit IPv6 routes, because its
// interface has no IPv6 address to use as next hop. If the addresses cannot be read, it returns the
// error together with a result based on the cached addresses.
func (l *Links) LacksIPv6(p config.Peer, now time.Time) (bool, error) {
	if !IPv6OverIPv4(p) {
		return false, nil
	}
	err := l.refresh(now)
	return lacksIPv6(p, l.addresses), err
}

func (l *Links) refresh(now time.Time) error {
	if now.Sub(l.readAt) < LinkRefreshInterval {
		return nil
	}
	read := l.Read
	if read == nil {
		read = ownAddresses
	}
	addresses, err := read()
	if err == nil {
		l.addresses = addresses
		l.readAt = now
	}
	return err
}

// ownAddresses returns the addresses of this node, grouped by interface, in no particular order.
func ownAddresses() ([][]netip.Prefix, error) {
	socket, err := openNetlink(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer func() { _ = socket.Close() }()
	addresses, err := listAddresses(socket, allLinks)
	if err != nil {
		return nil, err
	}
	byLink := map[int][]netip.Prefix{}
	for _, a := range addresses {
		byLink[a.link] = append(byLink[a.link], a.Prefix)
	}
	return slices.Collect(maps.Values(byLink)), nil
}

// lacksIPv6 reports whether the interface of the session with p is known to have no IPv6 address.
// links contains the addresses of each interface. The session uses the interface with its source
// address, or else the one in the router's subnet. A multihop router may be behind any interface
// that has IPv4.
func lacksIPv6(p config.Peer, links [][]netip.Prefix) bool {
	candidates := linksWith(links, func(a netip.Prefix) bool {
		return a.Addr() == p.SourceAddress || !p.SourceAddress.IsValid() && a.Contains(p.Address)
	})
	if len(candidates) == 0 {
		candidates = linksWith(links, func(a netip.Prefix) bool { return a.Addr().Is4() })
	}
	return len(candidates) > 0 && len(linksWith(candidates, func(a netip.Prefix) bool { return a.Addr().Is6() })) == 0
}

// linksWith returns the interfaces, each a list of addresses, that have an address for which match
// is true. Loopback addresses never match.
func linksWith(links [][]netip.Prefix, match func(netip.Prefix) bool) [][]netip.Prefix {
	return slices.DeleteFunc(slices.Clone(links), func(link []netip.Prefix) bool {
		return !slices.ContainsFunc(link, func(a netip.Prefix) bool { return !a.Addr().IsLoopback() && match(a) })
	})
}
