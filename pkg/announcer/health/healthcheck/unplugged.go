package healthcheck

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// When one of two nodes loses its management interface, each only sees that the other is gone. The
// node without a carrier ("unplugged") can identify itself as the cause, and reports that in hellos
// on its remaining interfaces. Nothing else shows which of the two is cut off.

// unpluggedExpiry is how long a node counts as unplugged after its last such hello. It sends one on
// every tick.
const unpluggedExpiry = 2 * time.Second

// unpluggedMark starts the payload of such a hello, and is followed by a hash of the node's name.
// Both are part of the wire format.
var unpluggedMark = [2]byte{0xfe, 0xed}

// UnpluggedNote returns the hello payload with which node reports that its management interface has
// no carrier.
func UnpluggedNote(node string) (note [6]byte) {
	copy(note[:], unpluggedMark[:])
	binary.BigEndian.PutUint32(note[2:], hash(node))
	return note
}

// IsUnpluggedNote reports whether a hello's payload means that the sender's management interface
// has no carrier. See UnpluggedNote.
func IsUnpluggedNote(note [6]byte) bool { return [2]byte(note[:]) == unpluggedMark }

// unpluggedRecipients returns the MACs of the nodes to notify, through the interface own, that
// s.Node's management interface has no carrier. It returns nil if that interface has a carrier.
func unpluggedRecipients(s plan.Snapshot, own plan.Link) (macs []string) {
	if !s.Unplugged() {
		return nil
	}
	for _, m := range slices.Concat(s.Members, s.Departed) {
		for _, l := range own.Facing(m.Links) {
			if m.Name != s.Node && len(macs) < maxNeighbours {
				macs = append(macs, l.MAC)
			}
		}
	}
	return macs
}

// UnpluggedNodes tracks, by name, the nodes that have recently reported on one LAN that their
// management interface has no carrier. It must not be nil.
type UnpluggedNodes map[string]unpluggedNode

type unpluggedNode struct {
	mac       string    // the node's MAC in this LAN
	lastHello time.Time // when the node last reported being unplugged
}

// Step records which nodes have reported a management interface without carrier, and expires old
// reports. senders maps the payload of each hello since the last call to the sender's MAC. Step
// returns the MACs of the currently unplugged nodes by name, or nil.
func (u UnpluggedNodes) Step(now time.Time, nodes []plan.Node, senders map[[6]byte]string) map[string]string {
	for i := 0; i < len(nodes) && len(senders) > 0; i++ {
		if mac := senders[UnpluggedNote(nodes[i].Name)]; mac != "" {
			u[nodes[i].Name] = unpluggedNode{mac, now}
		}
	}
	maps.DeleteFunc(u, func(_ string, n unpluggedNode) bool { return now.Sub(n.lastHello) >= unpluggedExpiry })
	if len(u) == 0 {
		return nil
	}
	macs := map[string]string{}
	for name, n := range u {
		macs[name] = n.mac
	}
	return macs
}
