package detector

// The numbers of consecutive missed pings that make a host Suspect and Silent. With 5 % loss in
// each direction, four misses happen by chance once in ten thousand times, and ten once in ten
// billion.
const (
	suspectThreshold = 4
	silentThreshold  = 10
)

// misses counts one host's unanswered pings. It counts pings and not time, so a stalled sender
// reports no host as failing. The zero value is a host that was never pinged.
type misses struct {
	count   int  // consecutive missed pings
	excused int  // misses allowed beyond silentThreshold, for a failover of the host's bond
	pending bool // the last ping has no reply yet
}

// sent records that a ping is waiting for its reply.
func (m *misses) sent() { m.pending = true }

// replied resets the count after a reply to any ping.
func (m *misses) replied() { *m = misses{} }

// expire counts the pending ping, if any, as missed. The caller must first process all received
// replies.
func (m *misses) expire() {
	if m.pending {
		m.count++
		m.pending = false
	}
}

// undecided reports whether the host has missed some pings, but too few to count as silent. The
// next ping should follow soon.
func (m misses) undecided() bool { return m.count > 0 && !m.silent() }

// suspect reports whether the host has missed more pings than packet loss usually explains.
func (m misses) suspect() bool { return m.count >= suspectThreshold }

// silent reports whether so many pings were missed that the host, or the path to it, must be down.
func (m misses) silent() bool { return m.count >= silentThreshold+m.excused }

// rateTestThreshold is more than the burst that a firewall's rate limit usually allows.
const rateTestThreshold = 100

// rateLimitTest checks whether pings to a host are still rate-limited, or ever were: two short
// outages look the same. The test starts with a reply, and pings in every round until too many
// consecutive pings are missed.
type rateLimitTest struct{ replies, misses int }

// count records whether the host replied in this round, and reports whether to ping it again in the
// next.
func (t *rateLimitTest) count(reply bool) (again bool) {
	switch {
	case reply:
		*t = rateLimitTest{replies: t.replies + 1}
	case t.replies > 0 && t.misses+1 < suspectThreshold:
		t.misses++
	default:
		*t = rateLimitTest{}
	}
	return t.replies > 0
}

// passed reports whether enough pings were answered at the full rate to rule out a rate limit.
func (t *rateLimitTest) passed() bool { return t.replies >= rateTestThreshold }
