package journal

import (
	"maps"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

const (
	// maxBytes limits the journal's size on disk and in memory. When it is reached, the older half
	// is dropped.
	maxBytes = 1 << 20

	// maxSessionBytes is the part of maxBytes that BGP sessions may use, so that a flapping
	// session displaces only its own entries.
	maxSessionBytes = maxBytes / 4
)

// line is an encoded entry.
type line struct {
	text []byte // with its newline

	// routine is true if the entry results only from a change to a Service or its pods.
	routine bool

	// session is the peer of an entry about a session, and allSessions for an outage that sessions
	// have caused. It is empty for all other entries.
	session string
}

// allSessions is a placeholder for line.session that cannot be a peer's name.
const allSessions = "*"

var routineCauses = []plan.Cause{
	plan.CauseAllocated, plan.CauseReleased, plan.CauseEndpointsReady, plan.CauseNoEndpoints, plan.CauseNoLocalPod, plan.CauseLabelsChanged,
	debugapi.CauseNoAdvertisement, debugapi.CauseNoEligibleNode,
}

func newLine(e debugapi.Entry, encoded []byte) line {
	l := line{text: append(encoded, '\n'), routine: slices.Contains(routineCauses, e.Cause), session: e.Peer}
	if e.Cause == debugapi.CauseNoSession {
		l.session = allSessions
	}
	return l
}

// usage is the size of a journal in bytes.
type usage struct{ total, sessions int }

func (u *usage) add(l line) {
	u.total += len(l.text)
	if l.session != "" {
		u.sessions += len(l.text)
	}
}

func usageOf(lines []line) (u usage) {
	for _, l := range lines {
		u.add(l)
	}
	return u
}

// trimBusiestSession drops the older half of the lines of the session that uses the most space.
func trimBusiestSession(lines []line) []line {
	sizes := map[string]int{}
	for _, l := range lines {
		if l.session != "" {
			sizes[l.session] += len(l.text)
		}
	}
	busiest := slices.MaxFunc(slices.Sorted(maps.Keys(sizes)), func(a, b string) int { return sizes[a] - sizes[b] })
	excess := sizes[busiest] / 2
	var kept []line
	for _, l := range lines {
		if l.session == busiest && excess > 0 {
			excess -= len(l.text)
			continue
		}
		kept = append(kept, l)
	}
	return kept
}

// trimOldest returns the newest lines that fit into half of maxBytes. Routine lines, which result
// from Service changes, get at most half of that space. Otherwise anyone who can create Services
// could push failovers out of the journal. Lines about BGP sessions have their own limit, and are
// not counted.
func trimOldest(lines []line) []line {
	var kept []line
	size, routineSize := 0, 0
	for _, l := range slices.Backward(lines) {
		if l.routine {
			routineSize += len(l.text)
			if routineSize > maxBytes/4 {
				continue
			}
		}
		if l.session == "" {
			size += len(l.text)
		}
		if size > maxBytes/2 {
			break
		}
		kept = append(kept, l)
	}
	slices.Reverse(kept)
	return kept
}
