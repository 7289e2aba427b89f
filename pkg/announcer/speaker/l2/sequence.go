package l2

import "time"

const (
	framesPerSecond = 1000 // the rate limit for unsolicited frames on one interface
	frameBurst      = 10   // how far the sender may catch up after a delay

	// spanningTreeDelay is how long after an interface comes up all IPs are announced once more. A
	// switch port with the spanning tree protocol starts forwarding after 30 s.
	spanningTreeDelay = 35 * time.Second

	// defaultRefreshInterval applies if an announcement has no GratuitousRefresh.
	defaultRefreshInterval = time.Minute
)

// sequence lists a claim's unsolicited frames: one probe, the announcement rounds of a new owner,
// and then the periodic announcement (refresh) and its probe, which repeat. The ranks ensure that
// every IP is announced once before any is announced again, and in the first form (ARP request)
// before any in the second (ARP reply).
type sequence []timedFrame

// timedFrame is one entry of a sequence.
type timedFrame struct {
	kind frameKind
	gap  time.Duration // delay after the previous frame; the refresh uses refreshInterval
	rank int           // of several frames that are due, the lowest is sent first
}

// Indexes in a sequence.
const (
	firstProbe = 0
	firstRound = 1
)

// refresh returns the index of the periodic announcement in s.
func (s sequence) refresh() int { return len(s) - 2 }

// check returns the index of the periodic conflict probe in s.
func (s sequence) check() int { return len(s) - 1 }

// rounds are the times, after taking an address, at which a new owner announces it. A round is one
// announcement in each form of the protocol.
var rounds = []time.Duration{
	0, 100 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second,
}

var (
	arpSequence = sequenceOf(request, gratuitousReply)
	ndpSequence = sequenceOf(request)
)

// sequenceOf builds a protocol's sequence of unsolicited frames: a probe, the initial announcement
// rounds with one frame of each of forms, and then the periodic announcement and its probe.
func sequenceOf(forms ...frameKind) sequence {
	out := sequence{{kind: probe}}
	last := time.Duration(0)
	for i, at := range rounds {
		for j, form := range forms {
			out = append(out, timedFrame{kind: form, gap: at - last, rank: 2*i + j})
			last = at
		}
	}
	return append(out,
		timedFrame{kind: forms[0], rank: 2 * len(rounds)},
		timedFrame{kind: probe, rank: 2*len(rounds) + 1})
}

// lastRound returns the index in s at which the last of the initial announcement rounds begins.
func (s sequence) lastRound() int {
	i := s.refresh() - 1
	for s[i].gap == 0 {
		i--
	}
	return i
}
