package evidence

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/liveness"
)

// AnswerWithin is how long a trial waits for its answers. The next one follows at once if
// it fails, so it takes two Rounds.
const AnswerWithin = 400 * time.Millisecond

const (
	// A baseline that fails is repeated after baselineFirst, and then ever later.
	baselineFirst = 2 * time.Second
	baselineEvery = 10 * time.Minute

	signEvery  = time.Second     // while a held machine gives a sign
	auditEvery = 5 * time.Second // while a stand-in is heard

	// A hold ends after failuresAtMost trials in a row without a sign, which is 3 s. All but
	// the first have synsAtMost SYNs: with 5 % loss on each of four hops, they fail by
	// chance once in 10^15 times.
	failuresAtMost = 6
	synsAtMost     = 4

	// restartWithin replaces it, with 10 s, for an announcer that stopped in order, if no
	// check has ever worked.
	restartWithin = 20

	// A stand-in is unheard after so many trials in a row.
	silencesAtMost = 3

	// QuestionsAtOnce is how often one trial asks by ARP or NDP.
	QuestionsAtOnce = 3
)

// Port is what came of an attempt to connect.
type Port uint8

// The outcomes.
const (
	Silent Port = iota // or it was not asked
	Open
	Closed
)

// Trial is what to ask about one owner, all at once.
type Trial struct {
	SYNs    []Target
	Kubelet bool
}

// Signs are the answers to a Trial.
type Signs struct {
	Forwarded netip.AddrPort // a target that answered its SYN; invalid: none did
	Kubelet   Port
}

// Hold looks for signs that one owner forwards. While the owner has its announcer, it takes
// the baseline. The zero value is ready.
//
// An answered SYN is a sign. The kubelet's port is one only while no SYN is known to work:
// a kubelet may outlive kube-proxy's rules.
type Hold struct {
	proven   netip.AddrPort // answered the last SYN that was answered at all
	first    netip.AddrPort // the owner's first target
	away     bool
	failures int // in a row
	turn     int // of the next target
	due      time.Time
}

// Next returns the trial that is due, if one is. The caller reports its signs before it asks again.
func (h *Hold) Next(now time.Time, o Owner) (Trial, bool) {
	h.follow(o)
	if now.Before(h.due) || !o.Away && len(o.Targets) == 0 {
		return Trial{}, false
	}
	count := 1
	if o.Away && h.failures > 0 {
		count = synsAtMost
	}
	t := Trial{Kubelet: o.Away && !h.proven.IsValid()}
	if i := h.find(o); i >= 0 {
		t.SYNs = append(t.SYNs, o.Targets[i])
	}
	for ; len(t.SYNs) < count && len(o.Targets) > 0; h.turn++ {
		t.SYNs = append(t.SYNs, o.Targets[h.turn%len(o.Targets)])
	}
	return t, true
}

func (h *Hold) find(o Owner) int {
	return slices.IndexFunc(o.Targets, func(t Target) bool { return t.To == h.proven })
}

// follow starts anew when a hold begins, and when the baseline is of no use any more.
func (h *Hold) follow(o Owner) {
	var first netip.AddrPort
	if len(o.Targets) > 0 {
		first = o.Targets[0].To
	}
	outdated := h.proven.IsValid() && h.find(o) < 0
	if outdated {
		h.proven = netip.AddrPort{}
	}
	if o.Away != h.away || !o.Away && (outdated || first != h.first && !h.proven.IsValid()) {
		h.failures, h.due = 0, time.Time{}
	}
	h.away, h.first = o.Away, first
}

// Note takes in the signs of the last trial. It tells whether the hold is to end, and why.
func (h *Hold) Note(now time.Time, o Owner, s Signs) (why liveness.Ending, ends bool) {
	if s.Forwarded.IsValid() {
		h.proven = s.Forwarded
	}
	if h.failures++; s.Forwarded.IsValid() || s.Kubelet == Open {
		h.failures = 0
	}
	switch {
	case !h.away:
		h.noteBaseline(now, o)
	case h.failures == 0:
		h.due = now.Add(signEvery)
	case h.proven.IsValid():
		return liveness.NotForwarding, h.failures >= failuresAtMost
	case o.Stopped && s.Kubelet == Silent:
		return liveness.NoSign, h.failures >= restartWithin
	default:
		return liveness.NoSign, h.failures >= failuresAtMost
	}
	return "", false
}

func (h *Hold) noteBaseline(now time.Time, o Owner) {
	switch {
	case h.failures == 0:
		h.due = now.Add(baselineEvery)
	case !o.Away: // or the SYN met the very fault that it is to find
		h.proven, h.due = netip.AddrPort{}, now.Add(retryBaseline(h.failures))
	}
}

// retryBaseline returns how long to wait after so many failures in a row.
func retryBaseline(failures int) time.Duration {
	return min(baselineFirst<<min(failures-1, 16), baselineEvery)
}

// Reply is what a stand-in says to a hello that asks whether it answers for an address.
type Reply uint8

// The replies.
const (
	NoReply Reply = iota // as with isolated ports
	Confirms
	Denies // it has another view
)

// Audit listens to one stand-in. The zero value is ready.
type Audit struct {
	silences, denials int // since it was last heard
	due               time.Time
}

// Due tells whether it is time to ask.
func (a *Audit) Due(now time.Time) bool { return !now.Before(a.due) }

// Note takes in whether an answer for the address arrived, and the stand-in's reply on the same
// link. Only a reply makes silence a proof. Note tells whether the hold is to end, and whether
// that is because the network drops the answers of stand-ins.
func (a *Audit) Note(now time.Time, heard bool, reply Reply) (ends, dropped bool) {
	switch {
	case heard:
		a.silences, a.denials, a.due = 0, 0, now.Add(auditEvery)
	case reply == Confirms:
		a.silences++
	case reply == Denies:
		a.denials++
	default:
		a.due = now.Add(AnswerWithin)
	}
	dropped = a.silences >= silencesAtMost
	return dropped || a.denials >= failuresAtMost, dropped
}
