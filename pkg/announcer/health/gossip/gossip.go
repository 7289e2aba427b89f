// Package gossip tracks which announcers are running, using memberlist and pings. It owns the
// sockets, keys and timers, and leaves every decision to package detector.
//
// Its inputs are this announcer's State, the Nodes' addresses and the keys. Its output is a
// detector.View of the members, with a notification whenever the view changes. Read gossip.go
// first, then step.go, which passes each event to the detector and carries out the effects.
//
// A member's state reaches the other members in three ways:
//
//   - memberlist gossips its metadata: a few bytes with its rules version, phase and health.
//   - Its interface list is sent to each member when it changes, and is part of the periodic
//     push/pull. A member also requests the list if the metadata shows that its copy is outdated.
//   - A planned departure must arrive within milliseconds, so it is also sent directly.
package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	leaveTimeout      = 3 * time.Second       // bounds Leave, even if its context allows more
	leavePollInterval = 20 * time.Millisecond // how often Leave checks whether any member is left
	goodByeDelay      = 20 * time.Millisecond // between the good-bye and memberlist's leave message
)

// Options configures New. Name, Address, Port, Label, Detection and Contacts are required.
type Options struct {
	Name      string     // the Node's name
	Address   netip.Addr // the Node's gossip address, bound and advertised
	Port      int
	Label     string           // separates clusters: the UID of the kube-system namespace
	Detection config.Detection // the preset of failure detection timers

	// LargeCluster slows down gossip probes, for clusters with more than config.SmallCluster Nodes.
	// Members need not agree on it.
	LargeCluster bool

	// Keys contains up to 8 shared secrets of any length. All are accepted, and the first is used
	// for signing once every live member reports having it. Nil disables encryption for the
	// lifetime of the Members.
	Keys [][]byte

	// Contacts returns the gossip addresses of all Nodes by name, for joining and rejoining. An
	// error leaves the membership unchanged.
	Contacts func() (map[string]netip.Addr, error)

	// Hosts enables monitoring of hosts by ping. If it is nil, gossip alone decides.
	Hosts *Hosts

	// Network carries the gossip. Nil means the host's network.
	Network Network

	Notify func() // called when the result of View or Dead may have changed; must not block
	Log    *slog.Logger
}

// State is the state that this announcer publishes to the other members.
type State = detector.State

// Stats contains gossip metrics. Fields are counters unless marked as gauges.
type Stats struct {
	Joins        int // attempts to join a member that had answered a ping
	JoinFailures int
	Rejected     int // packets and streams refused: wrong key, wrong label or unreadable
	Garbled      int // authenticated payloads that were malformed or exceeded a limit
	Updates      int // metadata updates handed to the gossip, repetitions included
	HealthScore  int // gauge: memberlist's view of this process, 0 is healthy
}

// Members is this announcer's view of the live announcers. Its methods may be
// called from any goroutine.
type Members struct {
	opts      Options
	list      *memberlist.Memberlist
	keys      *keys
	transport *authTransport
	log       *logAdapter

	// mu is the innermost lock: memberlist holds its own while it calls the delegate.
	mu       sync.Mutex
	detector *detector.Detector

	changed     chan struct{} // capacity 1: there is something to publish
	outboxReady chan struct{} // capacity 1: a direct message is pending
	search      chan struct{} // capacity 1: missing members may be back
	wakeWatcher chan struct{} // capacity 1: the watcher should start its next round early
	unreviewed  atomic.Bool   // the members have changed since the watcher's last review

	counts        counts
	stop          context.CancelFunc // stops the publisher and the watcher
	publisherDone chan struct{}      // closed when the publisher has exited
	departing     chan struct{}      // capacity 1: memberlist's Leave has begun
	tasks         tasks              // background goroutines

	leaveOnce sync.Once
	leaveErr  error
}

// New binds the gossip port and starts a passive member, which takes no IPs yet. Call Run to join
// the other members, and Leave to shut down.
func New(o Options) (*Members, error) {
	if err := o.check(); err != nil {
		return nil, fmt.Errorf("membership options: %w", err)
	}
	c, err := memberlistConfig(o)
	if err != nil {
		return nil, fmt.Errorf("membership options: %w", err)
	}
	return create(o, c)
}

// create binds the gossip port and starts a member like New, but with the given memberlist
// configuration.
func create(o Options, c *memberlist.Config) (*Members, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Notify == nil {
		o.Notify = func() {}
	}
	if o.Network == nil {
		o.Network = newHostNetwork(o.Address)
	}
	keys, err := newKeys(o.Keys)
	if err != nil {
		return nil, fmt.Errorf("membership options: %w", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	m := &Members{
		opts:          o,
		detector:      detector.New(time.Now(), detectorSettings(o, c)),
		keys:          keys,
		stop:          stop,
		changed:       make(chan struct{}, 1),
		outboxReady:   make(chan struct{}, 1),
		wakeWatcher:   make(chan struct{}, 1),
		search:        make(chan struct{}, 1),
		publisherDone: make(chan struct{}),
		departing:     make(chan struct{}, 1),
	}
	m.log = newLogAdapter(o.Log, m.departed)
	if err := m.open(c); err != nil {
		stop()
		// Plugins of other releases match this text: see reports.Waiting.GossipPortInUse.
		return nil, fmt.Errorf("open gossip on %s: %w", netip.AddrPortFrom(o.Address, uint16(o.Port)), err)
	}
	go m.runPublisher(ctx)
	if t, err := timingOf(o.Detection); err == nil && o.Hosts != nil {
		m.tasks.run(func() { m.watch(ctx, t) })
	}
	return m, nil
}

// open binds the gossip port and starts memberlist on an authTransport.
func (m *Members) open(c *memberlist.Config) error {
	if m.keys.ring != nil {
		m.detector.Step(time.Now(), detector.Rekeyed{KeyIDs: m.keys.wantedIDs()}) // there are no members to notify yet
		c.Keyring = m.keys.ring
	}
	d := delegate{m}
	c.Delegate = d
	c.Events = d
	c.Alive = d
	c.Ping = d
	c.Logger = m.log.logger()
	port, err := listen(m.opts.Network, netip.AddrPortFrom(m.opts.Address.Unmap(), uint16(m.opts.Port)))
	if err != nil {
		return err
	}
	m.transport = newAuthTransport(port, c, m.keys, m.notePacket)
	c.Transport = m.transport
	m.list, err = memberlist.Create(c)
	if err != nil {
		return errors.Join(err, m.transport.Shutdown())
	}
	return nil
}

// check returns an error that lists all invalid options, or nil.
func (o Options) check() error {
	var errs []error
	reject := func(bad bool, text string) {
		if bad {
			errs = append(errs, errors.New(text))
		}
	}
	reject(o.Name == "" || len(o.Name) > detector.MaxName, "name must have 1 to 253 bytes")
	reject(!detector.Usable(o.Address), "address must be a specified unicast address without a zone")
	reject(o.Port < 1 || o.Port > 65535, "port must be 1 to 65535")
	reject(o.Label == "" || len(o.Label) > memberlist.LabelMaxSize, "label must have 1 to 255 bytes")
	reject(o.Contacts == nil, "contacts are missing")
	return errors.Join(errs...)
}

// Publish sends this announcer's state to the other members, if it has changed. It does not block.
func (m *Members) Publish(s State) { m.step(detector.Published{State: s}) }

// View returns a snapshot of the membership, for use by the election.
func (m *Members) View() detector.View { return read(m, (*detector.Detector).View) }

// Members returns the current members, including this node, sorted by name.
func (m *Members) Members() []plan.Member { return m.View().Members }

// Returns counts how often a member, including this one, has returned after being considered dead.
func (m *Members) Returns() int { return m.View().Returns }

// Isolated reports whether this node has stopped receiving gossip from all other members.
func (m *Members) Isolated() bool { return read(m, (*detector.Detector).Isolated) }

// Dead returns the nodes that this announcer has found dead by ping, each with the time when it
// became suspect. See detector.Detector.Dead.
func (m *Members) Dead() map[string]time.Time { return read(m, (*detector.Detector).Dead) }

// SetKeys replaces the gossip keys. secrets has the same form as Options.Keys. Removed keys are
// still accepted for ten minutes.
func (m *Members) SetKeys(secrets [][]byte) error {
	if m.keys.ring == nil {
		return errors.New("the gossip is not encrypted, so it takes no keys")
	}
	next, err := derive(secrets)
	if err != nil {
		return err
	}
	if err := m.keys.set(next, time.Now()); err != nil {
		return err
	}
	effects := m.step(detector.Rekeyed{KeyIDs: m.keys.wantedIDs()})
	if effects.Gossip {
		m.opts.Log.Info("gossip keys changed", "keys", len(next))
	}
	return nil
}

// notePacket handles a received UDP packet. If cause is empty, it reports the packet to the
// detector as a sign of life. Otherwise the packet was rejected for that cause, and is counted and
// logged.
func (m *Members) notePacket(from netip.Addr, cause string) {
	if cause == "" {
		m.step(detector.PacketReceived{From: from})
		return
	}
	m.counts.refused.Add(1)
	m.log.refused(from, read(m, func(t *detector.Detector, _ time.Time) string { return t.NameAt(from) }), cause)
}

// Stats returns the current gossip metrics.
func (m *Members) Stats() Stats {
	return Stats{
		Joins:        int(m.counts.joins.Load()),
		JoinFailures: int(m.counts.joinFailures.Load()),
		Rejected:     m.log.rejections() + int(m.counts.refused.Load()),
		Garbled:      int(m.counts.garbled.Load()),
		Updates:      int(m.counts.updates.Load()),
		HealthScore:  m.list.GetHealthScore(),
	}
}

// Leave notifies the other members that this announcer is leaving, and closes the port. It returns
// once the message is broadcast or ctx is done. Later calls wait for the first and return its
// result. Leave may be called without Run.
func (m *Members) Leave(ctx context.Context) error {
	m.leaveOnce.Do(func() { m.leaveErr = m.leave(ctx) })
	return m.leaveErr
}

// leave stops publishing, notifies the members of this announcer's departure, and shuts down
// memberlist. It must run only once.
func (m *Members) leave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()

	// Stop the publisher first. A concurrent update could supersede memberlist's leave message,
	// which would then reach no member.
	m.stop()
	<-m.publisherDone

	// memberlist's own leave message looks like a death, and receivers handle their queue last in,
	// first out. So the good-bye gets a head start.
	m.step(detector.Leaving{})
	time.Sleep(goodByeDelay)
	var errs []error
	if err := m.broadcastDeparture(ctx); err != nil {
		errs = append(errs, fmt.Errorf("broadcast departure: %w", err))
	}
	m.step(detector.Leaving{}) // again: the first may have been lost
	if err := m.list.Shutdown(); err != nil {
		errs = append(errs, fmt.Errorf("close gossip: %w", err))
	}
	m.waitForTasks(ctx)
	return errors.Join(errs...)
}

// broadcastDeparture sends memberlist's leave message. It returns when the message has been
// broadcast, no other member is left, or ctx is done.
func (m *Members) broadcastDeparture(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	timeout := max(time.Until(deadline), time.Millisecond)
	done := make(chan error, 1)
	go func() { done <- m.list.Leave(timeout) }()

	// memberlist panics if it is shut down before its Leave has begun.
	select {
	case <-m.departing:
	case err := <-done:
		return err
	}
	tick := time.NewTicker(leavePollInterval)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			// If all members leave at once, none is left to receive the broadcast, and memberlist
			// would wait until its timeout.
			if m.countStaying() == 0 {
				return nil
			}
		}
	}
}

// waitForTasks waits until all background goroutines have finished or ctx is done. A push/pull that
// still hangs is harmless, and ends with its own timeout.
func (m *Members) waitForTasks(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		m.tasks.close()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}
