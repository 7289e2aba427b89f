package membership

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestDeadMachineIsDroppedByItsBackupIn240msAndEverywhereIn300(t *testing.T) {
	for _, n := range []int{3, 4, 12, 50} {
		inLAN(t, n, func(l *simLAN) {
			l.requests = 0
			l.run(time.Second)
			if got, want := l.requests/n, 20*min(watchers, n-1); got != want {
				t.Errorf("%d nodes: each sends %d requests a second at rest, want %d", n, got, want)
			}
			backup := l.hosts[1]
			backup.publish(State{BackupFor: map[string]bool{"A": true}})
			rest := backup.sees()[len("A "):]
			l.hosts[0].off = true
			if l.run(240 * time.Millisecond); backup.sees() != rest {
				t.Errorf("%d nodes: the backup sees %s", n, backup.sees())
			}
			l.want(60*time.Millisecond, rest)
		})
	}
}

// Those who would take nothing over leave the first moments to those who would.
func TestSuspicionIsCheckedLaterByOthers(t *testing.T) {
	inLAN(t, 12, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		a.firewall = true
		if l.run(300 * time.Millisecond); b.machines["A"].watched || b.machines["A"].echo.Undecided() {
			t.Errorf("B knows of A: %+v", b.machines["A"])
		}
		l.want(500*time.Millisecond, "A? B C D E F G H I J K L", a)
	})
}

// With two of its watchers stalled, nobody reports a machine dead: the third has no witness.
func TestOneWatcherIsWitnessEnough(t *testing.T) {
	inLAN(t, 12, func(l *simLAN) {
		watching := slices.DeleteFunc(slices.Clone(l.hosts[1:]), func(h *simHost) bool { return !h.machines["A"].watched })
		watching[0].stopped, watching[1].stopped, l.hosts[0].off = true, true, true
		l.want(700*time.Millisecond, "B C D E F G H I J K L", watching[2])
	})
}

func TestReportOfADeathIsCheckedFirst(t *testing.T) {
	inLAN(t, 8, func(l *simLAN) {
		dead := message{kind: kindDead, name: "A", life: l.hosts[0].self.life}
		l.act(l.hosts[1], findings{tell: []message{dead}})
		l.want(time.Second, "A B C D E F G H")
	})
}

func TestLossAndStallsDropNobody(t *testing.T) {
	inLAN(t, 5, func(l *simLAN) {
		l.loss = 0.05
		for i := range 60 {
			h := l.hosts[i%5]
			h.stopped = true
			l.run(10 * time.Second)
			h.stopped = false
		}
		if l.want(time.Second, "A B C D E"); l.drops > 0 {
			t.Errorf("%d members were dropped", l.drops)
		}
	})
}

func TestWhoIsCutOffAccusesNobody(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a := l.hosts[0]
		l.cut = func(from, _ *simHost) bool { return from == a }
		l.want(500*time.Millisecond, "B C D", a)
		l.cut = func(from, to *simHost) bool { return from == a && to.name == "D" } // resolved last
		l.want(time.Second, "B C D", a)
		if got := a.sees(); got != "A B C D" {
			t.Errorf("A sees %s", got)
		}

		// Gossip has noticed nothing. A counts again once it knows that it was replaced.
		l.cut = func(_, _ *simHost) bool { return false }
		notices := l.hosts[1].takeMessages(time.Now())
		if len(notices) != 1 || !a.wasGone(notices[0].message) {
			t.Fatalf("B tells %+v", notices)
		}
		for _, h := range l.hosts {
			h.mergeState("A", a.self)
		}
		l.want(0, "A B C D")
	})
}

func TestOneBrokenPathDropsNobody(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		l.cut = func(a, b *simHost) bool { return a.name == "A" && b.name == "B" }
		l.want(time.Second, "A B C D")
	})
}

func TestHowAHoldEnds(t *testing.T) {
	for name, end := range map[string]func(*simLAN){
		"the time is up":      func(l *simLAN) { l.limits["A"] = time.Minute },
		"the Node leaves":     func(l *simLAN) { l.limits["A"] = 0 },
		"the Node is deleted": func(l *simLAN) { delete(l.limits, "A") },
		"the machine reboots": func(l *simLAN) { l.hosts[0].off = true; l.run(time.Second); l.hosts[0].off = false },
	} {
		for rest, n := range map[string]int{"B": 2, "B C D E F": 6} {
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				inLAN(t, n, func(l *simLAN) {
					a, b := l.hosts[0], l.hosts[1]
					l.lose(a)
					l.want(time.Minute, "(A) "+rest)
					if err := b.refuse(a.node(), time.Now()); err != nil {
						t.Errorf("after a mere stall it is refused: %v", err)
					}
					end(l)
					l.want(2*time.Second, rest)
					if err := b.refuse(a.node(), time.Now()); !errors.Is(err, errDied) {
						t.Errorf("it would come back without settling: %v", err)
					}
				})
			})
		}
	}
}

func TestOnlyASilentMachineIsDead(t *testing.T) {
	inLAN(t, 6, func(l *simLAN) {
		l.limits["B"] = 0
		l.lose(l.hosts[1])
		l.run(2 * time.Second)
		l.hosts[0].off = true
		l.run(300 * time.Millisecond)
		if dead := l.hosts[2].dead(); len(dead) != 1 || time.Since(dead["A"]) > 300*time.Millisecond {
			t.Errorf("dead are %v", dead)
		}
	})
}

func TestMissedReleaseIsToldAgain(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a, b, c := l.hosts[0], l.hosts[1], l.hosts[2]
		l.lose(a)
		l.run(2 * time.Second)
		b.noteMachine(message{kind: kindReleased, name: "A", life: a.self.life}, time.Now())
		l.exchange(c, b)
		l.want(2*time.Second, "B C D")
	})
}

func TestMachineWithoutEchoIsJudgedByGossip(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a := l.hosts[0]
		a.firewall = true
		l.want(time.Minute, "A? B C D", a)
		a.firewall = false
		l.want(2*time.Second, "A B C D")
		a.firewall = true
		if l.run(time.Second); l.drops > 0 {
			t.Errorf("%d members were dropped", l.drops)
		}
		l.lose(a)
		l.want(0, "B C D")
	})
}

func TestBesideTheFormerReleaseGossipAloneDecides(t *testing.T) {
	inLAN(t, 5, func(l *simLAN) {
		l.hosts[4].self.watches = false
		clear(l.hosts[4].machines)
		l.activate(l.hosts[4])
		l.lose(l.hosts[0])
		l.hosts[1].off = true
		l.want(time.Second, "B C D E")
	})
}

func TestNewProcessLearnsWhoIsHeld(t *testing.T) {
	inLAN(t, 3, func(l *simLAN) {
		a, b, c := l.hosts[0], l.hosts[1], l.hosts[2]
		l.lose(a)
		l.run(9 * time.Minute)
		l.lose(b)
		l.start(b, "B")
		b.meet(c)
		c.meet(b)
		l.exchange(c, b)
		l.want(0, "(A) (B) C")
		if got := b.coverage(); got != (Coverage{true, true, true}) {
			t.Errorf("B has %+v", got)
		}
		l.activate(b)
		c.stopped = true // B has to know by itself since when A is away
		l.want(50*time.Second, "(A) B C")
		l.want(12*time.Second, "B C")
	})
}

func TestEchoGoesToTheLinkOfTheAddresses(t *testing.T) {
	for subnet, want := range map[string]string{"203.0.113.0/24": "203.0.113.7", "198.51.100.0/24": "192.0.2.1"} {
		v := newView("a")
		v.self.watches = true
		v.publish(State{Links: []plan.Link{{Prefixes: []netip.Prefix{netip.MustParsePrefix(subnet)}}}})
		v.join(node("b", metadata{life: 1, watches: true, echoAddress: netip.MustParseAddr("203.0.113.7")}))
		v.review(nil, time.Now())
		if got := v.round(nil, nil, time.Now()).requests; fmt.Sprint(got) != "["+want+"]" {
			t.Errorf("from %s requests go to %v, want %s", subnet, got, want)
		}
	}
}

// mirror is a network in which every machine replies.
type mirror struct{ asked []netip.Addr }

func (m *mirror) Request(to netip.Addr) { m.asked = append(m.asked, to) }

func (m *mirror) Replies() []netip.Addr {
	replies := m.asked
	m.asked = nil
	return replies
}

// With real sockets: the lifeline tells of a crash long before gossip does, and an
// unhealthy kube-proxy ends the hold.
func TestCrashIsKnownAtOnceAndHeldWhileHealthy(t *testing.T) {
	c := newCluster(t)
	c.detection = config.LAN
	c.know("a", "b")
	var unwell atomic.Bool
	for _, name := range []string{"a", "b"} {
		o := c.options(name)
		o.Machines = &Machines{
			Echo:    &mirror{},
			StandIn: func() map[string]time.Duration { return map[string]time.Duration{"a": time.Hour, "b": time.Hour} },
			Unwell:  func(context.Context, string) bool { return unwell.Load() },
		}
		c.start(o).Publish(State{Links: []plan.Link{{Name: "eth0"}}})
	}
	a, b := c.live["a"].Members, c.live["b"].Members
	until := func(what string, ok func() bool) {
		t.Helper()
		c.eventually(func() string { return map[bool]string{false: "no " + what}[ok()] })
	}
	away := func() bool { return slices.ContainsFunc(a.Members(), func(m plan.Member) bool { return m.Away }) }
	until("coverage and lifeline", func() bool { return b.Coverage().Granted && b.transport.lifelines.Load() == 1 })
	c.kill("b")
	if until("hold", away); !a.view.has("b") {
		t.Error("it took as long as gossip")
	}
	if until("loss", func() bool { return !a.view.has("b") }); !away() {
		t.Error("not held any more")
	}
	unwell.Store(true)
	until("release", func() bool { return len(a.Members()) == 1 })
}

func TestRateLimitCountsAsAFirewall(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a := l.hosts[0]
		for range 4 {
			a.firewall = !a.firewall
			l.run(3 * time.Second)
		}
		l.want(rateLimitMemory/2, "A? B C D", a)
		l.want(rateLimitMemory, "A B C D")
	})
}

// One of two stops cleanly and never comes back: the other is in no minority.
func TestCleanStopIsRememberedWhileHeld(t *testing.T) {
	inLAN(t, 2, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		a.publish(State{Restarting: true})
		b.mergeState("A", a.self)
		l.lose(a)
		l.want(time.Second, "(A) B")
		members := b.members()
		after := plan.Snapshot{Node: "B", Members: members[1:], Departed: members[:1], Nodes: []plan.Node{{Name: "A", Ready: true}}}
		if members[0].Draining || after.Minority() {
			t.Errorf("held as %+v; minority afterwards: %v", members[0], after.Minority())
		}
	})
}
