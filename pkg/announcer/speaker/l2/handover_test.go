package l2

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestLoserAnswersUntilTheWinnerAnnounces(t *testing.T) {
	for _, k := range []frameKind{request, gratuitousReply} {
		inBubble(t, func(b *bench) {
			b.set(own(vip, eth(1)))
			b.after(time.Minute)
			b.net.take(1)
			b.set(yielded(own(vip, eth(1))))
			b.after(time.Second)
			b.set(yielded(own(vip, eth(1)))) // a pass in between
			if !b.answers(1, vip) {
				t.Fatal("the loser is silent before the winner was heard")
			}
			if got := b.s.Answering(); len(got) != 1 || got[0].Action != plan.Yield {
				t.Errorf("answering %v, want the address in hand-over", got)
			}
			b.net.deliver(1, announcementOf(vip2, winnerMAC, k)) // another address
			b.net.deliver(1, requestFor(vip2))
			if !b.answers(1, vip) {
				t.Fatal("another address ended the hand-over")
			}
			if n := b.notified(); n != 0 {
				t.Errorf("kicked %d times before the end", n)
			}
			// The former owner ignores the very next request after the announcement.
			b.net.deliver(1, announcementOf(vip, winnerMAC, k))
			if b.answers(1, vip) {
				t.Error("the loser answers after the winner's announcement")
			}
			if n := b.notified(); n != 1 {
				t.Errorf("kicked %d times, want once", n)
			}
			b.set(yielded(own(vip, eth(1)))) // the next pass still has the action Yield
			if b.answers(1, vip) || len(b.s.Answering()) != 0 || b.net.sockets(1) != 0 {
				t.Error("the loser came back")
			}
			if got := b.announced(1); len(got) > 0 {
				t.Errorf("the loser announced %q", got)
			}
		})
	}
}

func TestLoserGivesUpOnASilentWinner(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		b.after(time.Minute)
		b.set(yielded(own(vip, eth(1))))
		b.after(1900 * time.Millisecond)
		if !b.answers(1, vip) {
			t.Error("silent before 2 s")
		}
		b.after(200 * time.Millisecond)
		if b.answers(1, vip) {
			t.Error("answers after 2 s")
		}
		if n := b.notified(); n != 1 {
			t.Errorf("kicked %d times, want once", n)
		}
	})
}

// The gossip may reach the new owner first, so that it announces before the former owner yields.
func TestEarlyAnnouncementOfTheWinnerEndsTheHandoverAtOnce(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.Peers = map[string]string{winnerMAC.String(): "n2"}
		b.set(a)
		b.after(time.Minute)
		b.net.deliver(1, announcementOf(vip, winnerMAC, request))
		b.after(300 * time.Millisecond)
		if !b.answers(1, vip) {
			t.Error("the owner gave up before it was told to")
		}
		b.set(yielded(a))
		if b.answers(1, vip) || len(b.s.Answering()) != 0 || b.notified() != 1 {
			t.Error("the hand-over goes on")
		}
		b.set(a) // the IP moves back, so the earlier announcement no longer counts
		b.set(yielded(a))
		if !b.answers(1, vip) {
			t.Error("silent before the next winner was heard")
		}
	})
}

// A previous owner keeps announcing until the gossip reaches it. Its frames must not be mistaken
// for the next owner's.
func TestFormerOwnerIsNotTakenForTheWinner(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.Peers = map[string]string{winnerMAC.String(): "n2"}
		b.set(a)
		b.after(20 * time.Millisecond)
		b.net.deliver(1, announcementOf(vip, winnerMAC, request))
		b.after(time.Second)
		b.set(yielded(a))
		if !b.answers(1, vip) {
			t.Error("silent before the winner was heard")
		}
		b.net.deliver(1, announcementOf(vip, winnerMAC, request))
		if b.answers(1, vip) {
			t.Error("the loser answers after the winner's announcement")
		}
	})
}

func TestHandoverOfManyLastsAsLongAsTheWinnersPace(t *testing.T) {
	const addresses = 3000
	inBubble(t, func(b *bench) {
		var owned, lost []plan.Announcement
		a := addr("198.18.0.0")
		for range addresses {
			a = a.Next()
			owned = append(owned, own(a, eth(1)))
			lost = append(lost, yielded(own(a, eth(1))))
		}
		b.set(owned...)
		b.after(2 * time.Minute)
		b.set(lost...)
		b.after(4900 * time.Millisecond)
		if !b.answers(1, a) {
			t.Error("silent although the winner may still be announcing the others")
		}
		b.after(200 * time.Millisecond)
		if got := b.s.Answering(); len(got) != 0 {
			t.Errorf("answering %d addresses", len(got))
		}
	})
}

func TestYieldOfWhatIsNotAnsweredDoesNothing(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(yielded(own(vip, eth(1))), own(vip2, eth(1)))
		if b.answers(1, vip) {
			t.Error("answers for what it never had")
		}
		b.set(yielded(own(vip2, eth(2))))
		if b.answers(1, vip2) || b.answers(2, vip2) {
			t.Error("answers on a link that is not wanted any more")
		}
	})
}

func TestReturnToTheOwnerDuringAHandover(t *testing.T) {
	for _, heard := range []bool{false, true} {
		inBubble(t, func(b *bench) {
			b.set(own(vip, eth(1)))
			b.after(time.Minute)
			b.set(yielded(own(vip, eth(1))))
			b.net.take(1)
			b.start = time.Now()
			if heard {
				b.net.deliver(1, announcementOf(vip, winnerMAC, request))
				synctest.Wait()
			}
			b.set(own(vip, eth(1)))
			b.after(10 * time.Second)
			if !b.answers(1, vip) {
				t.Error("the owner is silent")
			}
			if got := b.announced(1); len(got) != 13 || !strings.HasPrefix(got[0], "0s request") {
				t.Errorf("announced %q, want like a new owner", got)
			}
			if got := b.s.Conflicts(); len(got) != 0 {
				t.Errorf("conflicts %v", got)
			}
		})
	}
}

func TestAbsentAddressEndsItsHandover(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		b.set(yielded(own(vip, eth(1))))
		b.set()
		if b.answers(1, vip) || b.net.sockets(1) != 0 {
			t.Error("answers for an address that is not wanted")
		}
	})
}

func TestHandoverEndsOnEachLinkByItself(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1), eth(2)))
		b.after(time.Second)
		b.set(yielded(own(vip, eth(1), eth(2))))
		b.net.deliver(1, announcementOf(vip, winnerMAC, request))
		if b.answers(1, vip) || !b.answers(2, vip) {
			t.Error("want silence on eth1 only, where the winner was heard")
		}
		got := b.s.Answering()
		if len(got) != 1 || len(got[0].Links) != 1 || got[0].Links[0].Name != "eth2" {
			t.Errorf("answering %v, want it on eth2 only", got)
		}
	})
}

// With two speakers in one network, the new owner's first announcement stops the former owner's
// replies, for any number of IPs, and no request is lost.
func TestNoRequestIsLostWhenAnAddressMoves(t *testing.T) {
	const addresses = 200
	inBubble(t, func(loser *bench) {
		winner := &bench{t: t, net: newNetwork()}
		winner.s = New(Options{Sockets: winner.net})
		defer winner.s.Close()

		// The former owner is on eth1 and the new owner on eth2. This test forwards frames between
		// them.
		var owned, lost, won []plan.Announcement
		all := addressesFrom(addr("198.18.0.0"), addresses)
		for _, a := range all {
			owned = append(owned, own(a, eth(1)))
			lost = append(lost, yielded(own(a, eth(1)), ourMAC2))
			won = append(won, own(a, eth(2)))
		}
		loser.set(owned...)
		loser.after(time.Minute)
		loser.set(lost...)
		winner.set(won...)
		for range 1000 {
			for _, f := range winner.net.take(2) {
				loser.net.deliver(1, f.frame)
			}
			synctest.Wait()
			for _, a := range all {
				if !loser.answers(1, a) && !winner.answers(2, a) {
					t.Fatalf("nobody answers for %s", a)
				}
			}
			loser.net.take(1)
			if len(loser.s.Answering()) == 0 {
				return
			}
			loser.after(time.Millisecond)
		}
		t.Errorf("the loser still answers for %d addresses", len(loser.s.Answering()))
	})
}

func addressesFrom(a netip.Addr, n int) []netip.Addr {
	out := make([]netip.Addr, 0, n)
	for range n {
		a = a.Next()
		out = append(out, a)
	}
	return out
}

func TestLoserAnswersWhileItsSuccessorIsPending(t *testing.T) {
	for how, end := range map[string]func(*bench, plan.Announcement){
		"on the wire": func(b *bench, _ plan.Announcement) { b.net.deliver(1, announcementOf(vip, winnerMAC, request)) },
		"by gossip": func(b *bench, a plan.Announcement) {
			a.Successor = plan.TakenOver
			b.set(a)
			b.after(successorProbeInterval)
		},
	} {
		inBubble(t, func(b *bench) {
			b.set(own(vip, eth(1)))
			b.after(time.Minute)
			a := yielded(own(vip, eth(1)))
			a.Successor = plan.Pending
			b.set(a)
			b.net.take(1)
			b.after(12 * time.Second)
			if got := b.announced(1); len(got) != 10 || !strings.Contains(got[9], "probe") {
				t.Errorf("sent %q, want a probe in each second after the first two", got)
			}
			if !b.answers(1, vip) {
				t.Error("silent before the successor has taken over")
			}
			if end(b, a); b.answers(1, vip) {
				t.Errorf("answers after the successor has taken over %s", how)
			}
		})
	}
}
