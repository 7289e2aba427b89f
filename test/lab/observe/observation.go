package observe

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Question is one ARP request or Neighbor Solicitation.
type Question struct {
	Time    time.Time
	Replies int // how many were received
}

// A Reply is one answer to a question.
type Reply struct {
	Time  time.Time // when the kernel got it
	Asked time.Time // when the question was sent
	MAC   string
}

// An Announcement is a frame that advertises an address's MAC without a request from the Watcher:
// gratuitous ARP, an unsolicited Neighbor Advertisement, or any other ARP frame sent from the
// address.
type Announcement struct {
	Time time.Time
	MAC  string
}

// A Gap is a period in which no request got a reply.
type Gap struct {
	From, To  time.Time // the replies before and after it; To is now when it lasts
	Questions int       // asked and not answered
}

// Length returns how long the gap was.
func (g Gap) Length() time.Duration { return g.To.Sub(g.From) }

// A Run is a sequence of consecutive replies with the same MAC.
type Run struct {
	MAC         string
	First, Last time.Time
	Replies     int
}

// An Observation records the requests, replies and announcements for one address. Its methods may
// be called while the Watcher runs.
type Observation struct {
	addr netip.Addr

	mu            sync.Mutex
	questions     []Question
	open          map[netip.Addr]int // sender -> index of its last question
	replies       []Reply
	announcements []Announcement
}

func (o *Observation) recordProbe(sender netip.Addr, at time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open == nil {
		o.open = map[netip.Addr]int{}
	}
	o.open[sender] = len(o.questions)
	o.questions = append(o.questions, Question{Time: at})
}

// unasked takes back the last question, which could not be sent.
func (o *Observation) unasked(sender netip.Addr) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.open, sender)
	o.questions = o.questions[:len(o.questions)-1]
}

func (o *Observation) recordAnswer(a answer, at time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	i, ok := o.open[a.to]
	if !ok {
		o.announcements = append(o.announcements, Announcement{Time: at, MAC: a.mac.String()})
		return
	}
	o.questions[i].Replies++
	o.replies = append(o.replies, Reply{Time: at, Asked: o.questions[i].Time, MAC: a.mac.String()})
}

// Replies returns the replies received in [from, to). A zero to means now.
func (o *Observation) Replies(from, to time.Time) []Reply {
	o.mu.Lock()
	defer o.mu.Unlock()
	return within(o.replies, func(r Reply) time.Time { return r.Time }, from, to)
}

// Announcements returns the announcements received in [from, to). A zero to means now.
func (o *Observation) Announcements(from, to time.Time) []Announcement {
	o.mu.Lock()
	defer o.mu.Unlock()
	return within(o.announcements, func(a Announcement) time.Time { return a.Time }, from, to)
}

// Questions returns the requests sent in [from, to). A zero to means now. The latest requests may
// still get replies.
func (o *Observation) Questions(from, to time.Time) []Question {
	o.mu.Lock()
	defer o.mu.Unlock()
	return within(o.questions, func(q Question) time.Time { return q.Time }, from, to)
}

// Unanswered returns the requests sent in [from, to) that have no reply yet. to should be far
// enough in the past for replies to have arrived.
func (o *Observation) Unanswered(from, to time.Time) []Question {
	return slices.DeleteFunc(o.Questions(from, to), func(q Question) bool { return q.Replies > 0 })
}

// within returns a copy of the elements whose time is in [from, to). all must be sorted by time. A
// zero to means no upper limit.
func within[T any](all []T, at func(T) time.Time, from, to time.Time) []T {
	byTime := func(x T, t time.Time) int { return at(x).Compare(t) }
	begin, _ := slices.BinarySearchFunc(all, from, byTime)
	end := len(all)
	if !to.IsZero() {
		end, _ = slices.BinarySearchFunc(all, to, byTime)
	}
	return slices.Clone(all[begin:max(begin, end)])
}

// MACs returns the distinct MACs of the replies in [from, to), sorted. A zero to means now.
func (o *Observation) MACs(from, to time.Time) []string {
	var macs []string
	for _, r := range o.Replies(from, to) {
		macs = append(macs, r.MAC)
	}
	slices.Sort(macs)
	return slices.Compact(macs)
}

// Gaps returns the periods without replies that lasted at least length. It ignores the time before
// the first reply.
func (o *Observation) Gaps(length time.Duration) []Gap {
	replies := o.Replies(time.Time{}, time.Time{})
	var gaps []Gap
	for i, r := range replies {
		g := Gap{From: r.Time, To: time.Now()}
		if i+1 < len(replies) {
			g.To = replies[i+1].Time
		}
		if g.Length() >= length {
			g.Questions = len(o.Unanswered(g.From, g.To))
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// Runs groups consecutive replies by MAC. Two hosts that reply concurrently produce many short
// runs.
func (o *Observation) Runs() []Run {
	var runs []Run
	for _, r := range o.Replies(time.Time{}, time.Time{}) {
		if n := len(runs); n == 0 || runs[n-1].MAC != r.MAC {
			runs = append(runs, Run{MAC: r.MAC, First: r.Time})
		}
		last := &runs[len(runs)-1]
		last.Last = r.Time
		last.Replies++
	}
	return runs
}

// Moves counts how often the address changed its MAC after from. It ignores runs shorter than long,
// which come from two hosts replying concurrently.
func (o *Observation) Moves(from time.Time, long time.Duration) int {
	moves, holder := 0, ""
	for _, r := range o.Runs() {
		if r.Last.Sub(r.First) < long {
			continue
		}
		if holder != "" && r.MAC != holder && r.First.After(from) {
			moves++
		}
		holder = r.MAC
	}
	return moves
}

// FirstReplyAfter returns the first reply to a question that was asked at or
// after t.
func (o *Observation) FirstReplyAfter(t time.Time) (Reply, bool) {
	for _, r := range o.Replies(t, time.Time{}) {
		if !r.Asked.Before(t) {
			return r, true
		}
	}
	return Reply{}, false
}

// WaitReply waits for the first reply to a question that is asked at or after
// t.
func (o *Observation) WaitReply(ctx context.Context, t time.Time) (Reply, error) {
	return o.wait(ctx, "no reply", func() (Reply, bool) { return o.FirstReplyAfter(t) })
}

// WaitOther waits for the first reply to a question asked at or after t that
// comes from another MAC address than mac.
func (o *Observation) WaitOther(ctx context.Context, t time.Time, mac string) (Reply, error) {
	return o.wait(ctx, "no reply from another than "+mac, func() (Reply, bool) {
		for _, r := range o.Replies(t, time.Time{}) {
			if r.MAC != mac && !r.Asked.Before(t) {
				return r, true
			}
		}
		return Reply{}, false
	})
}

// Alone returns the only MAC that has replied during the last period of length quiet. since is the
// time of the last reply with a different MAC, or from if there has been none since then. ok is
// false if several MACs or none replied, or if from is less than quiet ago.
func (o *Observation) Alone(from time.Time, quiet time.Duration) (mac string, since time.Time, ok bool) {
	now := time.Now()
	macs := o.MACs(now.Add(-quiet), now)
	if len(macs) != 1 || now.Sub(from) < quiet {
		return "", from, false
	}
	since = from
	for _, r := range o.Replies(from, now) {
		if r.MAC != macs[0] {
			since = r.Time
		}
	}
	return macs[0], since, true
}

// WaitAlone waits until Alone succeeds, and returns its result.
func (o *Observation) WaitAlone(ctx context.Context, from time.Time, quiet time.Duration) (mac string, since time.Time, err error) {
	r, err := o.wait(ctx, fmt.Sprintf("not one MAC address alone for %s", quiet), func() (Reply, bool) {
		mac, since, ok := o.Alone(from, quiet)
		return Reply{MAC: mac, Time: since}, ok
	})
	return r.MAC, r.Time, err
}

func (o *Observation) wait(ctx context.Context, complaint string, find func() (Reply, bool)) (Reply, error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if r, ok := find(); ok {
			return r, nil
		}
		select {
		case <-ctx.Done():
			return Reply{}, fmt.Errorf("%s for %s: %w; %s", complaint, o.addr, ctx.Err(), o)
		case <-tick.C:
		}
	}
}

// String returns the number of unanswered requests, and a timeline of the MACs that replied.
func (o *Observation) String() string {
	var timeline strings.Builder
	fmt.Fprintf(&timeline, "%s: %d questions, %d unanswered", o.addr,
		len(o.Questions(time.Time{}, time.Time{})), len(o.Unanswered(time.Time{}, time.Time{})))
	for _, r := range o.Runs() {
		fmt.Fprintf(&timeline, "\n  %s to %s: %d replies from %s", clock(r.First), clock(r.Last), r.Replies, r.MAC)
	}
	return timeline.String()
}

func clock(t time.Time) string { return t.Format("15:04:05.000") }
