package deadnode

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode/decide"
)

// evidence stores the announcers' reports and this process's probe results. It is safe for
// concurrent use.
type evidence struct {
	mu        sync.Mutex
	reports   map[string]nodereport.Report // by the reporting announcer's node
	machines  map[string]machine
	apiFailed time.Time // see decide.Snapshot
}

// A machine contains this process's observations of one node.
type machine struct {
	probes, programs decide.Probes // see decide.Node
	port             port          // the port that responded last
	lease            lease         // Lease reads for the open report
	closed           time.Time     // reports up to this time have a final verdict
}

// A port is a TCP port that accepted or refused a probe.
type port struct {
	address   netip.AddrPort
	announcer bool // it is the announcer's port, and accepted the connection
}

func newEvidence() *evidence {
	return &evidence{reports: map[string]nodereport.Report{}, machines: map[string]machine{}}
}

// snapshot returns the reports, probe results and Lease reads for nodes, sorted by name.
func (e *evidence) snapshot(nodes []*v1.Node) decide.Snapshot {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := make([]decide.Node, len(nodes))
	for i, n := range nodes {
		m := e.machines[n.Name]
		out[i] = decide.Node{
			Name: n.Name, Ready: ready(n), Machine: m.probes, Programs: m.programs,
			LeaseRead: m.lease.firstRead, OtherRenewed: m.lease.otherRenewed,
		}
		out[i].Reported, out[i].Report = e.bestReport(n.Name)
	}
	slices.SortFunc(out, func(a, b decide.Node) int { return cmp.Compare(a.Name, b.Name) })
	return decide.Snapshot{APIFailed: e.apiFailed, Nodes: out}
}

// bestReport picks the strongest announcer report that node is dead, preferring the most recent
// among equals. It returns the reported time of death and the kind of report. since is zero if
// there is no report.
func (e *evidence) bestReport(node string) (since time.Time, best decide.ReportKind) {
	for _, r := range e.reports {
		f, found := r.Dead[node]
		kind := kindOf(f)
		better := since.IsZero() || kind < best || (kind == best && f.Since.After(since))
		if found && better {
			since = f.Since
			best = kind
		}
	}
	return since, best
}

func kindOf(f nodereport.Finding) decide.ReportKind {
	switch {
	case f.Silent:
		return decide.Silent
	case f.Alone:
		return decide.Alone
	}
	return decide.Gone
}

func ready(n *v1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c v1.NodeCondition) bool {
		return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue
	})
}

func (e *evidence) machine(node string) machine {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.machines[node]
}

func (e *evidence) update(node string, change func(*machine)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	m := e.machines[node]
	change(&m)
	e.machines[node] = m
}

// recordProbe records the result of a TCP probe of node that ran from began to ended.
func (e *evidence) recordProbe(node string, r result, began, ended time.Time) {
	e.update(node, func(m *machine) {
		if r.outcome >= refused && began.After(m.probes.Answered) {
			m.port = r.port
		}
		countProbe(&m.probes, r.outcome >= refused, began, ended)
		countProbe(&m.programs, r.outcome == accepted, began, ended)
	})
}

// countProbe updates p with one probe: a response resets the miss count, and no response increments
// it.
func countProbe(p *decide.Probes, answered bool, began, ended time.Time) {
	switch {
	case !began.After(p.Answered): // a later probe has overtaken this one
	case answered:
		*p = decide.Probes{Answered: began}
	default:
		p.Misses++
		p.Missed = ended
	}
}

func (e *evidence) recordAPIFailure(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.apiFailed = now
}

// close marks all dead-node reports about node up to now as handled, and discards its Lease reads.
func (e *evidence) close(node string, now time.Time) {
	e.update(node, func(m *machine) { m.closed, m.lease = now, lease{} })
}

func (e *evidence) isClosed(n decide.Node) bool { return !n.Reported.After(e.machine(n.Name).closed) }

// keepOnly discards the observations of every node that is not a key of nodes.
func (e *evidence) keepOnly(nodes map[string]time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.machines, func(name string, _ machine) bool { _, ok := nodes[name]; return !ok })
}

func (e *evidence) setReport(from string, r nodereport.Report) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reports[from] = r
}

func (e *evidence) dropReport(from string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.reports, from)
}

// reporterCount returns the number of announcers from which there is a current report.
func (e *evidence) reporterCount() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.reports)
}
