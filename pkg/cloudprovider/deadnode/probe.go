package deadnode

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
)

const (
	// probeTimeout is also the time between two probes of a suspect.
	probeTimeout = 250 * time.Millisecond

	surveyTick    = time.Second      // how soon a new Node gets its first probe
	surveyEvery   = 20 * time.Second // of a machine that answers
	surveyRetry   = 5 * time.Second  // of one that does not
	surveyWorkers = 32

	// surveyAddresses is how many addresses of a Node are tried. A round waits for its
	// slowest Node, and each silent address takes two probeTimeouts.
	surveyAddresses = 4
)

// survey probes all Ready nodes now and then. Only a port that has answered means
// something by its silence.
func (m *Marker) survey(ctx context.Context) {
	var last map[string]time.Time // when each node was probed
	for ok := true; ok; ok = sleep(ctx, surveyTick) {
		nodes, _ := m.watched()
		probed := make(map[string]time.Time, len(nodes))
		var probes errgroup.Group
		probes.SetLimit(surveyWorkers)
		for _, n := range nodes {
			probed[n.Name] = last[n.Name]
			every := surveyEvery
			if m.evidence.machine(n.Name).probes.Misses > 0 {
				every = surveyRetry
			}
			if ready(n) && time.Since(last[n.Name]) >= every {
				probed[n.Name] = time.Now()
				probes.Go(func() error { m.probeAny(ctx, n.Name, m.portsOf(n)...); return nil })
			}
		}
		_ = probes.Wait() // none returns an error
		m.evidence.keepOnly(probed)
		last = probed
	}
}

// portsOf returns where a machine may answer. The kubelet's port comes last, because
// a kubelet logs each probe.
func (m *Marker) portsOf(n *v1.Node) []netip.AddrPort {
	var addresses []netip.Addr
	for _, a := range n.Status.Addresses {
		if address, err := netip.ParseAddr(a.Address); err == nil && a.Type == v1.NodeInternalIP && len(addresses) < surveyAddresses {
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

// watchSuspects probes the machines with an open report, and the controls, in rounds.
func (m *Marker) watchSuspects(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.probe:
		}
		for m.probeRound(ctx) {
			wake(m.act)
		}
	}
}

// probeRound reports false if there was nothing to probe.
func (m *Marker) probeRound(ctx context.Context) bool {
	s, verdicts := m.judge(nil)
	var nodes []string
	for name, v := range verdicts {
		if !v.Final() {
			nodes = append(nodes, name)
		}
	}
	if len(nodes) == 0 {
		return false
	}
	for _, n := range s.Controls() {
		nodes = append(nodes, n.Name)
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	for _, name := range nodes {
		probes.Go(func() { m.probeAny(ctx, name, m.evidence.machine(name).port.address) })
	}
	return sleep(ctx, probeTimeout)
}

// probeAny tries ports of a machine until one accepts or refuses a connection, and
// records the result. An error of this host, such as a missing route, is no result.
func (m *Marker) probeAny(ctx context.Context, node string, ports ...netip.AddrPort) {
	began, silent := time.Now(), false
	for _, address := range ports {
		sent := time.Now()
		switch err := m.connect(ctx, address); {
		case err == nil, errors.Is(err, syscall.ECONNREFUSED):
			m.evidence.answered(node, port{address, err == nil && address.Port() == m.o.AnnouncerPort}, sent)
			return
		case time.Since(sent) >= probeTimeout, errors.Is(err, syscall.EHOSTUNREACH):
			silent = true
		}
	}
	if silent {
		m.evidence.missed(node, began, time.Now())
	}
}

func (m *Marker) connect(ctx context.Context, address netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := m.o.Dial(ctx, "tcp", address.String())
	if err == nil {
		_ = conn.Close() // the machine has answered, whatever this says
	}
	return err
}
