package simulator

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// This file models how machines and the gateway respond to the frames of package prober. The
// network's mutex is held.

const (
	etherTypeARP  = 0x0806
	etherTypeIPv6 = 0x86dd
)

const (
	kubeletPort = 10250
	proxyPort   = 10256
	servicePort = 80
	podPort     = 8080

	firstNodePort = 30000 // a Service's node port adds the last byte of its address
)

var (
	gatewayAddress = netip.MustParseAddr("192.0.2.254")
	gatewayMAC     = [6]byte{2, 0, 0, 0, 0xfe, 0xfe}
)

// wiring describes the faults of the clients' LAN. The zero value has none.
type wiring struct {
	// drops reports whether to drop a frame. A nil machine is the gateway or a client.
	drops func(from, to *machine, frame []byte) bool

	forwards func(*machine, netip.Addr) bool // by its data path

	// podsDrop is called for each SYN that one machine sends through another, but not for clients.
	podsDrop func(through *machine) bool

	frames   map[*machine]int // frames sent by each machine; nil: not counted
	hardened bool             // forwarding is off on all machines

	restricted bool // source ranges exclude the machines at the Services' addresses
}

func (n *network) carries(lan int, from, to *machine, frame []byte) bool {
	if from != nil && to != nil && unicast(frame) && n.loses() {
		return false // all probes and their replies are unicast
	}
	return lan != clientLAN || n.wiring.drops == nil || !n.wiring.drops(from, to, frame)
}

// sender returns the machine with a frame's Ethernet source, nil for the gateway and clients.
func (n *network) sender(frame []byte) *machine { return n.withMAC(frame[6:]) }

// answerForHosts simulates the replies that do not come from announcers: to SYNs, and to ARP
// requests for the gateway or a machine. It returns true if the frame needs no further delivery.
func (n *network) answerForHosts(from *machine, lan int, frame []byte) (done bool) {
	if n.wiring.frames != nil {
		n.wiring.frames[from]++
	}
	if etherType(frame) == etherTypeIPv6 && frame[20] == syscall.IPPROTO_ICMPV6 {
		return false // NDP, which only announcers answer
	}
	if etherType(frame) != etherTypeARP {
		n.answerSYN(from, lan, frame)
		return true
	}
	if frame[21] != 1 || netip.AddrFrom4([4]byte(frame[38:])) != gatewayAddress {
		return n.answerForKernel(from, lan, frame)
	}
	if from.side == 0 && n.carries(lan, from, nil, frame) {
		n.transmit(0, lan, slices.Concat(frame[6:12], gatewayMAC[:], frame[12:21], []byte{2}, gatewayMAC[:], frame[38:42], frame[22:32]), n.arrival())
	}
	return true
}

func (n *network) answerSYN(from *machine, lan int, frame []byte) {
	const syn, synAck, rstAck = 0x02, 0x12, 0x14
	hopsAt, sourceAt, size := 22, 26, net.IPv4len
	if etherType(frame) == etherTypeIPv6 {
		hopsAt, sourceAt, size = 21, 22, net.IPv6len
	}
	tcpAt := sourceAt + 2*size
	to, source, target, tcp := n.withMAC(frame), frame[sourceAt:sourceAt+size], frame[sourceAt+size:tcpAt], frame[tcpAt:]
	address, _ := netip.AddrFromSlice(target) // it has the length of one
	if tcp[13] != syn || int(frame[4]) != lan || !n.connectsOnLAN(from, to, other) || from.shutOut {
		return
	}
	if n.wiring.podsDrop != nil && n.wiring.podsDrop(to) {
		return
	}
	resets := to.resets
	switch port := binary.BigEndian.Uint16(tcp[2:]); {
	case port >= firstNodePort && (to.noNodePorts || address != to.address):
		return
	case port >= firstNodePort:
		address = netip.AddrFrom4([4]byte{192, 0, 2, byte(port - firstNodePort)})
		resets = resets || to.noRules // nothing listens there
	case n.wiring.restricted && !address.IsPrivate(): // only cluster IPs are private
		return
	}
	reply := slices.Concat(frame[6:12], frame[:6], frame[12:sourceAt], target, source, tcp[2:4], tcp[:2], tcp[4:])
	binary.BigEndian.PutUint32(reply[tcpAt+8:], binary.BigEndian.Uint32(tcp[4:])+1)
	reply[tcpAt+13] = synAck
	if to.podsRefuse || resets {
		reply[tcpAt+13] = rstAck
	}
	if n.wiring.forwards(to, address) {
		reply[hopsAt]--
	} else if !resets {
		return
	}
	if !n.carries(lan, from, to, frame) || !n.carries(lan, to, from, reply) {
		return
	}
	for _, s := range from.process.packets {
		if s.lan == 0 {
			s.inbox.put(datagram{data: reply, arrives: n.arrival()})
		}
	}
}

// forwards reports whether m would forward traffic for address to a pod. Traffic to pods on other
// nodes uses the management interface.
func (c *cluster) forwards(m *machine, address netip.Addr) bool {
	if c.broken || m.dropsForwarded || c.sysctlsOf(m).For(address) != "" {
		return false
	}
	if i := slices.IndexFunc(c.services, func(s *service) bool { return s.clusterIP() == address }); i >= 0 {
		pods := c.services[i].endpoints
		reachesAPod := len(pods) > 0 && (m.hasPodNetwork() || slices.Contains(pods, c.nodeOf(m)))
		return !m.gutted && !m.noRules && m.management.carriesIP() && reachesAPod
	}
	i := slices.Index(c.addresses, address)
	if m.service.awaitsAddress() {
		return false // the replies have no route
	}
	if i < 0 || m.gutted || m.noRules || !c.services[i].accepts(c.nodeOf(m)) {
		return false
	}
	if c.services[i].local {
		return !m.stopped
	}
	return m.management.carriesIP() && m.hasPodNetwork()
}

// hasPodNetwork reports whether the machine has its routes to other nodes' pods. Its own pods work
// without them.
func (m *machine) hasPodNetwork() bool { return !time.Now().Before(m.podNetworkAt) }

// forwardingOff reads the sysctls of the machine.
func (p *process) forwardingOff(string) plan.Sysctls {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	return p.net.sysctlsOf(p.machine)
}

func (n *network) sysctlsOf(m *machine) plan.Sysctls {
	if m.hardened || n.wiring.hardened {
		return hardened
	}
	return m.sysctlsOff
}

// knock connects to a kubelet, or to a Service through the machine's own data path.
func (p *process) knock(ctx context.Context, target netip.AddrPort) (net.Conn, error) {
	p.lock()
	to := p.net.at(target.Addr())
	reached := !p.dead && p.net.connects(p.machine, to, kubelet)
	open := reached && to.hasKubelet() || target.Port() == servicePort && p.net.wiring.forwards(p.machine, target.Addr())
	p.net.mu.Unlock()
	return answerKnock(ctx, open, reached)
}

// answerKnock accepts a connection if open is set, refuses it if only reached is set, and otherwise
// blocks until ctx is done.
func answerKnock(ctx context.Context, open, reached bool) (net.Conn, error) {
	switch {
	case open:
		c, _ := net.Pipe()
		return c, nil
	case reached:
		return nil, syscall.ECONNREFUSED
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// hasKubelet reports whether the machine's kubelet is running, assuming that its kernel is.
func (m *machine) hasKubelet() bool { return m.hasPods() && !m.noKubelet }

// dialProxy connects to the health port of the machine's own kube-proxy.
func (p *process) dialProxy() (net.Conn, error) {
	p.lock()
	defer p.net.mu.Unlock()
	if p.machine.noProxy {
		return nil, syscall.ECONNREFUSED
	}
	status := http.StatusOK
	if p.machine.unhealthy {
		status = http.StatusServiceUnavailable
	}
	ours, theirs := net.Pipe()
	go func() {
		defer theirs.Close()
		if _, err := http.ReadRequest(bufio.NewReader(theirs)); err == nil {
			_, _ = fmt.Fprintf(theirs, "HTTP/1.1 %d %s\r\n\r\n%s", status, http.StatusText(status), `{"nodeEligible": true}`)
		}
	}()
	return ours, nil
}
