package daemon

import (
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
)

// neighbourCacheTTL is how long the neighbour table is cached.
const neighbourCacheTTL = time.Second

// neighbourCache maps MACs to Nodes in the local network, by looking up the Nodes' IPs in the
// neighbour table. It is not safe for concurrent use.
type neighbourCache struct {
	nodes func() (map[string]netip.Addr, error)   // node IPs by name
	list  func() (map[netip.Addr][]string, error) // see Host.Neighbours

	read time.Time
	macs map[string]string // node names by MAC
}

// node returns the name of the Node with the given MAC, or "" if it is unknown.
func (n *neighbourCache) node(mac string) string {
	if time.Since(n.read) >= neighbourCacheTTL {
		n.macs, n.read = n.table(), time.Now()
	}
	return n.macs[mac]
}

// table builds a map from MAC to Node name from the neighbour table. It returns nil on error.
func (n *neighbourCache) table() map[string]string {
	nodes, err := n.nodes()
	if err != nil {
		return nil
	}
	known, err := n.list()
	if err != nil {
		return nil
	}
	macs := map[string]string{}
	for name, address := range nodes {
		for _, mac := range known[address] {
			macs[mac] = name
		}
	}
	return macs
}

// kernelNeighbours returns the kernel's neighbour table: MACs by address.
func kernelNeighbours() (map[netip.Addr][]string, error) {
	list, err := netlink.NeighList(0, netlink.FAMILY_ALL)
	macs := map[netip.Addr][]string{}
	for _, entry := range list {
		if address, ok := netip.AddrFromSlice(entry.IP); ok && len(entry.HardwareAddr) > 0 {
			macs[address.Unmap()] = append(macs[address.Unmap()], entry.HardwareAddr.String())
		}
	}
	return macs, err
}
