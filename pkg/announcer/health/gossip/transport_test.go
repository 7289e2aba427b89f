package gossip

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func loopbackPort(t *testing.T) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(freePort(t)))
}

// roundTripper returns a function that sends a packet to a transport, and returns the packet as
// memberlist would receive it.
func roundTripper(t *testing.T) func([]byte) []byte {
	port, err := listen(&hostNetwork{}, loopbackPort(t))
	if err != nil {
		t.Fatal(err)
	}
	g := newAuthTransport(port, &memberlist.Config{}, &keys{}, func(_ netip.Addr, cause string) {
		if cause != "" {
			t.Error(cause)
		}
	})
	t.Cleanup(func() { g.Shutdown() })
	return func(packet []byte) []byte {
		if _, err := g.WriteTo(packet, port.address.String()); err != nil {
			t.Fatal(err)
		}
		select {
		case p := <-g.PacketCh():
			return p.Buf
		case <-time.After(30 * time.Second):
			t.Fatal("the packet did not arrive")
			return nil
		}
	}
}

func TestPacketStaysWholeAfterTheNextOne(t *testing.T) {
	roundTrip := roundTripper(t)
	large := bytes.Repeat([]byte("a"), 60_000)
	first, second := roundTrip(large), roundTrip([]byte("b"))
	if !bytes.Equal(first, large) || string(second) != "b" {
		t.Errorf("got %.5q (%d bytes), then %.5q", first, len(first), second)
	}
}

func TestSmallPacketsMakeLittleGarbage(t *testing.T) {
	const packets, most = 1000, 8 << 10
	roundTrip := roundTripper(t)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range packets {
		roundTrip([]byte("ping"))
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / packets; each > most {
		t.Errorf("%d bytes for each packet, want at most %d", each, most)
	}
}

func TestPortCanBeBoundOnceItsUDPSideIsFree(t *testing.T) {
	address := loopbackPort(t)
	other, err := net.ListenPacket("udp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := listen(&hostNetwork{}, address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v, want that the address is in use", err)
	}
	other.Close()
	port, err := listen(&hostNetwork{}, address)
	if err != nil {
		t.Fatal(err)
	}
	port.close()
}
