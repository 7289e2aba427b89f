package l2

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// The backoff for opening a socket, and for joining groups.
	minRetryDelay = 50 * time.Millisecond
	maxRetryDelay = 5 * time.Second

	// healthyPeriod is how long a socket must have worked to be opened again
	// without delay when it breaks.
	healthyPeriod = 10 * time.Second
)

// backoff is an exponential backoff. With the zero value, the first retry comes at once.
type backoff struct {
	wait time.Duration // the delay after the next failure
	at   time.Time     // when to try again
}

func (b *backoff) postpone(now time.Time) {
	b.at = now.Add(b.wait)
	b.wait = min(max(2*b.wait, minRetryDelay), maxRetryDelay)
}

// responder serves ARP or NDP on one interface. It contains the socket and the claims for that
// protocol. The loop owns it.
type responder struct {
	protocol   protocol
	stats      *familyStats
	claims     map[netip.Addr]*claim
	changed    bool // the claims or the MACs have changed, so the filter and the table are outdated
	hasPending bool // some claims may be in the phase pending

	// The socket. reader and groups are nil while it is closed.
	reader   *reader
	groups   *multicastGroups
	send     func([]byte) error
	prefixes []netip.Prefix // the prefixes that the socket's filter accepts
	table    atomic.Pointer[lookupTable]

	broken          atomic.Bool // a read has failed, and the loop has not seen that yet
	reopen          bool        // the socket must be replaced
	openedAt        time.Time   // when the current socket was opened
	retry           backoff     // for opening the socket
	openErrorLogged bool        // opening the socket fails, and the error was reported

	groupsOutdated  bool    // the joined multicast groups may not match the claims
	joinRetry       backoff // for joining them
	joinErrorLogged bool    // joining fails, and the error was reported

	// For Stats.
	errors   uint64
	overflow uint64 // frames that the kernel dropped because the receive buffer was full
}

func newResponder(p protocol, s *familyStats) *responder {
	return &responder{protocol: p, stats: s, claims: map[netip.Addr]*claim{}}
}

// isOpen reports whether the responder's socket is open.
func (r *responder) isOpen() bool { return r.reader != nil }

// openDue reports whether the socket must be opened or replaced, and the retry backoff has expired.
func (r *responder) openDue(now time.Time) bool {
	return r.needsSocket() && !now.Before(r.retry.at)
}

// needsSocket reports whether the responder has IPs to serve, and its socket is closed or must be
// replaced.
func (r *responder) needsSocket() bool { return len(r.claims) > 0 && (!r.isOpen() || r.reopen) }

// joinDue reports whether the open socket's multicast groups need an update, and the retry backoff
// has expired.
func (r *responder) joinDue(now time.Time) bool {
	return r.isOpen() && r.groupsOutdated && !now.Before(r.joinRetry.at)
}

// nextRetry returns when to retry opening the socket or joining multicast groups, or zero if
// neither is needed. up is whether the interface has a carrier; without one, no socket is opened.
func (r *responder) nextRetry(up bool) time.Time {
	var out time.Time
	if up && r.needsSocket() {
		out = r.retry.at
	}
	if r.isOpen() && r.groupsOutdated {
		out = earliest(out, r.joinRetry.at)
	}
	return out
}

// markBroken schedules the replacement of the socket after an error, with backoff. The socket may
// be dead, because its interface was deleted, or went down and may be up again.
func (r *responder) markBroken(now time.Time) {
	r.errors++
	r.reopen = true
	if now.Sub(r.openedAt) >= healthyPeriod {
		r.retry = backoff{}
	}
	r.retry.postpone(now)
}

// start opens the packet socket on l and starts its reader. If a socket exists, the new socket is
// opened before the old one is closed.
func (r *responder) start(l *link, s *Speaker) error {
	prefixes := r.wantedPrefixes()
	f, err := assembleFilter(r.protocol, l.mac, prefixes)
	if err != nil {
		return err
	}
	c, err := s.sockets.Packet(l.Link, r.protocol.etherType(), f)
	if err != nil {
		return fmt.Errorf("open %s socket on %s: %w", r.protocol.name(), l.Name, err)
	}
	g := newGroups(s.sockets, l.Link, c)
	err = g.set(r.wantedGroups()) // before the old socket leaves them
	r.groupsOutdated = err != nil
	r.stop()
	r.groups = g
	r.prefixes = prefixes
	r.publish(l.mac, s.ownMACs)
	r.broken.Store(false)
	r.reopen = false
	r.reader = &reader{
		protocol: r.protocol, conn: c, table: &r.table, stats: r.stats, broadcasts: &l.broadcastCheck.delivered,
		quit: make(chan struct{}), done: make(chan struct{}),
		sightings: s.sightings, broken: &r.broken, wake: s.wake,
	}
	r.send = c.Sender()
	go r.reader.run()
	return nil
}

// stop closes the socket, if it is open.
func (r *responder) stop() {
	if r.isOpen() {
		r.countOverflow()
		r.reader.stop()
		r.groups.close()
		r.reader = nil
		r.groups = nil
	}
}

// sync updates the socket's BPF filter and the reader's lookup table to match the claims. The
// filter comes first, so that it accepts every IP in the table. If the filter cannot be set, the
// socket is scheduled for replacement. The last parameter lists all MACs of this node.
func (r *responder) sync(now time.Time, l *link, nodeMACs []mac) error {
	if !r.isOpen() {
		return nil
	}
	r.changed = false
	r.groupsOutdated = true
	prefixes := r.wantedPrefixes()
	if !slices.Equal(prefixes, r.prefixes) {
		f, err := assembleFilter(r.protocol, l.mac, prefixes)
		if err == nil {
			err = r.reader.conn.SetFilter(f)
		}
		if err != nil {
			r.markBroken(now)
			return fmt.Errorf("replace the %s filter on %s: %w", r.protocol.name(), l.Name, err)
		}
		r.prefixes = prefixes
	}
	r.publish(l.mac, nodeMACs)
	return nil
}

// wantedPrefixes returns the prefixes that the filter must let through for the claims.
func (r *responder) wantedPrefixes() []netip.Prefix {
	return coveringPrefixes(slices.Collect(maps.Keys(r.claims)), maxPrefixes)
}

// join joins and leaves multicast groups to match the responder's IPs.
func (r *responder) join(l *link) error {
	if err := r.groups.set(r.wantedGroups()); err != nil {
		return fmt.Errorf("on %s: %w", l.Name, err)
	}
	r.groupsOutdated = false
	return nil
}

// wantedGroups returns the solicited-node multicast groups of the responder's IPs, sorted and
// without duplicates. It returns nil for ARP.
func (r *responder) wantedGroups() []netip.Addr {
	var out []netip.Addr
	for address := range r.claims {
		if group, ok := r.protocol.multicastGroup(address); ok {
			out = append(out, group)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// publish atomically replaces the reader's lookup table with the current claims, the interface's
// MAC own, and the list of all MACs of this node.
func (r *responder) publish(own mac, nodeMACs []mac) {
	r.table.Store(&lookupTable{mac: own, ownMACs: nodeMACs, claims: maps.Clone(r.claims)})
	r.changed = false
}

// startPending starts probing for or announcing the IPs that were waiting for the socket to open,
// in address order.
func (r *responder) startPending(now time.Time) {
	if !r.isOpen() || !r.hasPending {
		return
	}
	r.hasPending = false
	for _, c := range r.sorted() {
		if c.in(pending) {
			c.start(now, c.ownerMAC.Load())
		}
	}
}

// restartClaims restarts the probes of every probing claim, and the initial announcements of every
// announcing claim.
func (r *responder) restartClaims(now time.Time) {
	for _, c := range r.sorted() {
		c.step(now, probeInvalidated)
		c.restartRounds(now)
	}
}

// sorted returns the claims, sorted by address.
func (r *responder) sorted() []*claim {
	return slices.SortedFunc(maps.Values(r.claims), func(a, b *claim) int { return a.address.Compare(b.address) })
}

// countOverflow adds to r.overflow the frames that the kernel has dropped since the last call
// because the receive buffer was full.
func (r *responder) countOverflow() {
	if r.isOpen() {
		r.overflow += r.reader.conn.Overflow()
	}
}

// linkGone reports whether err means that the interface is down or no longer exists. Such an error
// is not logged, because the caller of Set gets the same information from netlink.
func linkGone(err error) bool {
	return errors.Is(err, syscall.ENETDOWN) || errors.Is(err, syscall.ENODEV) || errors.Is(err, syscall.ENXIO)
}
