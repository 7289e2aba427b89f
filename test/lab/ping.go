package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// Ping sends one echo request from a host, and returns how long the reply from that
// address took. It gives up after a second.
func (l *Lab) Ping(ctx context.Context, host string, a netip.Addr) (time.Duration, error) {
	// The kernel computes the checksum for ICMPv6, but not for ICMP.
	network, request, reply := "ip6:ipv6-icmp", []byte{128, 0, 0, 0, 0, 1, 0, 1}, byte(129)
	if a.Is4() {
		network, request, reply = "ip4:icmp", []byte{8, 0, 0xf7, 0xfd, 0, 1, 0, 1}, 0
	}
	var conn net.PacketConn
	err := netns.Do(l.namespace(host), func() (err error) {
		conn, err = new(net.ListenConfig).ListenPacket(ctx, network, "")
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("ping from %s: %w", host, err)
	}
	defer conn.Close()
	sent := time.Now()
	if err = conn.SetDeadline(sent.Add(expect.Scaled(time.Second))); err == nil {
		_, err = conn.WriteTo(request, &net.IPAddr{IP: a.AsSlice()})
	}
	for buf := make([]byte, 1500); err == nil; {
		var from net.Addr
		if _, from, err = conn.ReadFrom(buf); err == nil && buf[0] == reply && from.String() == a.String() {
			return time.Since(sent), nil
		}
	}
	return 0, fmt.Errorf("ping %s from %s: %w", a, host, err)
}
