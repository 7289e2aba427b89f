package deadnode

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode/decide"
)

const (
	// probeTimeout is also the time between two probes of a suspect.
	probeTimeout = 250 * time.Millisecond

	scanInterval          = time.Second      // how soon a new Node gets its first probe
	baselineInterval      = 20 * time.Second // between probes of a node that responds
	baselineRetryInterval = 5 * time.Second  // between probes of a node that does not
	baselineWorkers       = 32

	// maxProbedAddresses limits how many IPs of a Node are probed. A round waits for its slowest
	// Node, and each unreachable IP takes two probeTimeouts.
	maxProbedAddresses = 4
)

// probeBaseline periodically sends TCP probes to all Ready nodes, until ctx is cancelled. An
// unreachable port is evidence of a dead node only if the port has responded before.
func (m *Marker) probeBaseline(ctx context.Context) {
	var last map[string]time.Time // when each node was probed
	for ok := true; ok; ok = sleep(ctx, scanInterval) {
		nodes, _ := m.watched()
		probed := make(map[string]time.Time, len(nodes))
		var probes errgroup.Group
		probes.SetLimit(baselineWorkers)
		for _, n := range nodes {
			probed[n.Name] = last[n.Name]
			interval := baselineInterval
			if m.evidence.machine(n.Name).probes.Misses > 0 {
				interval = baselineRetryInterval
			}
			if ready(n) && time.Since(last[n.Name]) >= interval {
				probed[n.Name] = time.Now()
				probes.Go(func() error { m.probeAny(ctx, n.Name, m.portsOf(n)...); return nil })
			}
		}
		_ = probes.Wait() // none returns an error
		m.evidence.keepOnly(probed)
		last = probed
	}
}

// portsOf returns the probe targets for n: the announcer's and the kubelet's port on its
// InternalIPs. The kubelet comes last, because it logs each probe.
func (m *Marker) portsOf(n *v1.Node) []netip.AddrPort {
	var addresses []netip.Addr
	for _, a := range n.Status.Addresses {
		if address, err := netip.ParseAddr(a.Address); err == nil && a.Type == v1.NodeInternalIP && len(addresses) < maxProbedAddresses {
			addresses = append(addresses, address)
		}
	}
	var ports []netip.AddrPort
	for _, number := range []uint16{m.o.AnnouncerPort, uint16(n.Status.DaemonEndpoints.KubeletEndpoint.Port)} {
		for _, address := range addresses {
			if number != 0 {
				ports = append(ports, netip.AddrPortFrom(address, number))
			}
		}
	}
	return ports
}

// watchSuspects runs probe rounds whenever a node is reported dead, for as long as the report has
// no final verdict. It returns when ctx is cancelled.
func (m *Marker) watchSuspects(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wakeProber:
		}
		for m.probeRound(ctx) {
		}
	}
}

// probeRound probes each node that is reported dead, and some healthy nodes for comparison, and
// then wakes Run. A round lasts probeTimeout. It returns false if there was nothing to probe or ctx
// is cancelled.
func (m *Marker) probeRound(ctx context.Context) bool {
	s, verdicts := m.evaluate(nil)
	suspects := slices.DeleteFunc(slices.Clone(s.Nodes), func(n decide.Node) bool { v, open := verdicts[n.Name]; return !open || v.Final() })
	if len(suspects) == 0 {
		return false
	}
	began := time.Now()
	var probes sync.WaitGroup
	for _, n := range append(suspects, s.Controls()...) {
		probes.Go(func() { m.probeAll(ctx, n.Name, m.portsToWatch(n)) })
	}
	probes.Wait()
	wake(m.wakePass)
	return sleep(ctx, probeTimeout-time.Since(began))
}

// portsToWatch returns the ports to probe on n in a probe round. Normally that is the port that
// responded last. If the report allows that n's kernel is still up, it is both the announcer's and
// the kubelet's port on that IP. If no port has ever responded, it is all of n's ports.
func (m *Marker) portsToWatch(n decide.Node) []netip.AddrPort {
	last := m.evidence.machine(n.Name).port.address
	if last.IsValid() && n.Report == decide.Silent {
		return []netip.AddrPort{last}
	}
	nodes := m.o.Nodes()
	i := slices.IndexFunc(nodes, func(o *v1.Node) bool { return o.Name == n.Name })
	if i < 0 {
		return nil
	}
	return slices.DeleteFunc(m.portsOf(nodes[i]), func(p netip.AddrPort) bool { return last.IsValid() && p.Addr() != last.Addr() })
}

// An outcome is the result of a TCP connection attempt. A greater value is more informative.
type outcome int

const (
	unsent outcome = iota // a local error, such as a missing route
	noResponse
	refused
	accepted
)

// A result is the outcome at a port.
type result struct {
	outcome outcome
	port    port
}

// probeAny probes ports in order until one accepts or refuses a connection, and records the result
// for node.
func (m *Marker) probeAny(ctx context.Context, node string, ports ...netip.AddrPort) {
	began, results := time.Now(), make([]result, len(ports))
	for i, address := range ports {
		results[i] = m.try(ctx, address)
		if results[i].outcome >= refused {
			break
		}
	}
	m.record(node, began, results)
}

// probeAll probes all ports concurrently, and records the most informative result for node.
func (m *Marker) probeAll(ctx context.Context, node string, ports []netip.AddrPort) {
	began, results := time.Now(), make([]result, len(ports))
	var tries sync.WaitGroup
	for i, address := range ports {
		tries.Go(func() { results[i] = m.try(ctx, address) })
	}
	tries.Wait()
	m.record(node, began, results)
}

// record stores the first result with the greatest outcome as one probe of node. It stores nothing
// if no probe could be sent.
func (m *Marker) record(node string, began time.Time, results []result) {
	var best result
	for _, r := range results {
		if r.outcome > best.outcome {
			best = r
		}
	}
	if best.outcome != unsent {
		m.evidence.recordProbe(node, best, began, time.Now())
	}
}

// try makes one TCP connection, and classifies the result.
func (m *Marker) try(ctx context.Context, address netip.AddrPort) result {
	sent := time.Now()
	switch err := m.connect(ctx, address); {
	case err == nil:
		return result{accepted, port{address, address.Port() == m.o.AnnouncerPort}}
	case errors.Is(err, syscall.ECONNREFUSED):
		return result{refused, port{address: address}}
	case time.Since(sent) >= probeTimeout, errors.Is(err, syscall.EHOSTUNREACH):
		return result{outcome: noResponse}
	}
	return result{}
}

func (m *Marker) connect(ctx context.Context, address netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := m.o.Dial(ctx, "tcp", address.String())
	if err == nil {
		_ = conn.Close() // the node has responded, even if Close fails
	}
	return err
}
