package controlplane

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/nat"
)

// targets returns this machine's own address for each shared one. The API server
// names one family and listens on both, so the kernel chooses in the other.
func (l *loop) targets() (map[netip.Addr]netip.Addr, error) {
	var missing error
	targets := map[netip.Addr]netip.Addr{}
	for _, a := range l.addresses {
		own := l.api.Address().Addr()
		if own.Is4() != a.Is4() {
			own = sourceFor(netip.AddrPortFrom(a, l.flags.Port))
		}
		if !own.IsGlobalUnicast() {
			missing = fmt.Errorf("%s is not served: give this machine an address and a route in that family", a)
			continue
		}
		targets[a] = own
	}
	return targets, missing
}

// sourceFor returns the source address for a destination, if any. It sends nothing.
func sourceFor(destination netip.AddrPort) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(destination))
	if err != nil {
		return netip.Addr{}
	}
	defer func() { _ = conn.Close() }()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// rules forwards the clients' ports, and the gossip port for machines that join.
func (l *loop) rules(addresses []netip.Addr, targets map[netip.Addr]netip.Addr) (rules []nat.Rule) {
	at, server := netip.AddrPortFrom, l.api.Address()
	for _, a := range addresses {
		own := targets[a]
		if !own.IsValid() || own == a { // another product may have put the address on a link
			continue
		}
		rules = append(rules, nat.Rule{From: at(a, l.flags.Port), To: at(own, server.Port()), Paused: l.paused})
		if port := l.flags.ExtraPort; port != 0 {
			rules = append(rules, nat.Rule{From: at(a, port), To: at(own, port), Paused: l.paused})
		}
		if own == server.Addr() {
			rules = append(rules, nat.Rule{From: at(a, l.flags.GossipPort), To: at(own, l.flags.GossipPort)})
		}
	}
	return rules
}

// forgetBypassed lets new rules apply to connections that are still being opened.
func (l *loop) forgetBypassed(forwarded []netip.Addr) {
	for _, a := range forwarded {
		if slices.Contains(l.forwarded, a) {
			continue
		}
		l.forgetting.Go(func() { // it takes long on a busy machine
			if err := nat.Forget(a); err != nil {
				l.log.Warn("connections that are being opened may time out", "err", err)
			}
		})
	}
	l.forwarded = forwarded
}
