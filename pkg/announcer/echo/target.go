package echo

// How many requests in a row must stay unanswered. With 5 % loss each way, four
// do so once in ten thousand times, and ten once in ten billion.
const (
	suspectAfter = 4
	silentAfter  = 10
)

// Target counts the echo requests that one machine has left unanswered. It
// counts requests and not time, so a sender that stalls accuses nobody. The zero
// value has never been asked.
type Target struct {
	misses  int
	pending bool // the last request has no reply yet
}

// Sent notes a request.
func (t *Target) Sent() { t.pending = true }

// Replied notes a reply, to whichever request.
func (t *Target) Replied() { *t = Target{} }

// Expire counts a request without a reply as missed. The caller first reads all
// that has arrived.
func (t *Target) Expire() {
	if t.pending {
		t.misses, t.pending = t.misses+1, false
	}
}

// Undecided tells whether requests were missed, but too few for a verdict. The
// next one should follow soon.
func (t Target) Undecided() bool { return t.misses > 0 && !t.Silent() }

// Suspect tells whether more requests were missed than loss usually explains.
func (t Target) Suspect() bool { return t.misses >= suspectAfter }

// Silent tells whether the machine, or the way to it, is dead.
func (t Target) Silent() bool { return t.misses >= silentAfter }
