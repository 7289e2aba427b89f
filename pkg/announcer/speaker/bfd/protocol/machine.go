package protocol

import (
	"errors"
	"time"
)

// Event is an input that can change the state.
type Event uint8

// The events. The first four stand for received packets, and have the same value as the packet's
// State.
const (
	RemoteAdminDown Event = iota
	RemoteDown
	RemoteInit
	RemoteUp
	Timeout // no packet for the detection time
	Disable // BFD is turned off locally
)

// Transition is the state change caused by an event. From equals To if the state did not change.
type Transition struct {
	From, To State
	Event    Event
}

// Failed reports whether the transition is a path failure, to which BFD clients such as BGP must
// react. A session that never came up, or that either side turned off, has not failed (RFC 5882,
// sections 3.2 and 4.2).
func (t Transition) Failed() bool {
	return t.From == Up && t.To == Down && t.Event != RemoteAdminDown
}

// transitions is the state machine of RFC 5880, sections 6.2 and 6.8.6.
var transitions = [...][Disable + 1]State{
	// The columns: RemoteAdminDown, RemoteDown, RemoteInit, RemoteUp, Timeout, Disable.
	AdminDown: {AdminDown, AdminDown, AdminDown, AdminDown, AdminDown, AdminDown},
	Down:      {Down, Init, Up, Down, Down, AdminDown},
	Init:      {Down, Init, Up, Up, Down, AdminDown},
	Up:        {Down, Down, Up, Up, Down, AdminDown},
}

// diagnostic returns the diagnostic code to send after the transition, given the previous code.
func (t Transition) diagnostic(before Diagnostic) Diagnostic {
	switch {
	case t.To == Up:
		return NoDiagnostic
	case t.To == Init:
		return before
	case t.Event == Disable:
		return AdministrativelyDown
	case t.Event == Timeout:
		return DetectionTimeExpired
	}
	return NeighborSignaledDown
}

// slowTx is the shortest transmit interval of a session that is not up (RFC 5880,
// section 6.8.3).
const slowTx = time.Second

// Config contains the local settings of a session.
type Config struct {
	Timers
	Passive bool // send nothing until a packet has been received
}

// Machine is the state machine for one side of a session. After each input, the caller sends the
// packets returned by Transmit. It calls Expire and Transmit again at the time returned by Next. A
// Machine is not safe for concurrent use.
type Machine struct {
	config        Config
	discriminator uint32
	state         State
	diagnostic    Diagnostic

	// advertised contains the timers in our packets, and confirmed the timers that the remote side
	// has acknowledged. A Poll Sequence runs while they differ in state Up.
	advertised, confirmed Timers

	remote   Packet    // the last packet received; its discriminator is 0 after the detection time
	received time.Time // when remote arrived

	sent       Packet // the last packet sent, not counting Finals
	sentAt     time.Time
	jitter     float64 // random value that shortens the interval after sentAt
	answerPoll bool    // the remote side has polled, and the Final is not sent yet
}

// New returns a Machine in state Down. The discriminator must not be 0.
func New(c Config, discriminator uint32) *Machine {
	m := &Machine{discriminator: discriminator, state: Down}
	m.forgetRemote()
	m.Configure(c)
	return m
}

// forgetRemote resets the remote side's state variables to their initial values (RFC 5880, sections
// 6.8.1 and 6.8.18).
func (m *Machine) forgetRemote() {
	m.remote.MyDiscriminator = 0
	m.remote.State = Down
	m.remote.RequiredMinRx = time.Microsecond
}

// State returns the local state.
func (m *Machine) State() State { return m.state }

// RemoteState returns the state in the last received packet, or Down once the detection time has
// expired.
func (m *Machine) RemoteState() State { return m.remote.State }

// Configure changes the settings. A session that is up stays up.
func (m *Machine) Configure(c Config) {
	m.config = c
	m.advertise()
}

// advertise updates the timers that outgoing packets carry, from the configuration and the state.
// Only one Poll Sequence runs at a time, so that a Final is never mistaken for the acknowledgement
// of a later change.
func (m *Machine) advertise() {
	slow := m.config.Timers
	slow.DesiredMinTx = max(slow.DesiredMinTx, slowTx)
	switch {
	case m.state == AdminDown: // keep the transmit rate, or one lost packet would look like a failure
		m.confirmed.DesiredMinTx = min(m.confirmed.DesiredMinTx, m.advertised.DesiredMinTx)
		m.advertised = slow
	case m.state != Up:
		m.advertised = slow
		m.confirmed = slow
	case !m.polling():
		m.advertised = m.config.Timers
	}
}

func (m *Machine) polling() bool { return m.state == Up && m.advertised != m.confirmed }

func (m *Machine) step(e Event) Transition {
	t := Transition{From: m.state, To: transitions[m.state][e], Event: e}
	if t.To != t.From {
		m.state = t.To
		m.diagnostic = t.diagnostic(m.diagnostic)
	}
	m.advertise()
	return t
}

// Receive applies a packet returned by Parse, and returns the resulting transition. If it returns
// an error, the packet was discarded and nothing changed.
func (m *Machine) Receive(now time.Time, p Packet) (Transition, error) {
	if p.YourDiscriminator != 0 && p.YourDiscriminator != m.discriminator {
		return Transition{}, errors.New("it has the discriminator of another session")
	}
	m.remote = p
	m.received = now
	if p.Final && m.polling() && m.sent.Timers == m.advertised {
		m.confirmed = m.advertised
	}
	m.answerPoll = m.answerPoll || p.Poll && m.state != AdminDown
	return m.step(Event(p.State)), nil
}

// Disable moves the session to AdminDown permanently.
func (m *Machine) Disable() Transition { return m.step(Disable) }

// DetectionTime returns how long the session stays up without a packet from the remote side (RFC
// 5880, section 6.8.4). A shorter receive interval takes effect only once the remote side has
// confirmed it.
func (m *Machine) DetectionTime() time.Duration {
	return time.Duration(m.remote.DetectMult) * max(m.advertised.RequiredMinRx, m.confirmed.RequiredMinRx, m.remote.DesiredMinTx)
}

// Expired reports whether the detection time has passed since the last packet.
func (m *Machine) Expired(now time.Time) bool {
	return m.remote.MyDiscriminator != 0 && !now.Before(m.received.Add(m.DetectionTime()))
}

// Expire applies a Timeout if the detection time has passed.
func (m *Machine) Expire(now time.Time) Transition {
	if !m.Expired(now) {
		return Transition{From: m.state, To: m.state, Event: Timeout}
	}
	m.forgetRemote()
	return m.step(Timeout)
}

// nextTransmit returns when the next packet other than a Final is due, or false if none may be sent
// (RFC 5880, section 6.8.7).
func (m *Machine) nextTransmit() (time.Time, bool) {
	demand := m.remote.Demand && m.state == Up && m.remote.State == Up && !m.polling()
	switch {
	case m.config.Passive && m.remote.MyDiscriminator == 0:
		return time.Time{}, false
	case m.sent.State != m.state: // also the first packet
		return m.sentAt, true
	case m.remote.RequiredMinRx == 0 || demand:
		return time.Time{}, false
	}
	// A longer transmit interval takes effect only once the remote side has confirmed it.
	interval := max(min(m.advertised.DesiredMinTx, m.confirmed.DesiredMinTx), m.remote.RequiredMinRx)
	return m.sentAt.Add(time.Duration(float64(interval) * (0.9 - 0.15*m.jitter))), true
}

// Transmit returns the packets to send now. random must be in [0, 1). It determines the jitter,
// which shortens the next interval by 10 to 25 percent.
func (m *Machine) Transmit(now time.Time, random float64) []Packet {
	var out []Packet
	p := Packet{
		State: m.state, Diagnostic: m.diagnostic, Timers: m.advertised,
		MyDiscriminator: m.discriminator, YourDiscriminator: m.remote.MyDiscriminator,
	}
	if m.answerPoll {
		final := p
		final.Final = true
		m.answerPoll = false
		out = append(out, final)
	}
	if at, ok := m.nextTransmit(); ok && !now.Before(at) {
		p.Poll = m.polling()
		m.sent = p
		m.sentAt = now
		m.jitter = random
		out = append(out, p)
	}
	return out
}

// Next returns when the caller must next call Expire and Transmit. It returns false if nothing is
// due until a packet arrives.
func (m *Machine) Next() (time.Time, bool) {
	at, ok := m.nextTransmit()
	if expiry := m.received.Add(m.DetectionTime()); m.remote.MyDiscriminator != 0 && (!ok || expiry.Before(at)) {
		return expiry, true
	}
	return at, ok
}
