package l2

import (
	"testing"
	"time"
)

func TestConflictEndsWhenTheHostTurnsOutToBeOurs(t *testing.T) {
	member, port := own(vip, eth(1)), own(vip, eth(1))
	member.Peers = map[string]string{foreignMAC.String(): "n2"}
	port.Links[0].PortMACs = []string{foreignMAC.String()}
	for name, next := range map[string]func(*bench){
		"a member":    func(b *bench) { b.set(member) },
		"an own port": func(b *bench) { b.set(port) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *bench) {
				b.set(own(vip, eth(1)))
				for _, by := range []mac{foreignMAC, winnerMAC} {
					b.net.deliver(1, announcementOf(vip, by, request))
				}
				b.after(100 * time.Millisecond)
				if got := b.s.Conflicts(); len(got) != 2 || b.notified() == 0 {
					t.Fatalf("conflicts %+v, want two", got)
				}
				next(b)
				if got := b.s.Conflicts(); len(got) != 1 || got[0].MAC != winnerMAC.String() || b.notified() != 1 {
					t.Errorf("conflicts %+v, want only the other station, and a kick", got)
				}
			})
		})
	}
}

func TestFailoverOfALinkIsAnnouncedOnce(t *testing.T) {
	inBubble(t, func(b *bench) {
		link := eth(1)
		b.set(own(vip, link))
		b.after(40 * time.Second)
		for _, want := range []bool{true, false} {
			b.net.take(1)
			link.Failovers = 1
			b.set(own(vip, link))
			b.after(6 * time.Second)
			if got := b.announced(1); len(got) > 0 != want {
				t.Errorf("announced %q, want any: %t", got, want)
			}
		}
	})
}
