package prober

import (
	"encoding/binary"
	"net"
	"net/netip"
	"testing"
)

// Virtual interfaces accept a wrong checksum, but a real host drops the segment.
func TestFrameHasTheTCPChecksum(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	for _, test := range []struct {
		from, to string
		want     uint16
	}{
		{"192.0.2.1:40000", "192.0.2.10:80", 0x8b0e},
		{"[2001:db8::1]:40000", "[2001:db8::a]:80", 0xb39d},
	} {
		syn := segment{from: netip.MustParseAddrPort(test.from), to: netip.MustParseAddrPort(test.to), seq: 1, flags: flagSYN}
		frame := syn.frame(mac, mac)
		tcp := frame[len(frame)-tcpLen:]
		if got := binary.BigEndian.Uint16(tcp[16:]); got != test.want {
			t.Errorf("the SYN to %s has the checksum %#04x, want %#04x", test.to, got, test.want)
		}
	}
}
