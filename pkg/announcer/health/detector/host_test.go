package detector

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestDeadHostIsDroppedByItsBackupIn240msAndEverywhereIn300(t *testing.T) {
	for _, n := range []int{3, 4, 12, 50} {
		inLAN(t, n, func(l *simLAN) {
			l.requests = 0
			l.run(time.Second)
			if got, want := l.requests/n, 20*min(watchersPerHost, n-1); got != want {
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

// Nodes that would take over no IPs delay their pings, so that the backup nodes go first.
func TestSuspicionIsCheckedLaterByOthers(t *testing.T) {
	inLAN(t, 12, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		a.firewall = true
		if l.run(300 * time.Millisecond); b.find("A").host.watched || b.find("A").host.misses.undecided() {
			t.Errorf("B knows of A: %+v", b.find("A").host)
		}
		l.want(500*time.Millisecond, "A? B C D E F G H I J K L", a)
	})
}

// With two of its watchers stalled, no member reports a host dead, because no peer confirms the
// third watcher's suspicion.
func TestOneWatcherIsEnoughToConfirmADeath(t *testing.T) {
	inLAN(t, 12, func(l *simLAN) {
		watching := slices.DeleteFunc(slices.Clone(l.hosts[1:]), func(h *simHost) bool { return !h.find("A").host.watched })
		watching[0].stopped, watching[1].stopped, l.hosts[0].off = true, true, true
		l.want(700*time.Millisecond, "B C D E F G H I J K L", watching[2])
	})
}

func TestReportOfADeathIsCheckedFirst(t *testing.T) {
	inLAN(t, 8, func(l *simLAN) {
		for _, h := range l.hosts[1:] {
			l.deliver(h, message{kind: kindDead, name: "A", instanceID: l.hosts[0].self.instanceID}.encode())
		}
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

func TestNodeThatIsCutOffReportsNoFailure(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a := l.hosts[0]
		l.cut = func(from, _ *simHost) bool { return from == a }
		l.want(500*time.Millisecond, "B C D", a)
		l.cut = func(from, to *simHost) bool { return from == a && to.name == "D" } // resolved last
		l.want(time.Second, "B C D", a)
		if got := a.sees(); got != "A B C D" {
			t.Errorf("A sees %s", got)
		}

		// Gossip has noticed nothing. A becomes a member again once it receives its death notice.
		l.cut = func(_, _ *simHost) bool { return false }
		l.act(l.hosts[1], l.hosts[1].do(Flush{}))
		l.act(a, a.do(Flush{}))
		l.want(0, "A B C D")
	})
}

func TestOneBrokenPathDropsNobody(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		l.cut = func(a, b *simHost) bool { return a.name == "A" && b.name == "B" }
		l.want(time.Second, "A B C D")
	})
}

func TestHoldEnds(t *testing.T) {
	for name, end := range map[string]func(*simLAN){
		"the time is up":       func(l *simLAN) { l.limits["A"] = HoldLimit{Duration: time.Minute} },
		"the Node is cordoned": func(l *simLAN) { l.limits["A"] = HoldLimit{Refused: nodeCordoned} },
		"the Node is deleted":  func(l *simLAN) { delete(l.limits, "A") },
		"the host reboots":     func(l *simLAN) { l.hosts[0].off = true; l.run(time.Second); l.hosts[0].off = false },
	} {
		for rest, n := range map[string]int{"B": 2, "B C D E F": 6} {
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				inLAN(t, n, func(l *simLAN) {
					a, b := l.hosts[0], l.hosts[1]
					l.lose(a)
					l.want(time.Minute, "(A) "+rest)
					if err := b.do(Offered(a.gossip())).Err; err != nil {
						t.Errorf("after a mere stall it is refused: %v", err)
					}
					end(l)
					l.want(2*time.Second, rest)
					if err := b.do(Offered(a.gossip())).Err; !errors.Is(err, errDied) {
						t.Errorf("it would come back without settling: %v", err)
					}
				})
			})
		}
	}
}

func TestOnlyASilentHostIsDead(t *testing.T) {
	inLAN(t, 6, func(l *simLAN) {
		l.limits["B"] = HoldLimit{Refused: nodeCordoned}
		l.lose(l.hosts[1])
		l.run(2 * time.Second)
		l.hosts[0].off = true
		l.run(300 * time.Millisecond)
		if dead := l.hosts[2].Dead(l.now); len(dead) != 1 || l.now.Sub(dead["A"]) > 300*time.Millisecond {
			t.Errorf("dead are %v", dead)
		}
	})
}

func TestMissedReleaseIsSentAgain(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a, b, c := l.hosts[0], l.hosts[1], l.hosts[2]
		l.lose(a)
		l.run(2 * time.Second)
		b.receive(message{kind: kindReleased, name: "A", instanceID: a.self.instanceID})
		b.do(Exchanged{c.Exchange(l.now)})
		l.want(2*time.Second, "B C D")
	})
}

func TestHostWithoutPingIsMonitoredByGossip(t *testing.T) {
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

func TestGossipAloneDecidesBesideAReleaseWithoutEcho(t *testing.T) {
	inLAN(t, 5, func(l *simLAN) {
		former := l.hosts[4]
		former.Detector = New(l.now, Settings{Name: "E", InstanceID: 99})
		for _, h := range l.hosts {
			l.activate(h)
		}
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
		b.do(Exchanged{c.Exchange(l.now)})
		l.want(0, "(A) (B) C")
		if got := b.view(); !got.Holdable || got.Arrival != (plan.Arrival{Resumed: true, Covered: true}) {
			t.Errorf("B has %+v", got)
		}
		l.activate(b)
		c.stopped = true // B must track by itself how long A has been down
		l.want(50*time.Second, "(A) B C")
		l.want(12*time.Second, "B C")
	})
}

func TestEchoGoesToTheLinkOfTheAddresses(t *testing.T) {
	for subnet, want := range map[string]string{"203.0.113.0/24": "203.0.113.7", "198.51.100.0/24": "192.0.2.1"} {
		v := newRig("a")
		v.publish(State{Links: []plan.Link{{Prefixes: []netip.Prefix{netip.MustParsePrefix(subnet)}}}})
		v.join("b", metadata{instanceID: 1, watchesHosts: true, echoAddress: netip.MustParseAddr("203.0.113.7")})
		v.do(Review{})
		if got := v.do(Round{}).Echo; fmt.Sprint(got) != "["+want+"]" {
			t.Errorf("from %s requests go to %v, want %s", subnet, got, want)
		}
	}
}

func TestRateLimitCountsAsAFirewall(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a := l.hosts[0]
		for i := range 100 { // the limit lets some fifty requests through at a time
			a.firewall = true
			l.run(time.Second)
			a.firewall = false
			if l.run(time.Second); i > 0 {
				l.want(0, "A? B C D", a)
			}
		}
		l.want(3*time.Second, "A B C D")
	})
}

func TestCleanStopIsRememberedWhileHeld(t *testing.T) {
	inLAN(t, 2, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		a.publish(State{Restarting: true})
		l.act(a, a.do(Flush{}))
		l.lose(a)
		l.want(time.Second, "(A) B")
		if held := b.view().Members[0]; held.Draining || !held.Stopped {
			t.Errorf("held as %+v", held)
		}
	})
}

func TestProcessExitStartsAHoldThatGossipMustConfirm(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		l.act(b, b.do(ProcessExited{Contact: a.gossip().Contact, InstanceID: a.self.instanceID}))
		l.want(0, "(A) B C D", a)
		l.want(confirmTimeoutFactor*grace, "(A) B C D", a)
		l.want(1100*time.Millisecond, "A B C D")
	})
}

func TestFailedCheckEndsAHoldEverywhere(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		l.lose(a)
		effects := b.do(Release{Name: a.name, Reason: NotForwarding})
		if len(effects.Log) != 1 || effects.Log[0].Cause != string(NotForwarding) {
			t.Errorf("news are %+v", effects.Log)
		}
		l.act(b, effects)
		l.want(0, "B C D")
	})
}

// The partition heals when gossip has dropped only one of the three.
func TestSmallerSideOfAShortPartitionRefusesNoMember(t *testing.T) {
	inLAN(t, 5, func(l *simLAN) {
		a, c := l.hosts[0], l.hosts[2]
		l.cut = func(x, y *simHost) bool { return x.name <= "B" && y.name > "B" }
		l.run(1500 * time.Millisecond)
		a.lose("C")
		if err := a.do(Offered(c.gossip())).Err; err != nil {
			t.Errorf("C is refused: %v", err)
		}
	})
}

func TestHoldLastsUntilTheMemberHasAQuorumAgain(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		l.lose(a)
		a.publish(State{Standing: plan.Standing{Unfit: plan.NoQuorum}})
		if b.meet(a); b.sees() != "(A) B C D" || b.member(t, "A").Unfit != "" {
			t.Errorf("without a quorum B sees %s, and A as %+v", b.sees(), b.member(t, "A"))
		}
		a.publish(State{})
		if b.state("A", a.self.metadata); b.sees() != "A B C D" {
			t.Errorf("with a quorum B sees %s", b.sees())
		}
	})
}

// Neither half can be sure that the other is dead, although a peer confirms each watcher's
// suspicion.
func TestEvenPartitionDeclaresNoHostDead(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		l.cut = func(a, b *simHost) bool { return a.name < "C" && b.name >= "C" }
		l.want(time.Second, "A B C D")
	})
}

// A drained node has given up its IPs, so it needs no stand-in.
func TestDrainedNodeIsNotHeld(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a := l.hosts[0]
		a.publish(State{Draining: true})
		for _, h := range l.hosts[1:] {
			h.do(Updated(a.gossip()))
		}
		l.lose(a)
		l.want(time.Second, "B C D")
	})
}

func TestFirewallOnALossyNetworkDropsNobody(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a := l.hosts[0]
		l.loss = 0.05
		for range 20 {
			a.firewall = true
			l.run(2 * time.Second)
			a.firewall = false
			l.run(rateLimitPeriod)
		}
		if l.drops > 0 {
			t.Errorf("%d members were dropped", l.drops)
		}
	})
}
