package l2

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

var awayMAC = mac{2, 0, 0, 0, 0, 0xaa}

// asStandIn runs a test for both families, with an Announcement that makes this node the stand-in
// (proxy ARP) for a node whose announcer is down.
func asStandIn(t *testing.T, test func(*bench, plan.Announcement)) {
	for _, address := range []netip.Addr{vip, vip6} {
		a := withAction(own(address, eth(1)), plan.StandIn)
		a.OwnerMACs, a.Known = map[string]string{"eth1": awayMAC.String()}, true
		a.Peers = map[string]string{winnerMAC.String(): "n2", awayMAC.String(): "n3"}
		inBubble(t, func(b *bench) { test(b, a) })
	}
}

// wantSentMAC checks that the frames sent since the last call map a to the MAC want, and have this
// node's Ethernet source. A zero MAC means that no frame is expected.
func (b *bench) wantSentMAC(a netip.Addr, want mac) {
	b.t.Helper()
	b.after(0)
	frames := b.net.take(1)
	if len(frames) == 0 && want != (mac{}) {
		b.t.Errorf("%s: nothing was sent, want %s", a, want)
	}
	for _, f := range frames {
		var sent mac
		if a.Is6() {
			sent = mustNDP(b.t, f.frame).option
		} else {
			sent = mustARP(b.t, f.frame).senderMAC
		}
		if from := mac(f.frame[6:]); sent != want || from != ourMAC {
			b.t.Errorf("%s: %s tells %s, want %s", a, from, sent, want)
		}
	}
}

func (b *bench) wantAnswer(a netip.Addr, want mac) {
	b.t.Helper()
	b.after(0)
	b.net.take(1)
	b.net.deliver(1, requestFor(a))
	b.wantSentMAC(a, want)
}

func TestStandInAnswersForTheOwnerUntilItIsBack(t *testing.T) {
	asStandIn(t, func(b *bench, a plan.Announcement) {
		b.set(a)
		b.after(30 * time.Second)
		b.wantSentMAC(a.Address, mac{})
		b.net.deliver(1, announcementOf(a.Address, awayMAC, request)) // only its gossip is cut
		b.wantAnswer(a.Address, awayMAC)

		a.Action = plan.Yield
		a.OwnerMACs, a.Known = nil, false
		b.set(a)
		b.wantAnswer(a.Address, awayMAC)
		b.net.deliver(1, announcementOf(a.Address, awayMAC, request))
		b.wantAnswer(a.Address, mac{})
	})
}

func TestStandInAnnouncesEachChangeOfOwner(t *testing.T) {
	asStandIn(t, func(b *bench, a plan.Announcement) {
		a.Known = false
		b.set(a)
		b.wantSentMAC(a.Address, awayMAC)
		a.Action = plan.Answer
		a.OwnerMACs = nil
		b.set(a)
		b.wantSentMAC(a.Address, ourMAC)
		b.wantAnswer(a.Address, ourMAC)
	})
}

func TestStandInGivesWayToAnotherOwner(t *testing.T) {
	asStandIn(t, func(b *bench, a plan.Announcement) {
		b.set(a)
		b.after(time.Second)
		b.net.deliver(1, announcementOf(a.Address, winnerMAC, request))
		b.answerProbes(a, winnerMAC, time.Second)
		b.wantAnswer(a.Address, mac{})
		b.after(2 * reprobeInterval) // nobody answers any more
		b.wantAnswer(a.Address, awayMAC)
	})
}

// This node receives no gossip. The other nodes have elected it as the owner, and stand in for it.
func TestStandInGivesWayToItsOwnStandIn(t *testing.T) {
	for _, sender := range []mac{winnerMAC, awayMAC} {
		asStandIn(t, func(b *bench, a plan.Announcement) {
			b.set(a)
			b.after(time.Second)
			b.net.deliver(1, sentFrom(sender, announcementOf(a.Address, ourMAC, request)))
			b.after(time.Millisecond)
			b.net.deliver(1, sentFrom(sender, answerTo(a, ourMAC)))
			b.after(probeTimeout)
			b.wantAnswer(a.Address, mac{})
			b.after(reprobeInterval) // nobody answers any more
			b.wantAnswer(a.Address, awayMAC)
		})
	}
}

func TestStandInThatProbesFirstAnnouncesNothing(t *testing.T) {
	asStandIn(t, func(b *bench, a plan.Announcement) {
		a.Action = plan.ProbeAlwaysAndStandIn
		a.Isolated = true
		b.set(a)
		b.wantAnswer(a.Address, mac{})
		b.net.deliver(1, answerTo(a, awayMAC)) // only the gossip is cut
		b.after(30 * time.Second)
		b.wantAnswer(a.Address, awayMAC)
		if stats := b.s.Stats(); stats.ARP.Gratuitous+stats.NDP.Gratuitous > 0 {
			t.Errorf("%s was announced", a.Address)
		}
	})
}

func TestStandInThatProbesFirstLeavesAnAddressThatHasMoved(t *testing.T) {
	asStandIn(t, func(b *bench, a plan.Announcement) {
		a.Action = plan.ProbeAlwaysAndStandIn
		a.Isolated = true
		b.set(a)
		b.answerProbes(a, winnerMAC, time.Second)
		b.wantAnswer(a.Address, mac{})
		b.after(reprobeInterval) // nobody answers any more
		b.wantAnswer(a.Address, awayMAC)
		if stats := b.s.Stats(); stats.ARP.Gratuitous+stats.NDP.Gratuitous == 0 {
			t.Errorf("clients were not told that %s is back", a.Address)
		}
	})
}

// The node is briefly the owner while the members disagree. The real owner may have to probe first.
func TestStandInThatProbesToBecomeTheOwnerStillHandsOver(t *testing.T) {
	asStandIn(t, func(b *bench, a plan.Announcement) {
		b.set(a)
		a.Action = plan.ProbeThenAnswer
		a.OwnerMACs, a.Known = nil, false
		b.set(a)
		b.wantAnswer(a.Address, awayMAC)

		a.Action = plan.Yield
		b.set(a)
		b.wantAnswer(a.Address, awayMAC)
		b.net.deliver(1, announcementOf(a.Address, awayMAC, request))
		b.wantAnswer(a.Address, mac{})
	})
}

// Without a reply, a node that was cut off would conclude that the IP is free, and announce it.
func TestHandoverAnswersOnlyTheProbesOfFormerMembers(t *testing.T) {
	for address, p := range map[netip.Addr]protocol{vip: arpProtocol{}, vip6: ndpProtocol{}} {
		inBubble(t, func(b *bench) {
			a := own(address, eth(1))
			a.Peers, a.Departed = map[string]string{winnerMAC.String(): "n2", awayMAC.String(): "n3"}, []string{"n3"}
			b.set(a)
			b.after(10 * time.Second)
			a.Action = plan.Yield
			b.set(a)
			b.net.take(1)
			b.net.deliver(1, p.frame(probe, winnerMAC, address))
			b.wantSentMAC(address, mac{})
			b.net.deliver(1, p.frame(probe, awayMAC, address))
			b.wantSentMAC(address, ourMAC)
		})
	}
}
