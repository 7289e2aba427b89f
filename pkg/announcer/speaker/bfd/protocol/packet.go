// Package protocol implements BFD's control packets and state machine (RFC 5880), in asynchronous
// mode without echo or authentication. A Machine takes packets and the time, and returns
// transitions and the packets to send. It uses no socket and no clock. Read machine.go first: it
// contains the state table.
package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// State is the state of a session. The values match the wire format.
type State uint8

// The states (RFC 5880, section 6.2).
const (
	AdminDown State = iota
	Down
	Init
	Up
)

// String returns the state in lower case, as the status shows it.
func (s State) String() string { return [...]string{"admindown", "down", "init", "up"}[s] }

// Diagnostic is the reason for a session's last change of state.
type Diagnostic uint8

// The diagnostics that we send (RFC 5880, section 4.1).
const (
	NoDiagnostic         Diagnostic = 0
	DetectionTimeExpired Diagnostic = 1
	NeighborSignaledDown Diagnostic = 3
	AdministrativelyDown Diagnostic = 7
)

// Packet is a control packet (RFC 5880, section 4.1). A marshalled Packet always declines echo
// packets. Its C (Control Plane Independent) bit is clear, because BFD and BGP run in the same
// process.
type Packet struct {
	State               State
	Diagnostic          Diagnostic
	Poll, Final, Demand bool
	MyDiscriminator     uint32
	YourDiscriminator   uint32
	Timers
}

// Timers are the values that one side of a session advertises.
type Timers struct {
	DesiredMinTx  time.Duration // whole microseconds
	RequiredMinRx time.Duration
	DetectMult    uint8
}

const (
	version    = 1
	packetSize = 24

	pollBit       = 0x20
	finalBit      = 0x10
	authBit       = 0x04
	demandBit     = 0x02
	multipointBit = 0x01
)

// Marshal returns the packet in wire format.
func (p Packet) Marshal() []byte {
	flags := byte(p.State)<<6 | bit(p.Poll, pollBit) | bit(p.Final, finalBit) | bit(p.Demand, demandBit)
	b := append(make([]byte, 0, packetSize), version<<5|byte(p.Diagnostic), flags, p.DetectMult, packetSize)
	b = binary.BigEndian.AppendUint32(b, p.MyDiscriminator)
	b = binary.BigEndian.AppendUint32(b, p.YourDiscriminator)
	b = binary.BigEndian.AppendUint32(b, uint32(p.DesiredMinTx.Microseconds()))
	b = binary.BigEndian.AppendUint32(b, uint32(p.RequiredMinRx.Microseconds()))
	return binary.BigEndian.AppendUint32(b, 0) // Required Min Echo RX Interval
}

func bit(set bool, mask byte) byte {
	if set {
		return mask
	}
	return 0
}

// Parse decodes a UDP payload. It returns an error for a packet that every session
// must discard (RFC 5880, section 6.8.6).
func Parse(b []byte) (Packet, error) {
	switch {
	case len(b) < packetSize:
		return Packet{}, fmt.Errorf("it has only %d bytes", len(b))
	case b[0]>>5 != version:
		return Packet{}, fmt.Errorf("it has version %d", b[0]>>5)
	case b[3] < packetSize || int(b[3]) > len(b):
		return Packet{}, fmt.Errorf("it has %d bytes, but its length field says %d", len(b), b[3])
	case b[1]&authBit != 0:
		return Packet{}, errors.New("it uses authentication, which is not supported")
	case b[1]&multipointBit != 0:
		return Packet{}, errors.New("it has the multipoint bit set")
	}
	p := decode(b)
	switch {
	case p.DetectMult == 0:
		return Packet{}, errors.New("its detect multiplier is 0")
	case p.MyDiscriminator == 0:
		return Packet{}, errors.New("its own discriminator is 0")
	case p.YourDiscriminator == 0 && p.State > Down:
		return Packet{}, fmt.Errorf("it has state %s without our discriminator", p.State)
	}
	return p, nil
}

func decode(b []byte) Packet {
	return Packet{
		State: State(b[1] >> 6), Diagnostic: Diagnostic(b[0] & 0x1f),
		Poll: b[1]&pollBit != 0, Final: b[1]&finalBit != 0, Demand: b[1]&demandBit != 0,
		MyDiscriminator: binary.BigEndian.Uint32(b[4:]), YourDiscriminator: binary.BigEndian.Uint32(b[8:]),
		Timers: Timers{
			DesiredMinTx:  time.Duration(binary.BigEndian.Uint32(b[12:])) * time.Microsecond,
			RequiredMinRx: time.Duration(binary.BigEndian.Uint32(b[16:])) * time.Microsecond,
			DetectMult:    b[2],
		},
	}
}
