package checker

import (
	"math"
	"time"
)

// exemption is a reason why something may be wrong for a time.
type exemption struct {
	name string

	// page is the section of the manual or of a README that admits it, from the root of the repository.
	page string

	// known replaces page if the name is that of a known fault in test/promises. Such an entry
	// excuses nothing: it gives a finding its name, and bounds the fault.
	known bool

	// allows is the allowance of one fault for one address and client, by symptom.
	allows allowances

	// slower is set if the times include finding a fault. It returns what a slower preset adds.
	slower func(*Cluster) time.Duration

	// covers tells whether a fault explains an outage at its current sample. It is asked while
	// the fault lasts, and for the time after.
	covers func(outage, Fault) bool
	after  time.Duration

	// eachOutage is set where the manual gives the time to each outage, and not to each fault.
	// The outage then has to begin within the time after.
	eachOutage bool

	// long is set if two or three such outages would exceed maxTotalOutage, which therefore leaves them out.
	long bool
}

// knownAs returns the name of the known fault, or "" for an exemption of the manual.
func (e exemption) knownAs() string {
	if e.known {
		return e.name
	}
	return ""
}

// applies tells whether the exemption covers an outage at its current sample, because of a fault.
func (e exemption) applies(o outage, f Fault) bool {
	at := o.at()
	if e.eachOutage {
		at = o.first().at()
	}
	return f.From <= o.at()+SampleInterval && at <= f.Until+e.after+o.slowerGossip() && e.covers(o, f)
}

type allowances map[Symptom]time.Duration

// whileItLasts is the allowance for what the manual admits as long as its cause lasts.
const whileItLasts = time.Duration(math.MaxInt64)

// times returns the allowance for a number of moves.
func times(moves int) time.Duration { return time.Duration(moves) * SampleInterval }

// allowance returns the allowance for a symptom with a cluster's preset.
func (e exemption) allowance(c *Cluster, s Symptom) time.Duration {
	switch d := e.allows[s]; {
	case d == 0 || d == whileItLasts || s == Moved:
		return d
	case e.slower != nil:
		return d + e.slower(c)
	default:
		return d
	}
}

// source returns the page that admits it.
func (e exemption) source() string {
	if e.known {
		return "docs/reference/known-faults.md"
	}
	return e.page
}
