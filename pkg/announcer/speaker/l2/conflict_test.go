package l2

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestConflictIsReportedDefendedAndForgotten(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		b.after(40 * time.Second)
		b.net.take(1)
		b.start = time.Now()
		since := time.Now()
		for range 21 { // for 20 s
			b.net.deliver(1, announcementOf(vip, foreignMAC, request))
			b.after(time.Second)
		}
		var defences []string
		for _, line := range b.announced(1) {
			if !strings.HasPrefix(line, "25s") && !strings.HasPrefix(line, "20.9") {
				defences = append(defences, line)
			}
		}
		want := []string{"0s request 192.0.2.10", "10s request 192.0.2.10", "20s request 192.0.2.10"}
		if fmt.Sprint(defences) != fmt.Sprint(want) {
			t.Errorf("defended %q, want %q", defences, want)
		}
		conflicts := b.s.Conflicts()
		if len(conflicts) != 1 || conflicts[0] != (Conflict{Address: vip, Link: "eth1", MAC: foreignMAC.String(), Cause: ForeignHost, Since: since}) {
			t.Errorf("conflicts %+v", conflicts)
		}
		if !b.answers(1, vip) {
			t.Error("the owner gave up")
		}
		if n := b.notified(); n != 1 {
			t.Errorf("kicked %d times, want once", n)
		}
		wantLog := "level=WARN msg=\"address conflict\" address=192.0.2.10 link=eth1 mac=02:00:00:00:00:ff node=\"\" cause=ForeignStation refused=false\n"
		if b.log.String() != wantLog {
			t.Errorf("log: %s", b.log)
		}
		b.log.Reset()
		if n := b.s.Stats().ARP.Foreign; n != 21 {
			t.Errorf("counted %d foreign frames, want 21", n)
		}
		b.after(3 * time.Minute)
		if got := b.s.Conflicts(); len(got) != 0 {
			t.Errorf("not forgotten: %+v", got)
		}
		if n := b.notified(); n != 1 {
			t.Errorf("kicked %d times at the end, want once", n)
		}
		if !strings.Contains(b.log.String(), "address conflict resolved") {
			t.Errorf("log: %s", b.log)
		}
	})
}

// A host that replies to our probe uses the IP, even if it never announces it.
func TestHostThatOnlyAnswersIsAConflict(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		b.after(time.Minute)
		b.net.deliver(1, arpPacket{
			dst: ourMAC, src: foreignMAC, operation: arpReply,
			senderMAC: foreignMAC, senderIP: vip, targetMAC: ourMAC, targetIP: netip.IPv4Unspecified(),
		}.appendTo(nil))
		synctest.Wait()
		if got := b.s.Conflicts(); len(got) != 1 {
			t.Errorf("conflicts %+v, want one", got)
		}
	})
}

func TestMemberIsExcusedAroundAChangeOfOwner(t *testing.T) {
	peers := map[string]string{winnerMAC.String(): "n2"}
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.Peers = peers
		receive := func() {
			b.net.deliver(1, announcementOf(vip, winnerMAC, request))
			synctest.Wait()
		}
		b.set(a)
		receive()
		b.after(4 * time.Second)
		receive() // the old owner, whose gossip lags
		b.after(3 * time.Minute)
		receive() // the next owner, ahead of its gossip
		b.after(time.Second)
		receive()
		b.set(yielded(a))
		receive()
		b.after(time.Minute)
		if got := b.s.Conflicts(); len(got) != 0 {
			t.Errorf("a hand-over is no conflict: %+v", got)
		}
		if n := b.notified(); n != 1 {
			t.Errorf("kicked %d times, want once at the end of the hand-over", n)
		}
		b.set(a)
		b.after(time.Minute)
		b.net.take(1)
		receive()
		b.after(time.Minute)
		receive() // it keeps responding: kube-proxy in IPVS mode
		got := b.s.Conflicts()
		if len(got) != 1 || got[0].MAC != winnerMAC.String() || got[0].Node != "n2" {
			t.Errorf("conflicts %+v, want the kernel of n2", got)
		}
	})
}

func TestConflictDetectionOffReportsNothing(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.First = true
		a.Layer2.ConflictDetection = "off"
		b.set(a)
		b.net.deliver(1, announcementOf(vip, foreignMAC, request))
		b.after(10 * time.Minute)
		for _, line := range b.announced(1) {
			if strings.Contains(line, "probe") {
				t.Errorf("probed: %s", line)
			}
		}
		if got := b.s.Conflicts(); len(got) != 0 || b.notified() != 0 || b.log.Len() > 0 {
			t.Errorf("conflicts %+v, log %s", got, b.log)
		}
	})
}

func TestFirstClaimProbesAndWaitsOnlyIfItMayRefuse(t *testing.T) {
	for detection, want := range map[string][]string{
		"off":    {"0s request", "0s reply", "100ms request", "100ms reply"},
		"warn":   {"0s probe", "0s request", "0s reply", "100ms request", "100ms reply"},
		"refuse": {"0s probe", "200ms request", "200ms reply", "300ms request", "300ms reply"},
	} {
		inBubble(t, func(b *bench) {
			a := own(vip, eth(1))
			a.First = true
			a.Layer2.ConflictDetection = config.ConflictDetection(detection)
			b.set(a)
			if got := b.answers(1, vip); got != (detection != "refuse") {
				t.Errorf("%s: answers at once: %v", detection, got)
			}
			b.after(400 * time.Millisecond)
			if !b.answers(1, vip) {
				t.Errorf("%s: does not answer", detection)
			}
			for i, line := range b.announced(1) {
				if line != want[i]+" 192.0.2.10" {
					t.Errorf("%s: frame %d is %q, want %q", detection, i, line, want[i])
				}
			}
		})
	}
}

func TestRefusedAddressIsTakenWhenTheOtherIsGone(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.First = true
		a.Layer2.ConflictDetection = "refuse"
		a.Peers = map[string]string{winnerMAC.String(): "n2"}
		b.set(a)
		b.after(100 * time.Millisecond)
		b.net.deliver(1, announcementOf(vip, foreignMAC, gratuitousReply))
		b.after(time.Minute)
		if b.answers(1, vip) || len(b.s.Answering()) != 0 {
			t.Error("answers for an address that another has")
		}
		got := b.s.Conflicts()
		if len(got) != 1 || !got[0].Refused || got[0].MAC != foreignMAC.String() {
			t.Errorf("conflicts %+v, want one that refused", got)
		}
		b.set(a) // neither another pass nor a returning member changes anything
		a.Returns++
		b.set(a)
		b.after(time.Second)
		for _, line := range b.announced(1) {
			if !strings.Contains(line, "probe") {
				t.Errorf("announced: %s", line)
			}
		}
		b.after(5 * time.Minute)
		if !b.answers(1, vip) {
			t.Error("not taken although the other is gone")
		}
		if got := b.s.Conflicts(); len(got) != 0 {
			t.Errorf("conflicts %+v", got)
		}
	})
}

func TestRefusedAddressIsTakenWhenTheRuleChanges(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.First = true
		a.Layer2.ConflictDetection = "refuse"
		b.set(a)
		b.net.deliver(1, announcementOf(vip, foreignMAC, gratuitousReply))
		b.after(time.Second)
		a.Layer2.ConflictDetection = "warn"
		b.set(a)
		if !b.answers(1, vip) {
			t.Error("not taken")
		}
		if got := b.s.Conflicts(); len(got) != 1 || got[0].Refused {
			t.Errorf("conflicts %+v, want one that does not refuse", got)
		}
	})
}

func TestMemberCausesNoRefusal(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.First = true
		a.Layer2.ConflictDetection = "refuse"
		a.Peers = map[string]string{winnerMAC.String(): "n2"}
		b.set(a)
		b.after(50 * time.Millisecond)
		b.net.deliver(1, announcementOf(vip, winnerMAC, gratuitousReply))
		b.after(time.Second)
		if !b.answers(1, vip) {
			t.Error("refused because of a member")
		}
	})
}

// The old owner might reply to an earlier probe, and redirect clients back to itself.
func TestTakeOverProbesOnlyAfterItsAnnouncements(t *testing.T) {
	inBubble(t, func(b *bench) {
		a := own(vip, eth(1))
		a.Layer2.ConflictDetection = "refuse"
		b.set(a)
		if !b.answers(1, vip) {
			t.Error("a take-over waits")
		}
		b.after(30 * time.Second)
		got := strings.Join(b.announced(1), ",")
		if strings.Count(got, "probe") != 1 || !strings.HasSuffix(got, ",5s probe 192.0.2.10") {
			t.Errorf("sent %s", got)
		}
	})
}

// The other host never announces the IP. It only replies to probes, as a kernel does.
func TestNewOwnerFindsALastingConflict(t *testing.T) {
	for by, want := range map[mac]time.Duration{foreignMAC: 5 * time.Second, winnerMAC: 10 * time.Second} {
		inBubble(t, func(b *bench) {
			a := own(vip, eth(1))
			a.Peers = map[string]string{winnerMAC.String(): "n2"}
			b.set(a)
			for range 600 {
				b.after(time.Second)
				if strings.Contains(strings.Join(b.announced(1), ","), "probe") {
					b.net.deliver(1, arpPacket{
						dst: ourMAC, src: by, operation: arpReply,
						senderMAC: by, senderIP: vip, targetMAC: ourMAC, targetIP: netip.IPv4Unspecified(),
					}.appendTo(nil))
				}
			}
			if got := b.s.Conflicts(); len(got) != 1 || got[0].Since.Sub(b.start) != want {
				t.Errorf("%s: conflicts %+v, want one from %s on", by, got, want)
			}
		})
	}
}

func TestForgedFramesAreBounded(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		for i := range 3000 {
			b.net.deliver(1, announcementOf(vip, mac{0x06, 0, 0, 0, byte(i >> 8), byte(i)}, request))
			if i%100 == 0 {
				synctest.Wait()
			}
		}
		synctest.Wait()
		if n := len(b.s.Conflicts()); n != maxContenders {
			t.Errorf("%d conflicts are remembered, want %d", n, maxContenders)
		}
		if !b.answers(1, vip) {
			t.Error("does not answer")
		}
	})
}

// The interface comes up only after this node has owned the IP for a while.
func TestFirstClaimOnALateLinkProbes(t *testing.T) {
	inBubble(t, func(b *bench) {
		down := eth(1)
		down.Up = false
		a := own(vip, down)
		a.First = true
		b.set(a)
		b.after(time.Second)
		b.set(own(vip, down))
		b.start = time.Now()
		b.set(own(vip, eth(1)))
		if got := b.announced(1); len(got) < 2 || got[0] != "0s probe 192.0.2.10" {
			t.Errorf("sent %q, want a probe first", got)
		}
	})
}

// After a stall, or when all announcers start, a node's MACs may be missing from the gossip. That
// does not make the node a foreign host.
func TestNodesOfTheClusterAreNeverForeign(t *testing.T) {
	member := own(vip, eth(1))
	member.Peers = map[string]string{winnerMAC.String(): "n2"}
	for name, before := range map[string]plan.Announcement{"was a member": member, "was never met": own(vip, eth(1))} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *bench) {
				b.nodes = map[string]string{}
				if before.Peers == nil {
					b.nodes[winnerMAC.String()] = "n2"
				}
				b.set(before)
				b.set(own(vip, eth(1)))
				b.after(time.Minute)
				b.net.deliver(1, announcementOf(vip, winnerMAC, request))
				synctest.Wait()
				if got := b.s.Conflicts(); len(got) != 0 || b.log.Len() > 0 {
					t.Errorf("conflicts %+v, log %s", got, b.log)
				}
				b.after(10 * time.Second)
				b.net.deliver(1, announcementOf(vip, winnerMAC, request))
				synctest.Wait()
				if got := b.s.Conflicts(); len(got) != 1 || got[0].Node != "n2" || got[0].Cause != MemberAnnounces {
					t.Errorf("conflicts %+v, want one with n2", got)
				}
			})
		})
	}
}

// A node that has left the cluster may come back as a foreign host. A node that keeps announcing
// the IP may be a member whose gossip is interrupted.
func TestMACOfAFormerMemberIsForgottenWhenItIsSilent(t *testing.T) {
	for _, c := range []struct {
		silence time.Duration
		want    ConflictCause
	}{{memberMACTimeout - time.Minute, MemberAnnounces}, {memberMACTimeout, ForeignHost}} {
		inBubble(t, func(b *bench) {
			member := own(vip, eth(1))
			member.Peers = map[string]string{winnerMAC.String(): "n2"}
			b.set(member)
			b.set(own(vip, eth(1)))
			for range 2 {
				b.after(c.silence)
				b.set(own(vip, eth(1)))
				b.net.deliver(1, announcementOf(vip, winnerMAC, request))
				b.after(0)
			}
			b.after(handoverGrace)
			b.net.deliver(1, announcementOf(vip, winnerMAC, request))
			b.after(0)
			if got := b.s.Conflicts(); len(got) != 1 || got[0].Cause != c.want {
				t.Errorf("after %s of silence: conflicts %+v, want one by %s", c.silence, got, c.want)
			}
		})
	}
}
