package controlplane

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/check"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/filter"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/local"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// endpoint is this host's state for one virtual IP (VIP). Only the loop's goroutine uses it.
type endpoint struct {
	address netip.Addr
	family  int
	flags   Flags
	server  netip.AddrPort // the local API server

	local   *local.Address
	filter  *filter.Filter
	checker *check.Checker
	relays  map[uint16]*local.Relay // by public port; opened when first needed
	relayed map[uint16]bool         // by public port; true if the server does not listen on the VIP

	source    sourceAddress
	cutoff    owner.Cutoff
	hadSubnet bool // some host has had an interface in the VIP's subnet
	state     localState
}

// localState records whether the VIP is configured on this host.
type localState uint8

const (
	inherited  localState = iota // unknown: a previous process may have left the VIP behind
	released                     // this process has removed the VIP
	configured                   // this process has added the VIP
)

func openEndpoint(address netip.Addr, flags Flags, server netip.AddrPort) (*endpoint, error) {
	guard, err := filter.Open(address)
	if err != nil {
		return nil, err
	}
	return &endpoint{
		address: address, family: owner.Family(address), flags: flags, server: server,
		local: local.New(address), filter: guard, checker: check.New(netip.AddrPortFrom(address, flags.Port)),
		relays: map[uint16]*local.Relay{}, relayed: map[uint16]bool{}, cutoff: owner.Cutoff{Family: owner.Family(address)},
	}, nil
}

// configureOptions describes how to configure the VIP and its nftables rules on this host.
type configureOptions struct {
	lease     local.Lease
	listeners local.Listeners
	arpLinks  []string
	paused    bool
}

// configure installs the VIP's nftables rules, and then adds the VIP to this host or renews its
// lifetime. If the error wraps filter.ErrARP, only the ARP rules failed and the VIP is still
// served.
func (e *endpoint) configure(now time.Time, h configureOptions) error {
	ports, err := e.ports(h)
	if err != nil {
		return err
	}
	guarding := e.filter.Set(filter.Guard{Ports: ports, ARPLinks: h.arpLinks, Own: e.server.Addr()})
	if guarding != nil && !errors.Is(guarding, filter.ErrARP) {
		return guarding
	}
	if err := e.local.Ensure(now, h.lease); err != nil {
		return err
	}
	e.state = configured
	return guarding
}

// release removes the VIP from this host, and then its nftables rules. If reset is true, it also
// resets the TCP connections that use the VIP.
func (e *endpoint) release(reset bool) error {
	e.state = released
	return errors.Join(e.local.Release(reset), e.filter.Set(filter.Guard{}))
}

// ports returns the TCP ports to expose on the VIP, and opens any relays that they need. These are
// --port, --extra-port and, if the VIP is in the gossip's IP family, the gossip port through which
// new hosts join.
func (e *endpoint) ports(h configureOptions) ([]filter.Port, error) {
	ports := []filter.Port{{Public: e.flags.Port, Filtered: e.server.Port(), Paused: h.paused}}
	if extra := e.flags.ExtraPort; extra != 0 {
		ports = append(ports, filter.Port{Public: extra, Filtered: extra, Paused: h.paused})
	}
	for i := range ports {
		if err := e.chooseSocket(&ports[i], h.listeners); err != nil {
			return nil, err
		}
	}
	if gossip := e.flags.GossipPort; e.address.Is4() == e.server.Addr().Is4() {
		if _, err := e.relay(gossip, gossip, gossip); err != nil {
			return nil, err
		}
		ports = append(ports, filter.Port{Public: gossip, Socket: gossip, Filtered: gossip})
	}
	return ports, nil
}

// chooseSocket sets p.Socket to the local port that receives connections to p.Public: the server's
// own port or, if necessary, the port of a TCP relay, which it opens. If the kernel does not allow
// port rewriting, the server or the relay must listen on p.Public itself.
func (e *endpoint) chooseSocket(p *filter.Port, listeners local.Listeners) error {
	server := p.Filtered
	needed := e.needsRelay(*p, listeners)
	noRewrite := e.filter.NoRewrite()
	var from uint16 // the relay's port; 0 lets the kernel choose
	if noRewrite != nil {
		from = p.Public
		p.Filtered = p.Public
		needed = needed || p.Public != server
	}
	p.Socket = server
	if !needed {
		return nil
	}
	relay, err := e.relay(p.Public, from, server)
	switch {
	case noRewrite != nil && errors.Is(err, os.ErrPermission):
		return fmt.Errorf("%w, so this process must listen on port %d: %w; add the capability NET_BIND_SERVICE, or use --port %d", noRewrite, from, err, server)
	case err != nil:
		return err
	}
	p.Socket = relay.Port()
	return nil
}

// needsRelay reports whether connections to p must go through a userspace TCP relay. They must if
// the server listens on the host's own IP but not on the VIP. They also must if --port and
// --extra-port lead to the same server port, because the nftables rules could not distinguish the
// replies. While the server is down, the previous result applies.
func (e *endpoint) needsRelay(p filter.Port, listeners local.Listeners) bool {
	if direct := listeners.Accept(e.address, p.Filtered); direct || listeners.Accept(e.server.Addr(), p.Filtered) {
		e.relayed[p.Public] = !direct
	}
	return e.relayed[p.Public] || p.Public != p.Filtered && p.Filtered == e.flags.ExtraPort
}

// relay returns the TCP relay for a public port, opening it on first use. The relay listens on port
// from of the VIP, and forwards to port to of this host's own IP.
func (e *endpoint) relay(public, from, to uint16) (relay *local.Relay, err error) {
	relay = e.relays[public]
	if relay == nil {
		relay, err = local.NewRelay(netip.AddrPortFrom(e.address, from), netip.AddrPortFrom(e.server.Addr(), to))
		e.relays[public] = relay
	}
	return relay, err
}

func (e *endpoint) close() {
	for _, relay := range e.relays {
		if relay != nil {
			relay.Close()
		}
	}
	e.filter.Close()
}
