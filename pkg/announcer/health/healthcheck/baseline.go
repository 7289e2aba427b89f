package healthcheck

import "time"

// baselineState tracks whether one kind of probe is known to work for an owner, and so whether a
// missing reply indicates a failure.
type baselineState uint8

const (
	unproven     baselineState = iota // the announcer runs, and the probe gets no reply
	proven                            // the announcer runs, and the probe works
	heldUnproven                      // the announcer is down, and the probe is not known to work
	heldProven                        // the announcer is down, and the probe has worked
	failed                            // the announcer is down, and the probe has stopped working
)

// baselineInputs are the inputs to baselineTable.
type baselineInputs struct {
	held     bool // the owner's announcer is down
	answered bool // the last probe round got a reply
	failures int  // consecutive failed probe rounds
}

var baselineTable = table[baselineState, baselineInputs]{
	{[]baselineState{unproven}, func(f baselineInputs) bool { return f.held }, heldUnproven},
	{[]baselineState{proven}, func(f baselineInputs) bool { return f.held }, heldProven},
	{[]baselineState{heldUnproven}, func(f baselineInputs) bool { return !f.held }, unproven},
	{[]baselineState{heldProven, failed}, func(f baselineInputs) bool { return !f.held }, proven},

	{[]baselineState{unproven}, func(f baselineInputs) bool { return f.answered }, proven},
	// One failure keeps the baseline, because its cause may be about to stop the announcer too.
	{[]baselineState{proven}, func(f baselineInputs) bool { return f.failures > 1 }, unproven},
	{[]baselineState{heldUnproven, failed}, func(f baselineInputs) bool { return f.answered }, heldProven},
	{[]baselineState{heldProven}, func(f baselineInputs) bool { return f.failures >= failureThreshold }, failed},
}

// baselineCheck tracks one kind of probe to an owner. While the owner's announcer runs, it
// establishes whether the probe works (the baseline). It fails if the probe stops working while the
// announcer is down. The zero value is ready to use.
type baselineCheck struct {
	state    baselineState
	failures int       // consecutive failed probe rounds since the hold began or ended
	due      time.Time // when the next probe round is due; zero: at once
}

func (c *baselineCheck) held() bool { return c.state != unproven && c.state != proven }

// setHeld records whether the owner's announcer is down. A change resets the failure count and
// makes the next probe round due at once.
func (c *baselineCheck) setHeld(held bool) {
	if held != c.held() {
		*c = baselineCheck{state: baselineTable.next(c.state, baselineInputs{held: held})}
	}
}

// record updates the failure count and the state with the result of a probe round.
func (c *baselineCheck) record(answered bool) {
	c.failures++
	if answered {
		c.failures = 0
	}
	c.state = baselineTable.next(c.state, baselineInputs{held: c.held(), answered: answered, failures: c.failures})
}

// reset discards all probe results, so that the probe is no longer known to work.
func (c *baselineCheck) reset() {
	held := c.held()
	*c = baselineCheck{}
	c.setHeld(held)
}

// retryDelay returns how long to wait after a failed baseline probe. The delay doubles with each
// failure, up to maxBaselineInterval.
func (c *baselineCheck) retryDelay() time.Duration {
	return min(minBaselineRetry<<min(c.failures-1, 16), maxBaselineInterval)
}
