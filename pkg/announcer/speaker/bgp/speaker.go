package bgp

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Options configures a Speaker. All fields except DialBFD, NodeStays and Refusals are required.
type Options struct {
	Node string // this node's name, from which the default router ID is derived

	// Password returns the password stored in the named Secret. It is called before connecting to a
	// peer that has a password, and may block until ctx is done. If it fails, the last known
	// password is used.
	Password func(ctx context.Context, secret string) (string, error)

	// Dial connects to a peer. It may block until ctx is done.
	Dial func(ctx context.Context, t Target) (Transport, error)

	// DialBFD opens the sockets of a BFD session. Default: bfd.Dial.
	DialBFD func(local, remote netip.Addr) (bfd.Conn, error)

	// NodeStays reports whether the node will keep forwarding after the announcer has stopped.
	// Leave calls it at most once, and it may block until ctx is done. A nil function means false.
	NodeStays func(ctx context.Context) bool

	Refusals Refusals // if nil, refusals are not persisted

	Log *slog.Logger
}

// NoPasswordError is returned by Options.Password if the Secret has no usable password. It differs
// from a failure to read the Secret, after which an earlier password is better than none.
type NoPasswordError struct {
	Why string // must not contain the password
}

// Error returns the reason why the Secret has no usable password.
func (e NoPasswordError) Error() string { return e.Why }

// Speaker runs the BGP sessions of a node. It is safe for concurrent use.
type Speaker struct {
	o Options

	mu       sync.Mutex
	peers    map[netip.AddrPort]*peer // keyed by router, so that renaming a peer keeps its session
	retiring map[*peer]bool           // no longer wanted, and still shutting down
	started  bool                     // Set was called
	left     bool                     // Leave or Close was called
}

// New returns a Speaker without sessions.
func New(o Options) *Speaker {
	if o.DialBFD == nil {
		o.DialBFD = bfd.Dial
	}
	if o.NodeStays == nil {
		o.NodeStays = func(context.Context) bool { return false }
	}
	return &Speaker{o: o, peers: map[netip.AddrPort]*peer{}, retiring: map[*peer]bool{}}
}

// Set replaces the desired peerings: the Speaker maintains a session with each router in want, and
// advertises exactly the given routes to it. Set does not block. Each session converges
// independently, and reports failures in its own state. Set(nil) shuts all sessions down
// gracefully. Set is idempotent, and has no effect after Leave.
func (s *Speaker) Set(want []plan.Peering) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.left {
		return
	}
	begin := map[netip.AddrPort]plan.Peering{}
	for _, w := range want {
		begin[netip.AddrPortFrom(w.Peer.Address, uint16(w.Peer.Port))] = w
	}
	var over []*peer
	for router, p := range s.peers {
		w, ok := begin[router]
		switch {
		case ok && p.continuesAs(w.Peer):
			p.set(w)
			delete(begin, router)
		case ok && p.restartsAs(w.Peer):
			delete(s.peers, router)
			p.setRoutes(w)
			s.retire(p, edited)
		default:
			delete(s.peers, router)
			over = append(over, p)
		}
	}
	for _, p := range over {
		s.retire(p, stopReasonOf(p, begin))
	}
	for router, w := range begin {
		s.peers[router] = s.start(w)
	}
	s.started = true
}

// continuesAs reports whether the current session can stay up when the peer's settings change to
// next. Implied timers that change as a side effect of BFD or membership.detection take effect only
// with the next session, because all nodes would otherwise reset their sessions at once.
func (p *peer) continuesAs(next config.Peer) bool {
	w, _ := p.wanted()
	last := w.Peer
	holdEdited := last.HoldTimeWritten != next.HoldTimeWritten && last.OfferedHoldTime() != next.OfferedHoldTime()
	restartEdited := last.DisableGracefulRestart != next.DisableGracefulRestart && last.RestartTime() != next.RestartTime()
	return peerset.SameSession(last, next) && !holdEdited && !restartEdited
}

// stopReasonOf returns replaced if one of the peerings that are about to begin has the same router
// as p, and removed otherwise. A replaced peer must never be stopped as removed first, because it
// would connect once more.
func stopReasonOf(p *peer, begin map[netip.AddrPort]plan.Peering) stopReason {
	for _, w := range begin {
		if w.Peer.Address == p.router() {
			return replaced
		}
	}
	return removed
}

// start creates a peer for w and starts its goroutine. If an earlier peer with the same router is
// still shutting down, the goroutine waits for it, because routers refuse a second connection. The
// new session then replaces any routes that the router has retained.
func (s *Speaker) start(w plan.Peering) *peer {
	before := s.replaceRetiring(w)
	p := newPeer(s.o, w, !s.started)
	go func() {
		defer close(p.done)
		for _, old := range before {
			<-old.done
			p.inherit(old)
		}
		p.run(s.currentPeers)
	}()
	return p
}

// replaceRetiring returns the peers that are still shutting down and have the same router as the
// new peering by. It also stops them from reconnecting.
func (s *Speaker) replaceRetiring(by plan.Peering) []*peer {
	var out []*peer
	for old := range s.retiring {
		if old.router() == by.Peer.Address {
			if _, how := old.wanted(); how != edited {
				old.end(replaced)
			}
			out = append(out, old)
		}
	}
	return out
}

// Yield notifies the Speaker of the peerings that other BGP backends of this node now run. Peers
// that are shutting down then stop reconnecting to those routers, which would mistake the
// connection for a restart of the other backend's session (RFC 4724, section 4.2).
func (s *Speaker) Yield(others []plan.Peering) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range others {
		s.replaceRetiring(w)
	}
}

// currentPeers returns the peers that are not retiring.
func (s *Speaker) currentPeers() []*peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.peers))
}

// retire stops a peer, and keeps it in s.retiring until its goroutine has exited.
func (s *Speaker) retire(p *peer, how stopReason) {
	s.retiring[p] = true
	p.end(how)
	go func() {
		<-p.done
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.retiring, p)
	}()
}

// Leave ends all sessions, and waits until they have ended or ctx is done. A session with graceful
// restart closes without a NOTIFICATION, so the router retains the routes. All other sessions mark
// their routes with GRACEFUL_SHUTDOWN, and withdraw them after a pause. The implied (default)
// graceful restart is used only if Options.NodeStays returns true, because no other node could
// withdraw this node's routes. Layer 2 needs no such caution, because other nodes take the IPs over
// if the host goes down.
func (s *Speaker) Leave(ctx context.Context) {
	s.mu.Lock()
	s.left = true
	all := slices.Collect(maps.Keys(s.retiring))
	var undecided []*peer
	for _, p := range s.peers {
		all = append(all, p)
		switch w, _ := p.wanted(); {
		case w.Peer.GracefulRestart > 0:
			p.end(restarting)
		case w.Peer.Implied.GracefulRestart > 0 && p.canRestart():
			undecided = append(undecided, p)
		default:
			p.end(stopping)
		}
	}
	s.mu.Unlock()

	how := stopping
	if len(undecided) > 0 && s.o.NodeStays(ctx) {
		how = restarting
	}
	for _, p := range undecided {
		p.end(how)
	}
	for _, p := range all {
		select {
		case <-p.done:
		case <-ctx.Done():
			return
		}
	}
}

// Close drops all connections immediately, as a crash would, and waits for the peers' goroutines to
// exit.
func (s *Speaker) Close() {
	s.mu.Lock()
	s.left = true
	all := slices.AppendSeq(slices.Collect(maps.Keys(s.retiring)), maps.Values(s.peers))
	s.mu.Unlock()
	for _, p := range all { // cancel all first, because some peers wait for others
		p.cancel()
	}
	for _, p := range all {
		<-p.done
	}
}

// Sessions returns the state of all sessions, sorted by peer name. It includes peers that are still
// shutting down, unless a current peer has the same name.
func (s *Speaker) Sessions() []Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []Session
	for _, p := range s.peers {
		out = append(out, p.session())
	}
	var attempts []Session
	for p := range s.retiring {
		switch state := p.session(); state.State {
		case Left:
		case Leaving:
			out = append(out, state)
		default:
			state.Why = strings.TrimSuffix(keepsRoutes+state.Why, ": ")
			attempts = append(attempts, state)
		}
	}
	out = append(out, attempts...)
	slices.SortStableFunc(out, func(a, b Session) int { return strings.Compare(a.Peer, b.Peer) })
	return slices.CompactFunc(out, func(a, b Session) bool { return a.Peer == b.Peer })
}

// keepsRoutes is the prefix of Session.Why for a removed peer that still tries to connect.
const keepsRoutes = "removed, but the router may still hold our routes: "
