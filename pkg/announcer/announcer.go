// Package announcer is the loop: snapshot, decide, apply. It owns the
// interfaces of what it drives.
package announcer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/settling"
)

// A Source knows the state of the world.
type Source interface {
	// Snapshot returns the current state, or an error while any part of it is
	// not known: then what is announced stays announced.
	Snapshot() (plan.Snapshot, error)
}

// A Speaker makes the network agree with want: it announces every address in
// want and nothing else. Set is idempotent, and Set(ctx, nil) withdraws
// everything. It withdraws before it announces, and goes on past an error.
type Speaker interface {
	Set(ctx context.Context, want []plan.Announcement) error

	// Answering returns the addresses that the speaker answers for, sorted;
	// those being handed over included.
	Answering() []plan.Announcement
}

// A Router makes routers agree with want: there is a session with each of
// them, and each is told its routes and nothing else. Neither a router that is
// away nor one that hangs holds Set up; what becomes of it is for the status.
type Router interface {
	Set(want []plan.Peering)

	// Leave ends all sessions, so that no packet is lost, and returns when that
	// is done or ctx ends. Set has no effect afterwards.
	Leave(ctx context.Context)
}

// State is what this announcer says of itself to the others. The loop is the
// only one that says it.
type State struct {
	Passive  bool
	Draining bool
	Ending   bool // see plan.Member
	plan.Standing
	Config string // hash of the configuration in force
	Links  []plan.Link

	Established bool            // see settling.Established
	Restarting  bool            // it ends, and others are to stand in
	EchoAddress netip.Addr      // see plan.EchoAddress
	BackupFor   map[string]bool // see plan.BackupFor
}

// Pass is the outcome of one pass.
type Pass struct {
	// Snapshot and Verdicts are in force. If the pass failed because nothing is
	// known, they are those of the last one that did not, and zero before it.
	Snapshot plan.Snapshot
	Verdicts []plan.Verdict

	Changes []plan.Change // against the pass before; none at rest
	Lost    []plan.Change // those of them by which this node lost an address that it answered for
	Gained  []Gain        // what this node has won, and began to answer for in this pass

	ReadyAt time.Time           // see settling.Result
	Waiting map[netip.Addr]bool // see Options.Waiting

	Err     error // of the source or of speakers
	Started time.Time
	Took    time.Duration
}

// Options is what an Announcer is made of. Observe, Stays, Waiting, History
// and Remember are optional.
type Options struct {
	Source   Source
	Speakers []Speaker
	Router   Router

	// Kicks asks for a pass soon. With a capacity of 1 and senders that never
	// wait, any number of kicks before that pass are one.
	Kicks <-chan struct{}

	// Publish tells the other announcers the state of this one. It is called
	// in every pass, first when everything is known, and must not block.
	Publish func(State)

	// Observe is called after every pass, in the loop's goroutine. It must not
	// block, nor change what it gets.
	Observe func(Pass)

	// Stays is asked when the announcer ends. It tells whether the machine is to
	// keep its addresses, with others standing in. Nil: they are handed over.
	Stays func() bool

	// Waiting gets each decision, and returns the addresses that are not to be announced
	// yet, by layer 2 or BGP. It must not block.
	Waiting func(plan.Snapshot, []plan.Verdict) map[netip.Addr]bool

	// History is this node's past, and Remember is called with each new one. It must not block.
	History  settling.History
	Remember func(settling.History)

	Log *slog.Logger
}

const (
	// resyncEvery repairs what no kick told of.
	resyncEvery = 30 * time.Second
	retryAfter  = time.Second

	// MeetWithin is how long a new announcer waits for its first contact with
	// another one, if there are other Nodes. It would claim every address
	// before, and turn all clients away from the owners. That it may be the
	// only announcer is why it does not wait for longer.
	MeetWithin = 2 * time.Second
)

var errAlone = errors.New("waiting for contact with another announcer")

// phase is how far the loop has come.
type phase uint8

const (
	syncing     phase = iota // the source does not know everything yet
	meeting                  // it waits for its first contact with another announcer
	running                  // it has decided
	handingOver              // it ends, and gives its addresses away
	restarting               // it ends, and its machine keeps its addresses
)

// Announcer is the loop.
type Announcer struct {
	o       Options
	phase   phase
	synced  time.Time // when it began meeting
	planner plan.Planner
	tracker *tracker
	settled settling.Result // as of the last pass
	last    Pass
	log     passLog
}

// New returns an Announcer that does nothing before Run.
func New(o Options) *Announcer {
	if o.Observe == nil {
		o.Observe = func(Pass) {}
	}
	if o.Remember == nil {
		o.Remember = func(settling.History) {}
	}
	return &Announcer{o: o, tracker: newTracker(time.Now(), o.History), log: passLog{Logger: o.Log}}
}

// Run passes whenever it is kicked, after failures and from time to time,
// until ctx ends. Then it leaves: it hands its addresses over, which takes two
// seconds at most, withdraws what is left and returns. The gossip must go on
// until then.
func (a *Announcer) Run(ctx context.Context) error {
	// A pass is never cut off in the middle: what comes after the end of ctx
	// depends on it.
	lasting := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		wait := resyncEvery
		if !a.pass(lasting) {
			wait = retryAfter
		}
		for _, next := range append(a.tracker.next(a.last.Started), a.settled.Next) {
			if next.After(a.last.Started) {
				wait = min(wait, time.Until(next))
			}
		}
		select {
		case <-ctx.Done():
		case <-a.o.Kicks:
		case <-time.After(wait):
		}
	}
	return a.leave(lasting)
}

// pass makes the network agree with the world once, and tells whether it does.
func (a *Announcer) pass(ctx context.Context) bool {
	p := Pass{Snapshot: a.last.Snapshot, Verdicts: a.last.Verdicts, Started: time.Now()}
	p.Err = a.decide(&p)
	if p.Err == nil {
		p.Lost = a.tracker.noteChanges(p)
		if a.o.Waiting != nil {
			p.Waiting = a.o.Waiting(p.Snapshot, p.Verdicts)
		}
		p.Err = a.set(ctx, a.want(p))
		a.publish(p.Snapshot, p.Verdicts) // only now may a stand-in fall silent
		a.route(p.Waiting)
	}
	p.Gained, p.ReadyAt = a.tracker.confirm(a.answering), a.settled.ReadyAt
	p.Took = time.Since(p.Started)
	a.last = p
	a.log.pass(p)
	a.o.Observe(p)
	return p.Err == nil
}

// want returns what the speakers are to do after a pass.
func (a *Announcer) want(p Pass) []plan.Announcement {
	return slices.DeleteFunc(a.tracker.want(p), func(an plan.Announcement) bool { return p.Waiting[an.Address] })
}

// decide fills in what is in force now, or leaves what was.
func (a *Announcer) decide(p *Pass) error {
	s, err := a.o.Source.Snapshot()
	if err != nil {
		return err
	}
	if a.phase == syncing {
		a.phase, a.synced = meeting, p.Started
	}
	if a.phase == meeting {
		if p.Started.Sub(a.synced) < MeetWithin && expectsContact(s) {
			return errAlone
		}
		a.phase = running
	}
	a.settle(a.tracker.complete(p.Started, &s))
	a.tracker.judge(p.Started, &s, p.Verdicts, a.planner.Peerings())
	resumes := slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == s.Node && m.Away })
	s.Members = withSelf(s.Members, s.Node, a.drains(), a.phase == handingOver)
	verdicts := a.planner.Decide(s)
	s.Self.Keeping = a.tracker.keeps(s, verdicts)
	if resumes {
		p.Verdicts = verdicts // all is as the process before left it
	}
	p.Changes = plan.Changes(plan.Outcome{Snapshot: p.Snapshot, Verdicts: p.Verdicts}, plan.Outcome{Snapshot: s, Verdicts: verdicts})
	p.Snapshot, p.Verdicts = s, verdicts
	return nil
}

// expectsContact tells whether there are other Nodes, and no other announcer is known.
func expectsContact(s plan.Snapshot) bool {
	return !slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name != s.Node }) &&
		slices.ContainsFunc(s.Nodes, func(n plan.Node) bool { return n.Name != s.Node })
}

// settle carries out a step of the settling.
func (a *Announcer) settle(r settling.Result) {
	if a.settled = r; r.History != nil {
		a.o.Remember(r.History)
	}
	a.log.settling(r)
}

// publish tells the others about this announcer, which is passive until it has decided.
func (a *Announcer) publish(s plan.Snapshot, verdicts []plan.Verdict) {
	if s.Self.Unfit == "" && s.LacksQuorum() {
		s.Self.Unfit = plan.NoQuorum // members that count differently must not wait for this node
	}
	a.o.Publish(State{
		Passive: s.Node == "", Draining: a.drains(), Standing: s.Self, Config: s.Config.Hash, Links: s.Links,
		Established: a.settled.Phase == settling.Established, Restarting: a.phase == restarting, Ending: a.phase == handingOver,
		EchoAddress: plan.EchoAddress(verdicts), BackupFor: plan.BackupFor(verdicts, s.Node),
	})
}

// drains tells whether this announcer wants to get rid of its addresses.
func (a *Announcer) drains() bool { return a.phase == handingOver || a.tracker.drain.phase == drained }

// withSelf returns members with this node present, and draining or not. What it
// says of itself takes a moment to come back to it by gossip.
func withSelf(members []plan.Member, node string, drains, ends bool) []plan.Member {
	i := slices.IndexFunc(members, func(m plan.Member) bool { return m.Name == node })
	if i < 0 || members[i].Draining == drains && members[i].Ending == ends && !members[i].Away {
		return members
	}
	members = slices.Clone(members)
	members[i].Draining, members[i].Ending, members[i].Away = drains, ends, false
	return members
}

// route gives the routers what they are to be told. They have their own way of
// taking leave of an announcer that ends.
func (a *Announcer) route(waiting map[netip.Addr]bool) {
	if a.phase != handingOver {
		a.o.Router.Set(plan.WithoutHostRoutes(a.planner.Peerings(), waiting))
	}
}

// set gives every speaker what it is to announce. One that fails stops no other.
func (a *Announcer) set(ctx context.Context, want []plan.Announcement) error {
	var errs []error
	for _, speaker := range a.o.Speakers {
		if err := speaker.Set(ctx, want); err != nil {
			errs = append(errs, fmt.Errorf("announce: %w", err))
		}
	}
	return errors.Join(errs...)
}

// answering returns the addresses that any speaker answers for, and whether
// as their owner.
func (a *Announcer) answering() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, speaker := range a.o.Speakers {
		for _, an := range speaker.Answering() {
			out[an.Address] = out[an.Address] || an.Owns()
		}
	}
	return out
}
