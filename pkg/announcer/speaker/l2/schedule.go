package l2

import (
	"cmp"
	"container/heap"
	"time"
)

// schedule is a priority queue of one interface's claims, ordered by the time of their next frame.
// Claims that are already due are ordered by rank.
type schedule struct {
	later queue  // the claims that are not due yet, by time
	ready queue  // the claims that are due, by rank and then by time
	seq   uint64 // counts the calls of put
}

func newSchedule() schedule {
	return schedule{
		later: queue{compare: byDue},
		ready: queue{compare: func(a, b *queueEntry) int { return cmp.Or(cmp.Compare(a.rank, b.rank), byDue(a, b)) }},
	}
}

func byDue(a, b *queueEntry) int { return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.seq, b.seq)) }

// queueEntry is a claim's place in a schedule.
type queueEntry struct {
	due  time.Time
	rank int
	seq  uint64 // breaks ties in insertion order

	claim *claim
	queue *queue // the queue that contains the entry; nil if no frame is scheduled
	slot  int    // the index in that queue
}

// put schedules p for the time due, replacing any earlier scheduling of p. Among due entries, the
// lowest rank goes first.
func (s *schedule) put(p *queueEntry, due time.Time, rank int) {
	s.remove(p)
	s.seq++
	p.due = due
	p.rank = rank
	p.seq = s.seq
	heap.Push(&s.later, p)
}

// remove removes p from the schedule, if it is scheduled.
func (s *schedule) remove(p *queueEntry) {
	if p.queue != nil {
		heap.Remove(p.queue, p.slot)
	}
}

// next returns the due claim with the lowest rank, or nil if none is due. The claim stays in the
// schedule until it is rescheduled or removed.
func (s *schedule) next(now time.Time) *claim {
	for len(s.later.entries) > 0 && !s.later.entries[0].due.After(now) {
		heap.Push(&s.ready, heap.Pop(&s.later))
	}
	if len(s.ready.entries) == 0 {
		return nil
	}
	return s.ready.entries[0].claim
}

// nextDue returns the earliest time among the entries that are not due yet, or zero if there are
// none.
func (s *schedule) nextDue() time.Time {
	if len(s.later.entries) == 0 {
		return time.Time{}
	}
	return s.later.entries[0].due
}

// queue implements heap.Interface.
type queue struct {
	entries []*queueEntry
	compare func(a, b *queueEntry) int
}

func (q *queue) Len() int           { return len(q.entries) }
func (q *queue) Less(i, j int) bool { return q.compare(q.entries[i], q.entries[j]) < 0 }

func (q *queue) Swap(i, j int) {
	q.entries[i], q.entries[j] = q.entries[j], q.entries[i]
	q.entries[i].slot, q.entries[j].slot = i, j
}

func (q *queue) Push(x any) {
	p := x.(*queueEntry)
	p.queue = q
	p.slot = len(q.entries)
	q.entries = append(q.entries, p)
}

func (q *queue) Pop() any {
	end := len(q.entries) - 1
	p := q.entries[end]
	q.entries[end] = nil
	q.entries = q.entries[:end]
	p.queue = nil
	return p
}
