package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
)

const (
	joinInterval = time.Second // between two searches for missing members

	// How many contacts one search pings and joins.
	maxPings = 3
	maxJoins = 1

	// A node that is alone searches harder: it is starting, or was cut off.
	maxPingsAlone = 9
	maxJoinsAlone = 3

	// maxPingsAtStart applies to the first search. Most Nodes may run no announcer, and a process
	// that finds none within 2 s runs its first election unaware that its node is held.
	maxPingsAtStart = 64

	// refuteDelay is the time that a member gets to refute its death before the second push/pull.
	refuteDelay = 50 * time.Millisecond
)

// joinAttempt is the outcome of joining a contact.
type joinAttempt struct {
	detector.Contact
	err error
}

// loggedFailures tracks ongoing failures, so that each is logged only once.
type loggedFailures struct {
	contacts bool            // Options.Contacts fails
	joins    map[string]bool // contacts that answer a ping and cannot be joined
}

// Run joins the other announcers, and rejoins lost members, until ctx is done. It does not call
// Leave.
func (m *Members) Run(ctx context.Context) error {
	tick := time.NewTicker(joinInterval)
	defer tick.Stop()
	logged := &loggedFailures{joins: map[string]bool{}}
	for first := true; ; first = false {
		done := make(chan struct{})
		started := m.tasks.run(func() {
			defer close(done)
			m.joinMissing(ctx, logged, first)
		})
		if !started {
			return nil // after Leave
		}
		select {
		case <-done:
		case <-ctx.Done():
			return nil // a hanging join must not delay shutdown
		}
		select {
		case <-tick.C:
		case <-m.search:
		case <-ctx.Done():
			return nil
		}
	}
}

// joinMissing tries to join a random sample of the Nodes that are missing from the membership,
// because memberlist alone never heals a partition. Connecting to a powered-off host wastes a
// second, so it first sends gossip pings in parallel and joins the nodes that reply. first selects
// a larger sample for the initial search.
func (m *Members) joinMissing(ctx context.Context, logged *loggedFailures, first bool) {
	contacts, err := m.opts.Contacts()
	switch {
	case err != nil && !logged.contacts:
		m.opts.Log.Warn("the addresses of the other nodes are not known, will retry", "err", err, "after", joinInterval)
	case err == nil && logged.contacts:
		m.opts.Log.Info("the addresses of the other nodes are known again")
	}
	logged.contacts = err != nil
	if err != nil {
		return
	}
	m.transport.limits.setNodes(contacts)
	m.step(detector.NodesListed{Contacts: contacts})
	pingLimit := maxPings
	joinLimit := maxJoins
	if m.countStaying() == 0 {
		pingLimit = maxPingsAlone
		joinLimit = maxJoinsAlone
	}
	if first {
		pingLimit = maxPingsAtStart
	}
	absent := read(m, func(t *detector.Detector, now time.Time) []detector.Contact {
		return pickRandom(t.ToJoin(now, contacts, uint16(m.opts.Port)), pingLimit, t.WasMember)
	})
	attempts := m.joinAnswering(ctx, absent, joinLimit)
	if len(absent) > 0 && len(attempts) == 0 {
		m.joinInBackground(absent[0])
	}
	for _, a := range attempts {
		if a.err != nil && !logged.joins[a.Name] {
			m.opts.Log.Warn("an announcer answers but cannot be joined, will retry", "member", a.Name, "err", a.err)
		}
		logged.joins[a.Name] = a.err != nil
	}
}

// pickRandom shuffles absent and returns up to n of its contacts. It prefers former members to
// Nodes that may never run an announcer, except in the first position, so that every Node gets a
// turn.
func pickRandom(absent []detector.Contact, n int, wasMember func(string) bool) []detector.Contact {
	rand.Shuffle(len(absent), func(i, j int) { absent[i], absent[j] = absent[j], absent[i] })
	preferred := 0
	for i, c := range absent {
		if i == 0 || wasMember(c.Name) {
			absent[preferred], absent[i] = c, absent[preferred]
			preferred++
		}
	}
	return absent[:min(n, len(absent))]
}

// joinAnswering sends gossip pings to all absent contacts in parallel, joins the first limit
// contacts that reply, and returns the results of those joins. A join never waits for another
// contact's ping, which takes seconds to time out with a slow preset.
func (m *Members) joinAnswering(ctx context.Context, absent []detector.Contact, limit int) []joinAttempt {
	var answered atomic.Int64
	attempts := make(chan joinAttempt, len(absent))
	for _, a := range absent {
		go func() {
			var attempt joinAttempt // stays zero unless the contact is joined
			if m.gossipPing(a) {
				place := answered.Add(1)
				if place <= int64(limit) {
					attempt = joinAttempt{a, m.join(ctx, a)}
				}
			}
			attempts <- attempt
		}()
	}
	var out []joinAttempt
	for range absent {
		if a := <-attempts; a.Name != "" {
			out = append(out, a)
		}
	}
	return out
}

// joinInBackground starts joining a contact that has not answered a gossip ping, and returns at
// once. TCP may work where UDP is dropped.
func (m *Members) joinInBackground(a detector.Contact) {
	m.tasks.run(func() {
		if _, err := m.list.Join([]string{a.Address.String()}); err == nil {
			signal(m.changed)
		}
	})
}

// join runs a push/pull with a contact, and repeats it once if the contact is not live afterwards.
// If each side considers the other dead, the first exchange only makes both refute that, and the
// second carries the refutations.
func (m *Members) join(ctx context.Context, a detector.Contact) error {
	for range 2 {
		m.counts.joins.Add(1)
		if _, err := m.list.Join([]string{a.Address.String()}); err != nil {
			m.counts.joinFailures.Add(1)
			if first := errors.Unwrap(err); first != nil {
				err = first // memberlist wraps the error in a multi-line list
			}
			return err
		}
		// A member that started at the same time may have displaced our metadata in the gossip
		// queue.
		signal(m.changed)
		if m.live(a.Name) {
			return nil
		}
		select {
		case <-time.After(refuteDelay):
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}
