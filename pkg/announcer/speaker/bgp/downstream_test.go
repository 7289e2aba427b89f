package bgp_test

import (
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"
)

// downstream is a neighbour of the router in AS 64502, which receives an UPDATE whenever the router
// gains or loses its only route. That works with routers that do not install routes in the kernel,
// and needs no polling.
type downstream struct {
	*host

	mu        sync.Mutex
	routed    bool
	withdrawn time.Time     // time of the last withdrawal, or zero
	gaps      time.Duration // from each withdrawal until the route was back
}

// newDownstream connects h to the router as a downstream neighbour, and waits until the session is
// up.
func newDownstream(h *host) *downstream {
	h.T.Helper()
	d := &downstream{host: h}
	var conn net.Conn
	eventually(h.T, func() (err error) {
		if conn, err = h.Dial("tcp", "192.0.2.1:179"); err != nil {
			return err
		}
		if err = openDownstream(conn); err != nil {
			conn.Close()
		}
		return err
	})
	h.T.Cleanup(func() { conn.Close() })
	go d.read(conn)
	go keepAwake(conn)
	return d
}

// keepAwake withdraws a prefix that was never announced, until the connection ends. That replaces
// KEEPALIVEs, and an idle OpenBGPD passes a withdrawal on only when it gets its next UPDATE.
func keepAwake(conn net.Conn) {
	withdrawal := framed(wire.BGP_MSG_UPDATE, 0, 4, 24, 203, 0, 113, 0, 0)
	for range time.Tick(200 * time.Millisecond) {
		if _, err := conn.Write(withdrawal); err != nil {
			return
		}
	}
}

func openDownstream(conn net.Conn) error {
	capabilities := wire.NewOptionParameterCapability([]wire.ParameterCapabilityInterface{
		wire.NewCapMultiProtocol(wire.RF_IPv4_UC), wire.NewCapFourOctetASNumber(64502),
	})
	open, err := wire.NewBGPOpenMessage(64502, 90, netip.MustParseAddr("10.0.0.2"), []wire.OptionParameterInterface{capabilities})
	if err != nil {
		return err
	}
	for _, m := range []*wire.BGPMessage{open, wire.NewBGPKeepAliveMessage()} {
		sent, err := m.Serialize()
		if err != nil {
			return err
		}
		if _, err := conn.Write(sent); err != nil {
			return err
		}
		got, err := readWhole(conn)
		if err != nil {
			return err
		}
		if got[18] != m.Header.Type {
			return fmt.Errorf("the router has answered a message of type %d with %x", m.Header.Type, got)
		}
	}
	return nil
}

func (d *downstream) read(conn net.Conn) {
	for {
		b, err := readWhole(conn)
		if err != nil {
			if d.T.Context().Err() == nil {
				d.T.Errorf("the downstream session has ended: %v", err)
			}
			return
		}
		m, err := wire.ParseBGPMessage(b)
		if err != nil {
			d.T.Errorf("the router has sent %x: %v", b, err)
			return
		}
		if update, ok := m.Body.(*wire.BGPUpdate); ok {
			d.note(update)
		}
	}
}

func (d *downstream) note(update *wire.BGPUpdate) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.routed && len(update.WithdrawnRoutes) > 0 {
		d.routed = false
		d.withdrawn = time.Now()
	}
	if !d.routed && len(update.NLRI) > 0 {
		d.routed = true
		if !d.withdrawn.IsZero() {
			d.gaps += time.Since(d.withdrawn)
		}
	}
}

// waitRouted waits until the router has the route, or lacks it if want is false, and returns how
// long that took.
func (d *downstream) waitRouted(want bool) time.Duration {
	d.T.Helper()
	began := time.Now()
	eventually(d.T, func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.routed != want {
			return fmt.Errorf("the router has the route: %t", d.routed)
		}
		return nil
	})
	return time.Since(began)
}

// missing returns for how long the router has been without the route since the previous call.
func (d *downstream) missing() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	gaps := d.gaps
	d.gaps = 0
	return gaps
}
