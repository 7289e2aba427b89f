package frrhost

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/reconciler"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Options configures a Speaker. All fields except LinkAddresses are required.
type Options struct {
	Node string // this node's name, from which the default router ID is derived
	Dir  string // shared with FRR; need not exist while there are no peerings

	// Password returns the password stored in the named Secret. It may block until ctx is done. It
	// returns a bgp.NoPasswordError if the password is known to be missing.
	Password func(ctx context.Context, secret string) (string, error)

	// LinkAddresses returns the node's addresses, grouped by interface. See bgp.Links.Read.
	LinkAddresses func() ([][]netip.Prefix, error)

	Log *slog.Logger
}

// Speaker runs the BGP sessions of a node through the node's FRR. It is safe for concurrent use.
type Speaker struct {
	o          Options
	reconciler *reconciler.Reconciler
	writes     atomic.Uint64

	// Only run's goroutine uses these.
	peers              peerset.Set
	planned            []config.Peer     // the desired peers, whether or not they are configured yet
	loaded             bool              // the file that an earlier announcer left has been read
	inheritedPasswords map[router]string // the passwords in that file
	written            string            // the text of the file
	since              time.Time         // when the file was written, or first read
	current            bool              // written matches the configuration rendered by the last pass
	logged             bool              // the result for written has been logged
	result             result
	state              frrState
	lastFailure        string // the last error that was logged
	passwords          passwords
	links              bgp.Links
	noIPv6             map[string]bool // names of the peers without an IPv6 next hop
}

// New returns a Speaker without sessions.
func New(o Options) *Speaker {
	s := &Speaker{o: o, links: bgp.Links{Read: o.LinkAddresses}, peers: peerset.New(rules)}
	s.reconciler = reconciler.New(s.run)
	s.passwords = passwords{read: o.Password, onRead: s.reconciler.Wake, known: map[string]*secret{}}
	return s
}

const (
	busyPollInterval = 200 * time.Millisecond // while a change is in progress
	idlePollInterval = time.Second            // otherwise

	// staleThreshold is how old FRR's state may be before it counts as unknown, and how long a
	// configuration may stay without a result.
	staleThreshold = 15 * time.Second
)

// Set replaces the desired peerings: FRR is configured to peer with each router in want, and to
// advertise exactly the given routes. Set does not wait for FRR. Set(nil) shuts all sessions down,
// including any that a previous announcer left in frr.conf. Set is idempotent, and has no effect
// after Leave.
func (s *Speaker) Set(want []plan.Peering) {
	if len(want) == 0 && !s.reconciler.Started() && !s.inherited() {
		return // no announcer uses this node's FRR
	}
	s.reconciler.Set(want)
}

// inherited reports whether frr.conf contains sessions that a previous announcer has configured.
func (s *Speaker) inherited() bool {
	text, err := readConf(s.o.Dir)
	return err == nil && frr.Ours(text) && text != frr.Empty
}

// Leave shuts the sessions down gracefully: routes are marked with GRACEFUL_SHUTDOWN, and withdrawn
// after a pause. Sessions with graceful restart stay configured, and FRR keeps running them. Leave
// returns when FRR has closed the other sessions or ctx is done.
func (s *Speaker) Leave(ctx context.Context) { s.reconciler.Leave(ctx) }

// Close stops the Speaker immediately, as a crash would. FRR keeps its current configuration.
func (s *Speaker) Close() { s.reconciler.Close() }

// Sessions returns the state of all sessions as last reported by FRR, sorted by peer name.
func (s *Speaker) Sessions() []bgp.Session { return s.reconciler.Sessions() }

// Writes returns how many times frr.conf has been replaced. Each write causes a reload of FRR.
func (s *Speaker) Writes() uint64 { return s.writes.Load() }

// run reconciles FRR's configuration until the shutdown started by Leave is complete, or ctx is
// cancelled.
func (s *Speaker) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer s.passwords.reading.Wait()
	defer cancel()
	for ctx.Err() == nil {
		desired := s.reconciler.Desired()
		s.logResult(s.pass(ctx, desired))
		if desired.Stopping && !s.peers.Leaving() {
			return // no need to wait until FRR has removed the closed sessions
		}
		s.reconciler.Wait(s.nextPassDelay(time.Now()))
	}
}

// nextPassDelay returns how long to wait for the next reconcile pass. The delay is short while a
// reload or a graceful shutdown is in progress, unless frr.conf cannot be written or reload.py does
// not respond.
func (s *Speaker) nextPassDelay(now time.Time) time.Duration {
	if s.current && !s.reloadOverdue(now) && (!s.acknowledged() || s.peers.Leaving()) {
		return busyPollInterval
	}
	return idlePollInterval
}

// acknowledged reports whether reload.py has written a result, success or failure, for the current
// frr.conf.
func (s *Speaker) acknowledged() bool { return s.result.Hash == hashOf(s.written) }

// reloadOverdue reports whether reload.py has failed to write a result for the current frr.conf
// within staleThreshold.
func (s *Speaker) reloadOverdue(now time.Time) bool {
	return s.current && !s.acknowledged() && now.Sub(s.since) >= staleThreshold
}

// reloadError returns why the last reload has failed, or nil. Until the result for the current
// frr.conf arrives or is overdue, it returns the error of the previous file.
func (s *Speaker) reloadError(now time.Time) error {
	switch {
	case s.reloadOverdue(now):
		return errors.New("FRR's configuration was not applied: does reload.py run beside FRR, with this directory?")
	case s.result.Error != "":
		return errors.New("FRR could not apply its configuration: " + s.result.Error)
	}
	return nil
}

// pass runs one reconcile pass: it reads the results of reload.py, rewrites frr.conf if necessary,
// and publishes the session states.
func (s *Speaker) pass(ctx context.Context, desired reconciler.Desired) error {
	now := time.Now()
	loadErr := s.loadExisting(now)
	err := errors.Join(loadErr, read(s.o.Dir, resultFile, &s.result), read(s.o.Dir, stateFile, &s.state))
	if s.current && s.acknowledged() && s.result.Error == "" {
		s.peers.Applied(now)
	}
	s.peers.Update(frr.WithRouterASN(desired.Peerings), desired.Stopping, now)
	s.planned = nil
	for _, p := range desired.Peerings {
		s.planned = append(s.planned, p.Peer)
	}
	peerings, secrets, passwordErrs := s.withUsablePasswords(ctx, desired.Stopping)
	err = errors.Join(err, s.dropIPv6(peerings, now))
	writeErr := s.write(now, frr.Render(frr.Input{
		Peerings: peerings, Planned: s.planned, RouterID: bgp.RouterID(s.o.Node, config.Peer{}), Passwords: secrets,
	}))
	reloadErr := s.reloadError(now)
	err = errors.Join(err, writeErr)
	if s.acknowledged() || s.reloadOverdue(now) {
		err = errors.Join(err, reloadErr)
	}
	s.publish(now, passwordErrs, err, cmp.Or(loadErr, writeErr, reloadErr))
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		err = errors.Join(err, s.passwords.outdated(name)) // for the log: the status of other peers omits it
	}
	return err
}

// loadExisting reads the frr.conf that a previous announcer may have left, including its passwords.
// It does nothing after the first success.
func (s *Speaker) loadExisting(now time.Time) error {
	if s.loaded {
		return nil
	}
	text, err := readConf(s.o.Dir)
	if err != nil {
		return err
	}
	s.loaded = true
	s.written = text
	s.since = now
	s.inheritedPasswords = passwordsIn(text)
	return nil
}

// withUsablePasswords returns the peerings to configure in FRR. It omits peerings whose password is
// unknown, so that no session comes up unauthenticated. It also returns the passwords by Secret
// name, and the errors by peer name. If ending is set, the announcer is stopping, and only cached
// passwords are used.
func (s *Speaker) withUsablePasswords(ctx context.Context, ending bool) (out []frr.Peering, secrets map[string]string, passwordErrs map[string]error) {
	secrets, passwordErrs = map[string]string{}, map[string]error{}
	for _, m := range s.peers.Configured() {
		p := frr.Peering{Peering: m.Peering, Closed: m.Phase == peerset.Closing}
		name := p.Peer.PasswordSecret
		if name == "" {
			out = append(out, p)
			continue
		}
		s.passwords.seed(name, s.inheritedPasswords[routerOf(p.Peer)])
		if !ending {
			s.passwords.refresh(ctx, name)
		}
		value, err := s.passwords.get(name)
		if err != nil {
			passwordErrs[p.Peer.Name] = err
			continue
		}
		secrets[name] = value
		out = append(out, p)
	}
	return out, secrets, passwordErrs
}

// write replaces frr.conf with text if they differ. It never replaces a file that could not be
// read.
func (s *Speaker) write(now time.Time, text string) error {
	s.current = s.loaded && text == s.written
	if s.current || !s.loaded {
		return nil
	}
	if err := writeConf(s.o.Dir, text); err != nil {
		return err
	}
	s.written = text
	s.since = now
	s.current = true
	s.logged = false
	s.writes.Add(1)
	return nil
}

// logResult logs the result of a reconcile pass if it is a new error, the first success after an
// error, or a newly applied configuration.
func (s *Speaker) logResult(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	switch {
	case text != "" && text != s.lastFailure:
		s.o.Log.Warn("FRR sync failed, will retry", "err", err)
	case text == "" && s.lastFailure != "":
		s.o.Log.Info("FRR sync recovered")
	case text == "" && s.acknowledged() && !s.logged:
		s.o.Log.Info("FRR configuration applied", "peers", strings.Join(slices.Sorted(maps.Keys(s.names())), " "))
	}
	s.lastFailure = text
	s.logged = s.logged || text == "" && s.acknowledged()
}

func (s *Speaker) names() map[string]bool {
	out := map[string]bool{}
	for _, p := range s.peers.Configured() {
		out[p.Peer.Name] = true
	}
	return out
}
