package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

// receiveBuffer is the requested UDP buffer size, large enough for a stalled process to lose no
// packets. The kernel caps it at net.core.rmem_max.
const receiveBuffer = 2 << 20

// Network opens the sockets of the gossip.
type Network interface {
	// Listen binds an address for UDP and TCP. The caller closes both sockets.
	Listen(netip.AddrPort) (PacketConn, net.Listener, error)

	// DialContext connects to another member, as net.Dialer does.
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// PacketConn is the part of a net.UDPConn that the gossip uses.
type PacketConn interface {
	ReadFromUDPAddrPort([]byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort([]byte, netip.AddrPort) (int, error)
	Close() error
}

// hostNetwork is the Network of the host's kernel.
type hostNetwork struct{ net.Dialer }

// newHostNetwork returns a Network that connects from the gossip address. On a host with several
// addresses the kernel could choose another, which the other members' limits would not recognize
// as a Node's.
func newHostNetwork(address netip.Addr) *hostNetwork {
	return &hostNetwork{net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(address.Unmap(), 0))}}
}

// Listen implements Network.
func (*hostNetwork) Listen(address netip.AddrPort) (PacketConn, net.Listener, error) {
	tcp, err := net.Listen("tcp", address.String())
	if err != nil {
		return nil, nil, err
	}
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(address))
	if err != nil {
		return nil, nil, errors.Join(err, tcp.Close())
	}
	_ = udp.SetReadBuffer(receiveBuffer) // the default size works too
	return udp, tcp, nil
}

// sockets implements the socket methods of memberlist.Transport. It replaces memberlist's
// NetTransport, which allocates 64 KiB for each packet. On a CPU-starved node, collecting that
// garbage makes probes time out, and the resulting gossip causes even more packets.
type sockets struct {
	address netip.AddrPort
	network Network
	udp     PacketConn
	tcp     net.Listener
}

// listen binds address for UDP and TCP. The caller must close the sockets.
func listen(network Network, address netip.AddrPort) (sockets, error) {
	udp, tcp, err := network.Listen(address)
	return sockets{address, network, udp, tcp}, err
}

func (s sockets) close() error { return errors.Join(s.tcp.Close(), s.udp.Close()) }

// FinalAdvertiseAddr returns the bound address.
func (s sockets) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return s.address.Addr().AsSlice(), int(s.address.Port()), nil
}

// WriteTo sends a UDP packet, and returns the time at which it was sent.
func (s sockets) WriteTo(packet []byte, address string) (time.Time, error) {
	to, err := netip.ParseAddrPort(address)
	if err == nil {
		_, err = s.udp.WriteToUDPAddrPort(packet, to)
	}
	return time.Now(), err
}

// DialTimeout connects to another member.
func (s sockets) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return s.dial(context.Background(), address, timeout)
}

func (s sockets) dial(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.network.DialContext(ctx, "tcp", address)
}
