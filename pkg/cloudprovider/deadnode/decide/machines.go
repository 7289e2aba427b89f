// Package decide says which machines are dead, and which of their pods may be
// marked not ready. It is pure: evidence in, verdicts out.
package decide

import (
	"slices"
	"time"
)

const (
	// misses is how many probes in a row a port must miss. Counting them keeps a
	// controller that stalls from accusing anybody.
	misses = 3

	// fresh is how old the result of a probe may be when pods are marked.
	fresh = time.Second

	// lately is how long an answer shows that the controller can reach a port.
	lately = 2 * time.Minute

	// patience is how long a report stays open after it is due. By then Kubernetes
	// has judged the Node itself.
	patience = time.Minute

	// maxControls is how many other machines are probed together with a suspect.
	maxControls = 5
)

// A Snapshot is all evidence at one moment. Its times are by one clock.
type Snapshot struct {
	Now   time.Time
	Wait  time.Duration // for how long a machine must be silent
	Nodes []Node        // all of the cluster, by name
}

// A Node is the evidence about one machine. A zero time means never.
type Node struct {
	Name     string
	Ready    bool      // by its Node object
	Reported time.Time // since when it is silent, by the latest report that it is dead; zero: there is none
	Probes   Probes
	Lease    Lease
}

// Probes are the results of the controller's connections to a port of a machine.
type Probes struct {
	Answered time.Time // when the last one began that was accepted or refused
	Misses   int       // how many got no answer since
	Missed   time.Time // when the last of those ended
}

// Lease says what happened to a node's Lease since the report.
type Lease int

// The states of a Lease.
const (
	LeaseUnchecked Lease = iota
	LeaseUnchanged
	LeaseRenewed
)

// A Verdict is the judgement of a report. It is the value of a metric's label, so
// changing one is an API change.
type Verdict string

// Verdicts that further evidence will change.
const (
	Waiting    Verdict = "Waiting"    // the port has not been silent for long enough
	CutOff     Verdict = "CutOff"     // other machines do not answer the controller either
	CheckLease Verdict = "CheckLease" // only the Lease is left to check
)

// Final verdicts.
const (
	Dead         Verdict = "Dead"
	PortAnswers  Verdict = "PortAnswers"  // after the report
	Renewed      Verdict = "LeaseRenewed" // after the report
	NeverReached Verdict = "NeverReached" // the port did not answer lately, so its silence means nothing
	TooManyDead  Verdict = "TooManyDead"  // half of the nodes or more
	NotReady     Verdict = "NodeNotReady" // Kubernetes marks the pods itself
	Expired      Verdict = "Expired"      // no other verdict came in time
)

// Final tells whether a verdict closes the report.
func (v Verdict) Final() bool { return v != Waiting && v != CutOff && v != CheckLease }

// Machines returns a verdict for each node that announcers report.
func Machines(s Snapshot) map[string]Verdict {
	verdicts := map[string]Verdict{}
	tooMany, controls := 2*len(s.Down()) >= len(s.Nodes), s.Controls()
	for _, n := range s.Nodes {
		if n.Reported.IsZero() {
			continue
		}
		v := s.judge(n)
		switch {
		case v.Final():
		case tooMany:
			v = TooManyDead
		case v == Waiting:
		case !s.reachesMost(controls):
			v = CutOff
		case n.Lease == LeaseUnchanged:
			v = Dead
		}
		verdicts[n.Name] = v
	}
	return verdicts
}

// judge looks at the evidence about one machine alone.
func (s Snapshot) judge(n Node) Verdict {
	due, p := n.Reported.Add(s.Wait), n.Probes
	switch {
	case p.Answered.After(n.Reported):
		return PortAnswers
	case n.Lease == LeaseRenewed:
		return Renewed
	case !n.Ready:
		return NotReady
	case n.Reported.Sub(p.Answered) > lately:
		return NeverReached
	case s.Now.Sub(due) > patience:
		return Expired
	case p.Misses < misses || p.Missed.Before(due) || s.Now.Sub(p.Missed) > fresh:
		return Waiting
	}
	return CheckLease
}

// Down returns the nodes that seem dead to anybody: Kubernetes, announcers or the
// controller.
func (s Snapshot) Down() map[string]bool {
	down := map[string]bool{}
	for _, n := range s.Nodes {
		if s.down(n) {
			down[n.Name] = true
		}
	}
	return down
}

func (s Snapshot) down(n Node) bool {
	return !n.Ready || n.Reported.After(n.Probes.Answered) || s.reached(n) && n.Probes.Misses >= misses
}

func (s Snapshot) reached(n Node) bool { return s.Now.Sub(n.Probes.Answered) <= lately }

// Controls returns the nodes to probe together with suspects. Their answers show
// that the controller's own network works.
func (s Snapshot) Controls() []Node {
	controls := slices.DeleteFunc(slices.Clone(s.Nodes), func(n Node) bool { return s.down(n) || !s.reached(n) })
	return controls[:min(len(controls), maxControls)]
}

// reachesMost tells whether more than half of the controls answer now. One is not
// enough: it may be the controller's own machine.
func (s Snapshot) reachesMost(controls []Node) bool {
	answering := 0
	for _, n := range controls {
		if n.Probes.Misses == 0 && s.Now.Sub(n.Probes.Answered) <= fresh {
			answering++
		}
	}
	return answering > 1 && 2*answering > len(controls)
}
