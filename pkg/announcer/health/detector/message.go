package detector

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// kind is the type of a direct message. Its values are part of the wire format.
type kind byte

// Message kinds. Receivers ignore unknown kinds.
const (
	kindMetadata     kind = 1 // a member's name and metadata
	kindLinks        kind = 2 // an interface list
	kindLinksRequest kind = 3 // the name of a member that requests the receiver's interface list
	kindDeathNotice  kind = 4 // the instance ID and incarnation of a receiver that was declared dead

	// Reports about a host, identified by its member's name and instance ID.
	kindSuspect  kind = 5 // the host misses pings, and the receiver should ping it too
	kindExited   kind = 6 // its announcer's process has exited
	kindReleased kind = 7 // its hold has ended
	kindDead     kind = 8 // a watcher has found it dead

	// The sender considered the receiver absent, and may have announced the receiver's IPs
	// meanwhile.
	kindMissed kind = 9
)

// wireReasons lists the reasons that a release message can carry, encoded by index. They are
// informational and affect no decision. Append new reasons at the end.
var wireReasons = []ReleaseReason{hostSilent, remoteLimit, NotForwarding, NoSign, MACUnanswered, NodeGone}

// message is a direct message between two members. Only the fields that its kind uses are set.
type message struct {
	kind        kind
	name        string
	meta        metadata
	links       linkTable
	instanceID  uint64
	incarnation uint64
	reason      ReleaseReason // for kindReleased; empty if no reason was given
}

// encode returns the wire form of a message: the format version, the kind, and the kind's fields.
func (m message) encode() []byte {
	b := []byte{formatVersion, byte(m.kind)}
	switch m.kind {
	case kindMetadata:
		b = appendChunk(b, m.name)
		b = appendChunk(b, m.meta.encode())
	case kindLinks:
		b = append(b, m.links.encoded...)
	case kindLinksRequest:
		b = appendChunk(b, m.name)
	case kindSuspect, kindExited, kindReleased, kindDead:
		b = binary.BigEndian.AppendUint64(appendChunk(b, m.name), m.instanceID)
		if i := slices.Index(wireReasons, m.reason); i >= 0 {
			b = append(b, byte(i))
		}
	case kindDeathNotice:
		b = binary.BigEndian.AppendUint64(b, m.instanceID)
		b = binary.AppendUvarint(b, m.incarnation)
	}
	return b
}

// decodeMessage decodes a direct message, ignoring fields added by later releases. An interface
// list in the result retains b.
func decodeMessage(b []byte) (message, error) {
	r := reader{buf: b}
	r.version()
	m := message{kind: kind(r.byte())}
	var err error
	switch m.kind {
	case kindMetadata:
		m.name = r.text(MaxName)
		m.meta, err = decodeMetadata(r.chunk(maxTableBytes))
	case kindLinks:
		m.links, err = decodeLinkTable(r.buf)
	case kindLinksRequest:
		m.name = r.text(MaxName)
	case kindSuspect, kindExited, kindReleased, kindDead:
		m.name = r.text(MaxName)
		m.instanceID = r.uint64()
		if len(r.buf) > 0 && int(r.buf[0]) < len(wireReasons) {
			m.reason = wireReasons[r.buf[0]]
		}
	case kindDeathNotice:
		m.instanceID = r.uint64()
		if len(r.buf) > 0 {
			m.incarnation = r.uvarint()
		}
	}
	if r.bad || err != nil {
		return message{}, ErrMalformed
	}
	return m, nil
}

// encodeState encodes interface lists and holds as the payload of a memberlist push/pull.
func encodeState(tables []linkTable, holds ...sharedHold) []byte {
	b := []byte{formatVersion}
	b = binary.AppendUvarint(b, uint64(len(tables)))
	for _, t := range tables {
		b = appendChunk(b, t.encoded)
	}
	return appendHolds(b, holds)
}

// decodeState decodes a push/pull payload. If part of it is malformed, it returns the valid parts
// together with an error.
func decodeState(b []byte) ([]linkTable, []sharedHold, error) {
	r := reader{buf: b}
	r.version()
	var tables []linkTable
	var tableErr error
	for range r.number(maxMembers) {
		chunk := r.chunk(maxTableBytes)
		if r.bad {
			break
		}
		t, err := decodeLinkTable(chunk)
		if err != nil {
			tableErr = err
			continue
		}
		tables = append(tables, t)
	}
	holds := r.holds()
	return tables, holds, cmp.Or(r.err(), tableErr)
}
