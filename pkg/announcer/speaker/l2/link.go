package l2

import (
	"net/netip"
	"time"

	"golang.org/x/time/rate"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// After a send error, sending on the interface pauses. The pause doubles with each failure.
	minSendPause = 10 * time.Millisecond
	maxSendPause = time.Second
)

// link is the speaker's state for one network interface. The loop owns it.
type link struct {
	plan.Link
	mac            mac
	arp, ndp       *responder
	broadcastCheck broadcastCheck
	periodicProbe  periodicProbe

	schedule  schedule      // the next unsolicited frame of each claim
	limiter   *rate.Limiter // limits all unsolicited frames
	sendPause time.Duration // the pause after the last failure to send; zero after a success
	sendAt    time.Time     // when that pause ends
	errors    uint64        // for Stats

	// reannounceAt is when all IPs are announced again: spanningTreeDelay after the interface came
	// up. It is zero afterwards.
	reannounceAt time.Time

	preProbedAt      time.Time // when the last pre-probe was sent
	preProbeAllUntil time.Time // until when every announcement gets pre-probes

	// yielding contains the claims in a handover, until the loop has removed them.
	yielding map[*claim]struct{}

	// tookAddress is set when a claim has taken its address after probes, until notifyTaken sees
	// it.
	tookAddress bool
}

func newLink(arp, ndp *familyStats) *link {
	return &link{
		arp:      newResponder(arpProtocol{}, arp),
		ndp:      newResponder(ndpProtocol{}, ndp),
		schedule: newSchedule(),
		limiter:  rate.NewLimiter(framesPerSecond, frameBurst),
		yielding: map[*claim]struct{}{},
	}
}

func (l *link) responders() [2]*responder { return [2]*responder{l.arp, l.ndp} }

// responder returns the ARP responder for an IPv4 address, and the NDP responder otherwise.
func (l *link) responder(a netip.Addr) *responder {
	if a.Is4() {
		return l.arp
	}
	return l.ndp
}

// update stores the interface's new state and MAC. If the interface came up, its bond failed over
// or its MAC changed, neighbours and switches may have stale entries, so all IPs are announced
// again.
func (l *link) update(now time.Time, to plan.Link, address mac) {
	failedOver := to.Failovers != l.Failovers
	cameUp := to.HasCarrier() && (!l.HasCarrier() || failedOver)
	macChanged := address != l.mac
	l.Link = to
	l.mac = address
	if !cameUp && !macChanged {
		return
	}
	for _, r := range l.responders() {
		// The cause of earlier failures may be gone.
		r.retry = backoff{}
		r.joinRetry = backoff{}
		if macChanged {
			r.reopen = true
			r.changed = true
		}
	}
	if macChanged {
		l.broadcastCheck.close() // its filter has the old MAC
	}
	l.announceAll(now)
}

// announceAll restarts the announcements or probes of every IP on the interface, as if this node
// had just taken it. It schedules one more round after spanningTreeDelay, when a switch port that
// has just come up forwards frames.
func (l *link) announceAll(now time.Time) {
	l.sendPause = 0
	l.sendAt = time.Time{}
	l.reannounceAt = now.Add(spanningTreeDelay)
	for _, r := range l.responders() {
		r.restartClaims(now)
	}
}

// sendDue sends the announcements and probes that are due on the interface, as fast as the rate
// limit allows. It returns when to call it again, or zero if there is nothing to wait for.
func (l *link) sendDue(now time.Time) time.Time {
	if !l.HasCarrier() {
		return time.Time{}
	}
	l.reannounce(now)
	for {
		c := l.schedule.next(now)
		if c == nil {
			return earliest(l.schedule.nextDue(), l.reannounceAt)
		}
		if now.Before(l.sendAt) {
			return l.sendAt
		}
		allowed := l.limiter.AllowN(now, 1)
		if !allowed {
			return now.Add(time.Second / framesPerSecond)
		}
		l.sendNext(now, c)
	}
}

// reannounce schedules one more announcement of every IP on the interface, if reannounceAt has been
// reached.
func (l *link) reannounce(now time.Time) {
	if l.reannounceAt.IsZero() || now.Before(l.reannounceAt) {
		return
	}
	l.reannounceAt = time.Time{}
	for _, r := range l.responders() {
		for _, c := range r.sorted() {
			c.announceOnce(now)
		}
	}
}

// sendNext sends the claim's next scheduled frame, or a probe that must precede that frame. After a
// send error, the frame stays due and is retried with backoff.
func (l *link) sendNext(now time.Time, c *claim) {
	taken := c.timerFired(now)
	if taken {
		l.tookAddress = true
	}
	waits, err := c.preProbe(now)
	if !waits {
		err = l.send(c, c.sequence[c.next].kind)
	}
	if err != nil {
		l.errors++
		l.sendPause = min(max(2*l.sendPause, minSendPause), maxSendPause)
		l.sendAt = now.Add(l.sendPause)
		return
	}
	l.sendPause = 0
	if !waits {
		c.frameSent(now)
	}
}

// send sends one announcement or probe, as selected by k, for the claim's IP.
func (l *link) send(c *claim, k frameKind) error {
	if k == probe {
		return l.sendAs(l.mac, c, k) // even a stand-in must receive the reply itself
	}
	return l.sendAs(c.targetMAC(l.mac), c, k)
}

// sendAs sends one announcement or probe for the claim's IP, with sender as the MAC in the ARP or
// NDP payload. The Ethernet source is always the interface's own MAC.
func (l *link) sendAs(sender mac, c *claim, k frameKind) error {
	r := l.responder(c.address)
	if err := r.send(sentFrom(l.mac, r.protocol.frame(k, sender, c.address))); err != nil {
		r.stats.unsent.Add(1)
		return err
	}
	if k == probe {
		r.stats.probes.Add(1)
	} else {
		r.stats.gratuitous.Add(1)
	}
	return nil
}

// sendUnscheduled sends a frame outside of the claim's sequence, if the rate limit allows one now.
// It reports whether it tried, even if sending failed.
func (l *link) sendUnscheduled(now time.Time, c *claim, k frameKind) bool {
	allowed := l.limiter.AllowN(now, 1)
	if !allowed {
		return false
	}
	if err := l.send(c, k); err != nil {
		l.errors++
	}
	return true
}

// remove drops a claim from the interface, so that its IP is no longer announced there.
func (l *link) remove(now time.Time, c *claim) {
	delete(l.yielding, c)
	r := l.responder(c.address)
	c.step(now, removed)
	delete(r.claims, c.address)
	r.changed = true
}

// close removes all claims of the interface, and closes its sockets.
func (l *link) close(now time.Time) {
	for _, r := range l.responders() {
		for _, c := range r.claims {
			l.remove(now, c)
		}
		r.stop()
	}
	l.broadcastCheck.close()
}

// earliest returns the earlier of two times, treating the zero time as never.
func earliest(a, b time.Time) time.Time {
	bIsEarlier := !b.IsZero() && b.Before(a)
	if a.IsZero() || bIsEarlier {
		return b
	}
	return a
}
