package bfd_test

import (
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd/protocol"
)

// slowTimers has a detection time that is long enough even for a busy host.
var slowTimers = bfd.Config{Config: protocol.Config{Timers: protocol.Timers{
	DesiredMinTx: 300 * time.Millisecond, RequiredMinRx: 300 * time.Millisecond, DetectMult: 200,
}}}

// port is a fake UDP port that another daemon may have bound, and on which no router responds.
type port struct{ foreign, ours atomic.Bool }

type silentConn struct {
	port   *port
	closed chan struct{}
}

func (p *port) dial(_, _ netip.Addr) (bfd.Conn, error) {
	if p.foreign.Load() {
		return nil, bfd.ErrPortInUse
	}
	p.ours.Store(true)
	return silentConn{p, make(chan struct{})}, nil
}

func (silentConn) Local() netip.Addr { return netip.MustParseAddr("192.0.2.11") }
func (silentConn) Send([]byte) error { return nil }

func (c silentConn) Receive([]byte) (int, bfd.Arrival, error) {
	<-c.closed
	return 0, bfd.Arrival{}, net.ErrClosed
}

func (c silentConn) Close() error {
	c.port.ours.Store(false)
	close(c.closed)
	return nil
}

func TestPortOfAnotherDaemonIsTakenOnlyAfterAFreeMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p port
		s := bfd.New(bfd.Options{Dial: p.dial, Failed: func(error) {}, Log: slog.New(slog.DiscardHandler)})
		p.foreign.Store(true)
		s.Set(t.Context(), slowTimers)
		for restart := range 3 {
			time.Sleep(10 * time.Second)
			synctest.Wait()
			p.foreign.Store(false)
			changed := slowTimers
			changed.DetectMult += uint8(1 + restart)
			s.Set(t.Context(), changed) // does not end the wait
			time.Sleep(58 * time.Second)
			if synctest.Wait(); p.ours.Load() {
				t.Fatalf("the port was taken during restart %d", restart)
			}
			p.foreign.Store(restart < 2)
		}
		time.Sleep(3 * time.Second)
		if synctest.Wait(); !p.ours.Load() {
			t.Errorf("the port is still left alone: %v", s.Status().Why)
		}
	})
}
