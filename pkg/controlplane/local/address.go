// Package local configures the control plane's virtual IP (VIP) on this host, and inspects, relays
// and resets the TCP connections that use it. It changes addresses, routes and sockets through
// netlink. The VIP has a limited lifetime, so the kernel removes it after a crash. Start with
// address.go.
package local

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	loopbackIndex   = 1
	refreshInterval = 500 * time.Millisecond
)

// Lease describes how, and for how long, to configure the VIP. It is not a Kubernetes Lease.
type Lease struct {
	Lifetime time.Duration // whole seconds, at least two

	// Unnumbered is true if an interface with a default route has no IP in the VIP's family.
	Unnumbered bool

	// Source is the source IP for this host's new connections to the VIP. It is set only during a
	// handover.
	Source netip.Addr
}

// Address is a VIP that can be added to this host and removed again. It is not safe for concurrent
// use.
type Address struct {
	address   netip.Addr
	lease     Lease
	refreshed time.Time
	released  bool // initially false, because a previous process may have left the VIP
}

// New returns an Address for the given VIP, without changing the host's configuration.
func New(address netip.Addr) *Address { return &Address{address: address} }

// ownLink returns the name of the dummy interface that carries the VIP instead of lo on hosts where
// the kubelet looks for its node IP on lo. Calico's IP autodetection skips names that begin with
// "dummy".
func (a *Address) ownLink() string {
	if a.address.Is4() {
		return "dummy-ccm-cp4"
	}
	return "dummy-ccm-cp6"
}

// Ensure adds the VIP to this host or renews its lifetime. The caller must call it several times a
// second. With an unchanged lease, it writes at most once per refreshInterval.
func (a *Address) Ensure(now time.Time, lease Lease) error {
	if lease == a.lease && now.Sub(a.refreshed) < refreshInterval {
		return nil
	}
	a.released = false
	if err := a.apply(lease); err != nil {
		return fmt.Errorf("add the address %s: %w", a.address, err)
	}
	a.lease = lease
	a.refreshed = now
	return nil
}

// apply adds or renews the VIP in the kernel, and adds or removes the route for lease.Source when a
// handover begins or ends. It does nothing if another program has put the VIP on lo.
func (a *Address) apply(lease Lease) error {
	s, err := a.readKernel()
	if err != nil || s.foreignOnLoopback {
		return err
	}
	handoverEnded := a.lease.Source.IsValid() && !lease.Source.IsValid()
	if a.refreshed.IsZero() || handoverEnded {
		if err := a.remove(s); err != nil { // the kernel creates its local route only for a new address
			return err
		}
		s.ownLink = nil
		s.onLoopback = false
	}
	link, err := a.place(s, lease)
	handoverBegan := lease.Source.IsValid() && !a.lease.Source.IsValid()
	if err == nil && handoverBegan && !s.foreign {
		_ = a.addSourceRoute(lease.Source, link) // best effort: a failure only resets a few connections
	}
	return err
}

// place adds the VIP to lo, or to a dummy interface if the kubelet could mistake it for the node IP
// on lo. It removes the VIP from the other of the two, and returns the chosen interface.
func (a *Address) place(s kernelState, lease Lease) (link netlink.Link, err error) {
	if !lease.Unnumbered && !s.globalOnLoopback {
		if err := netlink.AddrReplace(loopback(), a.entry(lease.Lifetime)); err != nil {
			return nil, err
		}
		return loopback(), removeLink(s.ownLink)
	}
	link = s.ownLink
	if link == nil {
		if link, err = addLink(a.ownLink()); err != nil {
			return nil, fmt.Errorf("add the interface %s: %w", a.ownLink(), err)
		}
	}
	if err := netlink.AddrReplace(link, a.entry(lease.Lifetime)); err != nil {
		return nil, err
	}
	return link, a.removeFromLoopback(s)
}

func (a *Address) remove(s kernelState) error {
	return errors.Join(a.removeSourceRoute(), a.removeFromLoopback(s), removeLink(s.ownLink))
}

// Release removes the VIP from this host. If reset is true, it also resets the TCP connections that
// use the VIP, which would otherwise hang. If another program has added the same IP to an
// interface, that copy and the connections are left alone.
func (a *Address) Release(reset bool) error {
	if a.released {
		return nil
	}
	s, err := a.readKernel()
	if err != nil {
		return fmt.Errorf("remove the address %s: %w", a.address, err)
	}
	reset = reset && !s.foreign
	if reset {
		_ = resetConnections(a.address) // while RSTs can still be sent; the second call reports errors
	}
	if err := a.remove(s); err != nil {
		return fmt.Errorf("remove the address %s: %w", a.address, err)
	}
	*a = Address{address: a.address, released: true}
	if reset {
		return resetConnections(a.address)
	}
	return nil
}

// kernelState describes where the VIP is currently configured on this host.
type kernelState struct {
	ownLink           netlink.Link // our dummy interface, or nil
	onLoopback        bool         // the VIP is on lo with a lifetime, so this package added it
	foreign           bool         // another program has added the VIP to an interface
	foreignOnLoopback bool
	globalOnLoopback  bool // lo has another IP of this family that could be the node IP
}

func (a *Address) readKernel() (s kernelState, err error) {
	if link, err := netlink.LinkByName(a.ownLink()); err == nil {
		s.ownLink = link
	}
	all, err := netlink.AddrList(nil, family(a.address))
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return s, err
	}
	for _, entry := range all {
		ip, _ := netip.AddrFromSlice(entry.IP)
		lo := entry.LinkIndex == loopbackIndex
		switch {
		case ip.Unmap() != a.address:
			s.globalOnLoopback = s.globalOnLoopback || lo && entry.IP.IsGlobalUnicast()
		case lo && entry.Flags&unix.IFA_F_PERMANENT == 0:
			s.onLoopback = true
		case s.ownLink == nil || entry.LinkIndex != s.ownLink.Attrs().Index:
			s.foreign = true
			s.foreignOnLoopback = s.foreignOnLoopback || lo
		}
	}
	return s, nil
}

// entry returns the VIP as a /32 or /128 netlink address that expires after lifetime. The address
// is marked deprecated and has host scope, so that the kernel does not choose it as the source for
// other destinations.
func (a *Address) entry(lifetime time.Duration) *netlink.Addr {
	bits := a.address.BitLen()
	entry := &netlink.Addr{
		IPNet: &net.IPNet{IP: a.address.AsSlice(), Mask: net.CIDRMask(bits, bits)},
		Scope: unix.RT_SCOPE_HOST, ValidLft: int(lifetime.Seconds()),
	}
	if a.address.Is6() {
		entry.Flags = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
	}
	return entry
}

func (a *Address) removeFromLoopback(s kernelState) error {
	if !s.onLoopback {
		return nil
	}
	if err := netlink.AddrDel(loopback(), a.entry(0)); !errors.Is(err, unix.EADDRNOTAVAIL) { // the VIP may just have expired
		return err
	}
	return nil
}

func loopback() netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: loopbackIndex, Name: "lo"}}
}

// addLink creates a dummy interface with ARP disabled and brings it up. If the kernel has no dummy
// driver, it creates an empty bridge instead.
func addLink(name string) (netlink.Link, error) {
	attributes := netlink.NewLinkAttrs()
	attributes.Name = name
	var link netlink.Link = &netlink.Dummy{LinkAttrs: attributes}
	err := netlink.LinkAdd(link)
	if errors.Is(err, unix.EOPNOTSUPP) {
		link = &netlink.Bridge{LinkAttrs: attributes}
		err = netlink.LinkAdd(link)
	}
	if err != nil {
		return nil, err
	}
	return link, errors.Join(netlink.LinkSetARPOff(link), netlink.LinkSetUp(link))
}

func removeLink(link netlink.Link) error {
	if link == nil {
		return nil
	}
	return netlink.LinkDel(link)
}

func family(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
