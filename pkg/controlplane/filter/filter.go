// Package filter keeps the nftables tables that guard a local address: only its
// declared ports and ICMP are reachable, and the kernel answers ARP for it only on
// some links.
//
// Ports are rewritten without conntrack. firewalld accepts every connection that
// conntrack has translated, and some CNIs turn tracking off.
//
// The tables have no owner, because nft cannot load a saved ruleset that contains
// an owned table. The rules therefore do nothing while the address is not local,
// and Set restores them after a firewall has reloaded.
package filter

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"golang.org/x/sys/unix"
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
	socket  int
	ip, arp table
	arpErr  error // of the last attempt
}

// table is what was last written to one table.
type table struct {
	family byte
	known  bool    // false until the first write: an earlier process may have left one
	chains []chain // none: there is no table
	dump   []byte  // its rules, as the kernel listed them then
}

// Open changes nothing yet. The caller closes the Filter.
func Open(address netip.Addr) (*Filter, error) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open a netfilter socket: %w", err)
	}
	f := &Filter{address: address, socket: socket, ip: table{family: layoutOf(address).family}, arp: table{family: unix.NFPROTO_ARP}}
	if _, err := dumpRules(socket, f.ip.family); err != nil {
		f.Close()
		return nil, fmt.Errorf("read nftables: %w; this needs NET_ADMIN", err)
	}
	return f, nil
}

// Set makes the tables agree with want. It writes only if they differ.
func (f *Filter) Set(want Guard) error {
	var ip, arp []chain
	if len(want.Ports) > 0 {
		ip, arp = ipChains(f.address, want.Ports), arpChains(f.address, want)
	}
	if err := f.set(&f.ip, ip); err != nil {
		return fmt.Errorf("set the nftables table %s: %w; this needs the kernel modules for fib and reject", Name, err)
	}
	if !f.address.Is4() {
		return nil
	}
	if !errors.Is(f.arpErr, unix.EOPNOTSUPP) { // each attempt would make the kernel look for a module
		f.arpErr = f.set(&f.arp, arp)
	}
	if f.arpErr != nil && arp != nil {
		return fmt.Errorf("%w for %s: %w; this needs nftables' family arp", ErrARP, f.address, f.arpErr)
	}
	return nil
}

func (f *Filter) set(t *table, want []chain) error {
	if t.known && reflect.DeepEqual(t.chains, want) {
		if want == nil {
			return nil
		}
		if dump, err := dumpRules(f.socket, t.family); err != nil || bytes.Equal(dump, t.dump) {
			return err
		}
	}
	if err := commit(f.socket, replaceTable(t.family, want)); err != nil {
		return err
	}
	dump, err := dumpRules(f.socket, t.family)
	t.known, t.chains, t.dump = err == nil && (want == nil || len(dump) > 0), want, dump
	return err
}

// replaceTable deletes the table if there is one, and creates it if it has chains.
func replaceTable(family byte, chains []chain) []request {
	name := text(unix.NFTA_TABLE_NAME, Name)
	create := request{unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, family, name}
	out := []request{create, {unix.NFT_MSG_DELTABLE, 0, family, name}}
	if len(chains) > 0 {
		out = append(out, create)
	}
	for _, c := range chains {
		out = append(out, request{unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE, family,
			slices.Concat(text(unix.NFTA_CHAIN_TABLE, Name), text(unix.NFTA_CHAIN_NAME, c.name), c.hook)})
		for _, r := range c.rules {
			out = append(out, request{unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE | unix.NLM_F_APPEND, family,
				slices.Concat(text(unix.NFTA_RULE_TABLE, Name), text(unix.NFTA_RULE_CHAIN, c.name), nested(unix.NFTA_RULE_EXPRESSIONS, r))})
		}
	}
	return out
}

// Close leaves the tables as they are.
func (f *Filter) Close() { _ = unix.Close(f.socket) }
