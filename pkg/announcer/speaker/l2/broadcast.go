package l2

import (
	"sync/atomic"
	"time"

	"golang.org/x/net/bpf"
)

const (
	// broadcastTimeout is how long an interface may go without receiving a broadcast before the
	// speaker logs a warning. In a working LAN, ARP requests are much more frequent.
	broadcastTimeout = 30 * time.Minute

	// broadcastCheckInterval is how often the counter is read.
	broadcastCheckInterval = time.Minute
)

// broadcastCheck detects an interface that receives no broadcasts. Port security, a hypervisor's
// filter or a Wi-Fi access point with proxy ARP can keep ARP requests from reaching a correctly
// configured node. The check only warns. The loop owns it.
type broadcastCheck struct {
	counter      Counter       // counts the ARP broadcasts of other hosts; nil while it is closed
	received     uint64        // total broadcasts counted
	delivered    atomic.Uint64 // broadcasts that have passed the filter, and reached a reader
	lastReceived time.Time     // when the count last rose, or counting began
	checkAt      time.Time     // when to read the counter next; zero means at once
	timedOut     bool          // no broadcast has arrived for broadcastTimeout
}

// checkBroadcasts logs when an interface with an open ARP socket stops or resumes receiving
// broadcasts. It returns the time of the next check, or zero if none is needed.
func (s *Speaker) checkBroadcasts(now time.Time, l *link) time.Time {
	check := &l.broadcastCheck
	if !l.HasCarrier() || !l.arp.isOpen() {
		check.close()
		return time.Time{}
	}
	if now.Before(check.checkAt) {
		return check.checkAt
	}
	check.checkAt = now.Add(broadcastCheckInterval)
	if check.counter == nil {
		s.openBroadcastCheck(now, l)
	}
	check.count(now)
	timedOut := now.Sub(check.lastReceived) >= broadcastTimeout
	switch {
	case timedOut && !check.timedOut:
		check.timedOut = true
		s.log.Warn("interface receives no broadcasts, so requests may not arrive; check port security and hypervisor or Wi-Fi filters",
			"link", l.Name, "since", check.lastReceived)
	case !timedOut && check.timedOut:
		check.timedOut = false
		s.log.Info("interface receives broadcasts again", "link", l.Name)
	}
	return check.checkAt
}

// openBroadcastCheck opens the socket that counts ARP broadcasts on l. If that fails, the interface
// is used anyway, and the next check tries again.
func (s *Speaker) openBroadcastCheck(now time.Time, l *link) {
	f, err := bpf.Assemble(broadcastFilter(l.mac))
	if err == nil {
		l.broadcastCheck.counter, err = s.sockets.Counter(l.Link, etherTypeARP, f)
	}
	if err != nil {
		l.errors++
		s.log.Debug("cannot listen for broadcasts", "link", l.Name, "err", err)
	}
	l.broadcastCheck.lastReceived = now
}

// count adds the broadcasts received since the last call to the total, and updates lastReceived if
// there were any.
func (b *broadcastCheck) count(now time.Time) {
	if b.counter == nil {
		b.lastReceived = now // never time out without a counter
		return
	}
	if n := b.counter.Count(); n > 0 {
		b.received += n
		b.lastReceived = now
	}
}

// filtered returns how many ARP broadcasts the socket's BPF filter has dropped because they
// concerned none of our IPs.
func (b *broadcastCheck) filtered() uint64 {
	return b.received - min(b.received, b.delivered.Load())
}

// close closes the counting socket. The timeout for missing broadcasts restarts when it is
// reopened.
func (b *broadcastCheck) close() {
	if b.counter != nil {
		b.counter.Close()
		b.counter = nil
	}
	b.checkAt = time.Time{}
	b.timedOut = false
}

// broadcastFilter returns a BPF program that accepts broadcast frames, unless their Ethernet source
// is own.
func broadcastFilter(own mac) []bpf.Instruction {
	out := dropUnless(bpf.LoadExtension{Num: bpf.ExtType}, toAll)
	out = append(out, dropFrom(own)...)
	return append(out, bpf.RetConstant{Val: 1})
}
