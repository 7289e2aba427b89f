// Package filter keeps the nftables tables that guard a local address: only its
// declared ports and ICMP are reachable, and the kernel answers ARP for it only on
// some links.
//
// Ports are rewritten without conntrack. firewalld accepts every connection that
// conntrack has translated, and some CNIs turn tracking off.
//
// The tables outlive the process. The rules therefore do nothing while the address
// is not local, and Set restores them after a firewall has reloaded.
package filter

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/nft"
)

// Name is the name of the tables, one for each family.
const Name = "ccm-baremetal-control-plane-address"

// Port is a TCP port of the address.
type Port struct {
	Public uint16 // where clients connect
	Socket uint16 // where a process listens
	Judged uint16 // what the input rules of the host's firewall see

	// Paused drops the first packet of new connections, so that their clients
	// send it again after a second. Established ones go on.
	Paused bool
}

// Guard is the wanted state for one address.
type Guard struct {
	Ports []Port // none: the address is not served, and has no tables

	// ARPLinks names the links on which the kernel may speak for an IPv4 address.
	ARPLinks []string

	// Own replaces the address as the sender of ARP requests on other links. It
	// may be invalid.
	Own netip.Addr
}

// ErrARP is in the error of a Set that has only failed to restrict ARP.
var ErrARP = errors.New("restrict ARP")

// Filter holds the tables of one address. It is for one goroutine.
type Filter struct {
	address netip.Addr
	ip, arp *nft.Table
	arpErr  error // of the last attempt
}

// Open changes nothing yet. The caller closes the Filter.
func Open(address netip.Addr) (*Filter, error) {
	f := &Filter{address: address, ip: nft.NewTable(nft.FamilyOf(address).Table, Name), arp: nft.NewTable(nftables.TableFamilyARP, Name)}
	if _, err := f.ip.Exists(); err != nil {
		return nil, fmt.Errorf("read nftables: %w; this needs NET_ADMIN", err)
	}
	return f, nil
}

// Set makes the tables agree with want. It writes only if they differ.
func (f *Filter) Set(want Guard) error {
	var ip, arp []nft.Chain
	if len(want.Ports) > 0 {
		ip, arp = ipChains(f.address, want.Ports), arpChains(f.address, want)
	}
	if err := f.ip.Set(nft.Layout{Chains: ip}, nil); err != nil {
		return fmt.Errorf("set the nftables table %s: %w; this needs the kernel modules for fib and reject", Name, err)
	}
	if !f.address.Is4() {
		return nil
	}
	if !errors.Is(f.arpErr, unix.EOPNOTSUPP) { // each attempt would make the kernel look for a module
		f.arpErr = f.arp.Set(nft.Layout{Chains: arp}, nil)
	}
	if f.arpErr != nil && arp != nil {
		return fmt.Errorf("%w for %s: %w; this needs nftables' family arp", ErrARP, f.address, f.arpErr)
	}
	return nil
}

// Close leaves the tables as they are.
func (f *Filter) Close() {
	f.ip.Close()
	f.arp.Close()
}
