package observe

import (
	"fmt"
	"time"
)

// Prompt is the time after a fault by which nearly all failures should be over.
const Prompt = 2500 * time.Millisecond

// An Outage summarizes a client's failed requests after a fault.
type Outage struct {
	Requests, Failed int
	Slow             int           // failed or took over a second, so they fail an impatient client
	Late             int           // of the failed ones, begun later than Prompt after the fault
	Last             time.Duration // from the fault to the beginning of the last failed one
}

// Outage counts the attempts that had not ended at the time of a fault.
func (a Attempts) Outage(fault time.Time) Outage {
	var o Outage
	for _, x := range a {
		if x.Begin.Add(x.Took).Before(fault) {
			continue
		}
		if x.Err != nil || x.Took > time.Second {
			o.Slow++
		}
		if o.Requests++; x.Err == nil {
			continue
		}
		o.Failed, o.Last = o.Failed+1, max(o.Last, x.Begin.Sub(fault))
		if x.Begin.Sub(fault) > Prompt {
			o.Late++
		}
	}
	return o
}

func (o Outage) String() string {
	if o.Failed == 0 {
		return fmt.Sprintf("0 of %d requests failed", o.Requests)
	}
	return fmt.Sprintf("%d of %d requests failed, %d of them after %s, the last after %.1f s", o.Failed, o.Requests, o.Late, Prompt, o.Last.Seconds())
}
