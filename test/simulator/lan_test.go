package simulator

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
)

// This file implements l2.Sockets for a process. Interfaces with the same index share a LAN.

// clientLAN is the index of the links that clients can reach.
const clientLAN = 2

// managementLAN is the index of the gossip interfaces, in layouts where they are separate.
const managementLAN = 4

// onLink reports whether the machine is on the given side of a partition, and its interface with
// index lan carries frames.
func (m *machine) onLink(lan, side int) bool {
	if lan == clientLAN {
		return m.onLAN(side)
	}
	return m.runsOn(side) && m.cableOf(lan).up()
}

// unicast reports whether a frame has a unicast destination.
func unicast(frame []byte) bool { return frame[0]&1 == 0 }

func etherType(frame []byte) int { return int(binary.BigEndian.Uint16(frame[12:])) }

// Packet implements l2.Sockets.
func (p *process) Packet(l plan.Link, etherType int, _ []bpf.RawInstruction) (l2.Conn, error) {
	mac, err := net.ParseMAC(cmp.Or(l.MAC, "00:00:00:00:00:00")) // without one it reads on all links
	if err != nil {
		return nil, err
	}
	p.lock()
	defer p.net.mu.Unlock()
	s := &packetSocket{process: p, lan: l.Index, etherType: etherType, mac: [6]byte(mac), inbox: newInbox()}
	p.packets = append(p.packets, s)
	return s, nil
}

// Counter implements l2.Sockets.
func (p *process) Counter(plan.Link, int, []bpf.RawInstruction) (l2.Counter, error) {
	return busyLink{}, nil
}

// Reporter implements l2.Sockets.
func (p *process) Reporter(plan.Link) (l2.Reporter, error) { return noSnooping{}, nil }

// noSnooping reports no groups: the switch floods all multicast.
type noSnooping struct{}

func (noSnooping) Join(netip.Addr) error  { return nil }
func (noSnooping) Leave(netip.Addr) error { return nil }
func (noSnooping) Close() error           { return nil }

// busyLink is a counter that always reports a received broadcast.
type busyLink struct{}

func (busyLink) Count() uint64 { return 1 }
func (busyLink) Close()        {}

type packetSocket struct {
	*process
	lan, etherType int
	mac            [6]byte
	inbox          *inbox
}

func (s *packetSocket) Reader() func([]byte) (int, error) {
	return func(b []byte) (int, error) {
		d, err := s.inbox.take(s.process)
		s.spend(packetCost)
		return copy(b, d.data), err
	}
}

func (s *packetSocket) Sender() func([]byte) error {
	return func(frame []byte) error {
		s.spend(packetCost)
		waited := s.waitedForStall()
		s.lock()
		defer s.net.mu.Unlock()
		if waited {
			s.woke = time.Now()
		}
		if waited || !unicast(frame) && s.woke.Equal(time.Now()) { // the rest of the batch that began during the stall
			return syscall.EINTR
		}
		if m := s.machine; !s.dead && m.onLink(s.lan, m.side) && !s.net.answerForHosts(m, s.lan, frame) {
			s.net.transmit(m.side, s.lan, bytes.Clone(frame), s.net.arrival())
		}
		return nil
	}
}

func (s *packetSocket) Close() error {
	s.lock()
	defer s.net.mu.Unlock()
	s.packets = slices.DeleteFunc(s.packets, func(other *packetSocket) bool { return other == s })
	s.inbox.close()
	return nil
}

func (s *packetSocket) SetFilter([]bpf.RawInstruction) error { return nil }
func (s *packetSocket) Join([6]byte) error                   { return nil }
func (s *packetSocket) Leave([6]byte) error                  { return nil }
func (s *packetSocket) Overflow() uint64                     { return 0 }

// transmit delivers a frame as a switch does. The caller holds the mutex.
func (n *network) transmit(side, lan int, frame []byte, arrives time.Time) {
	dst, src := [6]byte(frame), [6]byte(frame[6:])
	isFor := func(mac [6]byte) bool { return mac != src && (dst == mac || !unicast(frame)) }
	for _, m := range n.machines {
		if !m.onLink(lan, side) || m.process == nil {
			continue
		}
		for _, s := range m.process.packets {
			if s.lan == lan && s.etherType == etherType(frame) && isFor(s.mac) && n.carries(lan, n.sender(frame), m, frame) {
				s.inbox.put(datagram{data: frame, arrives: arrives})
			}
		}
	}
	for _, c := range n.clients {
		if lan == clientLAN && c.side == side && isFor(c.mac) && src[4] == clientLAN && n.carries(lan, n.sender(frame), nil, frame) { // not from the other client
			c.receive(n, frame)
		}
	}
}

// client is a host on the LAN that sends ARP or NDP requests to find out which nodes respond. The
// replies do not update its neighbour cache. As on a router, only gratuitous announcements do.
type client struct {
	mac  [6]byte
	side int

	answers  map[netip.Addr][]*machine // the machines whose MACs were in the latest replies
	speakers map[netip.Addr][]*machine // the machines that sent those replies
	cache    map[netip.Addr]*machine
	moved    func(address netip.Addr, from, to *machine) // the cache has changed; may be nil
}

func newClient(i byte) *client {
	return &client{
		mac:     [6]byte{2, 0, 0, 0, 0xc0, i},
		answers: map[netip.Addr][]*machine{}, speakers: map[netip.Addr][]*machine{}, cache: map[netip.Addr]*machine{},
	}
}

// ask sends an ARP or NDP request for each address. The caller holds the mutex.
func (c *client) ask(n *network, addresses []netip.Addr) {
	clear(c.answers)
	clear(c.speakers)
	for _, a := range addresses {
		source := a.AsSlice()
		source[len(source)-1] = 250 + c.mac[5]
		own, _ := netip.AddrFromSlice(source) // it has the length of an address
		n.transmit(c.side, clientLAN, l2.Request{From: c.mac[:], Source: own, Address: a}.Frame(), time.Now())
	}
}

// offer returns the IP and MAC that a reply or a gratuitous announcement advertises, or false for
// other frames.
func offer(frame []byte) (netip.Addr, net.HardwareAddr, bool) {
	if etherType(frame) != etherTypeARP || unicast(frame) {
		return l2.ParseReply(frame)
	}
	sender, target := netip.AddrFrom4([4]byte(frame[28:])), netip.AddrFrom4([4]byte(frame[38:]))
	return sender, frame[22:28], sender == target
}

// receive records a reply, or updates the cache for an announcement.
func (c *client) receive(n *network, frame []byte) {
	address, mac, ok := offer(frame)
	if !ok {
		return
	}
	speaker, owner := n.sender(frame), n.withMAC(mac)
	switch was := c.cache[address]; {
	case unicast(frame):
		c.speakers[address] = append(c.speakers[address], speaker)
		if !slices.Contains(c.answers[address], owner) {
			c.answers[address] = append(c.answers[address], owner)
		}
	default:
		c.cache[address] = owner
		if c.moved != nil && was != owner {
			c.moved(address, was, owner)
		}
	}
}

// failsInspection reports whether ARP inspection would drop the frame, because its ARP sender MAC
// differs from its Ethernet source.
func failsInspection(_, _ *machine, frame []byte) bool {
	return etherType(frame) == etherTypeARP && !bytes.Equal(frame[6:12], frame[22:28])
}
