package l2

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// apart makes both nodes own the address while no frame passes between them.
func (r rivals) apart(t *testing.T, inDoubt ...*disputant) {
	t.Helper()
	for _, x := range r {
		x.want.Members = []string{x.name}
		x.claims(t, slices.Contains(inDoubt, x))
	}
	time.Sleep(10 * time.Second)
	for _, x := range r {
		x.net.take(x.link.Index)
	}
}

func TestOwnersFindEachOtherAfterAHeal(t *testing.T) {
	for _, c := range []struct {
		what                                   string
		secondDoubts, secondIsHome, firstStays bool
	}{
		{"both are in doubt", true, false, true},
		{"both are in doubt, and the second is the home", true, true, false},
		{"only the first is in doubt", false, false, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newRivals(2)
				defer d.close()
				first, second := d.ranked()
				inDoubt, want := []*disputant{first}, second
				if c.secondDoubts {
					inDoubt = d
				}
				if c.secondIsHome {
					first.want.Home, second.want.Home = second.name, second.name
				}
				if c.firstStays {
					want = first
				}
				d.apart(t, inDoubt...)
				if d.pass(1600 * time.Millisecond); d.owners() != want.name+" " {
					t.Errorf("answered by %s, want %s", d.owners(), want.name)
				}
			})
		})
	}
}

// Gossip gets a second to resolve the split brain. Until then, clients keep their cached MAC.
func TestOwnerThatGivesWayToARivalRedirectsItsClients(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.Action = plan.ProbeAlways
		a.Members, a.Home, a.Peers = []string{"n1"}, "n2", map[string]string{winnerMAC.String(): "n2"}
		b.set(a)
		b.after(10 * time.Second)
		b.net.take(1)
		if early := b.rivalAnswers(1400 * time.Millisecond); len(early) > 0 {
			t.Errorf("announced %+v before gossip had its time", early)
		}
		sent := b.rivalAnswers(time.Second)
		if len(sent) != 1 || sent[0].senderMAC != winnerMAC || sent[0].senderIP != vip || sent[0].src != ourMAC || sent[0].dst != broadcast {
			t.Errorf("sent %+v, want one announcement of the rival's MAC", sent)
		}
	})
}

// rivalAnswers makes another host reply to each probe for the duration d. It returns the frames
// other than probes that the speaker sent.
func (b *bench) rivalAnswers(d time.Duration) (others []arpPacket) {
	for end := time.Now().Add(d); time.Now().Before(end); b.after(time.Millisecond) {
		for _, sent := range b.net.take(1) {
			p, _ := parseARP(sent.frame)
			if !p.senderIP.IsUnspecified() {
				others = append(others, p)
				continue
			}
			b.net.deliver(1, arpPacket{dst: ourMAC, src: winnerMAC, operation: arpReply, senderMAC: winnerMAC, senderIP: p.targetIP, targetMAC: ourMAC, targetIP: clientIP}.appendTo(nil))
		}
	}
	return others
}

// The partition heals while rounds are still to come. The other side's MAC need not be known.
func TestMinorityAnnouncesNothingWhileAnotherHostAnswers(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.Action = plan.ProbeAlways
		a.Members = []string{"n1"}
		b.set(a)
		b.after(400 * time.Millisecond)
		b.net.take(1)
		if sent := b.rivalAnswers(6 * time.Second); len(sent) > 0 {
			t.Errorf("announced %+v", sent)
		}
		b.after(2 * time.Second)
		if !slices.ContainsFunc(b.announced(1), isAnnouncement) {
			t.Error("announced nothing after the other station fell silent")
		}
	})
}

// The partition heals in the middle of a takeover that is too large for a probe before each frame.
func TestLargeTakeoverOfAMinorityStopsWhenAnotherHostAnswers(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(inMinority(300)...)
		b.after(2500 * time.Millisecond)
		if sent := b.announced(1); !slices.ContainsFunc(sent, isAnnouncement) {
			t.Fatal("the takeover has not begun")
		}
		if sent := b.rivalAnswers(backlogProbeInterval + 2*time.Millisecond); len(sent) == 0 {
			t.Fatal("the takeover was over before the heal")
		}
		if sent := b.rivalAnswers(time.Second); len(sent) > 0 {
			t.Errorf("sent %d more announcements", len(sent))
		}
	})
}

func TestMinorityLearnsOfAHealAlthoughTwoAnswersAreLost(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(inMinority(1)...)
		b.after(probeTimeout + 2*time.Second - 2*minPeriodicProbeGap)
		b.net.take(1)
		for range 2 {
			for len(b.net.take(1)) == 0 {
				b.after(time.Millisecond)
			}
		}
		if sent := b.rivalAnswers(500 * time.Millisecond); len(sent) > 0 {
			t.Errorf("announced %+v", sent)
		}
	})
}

// inMinority returns the given number of announcements, for a node that is missing members and so
// always probes.
func inMinority(addresses int) (want []plan.Announcement) {
	for _, address := range addressesFrom(vip, addresses) {
		a := own(address, eth(1))
		a.Action = plan.ProbeAlways
		a.Members = []string{"n1"}
		want = append(want, a)
	}
	return want
}

func isAnnouncement(frame string) bool { return !strings.Contains(frame, "probe") }

func TestPeriodicProbingSendsOnlyProbesAndBoundsThem(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(inMinority(300)...)
		b.after(45 * time.Second)
		b.net.take(1)
		b.after(3 * time.Second)
		sent := b.announced(1)
		if len(sent) != 300 || slices.ContainsFunc(sent, isAnnouncement) {
			t.Errorf("sent %d frames in 3 s, want 300 probes", len(sent))
		}
	})
}

func TestHomeKeepsItsAddressInASplitBrain(t *testing.T) {
	for _, agree := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			d := newRivals(2)
			defer d.close()
			first, second := d.ranked()
			first.want.Home, second.want.Home = second.name, second.name
			want, within := second, 20*time.Second
			if !agree { // each considers itself the home
				first.want.Home, want, within = first.name, first, 40*time.Second
			}
			if d.dispute(t, within); d.owners() != want.name+" " {
				t.Errorf("they agree on the home: %t; answered by %s, want %s", agree, d.owners(), want.name)
			}
		})
	}
}
