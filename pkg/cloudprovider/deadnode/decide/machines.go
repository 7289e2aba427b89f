// Package decide determines which nodes are dead, and which of their pods may be marked not ready.
// It does no I/O: it turns a Snapshot of reports, probes and Leases into a Verdict for each
// reported node. Read machines.go first; pods.go has the rules for pods.
package decide

import (
	"cmp"
	"slices"
	"time"
)

const (
	// missThreshold is how many consecutive probes must fail. Counting probes, and not only time,
	// keeps a stalled controller from declaring a node dead.
	missThreshold = 3

	// maxProbeAge is how old the result of a probe may be when pods are marked.
	maxProbeAge = time.Second

	// reachedPeriod is how long a response counts as proof that the controller can reach a port.
	reachedPeriod = 2 * time.Minute

	// reportTimeout is how long a report stays open after it is due, or after an API server outage.
	// By then Kubernetes has detected a dead Node itself. No outage extends it beyond
	// maxReportTimeout.
	reportTimeout    = time.Minute
	maxReportTimeout = time.Hour

	// leaseLapsePeriod is how long a Lease must stay unchanged where other evidence is weak.
	// A kubelet renews it every 10 s.
	leaseLapsePeriod = 12 * time.Second

	// maxControls is how many healthy nodes are probed for comparison with a suspect.
	maxControls = 5
)

// A Snapshot is all evidence at one moment. All its times come from the same clock.
type Snapshot struct {
	Now       time.Time
	Wait      time.Duration // how long a node must be unreachable
	APIFailed time.Time     // when an API request last failed
	Nodes     []Node        // all nodes, sorted by name
}

// A Node is the evidence about one node. A zero time means never.
type Node struct {
	Name     string
	Ready    bool      // according to the Node object
	Reported time.Time // the time of death in the strongest report; zero if there is none
	Report   ReportKind

	Machine  Probes // an accepted or refused connection counts as a response
	Programs Probes // only a connection that the announcer or kubelet accepts counts

	Lease        Lease
	LeaseRead    time.Time // when the Lease was first read after the report
	OtherRenewed bool      // another node has renewed its Lease since then
}

// ReportKind classifies an announcer's report of a dead node.
type ReportKind int

// The kinds of report, from strongest to weakest.
const (
	Silent ReportKind = iota // several announcers get no response at all from the node
	Gone                     // no Kubernetes component or pod responds, though the kernel may
	Alone                    // like Gone, but from an announcer that may be cut off itself
)

// probes returns the probe results that could disprove n's report. Any TCP response disproves a
// Silent report; the other kinds require an accepted connection.
func (n Node) probes() Probes {
	if n.Report == Silent {
		return n.Machine
	}
	return n.Programs
}

// Probes summarizes the controller's TCP probes of a node.
type Probes struct {
	Answered time.Time // when the last successful probe began
	Misses   int       // how many probes have failed since
	Missed   time.Time // when the last failed probe ended
}

// Lease records whether a node has renewed its Lease since the report.
type Lease int

// The states of a Lease.
const (
	LeaseUnchecked Lease = iota
	LeaseUnchanged
	LeaseRenewed
)

// A Verdict is the result of evaluating a dead-node report. Verdicts are metric label values, so
// changing one is an API change.
type Verdict string

// Verdicts that further evidence will change.
const (
	Waiting    Verdict = "Waiting"    // the port has not been unreachable for long enough
	CutOff     Verdict = "CutOff"     // the controller cannot reach other nodes either
	AwaitLease Verdict = "AwaitLease" // the evidence is weak, so the Lease must stay unchanged for longer
	CheckLease Verdict = "CheckLease" // only the Lease is left to check
)

// Final verdicts.
const (
	Dead        Verdict = "Dead"
	PortAnswers Verdict = "PortAnswers"  // a probe succeeded after the report
	Renewed     Verdict = "LeaseRenewed" // the node renewed its Lease after the report
	NotReady    Verdict = "NodeNotReady" // Kubernetes marks the pods itself
	Expired     Verdict = "Expired"      // no other verdict came in time

	// These two end an inconclusive wait for the Lease, and give the reason why the evidence was
	// weak.
	NeverReached Verdict = "NeverReached" // the port was unreachable before, so failed probes prove little
	TooManyDead  Verdict = "TooManyDead"  // the controller or announcer sees at least half of the nodes as dead
)

// FinalVerdicts returns the verdicts that close a report.
func FinalVerdicts() []Verdict {
	return []Verdict{Dead, PortAnswers, Renewed, NotReady, Expired, NeverReached, TooManyDead}
}

// Final reports whether v closes the dead-node report, as opposed to awaiting more evidence.
func (v Verdict) Final() bool { return slices.Contains(FinalVerdicts(), v) }

// Machines returns a verdict for each node that announcers report as dead, keyed by node name.
func Machines(s Snapshot) map[string]Verdict {
	verdicts := map[string]Verdict{}
	tooMany := 2*len(s.Down()) >= len(s.Nodes)
	cutOff := !s.reachesMost(s.Controls())
	for _, n := range s.Nodes {
		if !n.Reported.IsZero() {
			verdicts[n.Name] = s.evaluate(n, weakness(n, tooMany), cutOff)
		}
	}
	return verdicts
}

// weakness returns the reason why a report and failed probes are not enough to declare n dead, or
// "" if they are enough. tooMany means that at least half of the nodes seem dead.
func weakness(n Node, tooMany bool) Verdict {
	switch {
	case n.Reported.Sub(n.Machine.Answered) > reachedPeriod:
		return NeverReached
	case tooMany, n.Report == Alone:
		return TooManyDead
	}
	return ""
}

// evaluate returns the verdict for a node that is reported dead. weak is the result of weakness,
// and cutOff means that the controller cannot reach the other nodes either. The first matching case
// wins.
func (s Snapshot) evaluate(n Node, weak Verdict, cutOff bool) Verdict {
	due := n.Reported.Add(s.Wait)
	p := n.probes()
	overdue := s.Now.Sub(due)
	// No pod can be marked while the API server is down, so an outage extends the timeout.
	timedOut := overdue > reportTimeout && s.Now.Sub(s.APIFailed) > reportTimeout
	// The port has missed enough probes, and the last miss is recent and not before due.
	probesConfirm := p.Misses >= missThreshold && !p.Missed.Before(due) && s.Now.Sub(p.Missed) <= maxProbeAge

	switch {
	case n.Report == Silent && p.Answered.After(n.Reported):
		return PortAnswers
	case p.Answered.After(due): // in a shutdown, a port may close only shortly after the report
		return PortAnswers
	case n.Lease == LeaseRenewed:
		return Renewed
	case !n.Ready && n.LeaseRead.Before(n.Reported):
		return NotReady
	case !n.Ready: // Kubernetes was faster than the wait for the Lease
		return cmp.Or(weak, NotReady)
	case timedOut, overdue > maxReportTimeout:
		return cmp.Or(weak, Expired)
	case !probesConfirm:
		return Waiting
	case weak != "" && !s.leaseLapsed(n):
		return AwaitLease
	case weak == "" && cutOff:
		return CutOff
	case n.Lease == LeaseUnchanged:
		return Dead
	}
	return CheckLease
}

// leaseLapsed reports whether n has had leaseLapsePeriod to renew its Lease, and another node's
// renewal proves that it could have.
func (s Snapshot) leaseLapsed(n Node) bool {
	watchedLongEnough := !n.LeaseRead.Before(n.Reported) && s.Now.Sub(n.LeaseRead) >= leaseLapsePeriod
	couldRenew := n.OtherRenewed && s.Now.Sub(s.APIFailed) >= leaseLapsePeriod
	return watchedLongEnough && couldRenew
}

// Down returns the set of nodes that seem dead to Kubernetes, to an announcer or to the
// controller's probes.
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
	p := n.probes()
	reportStands := n.Reported.After(p.Answered)
	stoppedAnswering := s.reached(n) && p.Misses >= missThreshold
	return !n.Ready || reportStands || stoppedAnswering
}

// reached reports whether n has responded to a probe within reachedPeriod.
func (s Snapshot) reached(n Node) bool { return s.Now.Sub(n.Machine.Answered) <= reachedPeriod }

// Controls returns up to maxControls healthy nodes to probe along with the nodes reported dead.
// Their responses show that the controller's own network works.
func (s Snapshot) Controls() []Node {
	controls := slices.DeleteFunc(slices.Clone(s.Nodes), func(n Node) bool { return s.down(n) || !s.reached(n) })
	return controls[:min(len(controls), maxControls)]
}

// reachesMost reports whether the controller's own network works: more than half of the healthy
// reference nodes in controls, and at least two, currently respond to probes. One is not enough,
// because it may be the controller's own node.
func (s Snapshot) reachesMost(controls []Node) bool {
	answering := 0
	for _, n := range controls {
		if n.Machine.Misses == 0 && s.Now.Sub(n.Machine.Answered) <= maxProbeAge {
			answering++
		}
	}
	return answering > 1 && 2*answering > len(controls)
}
