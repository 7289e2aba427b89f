// Package deadnode removes the pods of a dead node from our Services by setting their Ready
// condition to False, as Kubernetes does after its grace period. Read Run first.
//
// It requires two independent signals: announcers report the node as dead (reporters.go), and this
// process's TCP probes time out or are refused (probe.go). Where that evidence is weak, as with two
// Nodes, the node must also stop renewing its Lease (lease.go). Package decide has the rules. A
// wrong mark lasts until the kubelet's next sync, about ten seconds.
//
// Every replica runs this controller, because the leader may be on the dead node. Its writes
// therefore bypass the fence, and have the pod's UID as a precondition. It caches no pods or
// Services, and instead lists them while it waits for the probes.
package deadnode

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ControllerName is the name for --controllers. Changing it is an API change.
const ControllerName = "dead-node-controller"

const (
	// readAhead is how long before a mark is due the pods and Services are read.
	readAhead = 1500 * time.Millisecond

	// Bounds of the exponential backoff after an error.
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 5 * time.Second
)

// Options configures a Marker. All fields are required, and no function except Dial may block.
type Options struct {
	Client    kubernetes.Interface // must be able to write without holding the Lease
	CloseIdle func()               // closes the idle connections of Client
	Events    record.EventRecorder

	Nodes  func() []*v1.Node     // returns all Nodes, or nil until they are known
	Config func() *config.Config // returns nil until the configuration is known
	Keys   func() [][]byte       // returns the gossip keys

	Dial          DialFunc // connects to nodes
	AnnouncerPort uint16

	Log *slog.Logger
}

// A Marker detects dead nodes and marks their pods not ready.
type Marker struct {
	o        Options
	evidence *evidence
	counts   counts

	wakeProber chan struct{} // wakes watchSuspects: a report names a node
	wakePass   chan struct{} // wakes Run: there is new evidence
}

// New returns a Marker. Call Run to start it.
func New(o Options) *Marker {
	return &Marker{
		o: o, evidence: newEvidence(),
		wakeProber: make(chan struct{}, 1), wakePass: make(chan struct{}, 1),
	}
}

// Run collects announcer reports, probes nodes and marks the pods of dead nodes not ready, until
// ctx is cancelled.
func (m *Marker) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { m.probeBaseline(ctx) })
	tasks.Go(func() { m.watchSuspects(ctx) })
	tasks.Go(func() { m.pollReporters(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wakePass:
			m.passUntilDone(ctx)
		}
	}
}

// passUntilDone retries a reconcile pass with backoff until it succeeds or ctx is cancelled. The
// loop terminates even if errors persist, because every dead-node report expires.
func (m *Marker) passUntilDone(ctx context.Context) {
	logged := false
	for pause := minRetryDelay; ; pause = min(2*pause, maxRetryDelay) {
		err := m.pass(ctx)
		m.o.CloseIdle() // this API server's node may be the next to die
		if err == nil || ctx.Err() != nil {
			return
		}
		if !errors.Is(err, errPodChanged) && !apierrors.IsForbidden(err) {
			m.evidence.recordAPIFailure(time.Now())
		}
		if !logged && !errors.Is(err, errPodChanged) {
			m.o.Log.Warn("cannot mark the pods of a dead node, will retry", "err", err)
			logged = true
		}
		sleep(ctx, pause)
	}
}

// pass evaluates all open dead-node reports. It closes the reports with a final verdict, reads
// Leases for the rest, and calls confirmAndMark for the nodes whose waiting time is nearly over.
func (m *Marker) pass(ctx context.Context) error {
	s, verdicts := m.evaluate(nil)
	// Suspects are the nodes whose report stays open. The weak ones wait for their Lease to
	// lapse, and the due ones may be marked within readAhead.
	var suspects, weak, due []decide.Node
	for _, n := range s.Nodes {
		switch v, open := verdicts[n.Name]; {
		case !open:
		case v.Final():
			m.close(n.Name, v)
		case v == decide.AwaitLease:
			suspects = append(suspects, n)
			weak = append(weak, n)
		case v != decide.CutOff && n.Reported.Add(s.Wait).Sub(s.Now) <= readAhead:
			suspects = append(suspects, n)
			due = append(due, n)
		default:
			suspects = append(suspects, n)
		}
	}
	if err := m.readFirstLeases(ctx, suspects); err != nil {
		return err
	}
	for _, n := range weak {
		if err := m.followLeases(ctx, s, n.Name); err != nil {
			return err
		}
	}
	if len(due) == 0 {
		return nil
	}
	return m.confirmAndMark(ctx, due)
}

// confirmAndMark lists the pods on the suspect nodes, waits for the remaining probes and rechecks
// the Leases. It then marks the pods of each node that is confirmed dead as not ready.
func (m *Marker) confirmAndMark(ctx context.Context, suspects []decide.Node) error {
	defer wake(m.wakePass) // handle the reports that arrived meanwhile
	scope := config.OwnServices
	if c := m.o.Config(); c != nil {
		scope = c.Nodes.MarkPodsOf
	}
	pods, err := readPods(ctx, m.o.Client, suspects, scope)
	if err != nil {
		return err
	}
	leases, err := m.compareLeases(ctx, m.awaitProbes(ctx, suspects))
	if err != nil {
		return err
	}
	s, verdicts := m.evaluate(leases)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(leases)) {
		if verdicts[name] == decide.Dead {
			if err := m.mark(ctx, name, pods[name], s.Down()); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		if v, open := verdicts[name]; open && v.Final() {
			m.close(name, v)
		}
	}
	return errors.Join(errs...)
}

// awaitProbes waits for the TCP probes of suspects to be conclusive, and returns the suspects that
// they confirm as dead. The wait is limited so that the pods listed beforehand do not become stale.
func (m *Marker) awaitProbes(ctx context.Context, suspects []decide.Node) []decide.Node {
	ctx, cancel := context.WithTimeout(ctx, readAhead+2*probeTimeout)
	defer cancel()
	for {
		_, verdicts := m.evaluate(nil)
		waiting := slices.ContainsFunc(suspects, func(n decide.Node) bool {
			return verdicts[n.Name] == decide.Waiting || verdicts[n.Name] == decide.CutOff
		})
		if !waiting || ctx.Err() != nil {
			return slices.DeleteFunc(slices.Clone(suspects), func(n decide.Node) bool { return verdicts[n.Name] != decide.CheckLease })
		}
		select {
		case <-ctx.Done():
		case <-m.wakePass:
		}
	}
}

// evaluate returns the current evidence and a verdict for each node with an open dead-node report.
// leases is the result of compareLeases, or nil if the Leases have not been rechecked.
func (m *Marker) evaluate(leases map[string]decide.Lease) (decide.Snapshot, map[string]decide.Verdict) {
	nodes, wait := m.watched()
	s := m.evidence.snapshot(nodes)
	s.Now, s.Wait = time.Now(), wait
	for i, n := range s.Nodes {
		s.Nodes[i].Lease = leases[n.Name]
	}
	verdicts := decide.Machines(s)
	for _, n := range s.Nodes {
		if m.evidence.isClosed(n) {
			delete(verdicts, n.Name)
		}
	}
	return s, verdicts
}

// watched returns the Nodes to monitor, and how long a node must be unreachable before its pods are
// marked. It returns no Nodes if marking is off or the cluster has fewer than two.
func (m *Marker) watched() ([]*v1.Node, time.Duration) {
	c, nodes := m.o.Config(), m.o.Nodes()
	if c == nil || c.Nodes.DeadAfter == 0 || len(nodes) < 2 {
		return nil, 0
	}
	return nodes, c.Nodes.DeadAfter
}

// close finishes the dead-node report for node with the final verdict v. The report is not acted on
// again, so a pod that its kubelet sets back to ready stays ready.
func (m *Marker) close(node string, v decide.Verdict) {
	m.evidence.close(node, time.Now())
	m.counts.addVerdict(v)
	if v != decide.Dead {
		m.o.Log.Info("announcers report a dead node, but its pods are not marked", "node", node, "verdict", v)
	}
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// sleep waits for d, and returns false if ctx is cancelled first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
