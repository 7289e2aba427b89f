// Package filter manages the nftables rules that protect the control plane's virtual IP (VIP) while
// it is configured on this host. Only the declared ports and ICMP are reachable, and the kernel
// replies to ARP for the VIP only on selected interfaces.
//
// Filter.Set applies the desired state, a Guard. Start with filter.go; rules.go builds the rules.
//
// Ports are rewritten statelessly instead of by DNAT, because firewalld accepts every DNATed
// connection and some CNIs disable conntrack.
//
// The tables outlive the process, so the rules have no effect while the VIP is not local. Set
// restores them after a firewall reload.
package filter

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/google/nftables"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
)

// Name is the name of this package's table in each nftables family.
const Name = "ccm-baremetal-control-plane-address"

// Port is a TCP port exposed on the VIP.
type Port struct {
	Public   uint16 // the port that clients connect to
	Socket   uint16 // the port that the server or relay listens on
	Filtered uint16 // the port that the input rules of the host's firewall see

	// Paused drops the SYNs of new connections, which clients retransmit after a second.
	// Established connections are not affected.
	Paused bool
}

// Guard is the desired filtering for one VIP.
type Guard struct {
	Ports []Port // if empty, the VIP is not served and its tables are deleted

	// ARPLinks names the interfaces on which the kernel may send ARP packets for an IPv4 VIP.
	ARPLinks []string

	// Own is the host's own IP, and is optional. It replaces the VIP as the sender of ARP requests
	// on all other interfaces, if the kernel allows rewriting.
	Own netip.Addr
}

// ErrARP is wrapped by the error from Set if only the ARP rules could not be installed.
var ErrARP = errors.New("restrict ARP")

// Filter manages the nftables tables of one VIP. It is not safe for concurrent use.
type Filter struct {
	address netip.Addr
	ip, arp *nft.Table

	noRewrite error // why rules cannot rewrite packets; nil if they can
	noARP     error // why the kernel rejected the ARP table, if it did
}

// Open returns a Filter for address. It checks that nftables is accessible and whether rules may
// rewrite packets, but installs no rules yet. The caller must close the Filter.
func Open(address netip.Addr) (*Filter, error) {
	f := &Filter{address: address, ip: nft.NewTable(nft.FamilyOf(address).Table, Name), arp: nft.NewTable(nftables.TableFamilyARP, Name)}
	switch _, err := f.ip.Exists(); {
	case errors.Is(err, os.ErrPermission):
		return nil, fmt.Errorf("read nftables: %w; this needs NET_ADMIN", err)
	case err != nil:
		return nil, fmt.Errorf("read nftables: %w", err)
	}
	rewriteTest := nft.Layout{Chains: []nft.Chain{{Name: "trial", Rules: []nft.Expr{setTCPPort(tcpSource, 1)}}}}
	if refusal, refused := errors.AsType[*nft.Refusal](f.ip.Try(rewriteTest)); refused {
		f.noRewrite = refusal
	}
	return f, nil
}

// NoRewrite returns the reason why nftables rules cannot rewrite packets on this host, or nil if
// they can. Without rewriting, Public, Socket and Filtered must be equal in every Port.
func (f *Filter) NoRewrite() error { return f.noRewrite }

// Set updates the VIP's nftables tables to match want. It writes only if they differ.
func (f *Filter) Set(want Guard) error {
	var ip, arp nft.Layout
	if f.noRewrite != nil {
		want.Own = netip.Addr{}
	}
	if len(want.Ports) > 0 {
		ip.Chains = ipChains(f.address, want.Ports)
		arp.Chains = arpChains(f.address, want)
	}
	if err := set(f.ip, ip); err != nil {
		return fmt.Errorf("set the nftables table %s: %w", Name, err)
	}
	if !f.address.Is4() {
		return nil
	}
	err := f.noARP
	if err == nil { // each retry would make the kernel try to load a module
		err = set(f.arp, arp)
	}
	if refusal, refused := errors.AsType[*nft.Refusal](err); refused {
		f.noARP = refusal
	}
	if err != nil && arp.Chains != nil {
		return fmt.Errorf("%w for %s: %w", ErrARP, f.address, err)
	}
	return nil
}

// set writes layout to t. If the kernel rejects the layout, the error names the cause, such as a
// missing kernel option.
func set(t *nft.Table, layout nft.Layout) error {
	err := t.Set(layout, nil)
	if err == nil {
		return nil
	}
	return cmp.Or(t.Try(layout), err)
}

// Close closes the netlink sockets. The tables stay in the kernel.
func (f *Filter) Close() {
	f.ip.Close()
	f.arp.Close()
}
