package l2

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// marked returns an Announcement for an IP in the interface's subnet that the controller has marked
// as never announced.
func marked(address netip.Addr) plan.Announcement {
	a := own(address, eth(1))
	a.Links[0].Prefixes = []netip.Prefix{netip.PrefixFrom(address, address.BitLen()-8).Masked()}
	a.Layer2.ConflictDetection = config.ConflictAuto
	a.Unannounced = true
	return a
}

// besideHost lets a foreign host answer the probes for an address for a time. It reports whether
// the speaker has sent anything else.
func (b *bench) besideHost(address netip.Addr, d time.Duration) (announced bool) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		b.after(40 * time.Millisecond)
		for _, frame := range b.announced(1) {
			if strings.Contains(frame, "probe") {
				b.net.deliver(1, announcementOf(address, foreignMAC, request))
			} else {
				announced = true
			}
		}
	}
	return announced
}

func TestUnannouncedAddressIsWithheldUntilItsHostIsSilent(t *testing.T) {
	for _, address := range []netip.Addr{vip, vip6} {
		standIn := withAction(marked(address), plan.StandIn)
		standIn.OwnerMACs = map[string]string{"eth1": winnerMAC.String()}
		for _, a := range []plan.Announcement{marked(address), standIn} {
			inBubble(t, func(b *bench) {
				b.set(a)
				b.after(10 * time.Millisecond)
				b.announced(1) // the first probe is lost
				if b.besideHost(address, 10*time.Minute) || len(b.s.Answering()) > 0 {
					t.Errorf("%s: %s was taken from its host", a.Action, address)
				}
				if got := b.s.Conflicts(); len(got) != 1 || !got[0].Spared {
					t.Errorf("%s: conflicts %+v, want one that spares the host", a.Action, got)
				}
				b.after(2*time.Minute + 2*time.Second)
				if len(b.s.Answering()) != 1 {
					t.Errorf("%s: %s is not announced although its host is gone", a.Action, address)
				}
			})
		}
	}
}

// Each reason applies if it exists from the start, and also if it arises while the address is
// withheld.
func TestUnannouncedAddressIsTakenDespiteAnAnswer(t *testing.T) {
	for name, reason := range map[string]func(*bench, *plan.Announcement){
		"it has no mark":        func(_ *bench, a *plan.Announcement) { a.Unannounced = false },
		"warn is written down":  func(_ *bench, a *plan.Announcement) { a.Layer2.ConflictDetection = config.ConflictWarn },
		"outside of the subnet": func(_ *bench, a *plan.Announcement) { a.Links = []plan.Link{eth(1)} },
		"a member answers":      func(_ *bench, a *plan.Announcement) { a.Peers = map[string]string{foreignMAC.String(): "n2"} },
		"a proxy answers":       func(b *bench, _ *plan.Announcement) { b.proxy.Store(true) },
	} {
		for _, withheldFor := range []time.Duration{0, 3 * time.Second} {
			inBubble(t, func(b *bench) {
				a := marked(vip)
				if withheldFor > 0 {
					b.set(a)
					b.besideHost(vip, withheldFor)
				}
				reason(b, &a)
				b.set(a)
				if !b.besideHost(vip, withheldFor+probeTimeout+probeInterval) {
					t.Errorf("%s after %s: the address is not announced", name, withheldFor)
				}
			})
		}
	}
}

func TestMovedAddressIsNotReportedAsWithheld(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(withAction(own(vip, eth(1)), plan.ProbeThenAnswer))
		b.besideHost(vip, time.Second)
		if got := b.s.Conflicts(); len(got) != 1 || len(condition.TakenIn(got[0].Describe("n1"))) != 1 {
			t.Errorf("conflicts %+v, want one about an address that is taken", got)
		}
	})
}
