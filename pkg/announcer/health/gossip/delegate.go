package gossip

import (
	"math/rand/v2"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
)

// delegate converts memberlist's callbacks to detector events. memberlist holds locks during the
// callbacks, so they must not block or call memberlist.
type delegate struct{ m *Members }

// NodeMeta returns this announcer's metadata, which is always well below the limit of 512 bytes. It
// is padded to a random length, because in memberlist v0.7.0 a queued message can displace another
// of the same length, and several members may publish at once.
func (d delegate) NodeMeta(int) []byte {
	return read(d.m, func(t *detector.Detector, _ time.Time) []byte { return t.Metadata(rand.IntN(detector.MaxPadding)) })
}

// GetBroadcasts returns nil, because everything except metadata is sent directly.
func (d delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState returns this node's state for a push/pull.
func (d delegate) LocalState(bool) []byte { return read(d.m, (*detector.Detector).Exchange) }

// MergeRemoteState passes another member's push/pull state to the detector.
func (d delegate) MergeRemoteState(b []byte, _ bool) { d.m.step(detector.Exchanged{State: b}) }

// NotifyMsg passes a direct message to the detector, and wakes the ping loop if the message is
// urgent.
func (d delegate) NotifyMsg(b []byte) {
	effects := d.m.step(detector.Received{Message: b})
	if effects.Urgent {
		signal(d.m.wakeWatcher)
	}
}

// NotifyAlive returns an error if memberlist must ignore n, for example because its metadata is
// malformed or its incarnation was declared dead.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	return d.m.step(detector.Offered(gossipOf(n))).Err
}

// NotifyJoin reports a new or returning member to the detector.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.m.step(detector.Joined(gossipOf(n))) }

// NotifyUpdate passes a member's new metadata to the detector.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.m.step(detector.Updated(gossipOf(n))) }

// NotifyLeave reports to the detector that a member has left or was declared dead. For this node,
// it signals that memberlist's Leave has begun.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	if n.Name == d.m.opts.Name {
		signal(d.m.departing)
		return
	}
	d.m.step(detector.ReportedDead{Name: n.Name})
}

// AckPayload returns nil, because replies to gossip pings carry no payload.
func (d delegate) AckPayload() []byte { return nil }

// NotifyPingComplete reports to the detector that a member has answered a gossip probe.
func (d delegate) NotifyPingComplete(n *memberlist.Node, roundTrip time.Duration, _ []byte) {
	d.m.step(detector.ProbeAnswered{Name: n.Name, Sent: time.Now().Add(-roundTrip)})
}
