package membership

import (
	"bytes"
	"encoding/binary"
	"math"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// hold says that the sender holds a machine, or would if its announcer went.
// Holds follow the tables in a full exchange of state. From them a new process
// learns of the members that are away, and that it was one of them.
type hold struct {
	node memberlist.Node // name and address
	metadata
	away time.Duration // for how long, in whole seconds
}

func appendHolds(b []byte, holds []hold) []byte {
	b = binary.AppendUvarint(b, uint64(len(holds)))
	for _, h := range holds {
		one := appendChunk(nil, h.node.Name)
		one = appendChunk(one, []byte(h.node.Addr))
		one = appendChunk(one, h.encode())
		b = appendChunk(b, binary.AppendUvarint(one, uint64(h.away/time.Second)))
	}
	return b
}

// holds reads what appendHolds wrote. The release before wrote nothing.
func (r *reader) holds() []hold {
	if len(r.buf) == 0 {
		return nil
	}
	var holds []hold
	for range r.number(maxMembers) {
		one := reader{buf: r.chunk(maxTable)}
		h := hold{node: memberlist.Node{Name: one.text(maxName), Addr: bytes.Clone(one.chunk(net.IPv6len))}}
		d, err := decodeMetadata(one.chunk(memberlist.MetaMaxSize))
		h.metadata, h.away = d, time.Duration(one.number(math.MaxInt32))*time.Second
		if one.bad || err != nil || !usable(addressOf(&h.node)) {
			r.bad = true
			return nil
		}
		holds = append(holds, h)
	}
	return holds
}

// heldMachines returns the holds to tell, and the tables of those that are away.
func (v *view) heldMachines(now time.Time) (holds []hold, tables []table) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.trackMachines(now)
	for _, m := range v.machines {
		if !v.holds(m) {
			continue
		}
		h := hold{node: m.node, metadata: m.metadata}
		if m.away() {
			h.away, tables = now.Sub(m.awaySince), append(tables, m.table)
		}
		holds = append(holds, h)
	}
	return holds, tables
}

// mergeHolds takes in the holds of another member. A process that is starting
// believes them, for it must not take what is held. Any other waits for a reply
// of the machine. It reports whether this machine is newly covered.
func (v *view) mergeHolds(holds []hold, tables []table, now time.Time) (granted bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.self.watches || len(holds) == 0 {
		return false
	}
	v.trackMachines(now)
	was := v.covered
	v.covered = false
	for _, h := range holds {
		m := v.machines[h.node.Name]
		switch {
		case h.node.Name == v.name:
			v.covered = true
			if v.self.passive {
				v.predecessor = &h.metadata
			}
		case m == nil && len(v.machines) < maxMembers, m != nil && m.released && m.away() && m.precedes(h.metadata):
			v.adopt(h, tables, now)
		case m != nil && v.self.passive && !m.echo.Suspect():
			m.replies, m.barred = true, false
		case m != nil && m.released && m.away() && h.away > 0:
			v.missed = append(v.missed, message{kind: kindReleased, name: h.node.Name, life: h.life})
		}
	}
	return v.covered && !was
}

func (v *view) adopt(h hold, tables []table, now time.Time) {
	m := &machine{node: h.node, metadata: h.metadata, awaySince: now.Add(-h.away)}
	for _, t := range tables {
		if t.name == h.node.Name {
			m.table = t
			m.table.encoded = bytes.Clone(t.encoded) // it is part of the whole exchange
		}
	}
	v.aim(m)
	m.replies = v.self.passive
	v.machines[h.node.Name] = m
}
