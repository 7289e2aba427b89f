package detector

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// The timers of detection: fast.
const (
	grace = 600 * time.Millisecond
	quiet = 500 * time.Millisecond
)

var (
	epoch        = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	otherAddress = netip.MustParseAddrPort("192.0.2.1:7956")
	bystander    = netip.MustParseAddr("192.0.2.200")
)

// rig is a detector with a fake clock. Unless deaf is set, it receives a packet before each event.
type rig struct {
	*Detector
	now  *time.Time
	deaf bool
}

func newRig(name string) *rig {
	now := epoch
	return newRigAt(&now, name, 1)
}

func newRigAt(now *time.Time, name string, instanceID uint64) *rig {
	return &rig{Detector: New(*now, Settings{Name: name, InstanceID: instanceID, Rules: 3, WatchesHosts: true, Grace: grace, GossipTimeout: grace, IsolationTimeout: quiet, EchoRetryInterval: echoRetry}), now: now}
}

func (r *rig) do(e Event) Effects {
	if !r.deaf {
		r.Step(*r.now, PacketReceived{bystander})
	}
	return r.Step(*r.now, e)
}

// sleep lets time pass. Unless the rig is deaf, packets arrive all the while.
func (r *rig) sleep(d time.Duration) {
	if *r.now = r.now.Add(d); !r.deaf {
		r.connectivity.notePacket(bystander, *r.now)
	}
}

func gossip(name string, d metadata) Gossip { return Gossip{Contact{name, otherAddress}, d.encode()} }

func (r *rig) offer(name string, d metadata) error    { return r.do(Offered(gossip(name, d))).Err }
func (r *rig) join(name string, d metadata) Effects   { return r.do(Joined(gossip(name, d))) }
func (r *rig) update(name string, d metadata) Effects { return r.do(Updated(gossip(name, d))) }
func (r *rig) lose(name string) Effects               { return r.do(ReportedDead{name}) }
func (r *rig) publish(s State) Effects                { return r.do(Published{s}) }
func (r *rig) receive(m message) Effects              { return r.do(Received{m.encode()}) }
func (r *rig) links(t linkTable) Effects              { return r.receive(message{kind: kindLinks, links: t}) }
func (r *rig) view() View                             { return r.View(*r.now) }

func (r *rig) state(name string, d metadata) Effects {
	return r.receive(message{kind: kindMetadata, name: name, meta: d})
}

// joinAll joins the named members, each with instance ID 1.
func (r *rig) joinAll(names ...string) {
	for _, name := range names {
		r.join(name, metadata{instanceID: 1})
	}
}

// sent returns the messages of one kind that an event causes.
func (r *rig) sent(e Event, k kind) (to []string, messages []message) {
	for _, m := range r.do(e).Send {
		if msg, _ := decodeMessage(m.Bytes); msg.kind == k {
			to, messages = append(to, m.To.Name), append(messages, msg)
		}
	}
	return to, messages
}

func (r *rig) member(t *testing.T, name string) plan.Member {
	t.Helper()
	for _, m := range r.view().Members {
		if m.Name == name {
			return m
		}
	}
	t.Fatalf("%s is not a member", name)
	return plan.Member{}
}

// sees lists the members. Held members are in parentheses, and members that answer no pings have a
// "?".
func (r *rig) sees() string {
	var out []string
	for _, m := range r.view().Members {
		switch {
		case m.Away:
			m.Name = "(" + m.Name + ")"
		case m.NoEcho:
			m.Name += "?"
		}
		out = append(out, m.Name)
	}
	return strings.Join(out, " ")
}
