package bfd_test

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd/protocol"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// site is a node with BFD to a router on eth0, and a pod on cni0 that has the router's address.
type site struct {
	t                   *testing.T
	node, router, pod   *wire.Host
	nodeIP, routerIP    netip.Addr
	session             *bfd.Session
	dials, failures     atomic.Int32
	discriminator, last atomic.Uint32 // the node's discriminator, and the last stray packet's
}

// spy records the discriminators of the packets that the node sends and receives.
type spy struct {
	bfd.Conn
	site *site
}

func (s spy) Send(b []byte) error {
	p, _ := protocol.Parse(b)
	s.site.discriminator.Store(p.MyDiscriminator)
	return s.Conn.Send(b)
}

func (s spy) Receive(b []byte) (int, bfd.Arrival, error) {
	n, via, err := s.Conn.Receive(b)
	if p, _ := protocol.Parse(b[:n]); p.DetectMult == strayMultiplier {
		s.site.last.Store(p.MyDiscriminator)
	}
	return n, via, err
}

// strayMultiplier is the DetectMult that identifies the packets sent by stray.
const strayMultiplier = 201

func inBothFamilies(t *testing.T, test func(*site)) {
	t.Parallel()
	for name, prefix := range map[string]string{"IPv4": "192.0.2.1/24", "IPv6": "2001:db8::1/64"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newSite(t, netip.MustParsePrefix(prefix)))
		})
	}
}

func newSite(t *testing.T, router netip.Prefix) *site {
	s := &site{
		t: t, node: wire.NewHost(t, "n1"), router: wire.NewHost(t, "r1"), pod: wire.NewHost(t, "pod"),
		routerIP: router.Addr(), nodeIP: router.Addr().Next(),
	}
	for _, links := range []string{"all", "default"} {
		s.node.Sysctl("net/ipv4/conf/"+links+"/rp_filter", "0")
	}
	for link, other := range map[string]*wire.Host{"eth0": s.router, "cni0": s.pod} {
		s.node.Must(s.node.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: link}, PeerName: "uplink", PeerNamespace: netlink.NsFd(other.Space)}))
		s.node.Up(link)
		other.Up("uplink")
		other.Address("uplink", router.String())
		other.Must(other.Net.NeighSet(&netlink.Neigh{
			LinkIndex: other.Link("uplink").Attrs().Index, State: netlink.NUD_PERMANENT,
			IP: s.nodeIP.AsSlice(), HardwareAddr: s.node.Link(link).Attrs().HardwareAddr,
		}))
	}
	s.node.Address("eth0", netip.PrefixFrom(s.nodeIP, router.Bits()).String())
	s.start(s.router, s.nodeIP, func(error) {}, func(c bfd.Conn) bfd.Conn { return c })
	s.session = s.start(s.node, s.routerIP, func(error) { s.failures.Add(1) }, func(c bfd.Conn) bfd.Conn {
		s.dials.Add(1)
		return spy{c, s}
	})
	s.eventually("the session to come up", func() bool { return s.session.Status().State == protocol.Up })
	return s
}

func (s *site) start(h *wire.Host, remote netip.Addr, failed func(error), wrap func(bfd.Conn) bfd.Conn) *bfd.Session {
	session := bfd.New(bfd.Options{
		Remote: remote, Failed: failed, Log: slog.New(slog.DiscardHandler),
		Dial: func(local, remote netip.Addr) (c bfd.Conn, err error) {
			if h.Do(func() { c, err = bfd.Dial(local, remote) }); err != nil {
				return nil, err
			}
			return wrap(c), nil
		},
	})
	session.Set(s.t.Context(), slowTimers)
	s.t.Cleanup(session.Wait)
	return session
}

func (s *site) eventually(what string, is func() bool) {
	s.t.Helper()
	wire.Eventually(s.t, time.Minute, 5*time.Millisecond, func() error {
		if !is() {
			return fmt.Errorf("waiting for %s: the session is %+v", what, s.session.Status())
		}
		return nil
	})
}

// stray sends the node a BFD packet that is not part of the router's session, and waits until the
// node has read it. yours is the packet's Your Discriminator.
func (s *site) stray(from *wire.Host, state protocol.State, yours uint32) {
	s.t.Helper()
	p := protocol.Packet{State: state, MyDiscriminator: s.last.Load() + 1, YourDiscriminator: yours, Timers: slowTimers.Timers}
	p.DetectMult = strayMultiplier
	var c net.Conn
	var err error
	from.Do(func() { c, err = net.Dial("udp", netip.AddrPortFrom(s.nodeIP, 3784).String()) })
	from.Must(err)
	defer c.Close()
	if s.nodeIP.Is4() {
		from.Must(ipv4.NewConn(c).SetTTL(255))
	} else {
		from.Must(ipv6.NewConn(c).SetHopLimit(255))
	}
	_, err = c.Write(p.Marshal())
	from.Must(err)
	s.eventually("the packet to be read", func() bool { return s.last.Load() == p.MyDiscriminator })
}

// wantUndisturbed checks that the session is up, and has neither failed nor reopened its sockets.
// It first sends two packets of another session, to ensure that the node has processed all earlier
// packets.
func (s *site) wantUndisturbed() {
	s.t.Helper()
	for range 2 {
		s.stray(s.pod, protocol.Up, ^s.discriminator.Load())
	}
	if status := s.session.Status(); status.State != protocol.Up || s.failures.Load() != 0 || s.dials.Load() != 1 {
		s.t.Errorf("the session is %+v, has failed %d times, and has opened its port %d times", status, s.failures.Load(), s.dials.Load())
	}
}

func TestOnlyTheRoutersLinkTakesASessionDown(t *testing.T) {
	inBothFamilies(t, func(s *site) {
		for _, state := range []protocol.State{protocol.Down, protocol.AdminDown} {
			s.stray(s.pod, state, 0)
			s.stray(s.pod, state, s.discriminator.Load())
		}
		s.wantUndisturbed()
		s.stray(s.router, protocol.Down, 0)
		s.eventually("the router's Down to count", func() bool { return s.failures.Load() > 0 })
	})
}

// quoted returns the headers of a packet from the node's port 3784 to the router, as quoted in an
// ICMP error.
func (s *site) quoted() []byte {
	const udp = 17
	b := []byte{0x60, 0, 0, 0, 0, 8, udp, 255}
	if s.nodeIP.Is4() {
		b = []byte{0x45, 0, 0, 28, 0, 0, 0, 0, 255, udp, 0, 0}
	}
	b = append(append(b, s.nodeIP.AsSlice()...), s.routerIP.AsSlice()...)
	for _, field := range []uint16{3784, 3784, 8, 0} {
		b = binary.BigEndian.AppendUint16(b, field)
	}
	return b
}

func TestICMPErrorsLeaveASessionAlone(t *testing.T) {
	inBothFamilies(t, func(s *site) {
		network, kinds := "ip6:ipv6-icmp", []icmp.Type{ipv6.ICMPTypeDestinationUnreachable, ipv6.ICMPTypeParameterProblem, ipv6.ICMPTypePacketTooBig}
		if s.nodeIP.Is4() {
			network, kinds = "ip4:icmp", []icmp.Type{ipv4.ICMPTypeDestinationUnreachable, ipv4.ICMPTypeParameterProblem}
		}
		var c net.Conn
		var err error
		s.pod.Do(func() { c, err = net.Dial(network, s.nodeIP.String()) })
		s.pod.Must(err)
		defer c.Close()
		for _, kind := range kinds {
			for code := range 16 {
				const mtu = 1400 // for the errors that have one
				body := append(binary.BigEndian.AppendUint32(nil, mtu), s.quoted()...)
				b, err := (&icmp.Message{Type: kind, Code: code, Body: &icmp.RawBody{Data: body}}).Marshal(nil)
				s.pod.Must(err)
				_, err = c.Write(b)
				s.pod.Must(err)
				s.wantUndisturbed()
			}
		}
	})
}
