package membership

import (
	"errors"
	"net"
	"net/netip"
	"time"
)

// receiveBuffer is asked for, so that a stalled process loses no packet. The kernel
// grants as much of it as net.core.rmem_max says.
const receiveBuffer = 2 << 20

// gossipPort is the sockets of a memberlist.Transport. memberlist's NetTransport
// allocates 64 KiB for each packet. On a node that is short of CPU, collecting those
// makes probes time out, and the gossip about that brings more packets.
type gossipPort struct {
	address netip.AddrPort
	udp     *net.UDPConn
	tcp     net.Listener
}

// listen binds an address for both protocols. The caller closes the port.
func listen(address netip.AddrPort) (gossipPort, error) {
	tcp, err := net.Listen("tcp", address.String())
	if err != nil {
		return gossipPort{}, err
	}
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(address))
	if err != nil {
		return gossipPort{}, errors.Join(err, tcp.Close())
	}
	_ = udp.SetReadBuffer(receiveBuffer) // the default size works too
	return gossipPort{address, udp, tcp}, nil
}

func (p gossipPort) close() error { return errors.Join(p.tcp.Close(), p.udp.Close()) }

// FinalAdvertiseAddr returns the bound address.
func (p gossipPort) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return p.address.Addr().AsSlice(), int(p.address.Port()), nil
}

// WriteTo sends a packet, and returns when it did.
func (p gossipPort) WriteTo(packet []byte, address string) (time.Time, error) {
	to, err := netip.ParseAddrPort(address)
	if err == nil {
		_, err = p.udp.WriteToUDPAddrPort(packet, to)
	}
	return time.Now(), err
}

// DialTimeout connects to another member.
func (gossipPort) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", address, timeout)
}
