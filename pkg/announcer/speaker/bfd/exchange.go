package bfd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd/protocol"
)

const (
	// adminDownTimeout is how long AdminDown is repeated to a router that does not confirm it.
	adminDownTimeout = time.Second

	// expiryGrace is how long an expired session waits for packets that are already queued in the
	// socket. After this process has stalled, the timer and the reader wake up at the same time.
	expiryGrace = 20 * time.Millisecond
)

var errNoPackets = errors.New("the router sends no single-hop BFD packets")

// datagram is a received packet, or the reason to discard it.
type datagram struct {
	packet protocol.Packet
	link   int // index of the incoming interface
	err    error
}

// exchange drives a state machine over one Conn.
type exchange struct {
	s       *Session
	conn    Conn
	machine *protocol.Machine
	packets chan datagram // closed when the reader exits
	readErr error         // valid once packets is closed
	link    int           // incoming interface of the packet that brought the session up
}

func newExchange(s *Session, conn Conn, c Config) *exchange {
	return &exchange{s: s, conn: conn, machine: protocol.New(c.Config, 1+rand.Uint32N(math.MaxUint32)), packets: make(chan datagram)}
}

// run sends and receives BFD packets until ctx is cancelled, BFD is turned off or the local address
// changes. It closes the Conn, and returns an error only if reading failed.
func (e *exchange) run(ctx context.Context) error {
	go e.read()
	defer e.close()
	e.s.setStatus(Status{protocol.Down, errNoPackets})
	var giveUp <-chan time.Time
	for ctx.Err() == nil {
		e.configure()
		e.transmit()
		if e.machine.State() == protocol.AdminDown {
			if e.machine.RemoteState() <= protocol.Down { // the router has confirmed, or its session was not up
				return nil
			}
			if giveUp == nil {
				giveUp = time.After(adminDownTimeout)
			}
		}
		select {
		case d, ok := <-e.packets:
			if !ok {
				return fmt.Errorf("receive: %w", e.readErr)
			}
			e.receive(d)
		case <-e.timer():
			e.expire()
		case <-giveUp:
			return nil
		case <-e.s.wakeup:
		case <-ctx.Done():
		}
	}
	return nil
}

func (e *exchange) read() {
	defer close(e.packets)
	b := make([]byte, math.MaxUint8) // the length field has one byte
	for {
		n, via, err := e.conn.Receive(b)
		if err != nil {
			e.readErr = err
			return
		}
		p, err := protocol.Parse(b[:n])
		if via.TTL != singleHopTTL {
			err = fmt.Errorf("its TTL is %d, not %d: the router must be on the link", via.TTL, singleHopTTL)
		}
		e.packets <- datagram{p, via.Link, err}
	}
}

func (e *exchange) close() {
	_ = e.conn.Close() // UDP has nothing to flush
	for range e.packets {
	}
}

// configure applies the session's desired Config to the state machine. It moves the machine to
// AdminDown if BFD is off, or if the local address has changed, which needs a new Conn.
func (e *exchange) configure() {
	c := e.s.wanted()
	localChanged := c.Local.IsValid() && c.Local.WithZone("") != e.conn.Local().WithZone("")
	if !c.enabled() || localChanged {
		e.publish(e.machine.Disable())
		return
	}
	e.machine.Configure(c.Config)
}

func (e *exchange) timer() <-chan time.Time {
	if at, ok := e.machine.Next(); ok {
		return time.After(time.Until(at))
	}
	return nil
}

func (e *exchange) transmit() {
	for _, p := range e.machine.Transmit(time.Now(), rand.Float64()) {
		if err := e.conn.Send(p.Marshal()); err != nil {
			e.setDownReason(fmt.Errorf("send: %w", err))
		}
	}
}

// receive passes a packet to the state machine, and publishes the resulting status.
func (e *exchange) receive(d datagram) {
	if e.fromWrongInterface(d) {
		return
	}
	var t protocol.Transition
	if d.err == nil {
		t, d.err = e.machine.Receive(time.Now(), d.packet)
	}
	if d.err != nil {
		e.setDownReason(fmt.Errorf("discarded a packet of the router: %w", d.err))
		return
	}
	if t.Event == protocol.RemoteAdminDown {
		e.setDownReason(e.reason(t))
	}
	// From now on, only packets from this interface can take the session down. The interface is
	// learned from a packet with our discriminator, so no route lookup is needed.
	if t.From != protocol.Up && t.To == protocol.Up {
		e.link = d.link
	}
	e.publish(t)
}

// fromWrongInterface reports whether d must be ignored because it arrived on the wrong interface
// and could disturb a session that is up (RFC 5881, section 3). A pod can spoof the router's
// address with TTL 255, and a Down packet needs no discriminator. An Up packet needs our
// discriminator, so it is accepted on any interface: a router may have two paths to this node.
func (e *exchange) fromWrongInterface(d datagram) bool {
	return e.machine.State() == protocol.Up && d.link != e.link && d.packet.State != protocol.Up
}

// expire takes the session down if the detection time has passed, unless a packet arrives within
// expiryGrace.
func (e *exchange) expire() {
	for deadline := time.After(expiryGrace); e.machine.Expired(time.Now()); {
		select {
		case d, ok := <-e.packets:
			if ok {
				e.receive(d)
				continue
			}
		case <-deadline:
		}
		e.publish(e.machine.Expire(time.Now()))
	}
}

// setDownReason records in the session's status why the session does not come up, if it is Down or
// Init. It logs nothing, because anyone can forge the packets that cause such errors.
func (e *exchange) setDownReason(why error) {
	if state := e.machine.State(); state == protocol.Down || state == protocol.Init {
		e.s.setStatus(Status{state, why})
	}
}

// publish updates the session's status if t changed the state. It logs when the session comes up or
// goes down, and calls Options.Failed if the path has failed.
func (e *exchange) publish(t protocol.Transition) {
	if t.From == t.To {
		return
	}
	err := e.reason(t)
	e.s.setStatus(Status{t.To, err})
	switch log := e.s.o.Log; {
	case t.To == protocol.Up:
		log.Info("BFD session up")
	case t.Failed():
		log.Warn("BFD session down", "err", err)
		e.s.o.Failed(err)
	case t.From == protocol.Up && t.To == protocol.Down:
		log.Info("BFD session turned off by the router")
	case t.From == protocol.Up:
		log.Info("BFD session closed")
	}
}

// reason returns why the session is Down or Init after t, or nil in the other states.
func (e *exchange) reason(t protocol.Transition) error {
	switch {
	case t.To == protocol.Up || t.To == protocol.AdminDown:
		return nil
	case t.To == protocol.Init:
		return errors.New("the router has not confirmed our packets")
	case t.Event == protocol.Timeout:
		return fmt.Errorf("no packet from the router for %s", e.machine.DetectionTime())
	case t.Event == protocol.RemoteAdminDown:
		return errors.New("the router has turned BFD off")
	}
	return ErrSignaledDown
}
