// Package nat turns TCP connections for an address that is on no link to a port of
// this machine. Its nftables tables belong to a socket: nobody else can change
// them, and the kernel removes them when the process ends, however it ends.
package nat

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	tableName = "ccm-baremetal-control-plane"
	flagOwner = 2 // NFT_TABLE_F_OWNER

	// natPriority is ahead of kube-proxy's -100, so no Service captures the connections.
	natPriority = -110
)

// chain is a base chain of the table.
type chain struct {
	name, kind     string
	hook, priority int32
}

var (
	prerouting = chain{"prerouting", "nat", unix.NF_INET_PRE_ROUTING, natPriority}
	output     = chain{"output", "nat", unix.NF_INET_LOCAL_OUT, natPriority}

	// What still has the address as its destination here belongs to a connection
	// with the previous owner. Without a reset its client waits for a timeout.
	staleForward = chain{"stale-forward", "filter", unix.NF_INET_FORWARD, 0}
	staleOutput  = chain{"stale-output", "filter", unix.NF_INET_LOCAL_OUT, 0}
)

// Rule turns connections for From to To, which is of the same family.
type Rule struct {
	From, To netip.AddrPort

	// Paused drops the first packet of new connections, so that their clients
	// send it again after a second. Established ones go on.
	Paused bool
}

// Table holds the rules of this process. It is for one goroutine.
type Table struct {
	socket   int
	families []byte
	applied  []Rule
}

// Open makes an empty table for the family of each address. The caller closes it.
func Open(addresses []netip.Addr) (*Table, error) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open a netfilter socket: %w", err)
	}
	t := &Table{socket: socket}
	var requests []request
	for _, a := range addresses {
		t.families = append(t.families, familyOf(a))
		requests = append(requests, create(familyOf(a))...)
	}
	if err := commit(socket, requests); err != nil {
		t.Close()
		return nil, fmt.Errorf("create the nftables table %s: %w; this needs NET_ADMIN, Linux 5.13 or newer, and no second instance on the machine", tableName, err)
	}
	return t, nil
}

func create(family byte) []request {
	out := []request{{unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE | unix.NLM_F_EXCL, family,
		slices.Concat(text(unix.NFTA_TABLE_NAME, tableName), number(unix.NFTA_TABLE_FLAGS, flagOwner))}}
	for _, c := range []chain{prerouting, output, staleForward, staleOutput} {
		out = append(out, request{unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE, family, slices.Concat(
			text(unix.NFTA_CHAIN_TABLE, tableName), text(unix.NFTA_CHAIN_NAME, c.name), text(unix.NFTA_CHAIN_TYPE, c.kind),
			nested(unix.NFTA_CHAIN_HOOK, number(unix.NFTA_HOOK_HOOKNUM, c.hook), number(unix.NFTA_HOOK_PRIORITY, c.priority)))})
	}
	return out
}

// Set replaces all rules in one transaction, unless they are as wanted.
func (t *Table) Set(want []Rule) error {
	if slices.Equal(want, t.applied) {
		return nil
	}
	var requests []request
	for _, family := range t.families {
		requests = append(requests, request{unix.NFT_MSG_DELRULE, 0, family, text(unix.NFTA_RULE_TABLE, tableName)})
	}
	for _, r := range want {
		requests = append(requests, r.requests()...)
	}
	if err := commit(t.socket, requests); err != nil {
		return fmt.Errorf("set the rules of the nftables table %s: %w", tableName, err)
	}
	t.applied = slices.Clone(want)
	return nil
}

func (r Rule) requests() []request {
	add := func(c chain, action []byte) request {
		return request{unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE | unix.NLM_F_APPEND, familyOf(r.From.Addr()), slices.Concat(
			text(unix.NFTA_RULE_TABLE, tableName), text(unix.NFTA_RULE_CHAIN, c.name),
			nested(unix.NFTA_RULE_EXPRESSIONS, destination(r.From), action))}
	}
	action := dnat(r.To)
	if r.Paused {
		action = slices.Concat(drop(), action) // the kernel tracks connections only while some rule has a use for it
	}
	return []request{
		add(prerouting, action), add(output, action),
		add(staleForward, resetEstablished()), add(staleOutput, resetEstablished()),
	}
}

// Close removes the table.
func (t *Table) Close() { _ = unix.Close(t.socket) }

// Forget removes the untranslated connections to a destination from conntrack. A
// SYN that passed before its rule was set would else bypass the rule each time
// it is repeated. Forget reads the whole conntrack table.
func Forget(destination netip.Addr) error {
	var f netlink.ConntrackFilter
	address := destination.AsSlice()
	err := errors.Join(f.AddIP(netlink.ConntrackOrigDstIP, address), f.AddIP(netlink.ConntrackReplySrcIP, address))
	if err == nil {
		_, err = netlink.ConntrackDeleteFilters(netlink.ConntrackTable, netlink.InetFamily(familyOf(destination)), &f)
	}
	if err != nil {
		return fmt.Errorf("remove connections to %s from conntrack: %w", destination, err)
	}
	return nil
}
