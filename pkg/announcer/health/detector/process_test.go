package detector

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestLostProcessIsRefusedUntilItRaisesItsIncarnation(t *testing.T) {
	r := newRig("a")
	r.joinAll("b", "c", "d")
	r.lose("b")
	if err := r.offer("b", metadata{instanceID: 1}); !errors.Is(err, errDied) {
		t.Fatalf("the life that has ended: %v", err)
	}
	notices := func(after time.Duration, want string) {
		t.Helper()
		r.sleep(after)
		if to, sent := r.sent(Flush{}, kindDeathNotice); strings.Join(to, " ") != want || len(sent) > 0 && sent[0].instanceID != 1 {
			t.Errorf("after %s it tells %v %+v, want %q", after, to, sent, want)
		}
	}
	notices(0, "b")
	notices(deathNoticeInterval-1, "")
	notices(1, "b")
	if err := r.offer("b", metadata{instanceID: 1, incarnation: 1}); err != nil {
		t.Errorf("the next life: %v", err)
	}
	if rejoined := r.join("b", metadata{instanceID: 1, incarnation: 1}).Log; rejoined[0].Kind != MemberReturned {
		t.Errorf("news are %+v", rejoined)
	}
	notices(time.Second, "")
	r.lose("b")
	if err := r.offer("b", metadata{instanceID: 1, incarnation: 1}); !errors.Is(err, errDied) {
		t.Errorf("the second life after its end: %v", err)
	}
	if err := r.offer("b", metadata{instanceID: 2}); err != nil {
		t.Errorf("another process: %v", err)
	}
	notices(deathNoticePeriod+1, "")
}

func TestNodeThatWasCutOffCountsNoMemberAsLost(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		what  string
		gaps  []time.Duration // before each loss, of b, c, d and e
		deaf  bool
		ended string
	}{
		{"one of five", []time.Duration{0}, false, "b"},
		{"two of five", []time.Duration{0, 100 * ms}, false, "bc"},
		{"three of five", []time.Duration{0, 300 * ms, 300 * ms}, false, ""},
		{"three of five, one after the other", []time.Duration{0, 2000 * ms, 2000 * ms}, false, ""},
		{"the third of five, long after two", []time.Duration{0, 0, recentLossPeriod + 1}, false, "bcd"},
		{"all within a moment", []time.Duration{0, 300 * ms, 300 * ms, 300 * ms}, false, ""},
		{"one of five, while nothing is heard", []time.Duration{quiet}, true, ""},
	} {
		r, others := newRig("a"), []string{"b", "c", "d", "e"}
		r.joinAll(others...)
		r.deaf = c.deaf
		for i, gap := range c.gaps {
			r.sleep(gap)
			r.lose(others[i])
		}
		ended := ""
		for _, name := range others {
			if r.offer(name, metadata{instanceID: 1}) != nil {
				ended += name
			}
		}
		if ended != c.ended {
			t.Errorf("%s: the lives of %q have ended, want %q", c.what, ended, c.ended)
		}
	}
}

// A member stays until the grace period after its last packet expires. Its incarnation then ends,
// unless it had also answered a gossip probe.
func TestSuspicionEnds(t *testing.T) {
	for _, c := range []struct {
		what             string
		answers, refutes bool
		want             Process
	}{
		{"it refutes", true, true, Alive},
		{"it had answered", true, false, Missed},
		{"it was only heard", false, false, Lost},
	} {
		r := newRig("a")
		r.joinAll("b", "c", "d")
		if r.do(PacketReceived{otherAddress.Addr()}); c.answers {
			r.do(ProbeAnswered{"b", *r.now})
		}
		r.sleep(grace / 4)
		r.lose("b")
		r.sleep(grace*3/4 - 1)
		if r.do(Tick{}); r.find("b").process != Suspected || r.sees() != "a b c d" {
			t.Errorf("%s: within the grace it is %s, and the members are %s", c.what, r.find("b").process, r.sees())
		}
		if c.refutes {
			r.joinAll("b")
		}
		r.sleep(1)
		if e := r.do(Tick{}); r.find("b").process != c.want || e.Changed == c.refutes || r.view().Returns != 0 {
			t.Errorf("%s: it is %s, want %s; effects %+v", c.what, r.find("b").process, c.want, e)
		}
	}
}

func TestGoodByeCountsInEitherOrder(t *testing.T) {
	goodBye := metadata{instanceID: 1, seq: 9, leaving: true}
	for _, overtaken := range []bool{false, true} {
		r := newRig("a")
		r.joinAll("b", "c")
		if overtaken {
			r.lose("b")
		}
		if e, v := r.state("b", goodBye), r.view(); !e.Changed || r.sees() != "a c" || strings.Join(v.Left, " ") != "b" {
			t.Errorf("overtaken %t: changed %t, %+v", overtaken, e.Changed, v)
		}
		r.lose("b")
		if err := r.offer("b", metadata{instanceID: 1}); !errors.Is(err, errLeft) {
			t.Errorf("old gossip about the process that left: %v", err)
		}
		contacts := map[string]netip.Addr{"b": otherAddress.Addr()}
		if early, late := r.ToJoin(r.now.Add(leaveGrace-1), contacts, 1), r.ToJoin(r.now.Add(leaveGrace), contacts, 1); len(early) != 0 || len(late) != 1 {
			t.Errorf("it would join %v at once, and %v later", early, late)
		}
		if err := r.offer("b", metadata{instanceID: 2}); err != nil {
			t.Errorf("the next process is refused: %v", err)
		}
		if r.join("b", metadata{instanceID: 2}); r.view().Left != nil {
			t.Errorf("%v have left", r.view().Left)
		}
	}
}

func TestNewestMetadataOfAProcessWins(t *testing.T) {
	r := newRig("a")
	r.join("b", metadata{instanceID: 1, seq: 4, passive: true})
	if !r.state("b", metadata{instanceID: 1, seq: 6, draining: true}).Changed {
		t.Error("a direct message changes nothing")
	}
	if r.update("b", metadata{instanceID: 1, seq: 5}).Changed || r.state("b", metadata{instanceID: 2, seq: 9}).Changed {
		t.Error("gossip that was overtaken, or a message of another process, changes something")
	}
	if m := r.member(t, "b"); !m.Draining || m.Passive {
		t.Errorf("b is %+v, want draining", m)
	}
	if !r.update("b", metadata{instanceID: 2, seq: 1, passive: true}).Changed {
		t.Error("a new process changes nothing")
	}
	if m := r.member(t, "b"); m.Draining || !m.Passive {
		t.Errorf("b is %+v, want passive", m)
	}
}

func TestIsolationBeginsAndEnds(t *testing.T) {
	r := newRig("a")
	tick := func(after time.Duration, isolated, changed bool) {
		t.Helper()
		r.sleep(after)
		if e := r.do(Tick{}); r.Isolated(*r.now) != isolated || e.Changed != changed {
			t.Errorf("at %s: isolated %t, changed %t", r.now.Sub(epoch), r.Isolated(*r.now), e.Changed)
		}
	}
	r.deaf = true
	tick(time.Minute, false, false) // alone from the beginning
	r.do(PacketReceived{bystander})
	r.joinAll("b")
	tick(quiet-1, false, false)
	tick(1, true, true)
	r.deaf = false
	tick(rejoinPeriod-1, true, false)
	tick(1, false, true)
}

func TestIsolationEndsWhenTheDeadNodeIsDeleted(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	r.lose("b")
	r.deaf = true
	r.sleep(time.Minute)
	for _, step := range []struct {
		contacts map[string]netip.Addr
		want     bool
	}{{nil, true}, {map[string]netip.Addr{"a": {}, "b": {}}, true}, {map[string]netip.Addr{"a": {}}, false}} {
		if r.do(NodesListed{step.contacts}); r.Isolated(r.now.Add(rejoinPeriod)) != step.want {
			t.Errorf("with the contacts %v isolated is %t", step.contacts, !step.want)
		}
	}
	if r.do(Sweep{}); len(r.members) != 0 {
		t.Errorf("%d records are left", len(r.members))
	}
}

// Such reports come from a member that was briefly cut off.
func TestReportedDeathOfAMemberThatAnswersIsNoLoss(t *testing.T) {
	inLAN(t, 5, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		l.reportDead(a)
		l.now = l.now.Add(time.Second)
		b.do(Tick{})
		toJoin := b.ToJoin(l.now, map[string]netip.Addr{a.name: a.address}, 7956)
		if b.sees() != "A B C D E" || len(toJoin) != 1 {
			t.Errorf("B sees %s, and would join %v", b.sees(), toJoin)
		}
		b.meet(a)
		l.now = l.now.Add(time.Minute)
		if b.do(Tick{}); b.sees() != "A B C D E" || b.view().Returns != 0 {
			t.Errorf("after the refutation B sees %s, with %d returns", b.sees(), b.view().Returns)
		}
	})
}

// The member's gossip port is blocked in one direction, so it can never refute the report.
func TestReportedDeathOfAMemberThatCanOnlySendIsALoss(t *testing.T) {
	inLAN(t, 5, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		a.stopped = true
		l.reportDead(a)
		b.do(PacketReceived{a.address})
		if b.do(Tick{}); b.sees() != "(A) B C D E" {
			t.Errorf("B sees %s", b.sees())
		}
	})
}

// The member saw no departure, so without the message it would not correct the clients' ARP caches.
func TestMissedMemberIsNotified(t *testing.T) {
	a, b := newRig("a"), newRig("b")
	a.joinAll("b")
	b.joinAll("a")
	a.deaf = true
	a.sleep(quiet)
	a.lose("b")
	a.joinAll("b")
	to, notices := a.sent(Flush{}, kindMissed)
	if again, _ := a.sent(Tick{}, kindMissed); strings.Join(to, " ") != "b" || len(again) > 0 {
		t.Fatalf("%v are notified, and %v again", to, again)
	}
	first := b.receive(notices[0])
	if v := b.view(); !first.Changed || v.Returns != 1 || v.Arrival.Deaths != 0 {
		t.Errorf("changed %t, %+v", first.Changed, v)
	}
}

// The node's own packets may be getting lost.
func TestNodeWhosePingsGoUnansweredCountsNoMemberAsLost(t *testing.T) {
	for silence, want := range map[time.Duration]Process{2 * grace: Lost, 2*grace + 1: Missed} {
		r := newRig("a")
		r.joinAll("b", "c", "d", "e")
		r.do(ProbeAnswered{"c", *r.now})
		r.sleep(silence)
		if r.lose("b"); r.find("b").process != want {
			t.Errorf("after %s without an answer it is %s, want %s", silence, r.find("b").process, want)
		}
	}
}

// With detection: wan, ping rounds are up to 3 s apart.
func TestNodeThatMissesHalfOfTheHostsCountsNoMemberAsLostBetweenRounds(t *testing.T) {
	r := newRig("a")
	r.settings.EchoRetryInterval = 2500 * time.Millisecond
	r.joinAll("b", "c", "d", "e")
	r.connectivity.lastEchoLoss = *r.now
	r.sleep(3 * time.Second)
	if r.lose("b"); r.find("b").process != Missed || !r.view().InDoubt {
		t.Errorf("it is %s, want Missed; in doubt: %t", r.find("b").process, r.view().InDoubt)
	}
}

// Gossip suspected the member while this node's packets were lost.
func TestNodeThatIsAnsweredAgainCountsNoMemberAsLostAtOnce(t *testing.T) {
	for later, want := range map[time.Duration]Process{rejoinPeriod - 1: Missed, rejoinPeriod: Lost} {
		r := newRig("a")
		r.joinAll("b", "c", "d", "e")
		r.do(ProbeAnswered{"c", *r.now})
		r.sleep(3 * grace)
		for _, wait := range []time.Duration{later / 2, later - later/2} {
			r.do(ProbeAnswered{"c", *r.now})
			r.sleep(wait)
		}
		if r.lose("b"); r.find("b").process != want {
			t.Errorf("%s after the first answer it is %s, want %s", later, r.find("b").process, want)
		}
	}
}

func TestMissedMemberWhoseHostWasDeadIsAMemberAtOnce(t *testing.T) {
	inLAN(t, 4, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		a.off = true
		l.run(time.Second)
		l.lose(a)
		b.find(a.name).process = Missed
		b.meet(a)
		if to, _ := b.rig.sent(Flush{}, kindDeathNotice); len(to) > 0 || b.sees() != "A B C D" {
			t.Errorf("B sees %s, and sends death notices to %v", b.sees(), to)
		}
	})
}

// Gossip may report one death twice. A late packet of the dead member must not revive it.
func TestSecondReportOfADeathChangesNothing(t *testing.T) {
	r := newRig("a")
	r.joinAll("b", "c", "d")
	r.lose("b")
	r.do(PacketReceived{otherAddress.Addr()})
	if e := r.lose("b"); e.Changed || len(e.Log) > 0 || r.find("b").process != Lost {
		t.Errorf("it is %s, with the effects %+v", r.find("b").process, e)
	}
}

// The gossip ping timeout can extend the grace period of a member whose host replies, but never
// shorten it.
func TestMemberWithARecentPacketGetsItsWholeGrace(t *testing.T) {
	inLAN(t, 5, func(l *simLAN) {
		a, b := l.hosts[0], l.hosts[1]
		b.do(PacketReceived{a.address})
		b.lose(a.name)
		b.sleep(grace - 1)
		if b.do(Tick{}); b.find(a.name).process != Pinged {
			t.Errorf("within the grace it is %s", b.find(a.name).process)
		}
		b.sleep(1)
		if b.do(Tick{}); b.find(a.name).live() {
			t.Errorf("after the grace it is %s", b.find(a.name).process)
		}
	})
}

func TestHalfOfAnEvenSplitRefusesNoMember(t *testing.T) {
	r := newRig("a")
	r.joinAll("b", "c", "d")
	r.lose("c")
	r.lose("d")
	for _, name := range []string{"c", "d"} {
		if err := r.offer(name, metadata{instanceID: 1}); err != nil {
			t.Errorf("%s is refused: %v", name, err)
		}
	}
}
