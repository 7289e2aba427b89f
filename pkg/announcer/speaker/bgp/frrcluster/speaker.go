package frrcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrk8s"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/reconciler"
)

// API is a client of the API server that exchanges objects as JSON. All its methods may block until
// ctx is done.
type API interface {
	Get(ctx context.Context, path string, query url.Values) ([]byte, error)

	// Watch keeps the store in sync with the selected objects until ctx is cancelled. The store
	// keeps its contents while the objects cannot be read. Watch passes the result of each attempt
	// to the callback.
	Watch(ctx context.Context, s Selection, texts ObjectStore, onResult func(error))

	// Apply writes an object by server-side apply, with force, and returns the result.
	Apply(ctx context.Context, path, manager string, object []byte) ([]byte, error)
	Delete(ctx context.Context, path string) error
}

// ErrAbsent is returned by an API if the object or its resource does not exist.
var ErrAbsent = errors.New("not found")

// Options configures a Speaker. All fields except LinkAddresses are required.
type Options struct {
	Node      string
	Namespace string // the namespace of frr-k8s
	API       API
	Log       *slog.Logger

	// LinkAddresses returns the node's addresses, grouped by interface. See bgp.Links.Read.
	LinkAddresses func() ([][]netip.Prefix, error)
}

// Speaker runs the BGP sessions of a node through frr-k8s. It is safe for concurrent use.
type Speaker struct {
	o          Options
	reconciler *reconciler.Reconciler

	configurations, states, node *watcher

	// Only run's goroutine uses these.
	watching         sync.WaitGroup
	stop             context.CancelFunc // stops the watchers; nil while they are not running
	leftoverChecked  bool               // the check for a previous announcer's object is done
	recheck          time.Time          // when to repeat that check after ErrForbidden
	peers            peerset.Set
	self             frrk8s.Node // zero until loadNode has read it
	passwords        map[string]secretCheck
	links            bgp.Links
	noIPv6           map[string]bool // names of the peers without an IPv6 next hop
	lastMatch        lastMatch
	applied          applied
	written          written
	repairs          repairs
	timesEstablished map[string]uint64 // how often each session has come up, by peerset.Key
	backoff          backoff
	outcome          outcome
	lastFailure      string // the last error that was logged
}

// New returns a Speaker without sessions.
func New(o Options) *Speaker {
	s := &Speaker{o: o, peers: peerset.New(rules), passwords: map[string]secretCheck{}, timesEstablished: map[string]uint64{}}
	s.links.Read = o.LinkAddresses
	s.reconciler = reconciler.New(s.run)
	follow := func(what Selection) *watcher { return &watcher{selection: what, notify: s.reconciler.Wake} }
	s.configurations = follow(Selection{Resource: configurations, Namespace: o.Namespace, Fields: "metadata.name=" + frrk8s.Name(o.Node)})
	s.states = follow(Selection{Resource: "bgpsessionstates", Namespace: o.Namespace, Labels: frrk8s.NodeLabel + "=" + o.Node})
	s.node = follow(Selection{Resource: "frrnodestates", Fields: "metadata.name=" + o.Node})
	return s
}

// Set replaces the desired peerings: frr-k8s is configured to peer with each router in want, and to
// advertise exactly the given routes. Set does not block. Set(nil) shuts all sessions down,
// including a previous announcer's. Set is idempotent, and has no effect after Leave.
func (s *Speaker) Set(want []plan.Peering) { s.reconciler.Set(want) }

// finalWriteReserve is how long before Leave's deadline graceful shutdowns are cut short, to leave
// time for the last write.
const finalWriteReserve = 3 * time.Second

// Leave shuts the sessions down gracefully: routes are marked with GRACEFUL_SHUTDOWN, and withdrawn
// after a pause. Sessions with graceful restart stay configured, and FRR keeps running them. Leave
// returns when the FRRConfiguration has been updated or ctx is done.
func (s *Speaker) Leave(ctx context.Context) { s.reconciler.Leave(ctx) }

// Close stops the Speaker immediately, as a crash would. FRR keeps its current configuration.
func (s *Speaker) Close() { s.reconciler.Close() }

// Sessions returns the state of all sessions as last reported by frr-k8s, sorted by peer name.
func (s *Speaker) Sessions() []bgp.Session { return s.reconciler.Sessions() }

// run reconciles the FRRConfiguration until the shutdown started by Leave is complete, or ctx is
// cancelled.
func (s *Speaker) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer s.watching.Wait()
	defer cancel()
	for ctx.Err() == nil {
		desired := s.reconciler.Desired()
		var deadline time.Time
		if !desired.Deadline.IsZero() {
			deadline = desired.Deadline.Add(-finalWriteReserve)
		}
		now := time.Now()
		s.peers.Update(desired.Peerings, desired.Stopping, now)
		late := !deadline.IsZero() && !now.Before(deadline)
		if late {
			s.peers.AbortLeaves()
		}
		if late || !s.backoff.waiting(now, s.requestKey) {
			s.outcome.why, s.outcome.err = s.pass(ctx, now)
			s.backoff.record(now, s.requestKey, s.outcome.err)
			s.logResult(s.outcome.err)
		}
		s.publish(now, s.outcome)
		if desired.Stopping && !s.peers.Leaving() && (s.outcome.err == nil || late) {
			return
		}
		s.reconciler.Wait(s.nextPassDelay(time.Now(), deadline))
	}
}

// configured returns the peerings that belong in FRR's configuration now.
func (s *Speaker) configured() []plan.Peering {
	var out []plan.Peering
	for _, m := range s.peers.Configured() {
		out = append(out, m.Peering)
	}
	return out
}

// outcome is the result of a reconcile pass.
type outcome struct {
	why map[string]error // why individual peers were omitted, by peer name
	err error
}

// nextPassDelay returns how long to wait for the next reconcile pass, or zero to wait until
// something changes. After a failed pass it waits for the backoff, unless deadline or the next
// phase of a graceful shutdown comes first.
func (s *Speaker) nextPassDelay(now, deadline time.Time) time.Duration {
	next := []time.Time{deadline, s.peers.Next(now)}
	if s.outcome.err == nil {
		next = append(next, s.rechecks(now)...)
	} else {
		next = append(next, s.backoff.next(s.requestKey))
	}
	next = slices.DeleteFunc(next, time.Time.IsZero)
	if len(next) == 0 {
		return 0
	}
	return max(slices.MinFunc(next, time.Time.Compare).Sub(now), 20*time.Millisecond)
}

// rechecks returns the times at which to poll the inputs that no watch covers: Secrets, the node's
// addresses, and a previous announcer's FRRConfiguration.
func (s *Speaker) rechecks(now time.Time) []time.Time {
	var out []time.Time
	if !s.leftoverChecked {
		out = append(out, s.recheck)
	}
	for _, p := range s.configured() {
		if c, known := s.passwords[p.Peer.PasswordSecret]; known {
			out = append(out, c.nextCheck)
		}
		if bgp.IPv6OverIPv4(p.Peer) {
			out = append(out, now.Add(bgp.LinkRefreshInterval))
		}
	}
	return out
}

// errNotInstalled means that the cluster lacks the API of frr-k8s.
var errNotInstalled = errors.New("frr-k8s is not installed: the API server has no " + frrk8s.Group + "/" + frrk8s.Version)

// requestTimeout bounds the API requests of one reconcile pass.
const requestTimeout = 10 * time.Second

// pass brings the FRRConfiguration up to date. why maps the name of each omitted peer to the
// reason.
func (s *Speaker) pass(runCtx context.Context, now time.Time) (why map[string]error, err error) {
	ctx, cancel := context.WithTimeout(runCtx, requestTimeout)
	defer cancel()
	peerings := s.configured()
	idle := len(peerings) == 0
	if idle && s.stop == nil {
		if err := s.deleteLeftover(ctx, now); err != nil {
			return nil, err
		}
		s.peers.Applied(time.Now()) // not the start of the pass: the API server may be slow
		return nil, nil
	}
	if err := s.startWatchers(ctx, runCtx); err != nil {
		return nil, err
	}
	cached := s.configurations.state()
	peerings, why = s.withUsablePasswords(ctx, peerings, cached.items[frrk8s.Name(s.o.Node)], now)
	switch {
	case errors.Is(cached.err, ErrAbsent) && idle:
		s.peers.Applied(time.Now()) // not the start of the pass: the API server may be slow
		s.stopWatchers()
		return why, nil
	case errors.Is(cached.err, ErrAbsent):
		return why, errNotInstalled
	case cached.err != nil:
		return why, fmt.Errorf("read the FRRConfiguration: %w", cached.err)
	case !cached.synced:
		return why, nil // the watcher triggers a pass when it has synced
	}
	linksErr := s.dropIPv6(peerings, now)
	if err := s.write(ctx, now, peerings, cached); err != nil {
		return why, err
	}
	s.peers.Applied(time.Now()) // not the start of the pass: the API server may be slow
	if idle {
		s.stopWatchers()
	}
	if linksErr != nil {
		return why, linksError{linksErr}
	}
	return why, nil
}

// stopWatchers stops the watches and clears their caches, once no session is desired. It also
// clears the cached Node, which may be replaced in the meantime.
func (s *Speaker) stopWatchers() {
	s.self = frrk8s.Node{}
	s.stop()
	s.watching.Wait()
	s.stop = nil
	for _, f := range s.watchers() {
		f.reset()
	}
}

func (s *Speaker) watchers() []*watcher { return []*watcher{s.configurations, s.states, s.node} }

// deleteLeftover deletes an FRRConfiguration left by a previous announcer that was configured to
// use frr-k8s. After one successful check it does nothing, because only this announcer could create
// the object again.
func (s *Speaker) deleteLeftover(ctx context.Context, now time.Time) error {
	if s.leftoverChecked || now.Before(s.recheck) {
		return nil
	}
	if _, err := s.o.API.Get(ctx, group, nil); err != nil {
		return s.leftoverError(err, now)
	}
	if _, err := s.o.API.Get(ctx, s.objectPath(), nil); err != nil {
		return s.leftoverError(err, now)
	}
	if err := s.o.API.Delete(ctx, s.objectPath()); err != nil {
		return s.leftoverError(err, now)
	}
	s.leftoverChecked = true
	s.o.Log.Info("deleted a leftover FRRConfiguration", "name", frrk8s.Name(s.o.Node))
	return nil
}

// ErrForbidden is returned by an API if RBAC denies a request.
var ErrForbidden = errors.New("forbidden")

// forbiddenRetryDelay is how long to wait after RBAC has denied the check for a leftover
// FRRConfiguration. If frr-k8s is installed for other programs only, the denial is normal and
// permanent, on every node. But the permission may also be granted after the announcer has started.
const forbiddenRetryDelay = 10 * time.Minute

// leftoverError handles an API error in deleteLeftover. ErrAbsent completes the check, ErrForbidden
// postpones it, and both result in nil. Any other error is returned wrapped.
func (s *Speaker) leftoverError(err error, now time.Time) error {
	switch {
	case errors.Is(err, ErrAbsent):
		s.leftoverChecked = true
	case errors.Is(err, ErrForbidden):
		s.recheck = now.Add(bgp.Jitter(forbiddenRetryDelay))
	default:
		return fmt.Errorf("look for a leftover FRRConfiguration: %w", err)
	}
	return nil
}

// startWatchers starts the watches on frr-k8s's objects, unless they are running. It fails if
// frr-k8s is not installed, which it checks using ctx. The watches run until runCtx is cancelled or
// stopWatchers is called.
func (s *Speaker) startWatchers(ctx, runCtx context.Context) error {
	if s.stop != nil {
		return nil
	}
	if _, err := s.o.API.Get(ctx, group, nil); errors.Is(err, ErrAbsent) {
		return errNotInstalled
	} else if err != nil {
		return fmt.Errorf("look for frr-k8s: %w", err)
	}
	s.leftoverChecked = true
	runCtx, s.stop = context.WithCancel(runCtx)
	for _, f := range s.watchers() {
		s.watching.Go(func() { s.o.API.Watch(runCtx, f.selection, f, f.setError) })
	}
	return nil
}

// logResult logs the error of a reconcile pass if it differs from the previous error, and logs the
// first success after a failure.
func (s *Speaker) logResult(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	switch {
	case text != "" && text != s.lastFailure:
		s.o.Log.Warn("frr-k8s sync failed, will retry", "err", err)
	case text == "" && s.lastFailure != "":
		s.o.Log.Info("frr-k8s sync recovered")
	}
	s.lastFailure = text
}
