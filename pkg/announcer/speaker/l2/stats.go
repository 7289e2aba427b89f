package l2

import (
	"sync/atomic"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// A Speaker reports in the types of package debugapi, which documents them.
type (
	Conflict      = debugapi.Conflict
	ConflictCause = debugapi.ConflictCause
	Withheld      = debugapi.Withheld
	FamilyStats   = debugapi.Frames
	LinkStats     = debugapi.Layer2Link
)

// The causes of a Conflict.
const (
	ForeignHost     = debugapi.ForeignStation
	KernelAnswers   = debugapi.KernelAnswers
	MemberAnnounces = debugapi.MemberAnnounces
	OtherProgram    = debugapi.OtherProgram
)

// Stats contains the counters since New, and the current state of the interfaces.
type Stats struct {
	ARP, NDP FamilyStats
	Links    []LinkStats // the interfaces in use, sorted by name
}

// familyStats has the counters behind FamilyStats. The readers and the loop share it.
type familyStats struct {
	requests, replies, unsent   atomic.Uint64
	gratuitous, probes, foreign atomic.Uint64
	dropped                     [causes]atomic.Uint64
}

func (s *familyStats) read() FamilyStats {
	out := FamilyStats{
		Requests:   s.requests.Load(),
		Replies:    s.replies.Load(),
		Unsent:     s.unsent.Load(),
		Gratuitous: s.gratuitous.Load(),
		Probes:     s.probes.Load(),
		Foreign:    s.foreign.Load(),
		Dropped:    map[string]uint64{},
	}
	for c := accepted + 1; c < causes; c++ {
		out.Dropped[c.String()] = s.dropped[c].Load()
	}
	return out
}
