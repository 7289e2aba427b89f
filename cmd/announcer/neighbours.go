package main

import (
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
)

// readAgain is for how long the kernel's neighbours are remembered.
const readAgain = time.Second

// neighbours knows the MACs of Nodes in the same network by their addresses. It
// is for one goroutine.
type neighbours struct {
	nodes func() (map[string]netip.Addr, error) // by name

	read time.Time
	macs map[string]string // each with its Node
}

// node returns the Node at a MAC, or nothing.
func (n *neighbours) node(mac string) string {
	if time.Since(n.read) >= readAgain {
		n.macs, n.read = n.table(), time.Now()
	}
	return n.macs[mac]
}

// table asks the kernel, and returns nothing if it does not say.
func (n *neighbours) table() map[string]string {
	nodes, err := n.nodes()
	if err != nil {
		return nil
	}
	names := make(map[netip.Addr]string, len(nodes))
	for name, address := range nodes {
		names[address] = name
	}
	list, err := netlink.NeighList(0, netlink.FAMILY_ALL)
	if err != nil {
		return nil
	}
	macs := map[string]string{}
	for _, entry := range list {
		address, _ := netip.AddrFromSlice(entry.IP)
		if name := names[address.Unmap()]; name != "" && len(entry.HardwareAddr) > 0 {
			macs[entry.HardwareAddr.String()] = name
		}
	}
	return macs
}
