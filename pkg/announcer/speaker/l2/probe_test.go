package l2

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// probeFirst returns a with the action ProbeThenAnswer, as when the old owner, n2, may still be
// alive.
func probeFirst(a plan.Announcement) plan.Announcement {
	a.Action = plan.ProbeThenAnswer
	a.Peers = map[string]string{winnerMAC.String(): "n2"}
	return a
}

// answerTo returns the reply of a host with the MAC by to our probe for a.Address.
func answerTo(a plan.Announcement, by mac) []byte {
	if a.Address.Is6() {
		q := solicits(a.Address)
		q.src, q.sourceIP, q.option = ourMAC, addr("::"), mac{}
		p := q.answer(by)
		return p.appendTo(nil)
	}
	return arpPacket{
		dst: ourMAC, src: by, operation: arpReply,
		senderMAC: by, senderIP: a.Address, targetMAC: ourMAC, targetIP: addr("0.0.0.0"),
	}.appendTo(nil)
}

func TestClaimInDoubtProbesThreeTimesBeforeItAnnounces(t *testing.T) {
	for _, detection := range []config.ConflictDetection{"off", "warn", "refuse"} {
		for _, a := range []plan.Announcement{probeFirst(own(vip, eth(1))), probeFirst(own(vip6, eth(1)))} {
			inBubble(t, func(b *bench) {
				a.Layer2.ConflictDetection = detection
				b.set(a)
				b.after(100 * time.Millisecond)
				if b.answers(1, a.Address) {
					t.Error("answers before it has asked")
				}
				if diff := cmp.Diff([]Withheld{{Address: a.Address, Link: "eth1", Since: b.start}}, b.s.Withheld(), equateAddr); diff != "" {
					t.Errorf("withheld (-want +got):\n%s", diff)
				}
				b.after(150 * time.Millisecond)
				if !b.answers(1, a.Address) {
					t.Error("does not answer although nobody else does")
				}
				if got := b.s.Withheld(); len(got) != 0 {
					t.Errorf("withheld %+v", got)
				}
				var got []string
				for _, line := range b.announced(1) {
					got = append(got, strings.TrimSuffix(line, " "+a.Address.String()))
				}
				want := "0s probe,50ms probe,100ms probe,200ms request,200ms reply"
				if a.Address.Is6() {
					want = "0s probe,50ms probe,100ms probe,200ms advertisement"
				}
				if s := strings.Join(got, ","); s != want {
					t.Errorf("sent %s, want %s", s, want)
				}
			})
		}
	}
}

// The caller is notified when probed IPs are taken. With many IPs, the notifications are batched.
func TestUnansweredProbesNotifyTheCaller(t *testing.T) {
	for _, n := range []int{1, 2000} {
		inBubble(t, func(b *bench) {
			var all []plan.Announcement
			for _, a := range addressesFrom(vip, n) {
				all = append(all, probeFirst(own(a, eth(1))))
			}
			b.set(all...)
			if got := b.s.Answering(); len(got) > 0 {
				t.Fatalf("answers for %d addresses before it has asked", len(got))
			}
			if n := b.notified(); n > 0 {
				t.Errorf("told %d times of nothing", n)
			}
			var told int
			var seen []plan.Announcement
			for range 600 {
				b.after(50 * time.Millisecond)
				if k := b.notified(); k > 0 {
					told += k
					seen = b.s.Answering()
				}
			}
			if len(seen) != n {
				t.Errorf("whoever looks when told sees %d of %d addresses", len(seen), n)
			}
			if most := 1 + n/50; told > most {
				t.Errorf("told %d times of %d addresses, want %d at most", told, n, most)
			}
			b.after(time.Minute)
			if k := b.notified(); k > 0 {
				t.Errorf("told %d times at rest", k)
			}
		})
	}
}

// The other host stops responding just after it has replied to a probe.
func TestWithheldAddressIsTakenWithinFiveSecondsOfTheLastAnswer(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := probeFirst(own(vip, eth(1)))
		b.set(a)
		b.net.deliver(1, answerTo(a, mac{2, 0, 0, 0, 0, 0x77}))
		if b.after(4 * time.Second); b.answers(1, vip) {
			t.Error("answers although another station did")
		}
		if b.after(time.Second); !b.answers(1, vip) {
			t.Error("does not answer after 5 s")
		}
	})
}

// answerAfter is the maximum delay of the replies in answerProbes.
const answerAfter = 20 * time.Millisecond

// answerProbes makes a host reply to every unsolicited frame for the given duration, and returns
// those frames.
func (b *bench) answerProbes(a plan.Announcement, by mac, long time.Duration) (sent []string) {
	for range long / answerAfter {
		b.after(answerAfter)
		if more := b.announced(1); len(more) > 0 {
			sent = append(sent, more...)
			b.net.deliver(1, answerTo(a, by))
			synctest.Wait()
		}
	}
	return sent
}

func TestAddressIsTakenSoonWhenTheNodeThatAnsweredHandsOver(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := probeFirst(own(vip, eth(1)))
		b.set(a)
		b.answerProbes(a, winnerMAC, 100*time.Millisecond)
		b.after(500 * time.Millisecond)
		if !b.answers(1, vip) {
			t.Error("nobody answers half a second after the other node has stopped")
		}
	})
}

func TestClaimInDoubtDefersToAHostThatAnswers(t *testing.T) {
	for _, by := range []remoteHost{{mac: winnerMAC, node: "n2"}, {mac: foreignMAC}} {
		for _, a := range []plan.Announcement{probeFirst(own(vip, eth(1))), probeFirst(own(vip6, eth(1)))} {
			inBubble(t, func(b *bench) {
				b.set(a)
				since := time.Now()
				// The other host replies to each probe for ten minutes.
				questions := b.answerProbes(a, by.mac, 10*time.Minute)
				if b.answers(1, a.Address) {
					t.Fatal("answers for what another has")
				}
				want := []Withheld{{Address: a.Address, Link: "eth1", MAC: by.mac.String(), Node: by.node, Since: since.Add(answerAfter)}}
				if diff := cmp.Diff(want, b.s.Withheld(), equateAddr); diff != "" {
					t.Errorf("withheld (-want +got):\n%s", diff)
				}
				for _, line := range questions {
					if !strings.Contains(line, "probe") {
						t.Errorf("announced: %s", line)
					}
				}
				if n := len(questions); n < 115 || n > 130 {
					t.Errorf("asked %d times in ten minutes, want once in 5 s", n)
				}
				if n := b.notified(); n != 1 {
					t.Errorf("kicked %d times, want once", n)
				}
				if n := strings.Count(b.log.String(), "\n"); n != 1 {
					t.Errorf("%d lines in the log: %s", n, b.log)
				}
				// Then it stops replying.
				b.after(6 * time.Second)
				if !b.answers(1, a.Address) {
					t.Error("not claimed although nobody answers any more")
				}
			})
		}
	}
}

// The replies to thousands of probes may overflow the sighting queue.
func TestAnswerThatTheLoopHasMissedPreventsAClaim(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(probeFirst(own(vip, eth(1))))
		b.after(150 * time.Millisecond)
		room := b.s.sightings
		must(t, b.s.inLoop(context.Background(), func() {
			r := reader{sightings: nil, wake: b.s.wake} // a channel that never has room
			r.handleSighting(frameResult{seen: b.s.links[1].arp.claims[vip], by: winnerMAC})
		}))
		if len(room) != 0 {
			t.Fatal("the loop was told")
		}
		b.after(200 * time.Millisecond)
		if b.answers(1, vip) {
			t.Error("answers although somebody else did")
		}
		b.after(200 * time.Millisecond)
		if !b.answers(1, vip) {
			t.Error("does not answer although nobody did when it asked again")
		}
	})
}

// Once a majority of the announcers is reachable again, no probes are needed.
func TestDoubtThatEndsClaimsAtOnce(t *testing.T) {
	for _, answered := range []bool{false, true} {
		inBubble(t, func(b *bench) {
			a := probeFirst(own(vip, eth(1)))
			b.set(a)
			if answered {
				b.net.deliver(1, answerTo(a, winnerMAC))
			}
			synctest.Wait()
			a.Action = plan.Answer
			b.start = time.Now()
			b.net.take(1)
			b.set(a)
			if !b.answers(1, vip) {
				t.Error("does not answer")
			}
			if got := b.announced(1); len(got) != 2 || got[0] != "0s request 192.0.2.10" {
				t.Errorf("sent %q, want an announcement at once", got)
			}
		})
	}
}

// An owner that already announces continues without probes when its action changes to
// ProbeThenAnswer.
func TestOwnerInDoubtSendsNoProbes(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		b.after(40 * time.Second)
		b.net.take(1)
		b.set(probeFirst(own(vip, eth(1))))
		b.after(10 * time.Second)
		if !b.answers(1, vip) || len(b.announced(1)) != 0 {
			t.Error("the owner does not just go on")
		}
		// It does not probe either when it regains an IP during the handover.
		b.set(yielded(own(vip, eth(1))))
		b.set(probeFirst(own(vip, eth(1))))
		if !b.answers(1, vip) {
			t.Error("silent after a hand-over that did not take place")
		}
	})
}

// An IP that was refused because of a conflict stays refused when the action no longer requires
// probes.
func TestDoubtAndRefusal(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := probeFirst(own(vip, eth(1)))
		a.First = true
		a.Layer2.ConflictDetection = config.ConflictRefuse
		b.set(a)
		b.net.deliver(1, answerTo(a, foreignMAC))
		synctest.Wait()
		a.Action = plan.Answer
		a.First = false
		b.set(a)
		b.after(3 * time.Second)
		if b.answers(1, vip) {
			t.Error("answers for an address that a stranger has")
		}
		if got := b.s.Conflicts(); len(got) != 1 || !got[0].Refused {
			t.Errorf("conflicts %+v, want one that refused", got)
		}
		b.after(5 * time.Minute)
		if !b.answers(1, vip) {
			t.Error("not claimed although nobody answers any more")
		}
	})
}

// Probes that may have been lost while the interface was down are repeated.
func TestProbesRestartWhenTheLinkComesUp(t *testing.T) {
	inBubble(t, func(b *bench) {
		down := eth(1)
		down.Up = false
		b.set(probeFirst(own(vip, eth(1))))
		b.after(120 * time.Millisecond)
		b.set(probeFirst(own(vip, down)))
		b.after(time.Minute)
		if got := b.s.Answering(); len(got) != 0 {
			t.Errorf("answering %v", got)
		}
		b.net.take(1)
		b.start = time.Now()
		b.set(probeFirst(own(vip, eth(1))))
		b.after(210 * time.Millisecond)
		got := b.announced(1)
		if len(got) < 4 || got[2] != "100ms probe 192.0.2.10" || got[3] != "200ms request 192.0.2.10" {
			t.Errorf("sent %q, want three questions and then an announcement", got)
		}
	})
}

func TestWithheldAddressesAreWithdrawnLikeOthers(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(probeFirst(own(vip, eth(1))), probeFirst(own(vip2, eth(1))))
		b.net.deliver(1, answerTo(own(vip), winnerMAC))
		synctest.Wait()
		if withheld, answered := b.s.Withheld(), b.s.Answering(); len(withheld) != 2 || len(answered) != 0 {
			t.Errorf("withholds %+v, answers for %+v", withheld, answered)
		}
		b.set(yielded(own(vip2, eth(1))))
		b.after(time.Minute)
		if got := b.s.Withheld(); len(got) != 0 || b.net.sockets(1) != 0 {
			t.Errorf("withheld %+v, %d sockets", got, b.net.sockets(1))
		}
	})
}

// An owner repeats its announcement once after a member has announced its IP. Two owners do not
// trigger each other endlessly.
func TestOwnerRepeatsOnceAfterAMemberHasAnnounced(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.Peers = map[string]string{winnerMAC.String(): "n2"}
		a.Layer2.GratuitousRefresh = time.Hour
		b.set(a)
		b.after(time.Minute)
		b.net.take(1)
		b.start = time.Now()
		for _, at := range rounds[:5] { // from a node that briefly considers itself the owner
			b.after(time.Until(b.start.Add(at)))
			b.net.deliver(1, announcementOf(vip, winnerMAC, request))
			b.net.deliver(1, announcementOf(vip, winnerMAC, gratuitousReply))
		}
		b.after(time.Minute)
		want := []string{
			"2s request 192.0.2.10", "2s reply 192.0.2.10",
			"12s request 192.0.2.10", "12s reply 192.0.2.10",
		}
		if diff := cmp.Diff(want, b.announced(1)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if got := b.s.Conflicts(); len(got) != 0 {
			t.Errorf("conflicts %+v", got)
		}
		// A foreign host is a conflict instead, and the IP is defended immediately.
		b.start = time.Now()
		b.net.deliver(1, announcementOf(vip, foreignMAC, request))
		b.after(5 * time.Second)
		if diff := cmp.Diff([]string{"0s request 192.0.2.10"}, b.announced(1)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestForeignAnnouncementEndsNoHandover(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		b.after(time.Minute)
		b.set(yielded(own(vip, eth(1))))
		for _, k := range []frameKind{request, gratuitousReply} {
			b.net.deliver(1, announcementOf(vip, foreignMAC, k))
		}
		b.after(time.Second)
		if !b.answers(1, vip) {
			t.Error("a stranger has silenced the loser before the winner was heard")
		}
		// The host is later recognized as a member.
		late := yielded(own(vip, eth(1)), foreignMAC)
		b.set(late)
		b.net.deliver(1, announcementOf(vip, foreignMAC, gratuitousReply))
		if b.answers(1, vip) {
			t.Error("answers after the winner's announcement")
		}
	})
}

// With kube-proxy in IPVS mode and without strictARP, the nodes' kernels reply to requests, but
// never send announcements.
func TestCauseOfAConflict(t *testing.T) {
	for name, c := range map[string]struct {
		by    mac
		frame func(plan.Announcement, mac) []byte
		want  ConflictCause
	}{
		"a stranger announces": {foreignMAC, announces, ForeignHost},
		"a stranger answers":   {foreignMAC, answerTo, ForeignHost},
		"a member answers":     {winnerMAC, answerTo, KernelAnswers},
		"a member announces":   {winnerMAC, announces, MemberAnnounces},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *bench) {
				a := own(vip, eth(1))
				a.Peers = map[string]string{winnerMAC.String(): "n2"}
				b.set(a)
				for range 3 {
					b.after(time.Minute)
					b.net.deliver(1, c.frame(a, c.by))
				}
				synctest.Wait()
				got := b.s.Conflicts()
				if len(got) != 1 || got[0].Cause != c.want {
					t.Errorf("conflicts %+v, want one by cause %s", got, c.want)
				}
			})
		})
	}
}

func announces(a plan.Announcement, by mac) []byte { return announcementOf(a.Address, by, request) }

// 400 IPs are announced within the promised takeover time, even if they must be probed first.
func TestFourHundredAddressesAreTakenOverInTime(t *testing.T) {
	for _, probesFirst := range []bool{false, true} {
		inBubble(t, func(b *bench) {
			var want []plan.Announcement
			for _, a := range addressesFrom(addr("198.18.0.0"), 400) {
				an := own(a, eth(1))
				if probesFirst {
					an.Action = plan.ProbeThenAnswer
				}
				want = append(want, an)
			}
			if err := b.s.Set(context.Background(), want); err != nil {
				t.Fatal(err)
			}
			b.after(5 * time.Second)
			first := map[string]time.Duration{}
			for _, f := range b.net.take(1) {
				p := mustARP(t, f.frame)
				if _, known := first[p.targetIP.String()]; !known && form(p) != "probe" {
					first[p.targetIP.String()] = f.at.Sub(b.start)
				}
			}
			limit := 410 * time.Millisecond
			if probesFirst {
				limit = 1700 * time.Millisecond // three probes per IP, at the same rate
			}
			last := time.Duration(0)
			for _, at := range first {
				last = max(last, at)
			}
			if len(first) != 400 || last > limit {
				t.Errorf("ask %v: %d announced, the last after %s, want 400 within %s", probesFirst, len(first), last, limit)
			}
		})
	}
}

var equateAddr = cmp.Comparer(func(a, b fmt.Stringer) bool { return a.String() == b.String() })
