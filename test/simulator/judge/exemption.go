package judge

import (
	"math"
	"time"
)

// exemption is a reason why something may be wrong for a time.
type exemption struct {
	name string

	// page is where the manual admits it, below docs.
	page string

	// allows is the allowance of one fault for one address and client, by symptom.
	allows allowances

	// slower is set if the times include finding a fault. It returns what a slower preset adds.
	slower func(*Cluster) time.Duration

	// covers tells whether a fault explains an outage at its current sample. It is asked while
	// the fault lasts, and for the time after.
	covers func(outage, Fault) bool
	after  time.Duration

	// eachOutage replaces covers where the manual gives the time to each outage, whatever its cause.
	eachOutage func(outage) bool
}

type allowances map[Symptom]time.Duration

// whileItLasts is the allowance for what the manual admits as long as its cause lasts.
const whileItLasts = time.Duration(math.MaxInt64)

// times returns the allowance for a number of moves.
func times(moves int) time.Duration { return time.Duration(moves) * Every }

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
