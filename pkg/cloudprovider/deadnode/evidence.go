package deadnode

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/witness"
)

// evidence is what witnesses and probes have found. It may be used concurrently.
type evidence struct {
	mu       sync.Mutex
	reports  map[string]witness.Report // by the node of the announcer
	machines map[string]machine
}

// A machine is what this process remembers about a node.
type machine struct {
	probes decide.Probes
	port   port      // the one that answered last
	closed time.Time // reports up to then have their verdict
}

// A port is one that answered a probe.
type port struct {
	address   netip.AddrPort
	announcer bool // it is the announcer's, and accepted the connection
}

func newEvidence() *evidence {
	return &evidence{reports: map[string]witness.Report{}, machines: map[string]machine{}}
}

// about returns the evidence about nodes, sorted by name.
func (e *evidence) about(nodes []*v1.Node) []decide.Node {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := make([]decide.Node, len(nodes))
	for i, n := range nodes {
		out[i] = decide.Node{Name: n.Name, Ready: ready(n), Probes: e.machines[n.Name].probes}
		for _, r := range e.reports {
			if found := r.Dead[n.Name]; found.After(out[i].Reported) {
				out[i].Reported = found
			}
		}
	}
	slices.SortFunc(out, func(a, b decide.Node) int { return cmp.Compare(a.Name, b.Name) })
	return out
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

func (e *evidence) answered(node string, p port, began time.Time) {
	e.update(node, func(m *machine) {
		if began.After(m.probes.Answered) {
			m.probes, m.port = decide.Probes{Answered: began}, p
		}
	})
}

func (e *evidence) missed(node string, began, ended time.Time) {
	e.update(node, func(m *machine) {
		if began.After(m.probes.Answered) {
			m.probes.Misses, m.probes.Missed = m.probes.Misses+1, ended
		}
	})
}

func (e *evidence) close(node string, now time.Time) {
	e.update(node, func(m *machine) { m.closed = now })
}

func (e *evidence) isClosed(n decide.Node) bool { return !n.Reported.After(e.machine(n.Name).closed) }

// keepOnly forgets the machines of other nodes.
func (e *evidence) keepOnly(nodes map[string]time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.machines, func(name string, _ machine) bool { _, ok := nodes[name]; return !ok })
}

func (e *evidence) setReport(from string, r witness.Report) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reports[from] = r
}

func (e *evidence) dropReport(from string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.reports, from)
}

// witnesses returns how many announcers report.
func (e *evidence) witnesses() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.reports)
}
