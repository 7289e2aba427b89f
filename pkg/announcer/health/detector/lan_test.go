package detector

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// The watcher's intervals with detection: fast.
const (
	echoInterval   = 50 * time.Millisecond
	echoRetry      = 15 * time.Millisecond
	reviewInterval = time.Second
)

// hostsPerSubnet keeps host addresses from colliding with the bystander's.
const hostsPerSubnet = 100

// simLAN carries pings, gossip pings and direct messages between detectors. Tests inject
// memberlist's events themselves.
type simLAN struct {
	t        *testing.T
	r        *rand.Rand
	now      time.Time
	hosts    []*simHost
	limits   map[string]HoldLimit
	loss     float64
	cut      func(a, b *simHost) bool
	requests int
	drops    int
}

type simHost struct {
	*rig
	name     string
	address  netip.Addr
	off      bool // the host is powered off
	stopped  bool // the announcer is not running
	firewall bool // the host drops pings

	replies              []netip.Addr
	next, sent, reviewed time.Time
}

func inLAN(t *testing.T, n int, test func(*simLAN)) {
	l := &simLAN{t: t, r: rand.New(rand.NewPCG(uint64(n), 1)), now: epoch, limits: map[string]HoldLimit{}}
	l.cut = func(_, _ *simHost) bool { return false }
	for i := range n {
		h := &simHost{address: netip.AddrFrom4([4]byte{192, 0, byte(2 + i/hostsPerSubnet), byte(1 + i%hostsPerSubnet)})}
		l.start(h, hostName(i))
		l.hosts, l.limits[h.name] = append(l.hosts, h), HoldLimit{Duration: 10 * time.Minute}
	}
	for _, h := range l.hosts {
		l.activate(h)
	}
	l.run(time.Second)
	if n < hostsPerSubnet { // more hosts make each second expensive
		l.run(2 * time.Second)
	}
	test(l)
}

// hostName is a letter for the first hosts, and a number for the rest.
func hostName(i int) string {
	if i < 26 {
		return string(rune('A' + i))
	}
	return fmt.Sprint("node-", i)
}

// start gives a host a new, passive announcer.
func (l *simLAN) start(h *simHost, name string) {
	*h = simHost{rig: newRigAt(&l.now, name, l.r.Uint64()), name: name, address: h.address}
	h.next = l.now.Add(time.Duration(l.r.IntN(50)) * time.Millisecond)
}

func (h *simHost) gossip() Gossip {
	return Gossip{Contact{h.name, netip.AddrPortFrom(h.address, 7956)}, h.Metadata(0)}
}

// activate makes h's announcer active, and joins it on all hosts.
func (l *simLAN) activate(h *simHost) {
	h.publish(State{Links: []plan.Link{{Name: "eth0", Up: true}}})
	for _, other := range l.hosts {
		other.meet(h)
	}
}

func (h *simHost) meet(other *simHost) {
	h.do(Joined(other.gossip()))
	h.links(other.self.links)
}

// lose stops h's announcer and reports it dead on all hosts.
func (l *simLAN) lose(h *simHost) {
	h.stopped = true
	l.reportDead(h)
	for _, other := range l.hosts {
		other.do(Tick{})
		other.reviewed = time.Time{}
	}
}

// reportDead reports h dead on all hosts, and advances the clock past the gossip ping timeout.
func (l *simLAN) reportDead(h *simHost) {
	for _, other := range l.hosts {
		delete(other.connectivity.lastPacketFrom, h.address) // gossip takes longer than the grace
		l.act(other, other.lose(h.name))
	}
	l.now = l.now.Add(grace / 4)
}

func (l *simLAN) arrives(from, to *simHost) bool {
	return !to.off && !l.cut(from, to) && !l.cut(to, from) && l.r.Float64() >= l.loss
}

func (l *simLAN) run(long time.Duration) {
	for end := l.now.Add(long); l.now.Before(end); l.now = l.now.Add(5 * time.Millisecond) {
		for _, h := range l.hosts {
			if h.off || h.stopped || l.now.Before(h.next) || l.now.Sub(h.sent) < echoRetry {
				continue
			}
			if l.now.Sub(h.reviewed) >= reviewInterval {
				h.reviewed = l.now
				l.act(h, h.do(Review{l.limits}))
			}
			effects := h.do(Round{h.replies})
			h.replies, h.sent = nil, l.now
			if l.act(h, effects); !effects.Urgent {
				h.next = l.now.Add(echoInterval)
			}
		}
	}
}

func (l *simLAN) host(a netip.Addr) *simHost {
	b := a.As4()
	if b[0] != 192 { // on another interface
		return l.hosts[b[3]-1]
	}
	return l.hosts[hostsPerSubnet*int(b[2]-2)+int(b[3]-1)]
}

func (l *simLAN) act(h *simHost, e Effects) {
	l.requests += len(e.Echo)
	for _, rejoined := range e.Log {
		if rejoined.Kind == FailedOver {
			l.drops++
		}
	}
	for _, a := range e.Echo {
		if to := l.host(a); !to.firewall && l.arrives(h, to) && l.arrives(to, h) {
			h.replies = append(h.replies, a)
		}
	}
	for _, p := range e.Ping {
		if to := l.host(p.Address.Addr()); !to.stopped && l.arrives(h, to) && l.arrives(to, h) {
			h.Step(l.now.Add(time.Millisecond), PacketReceived{to.address})
			h.Step(l.now.Add(time.Millisecond), PingAnswered{to.name, l.now})
		}
	}
	for _, m := range e.Send {
		if to := l.host(m.To.Address.Addr()); !to.stopped && l.arrives(h, to) {
			l.deliver(to, m.Bytes)
		}
	}
}

func (l *simLAN) deliver(to *simHost, message []byte) {
	if e := to.do(Received{message}); e.Urgent || e.Changed {
		to.next = l.now
	}
}

// want advances the clock, and checks that every running announcer not listed in but sees the given
// members.
func (l *simLAN) want(after time.Duration, members string, but ...*simHost) {
	l.t.Helper()
	l.run(after)
	for _, h := range l.hosts {
		if got := h.sees(); !h.off && !h.stopped && !slices.Contains(but, h) && got != members {
			l.t.Errorf("%s sees %s, want %s", h.name, got, members)
		}
	}
}
