package prober

import (
	"net"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
)

func TestHalfOpenConnectionIsNeverAccepted(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := listener.Addr().(*net.TCPAddr).AddrPort()
	if got := Dial(HalfOpen).probe(t.Context(), port); got != healthcheck.Open {
		t.Errorf("an open port is %d", got)
	}
	whole, err := net.Dial("tcp", port.String())
	if err != nil {
		t.Fatal(err)
	}
	defer whole.Close()
	first, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if first.RemoteAddr().String() != whole.LocalAddr().String() {
		t.Error("the listener has accepted the knock")
	}
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	if got := Dial(HalfOpen).probe(t.Context(), port); got != healthcheck.Closed {
		t.Errorf("a closed port is %d", got)
	}
}
