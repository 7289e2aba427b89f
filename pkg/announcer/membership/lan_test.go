package membership

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// simLAN runs real views in fake time, with the default timing. It carries echo
// requests, pings and direct messages. What memberlist would report, a test says.
type simLAN struct {
	t        *testing.T
	r        *rand.Rand
	hosts    []*simHost
	limits   map[string]time.Duration
	loss     float64
	cut      func(a, b *simHost) bool
	requests int
	drops    int
}

type simHost struct {
	*view
	address  netip.Addr
	off      bool // the machine
	stopped  bool // the announcer
	firewall bool // drops echo requests

	replies              []netip.Addr
	heard                map[netip.Addr]time.Time
	next, sent, reviewed time.Time
}

func inLAN(t *testing.T, n int, test func(*simLAN)) {
	synctest.Test(t, func(t *testing.T) {
		l := &simLAN{t: t, r: rand.New(rand.NewPCG(uint64(n), 1)), limits: map[string]time.Duration{}}
		l.cut = func(_, _ *simHost) bool { return false }
		for i := range n {
			h := &simHost{address: netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + i)})}
			l.start(h, string(rune('A'+i)))
			l.hosts, l.limits[h.name] = append(l.hosts, h), 10*time.Minute
		}
		for _, h := range l.hosts {
			l.activate(h)
		}
		l.run(3 * time.Second)
		test(l)
	})
}

// start gives a host a new, passive announcer.
func (l *simLAN) start(h *simHost, name string) {
	*h = simHost{view: newView(name), address: h.address, heard: map[netip.Addr]time.Time{}}
	h.self.watches, h.fresh = true, 600*time.Millisecond
	h.next = time.Now().Add(time.Duration(l.r.IntN(50)) * time.Millisecond)
}

func (h *simHost) node() *memberlist.Node {
	return &memberlist.Node{Name: h.name, Addr: h.address.AsSlice(), Meta: h.self.encode()}
}

// activate has all meet an active announcer.
func (l *simLAN) activate(h *simHost) {
	h.publish(State{Links: []plan.Link{{Name: "eth0", Up: true}}})
	for _, other := range l.hosts {
		other.meet(h)
	}
}

func (h *simHost) meet(other *simHost) {
	h.join(other.node())
	h.put(other.own, time.Now())
}

// lose has gossip report an announcer dead.
func (l *simLAN) lose(h *simHost) {
	h.stopped = true
	for _, other := range l.hosts {
		other.leftOrLost(h.name, time.Now(), false)
		other.reviewed = time.Time{}
	}
}

// exchange gives one host the full state of another.
func (l *simLAN) exchange(from, to *simHost) {
	holds, tables := from.heldMachines(time.Now())
	tables, holds, err := decodeState(encodeState(append(from.state(), tables...), holds...))
	if err != nil {
		l.t.Fatal(err)
	}
	to.mergeHolds(holds, tables, time.Now())
}

func (l *simLAN) arrives(from, to *simHost) bool {
	return !to.off && !l.cut(from, to) && !l.cut(to, from) && l.r.Float64() >= l.loss
}

func (l *simLAN) run(long time.Duration) {
	timing, _ := timingOf(config.Fast)
	for end := time.Now().Add(long); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		now := time.Now()
		for _, h := range l.hosts {
			if h.off || h.stopped || now.Before(h.next) || now.Sub(h.sent) < timing.echoRetry {
				continue
			}
			if now.Sub(h.reviewed) >= reviewEvery {
				_, f := h.review(l.limits, now)
				h.reviewed = now
				l.act(h, f)
			}
			f := h.round(h.replies, func(a netip.Addr) time.Time { return h.heard[a] }, now)
			h.replies, h.sent = nil, now
			if l.act(h, f); !f.hurry {
				h.next = now.Add(timing.echo)
			}
		}
	}
}

func (l *simLAN) act(h *simHost, f findings) {
	l.requests, l.drops = l.requests+len(f.requests), l.drops+len(f.dropped)
	for _, a := range f.requests {
		if to := l.hosts[a.As4()[3]-1]; !to.firewall && l.arrives(h, to) && l.arrives(to, h) {
			h.replies = append(h.replies, a)
		}
	}
	for _, p := range f.pings {
		if to := l.hosts[p.address.As4()[3]-1]; !to.stopped && l.arrives(h, to) && l.arrives(to, h) {
			h.heard[p.address] = time.Now().Add(time.Millisecond)
		}
	}
	for _, msg := range f.tell {
		msg, _ = decodeMessage(msg.encode())
		for _, to := range l.hosts {
			if to != h && !to.stopped && l.arrives(h, to) && to.noteMachine(msg, time.Now()) {
				to.next = time.Now()
			}
		}
	}
}

// sees lists a host's members: those that are away in brackets, those without echo with a ?.
func (h *simHost) sees() string {
	var out []string
	for _, m := range h.members() {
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

// want lets time pass, and wants every running announcer but some to see the same.
func (l *simLAN) want(after time.Duration, members string, but ...*simHost) {
	l.t.Helper()
	l.run(after)
	for _, h := range l.hosts {
		if got := h.sees(); !h.off && !h.stopped && !slices.Contains(but, h) && got != members {
			l.t.Errorf("%s sees %s, want %s", h.name, got, members)
		}
	}
}
