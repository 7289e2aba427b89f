package simulator

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
)

// carrierDelay is how long a link needs its carrier before links.Watcher calls it up again.
const carrierDelay = 5 * time.Second

// linkWatcher is a daemon.LinkWatcher. Only its dumps are simulated: the grace periods and the
// hold-downs come from the product's links.History.
type linkWatcher struct {
	*process
	changed func()

	// The network's mutex guards the rest.
	history links.History
	seen    linkInputs // as of table
	table   *links.Table
	due     time.Time // when history needs the next dump; zero: only after a change
}

// linkInputs contains the state of a machine whose change causes a netlink notification.
type linkInputs struct {
	management, service cable
	nextHops            []netip.Addr
}

func (w *linkWatcher) Table() (*links.Table, error) {
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	if w.table == nil {
		w.refresh()
	}
	return w.table, nil
}

// Run reports each change of a carrier, an address or a route, and the end of each delay.
func (w *linkWatcher) Run(ctx context.Context) error {
	for {
		w.net.mu.Lock()
		due := w.due
		w.net.mu.Unlock()
		_ = w.await(ctx, nil, due, w.isOutdated) // reaching due is no error
		w.refresh()
		w.net.mu.Unlock()
		if ctx.Err() != nil {
			return nil
		}
		w.changed()
	}
}

// The rest runs with the network's mutex held.

func (w *linkWatcher) isOutdated() bool {
	m := w.machine
	return m.management != w.seen.management || m.service != w.seen.service || !slices.Equal(m.nextHops, w.seen.nextHops)
}

// refresh replaces the table, as links.Watcher does after a notification.
func (w *linkWatcher) refresh() {
	m := w.machine
	dropped := map[int]bool{}
	for _, l := range m.links {
		lostBefore := w.seen.service.lost
		if l.Index == managementLAN {
			lostBefore = w.seen.management.lost
		}
		dropped[l.Index] = m.cableOf(l.Index).lost.After(lostBefore)
	}
	w.seen = linkInputs{m.management, m.service, m.nextHops}
	w.table, w.due = w.history.Update(m.dump(), dropped, time.Now())

	// The dump has no bonds, and a layout may give a link a gateway that is not the default route's.
	for i := range w.table.Links {
		l := &w.table.Links[i]
		configured := m.links[slices.IndexFunc(m.links, func(other links.Link) bool { return other.Index == l.Index })]
		l.Silence = configured.Silence
		l.Default = l.Default && configured.Default
	}
}

// dump returns the machine's interfaces, addresses and routes as netlink would.
func (m *machine) dump() (d links.Dump) {
	for _, l := range m.links {
		mac, _ := net.ParseMAC(l.MAC) // machine.mac has formatted it
		attrs := netlink.LinkAttrs{
			Index: l.Index, Name: l.Name, MTU: l.MTU, EncapType: "ether", HardwareAddr: mac, RawFlags: unix.IFF_UP, OperState: netlink.OperDown,
		}
		c := m.cableOf(l.Index)
		if c.up() {
			attrs.OperState = netlink.OperUp
		}
		d.Links = append(d.Links, &netlink.Device{LinkAttrs: attrs})
		if c.unconfigured {
			continue
		}
		for i, address := range l.Addresses {
			prefix := netip.PrefixFrom(address, l.Prefixes[i].Bits())
			d.Addresses = append(d.Addresses, netlink.Addr{LinkIndex: l.Index, IPNet: netipx.PrefixIPNet(prefix)})
		}
		if l.Default || l.Gateway.IsValid() {
			d.Routes = append(d.Routes, netlink.Route{LinkIndex: l.Index, Family: netlink.FAMILY_V4, Gw: l.Gateway.AsSlice()})
		}
	}
	if !m.service.unconfigured {
		for _, hop := range m.nextHops {
			d.NextHops = append(d.NextHops, links.NextHop{Gateway: hop, LinkIndex: clientLAN})
		}
	}
	return d
}
