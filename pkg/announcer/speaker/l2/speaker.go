package l2

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Options configures a Speaker. The zero value is valid.
type Options struct {
	Node string       // this node's name
	Log  *slog.Logger // nil disables logging

	// Notify signals to the caller that Answering, Withheld or Conflicts may have changed. It is
	// called when a handover ends, when an IP is left to another host or taken after its probes got
	// no reply, and when a conflict begins or ends. It must not block and must not call the
	// Speaker. It may be nil.
	Notify func()

	// NodeOf returns the name of the Node with the given MAC, or "". It is called for MACs that no
	// Announcement has listed as a member's. The loop goroutine calls it synchronously. It may be
	// nil.
	NodeOf func(mac string) string

	// MayProxy reports whether the host with the given MAC is presumed to do proxy ARP for the
	// interface's own subnets. The loop goroutine calls it synchronously. It may be nil.
	MayProxy func(mac string) bool

	// ProxyControls returns the addresses with which to check a presumed proxy that has responded
	// for address. The loop goroutine calls it synchronously. If it is nil, presumed proxies are
	// not checked.
	ProxyControls func(address netip.Addr, mac string) ProxyControls

	Sockets Sockets // nil means the kernel's sockets
}

// Speaker announces IPs by ARP and NDP. It is safe for concurrent use.
type Speaker struct {
	self     string // this node
	log      *slog.Logger
	notify   func()
	nodeOf   func(mac string) string
	mayProxy func(mac string) bool
	sockets  Sockets

	proxyControls func(address netip.Addr, mac string) ProxyControls
	proxyCheckers sync.WaitGroup // the goroutines of the running proxy checks

	calls     chan func()   // to be run by the loop
	sightings chan sighting // from the readers
	wake      chan struct{} // a reader changed something
	quit      chan struct{}
	closeOnce sync.Once
	done      chan struct{} // closed by the loop

	arp, ndp familyStats

	// The loop owns these.
	links     map[int]*link // by index
	ownMACs   []mac         // of all interfaces, sorted
	members   memberMACs
	contested map[*claim]struct{} // the claims that have contenders
	expireAt  time.Time           // when the next contender may expire; zero if there is none
	notifyAt  time.Time           // when to report newly taken IPs; zero if there are none

	proxyChecks []*proxyCheck // running, or with a result that may still be valid
}

// ErrClosed is returned by Set after Close.
var ErrClosed = errors.New("layer 2 speaker is closed")

// sightingQueueSize is how many sightings may wait for the loop.
const sightingQueueSize = 256

// New starts a Speaker that announces nothing yet. The caller must close it.
func New(o Options) *Speaker {
	s := &Speaker{
		self: o.Node, log: o.Log, notify: o.Notify, nodeOf: o.NodeOf, mayProxy: o.MayProxy, sockets: o.Sockets,
		proxyControls: o.ProxyControls,

		calls:     make(chan func()),
		sightings: make(chan sighting, sightingQueueSize),
		wake:      make(chan struct{}, 1),
		quit:      make(chan struct{}),
		done:      make(chan struct{}),
		links:     map[int]*link{},
		members:   memberMACs{},
		contested: map[*claim]struct{}{},
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	if s.notify == nil {
		s.notify = func() {}
	}
	if s.nodeOf == nil {
		s.nodeOf = func(string) string { return "" }
	}
	if s.mayProxy == nil {
		s.mayProxy = func(string) bool { return false }
	}
	if s.proxyControls == nil {
		s.proxyControls = func(netip.Addr, string) ProxyControls { return ProxyControls{} }
	}
	if s.sockets == nil {
		s.sockets = systemSockets{}
	}
	go s.run()
	return s
}

// Set makes the speaker announce exactly the IPs in want. When Set returns, the speaker no longer
// responds for any other IP. During a handover, it keeps responding until the new owner takes over.
//
// An unusable interface does not affect the others. Its error is returned or logged once, and the
// interface is retried. The caller must not modify the contents of want afterwards.
func (s *Speaker) Set(ctx context.Context, want []plan.Announcement) error {
	var err error
	if stopped := s.inLoop(ctx, func() { err = s.set(time.Now(), want) }); stopped != nil {
		return stopped
	}
	return err
}

// Answering returns the IPs for which the speaker responds to ARP or NDP, sorted, each with the
// interfaces on which it does. It includes IPs in a handover, and excludes interfaces that are down
// or have no socket.
func (s *Speaker) Answering() []plan.Announcement {
	var out []plan.Announcement
	_ = s.inLoop(context.Background(), func() { out = s.answering() })
	return out
}

// Conflicts returns the other hosts that use this node's IPs, sorted by address, interface and MAC.
func (s *Speaker) Conflicts() []Conflict {
	var out []Conflict
	_ = s.inLoop(context.Background(), func() { out = s.conflicts() })
	return out
}

// Withheld returns the IPs that are desired but not announced, because their ARP or NDP probes are
// in progress or another host has replied. They are sorted by address and interface.
func (s *Speaker) Withheld() []Withheld {
	var out []Withheld
	_ = s.inLoop(context.Background(), func() { out = s.withheld() })
	return out
}

// Stats returns the ARP and NDP frame counters, and the state of each interface.
func (s *Speaker) Stats() Stats {
	out := Stats{ARP: s.arp.read(), NDP: s.ndp.read()}
	_ = s.inLoop(context.Background(), func() { out.Links = s.linkStats(time.Now()) })
	return out
}

// Close immediately stops responding for all IPs, and waits until all sockets are closed and all
// goroutines have exited. It may be called more than once.
func (s *Speaker) Close() {
	s.closeOnce.Do(func() { close(s.quit) })
	<-s.done
	s.proxyCheckers.Wait()
}

// inLoop runs f on the loop goroutine, and waits for it to finish. It returns an error without
// running f if ctx is done or the Speaker is closed first.
func (s *Speaker) inLoop(ctx context.Context, f func()) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	finished := make(chan struct{})
	select {
	case s.calls <- func() { f(); close(finished) }:
		<-finished
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-s.done:
		return ErrClosed
	}
}
