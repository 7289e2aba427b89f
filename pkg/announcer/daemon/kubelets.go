package daemon

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/evidence"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// Up to mostKnocks machines are asked, every knockEvery.
	knockEvery  = time.Second
	knockWithin = 500 * time.Millisecond
	mostKnocks  = 100

	// knockTries is how often a machine that has answered before may be silent in a row.
	knockTries = 3
)

// kubelets connects to the kubelets of the machines that this node awaits after its start.
// Package standing says which these are, and what the answers mean.
type kubelets struct {
	host    Host
	address func(node string) netip.AddrPort
	kick    func()
	begin   notifier

	mu      sync.Mutex
	nodes   []string               // to ask
	own     []plan.Link            // this node's
	answers map[string][]plan.Link // see standing.Facts; replaced, and never changed
}

func newKubelets(h Host, address func(node string) netip.AddrPort, kick func()) *kubelets {
	return &kubelets{host: h, address: address, kick: kick, begin: make(notifier, 1)}
}

// exchange takes this node's links, and returns the answers so far.
func (k *kubelets) exchange(own []plan.Link) map[string][]plan.Link {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own = own
	return k.answers
}

// ask says which machines are to be asked from now on.
func (k *kubelets) ask(nodes []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.nodes = nodes; len(nodes) > 0 {
		k.begin.notify()
	}
}

// Run asks until no machine is awaited any more, or ctx ends. It never fails.
func (k *kubelets) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-k.begin:
	}
	for tries := 1; ctx.Err() == nil && k.round(ctx, tries); tries = knockTries {
		select {
		case <-ctx.Done():
		case <-time.After(knockEvery):
		}
	}
	return nil
}

// round asks all machines, and reports whether there were any.
func (k *kubelets) round(ctx context.Context, tries int) bool {
	k.mu.Lock()
	nodes, own, before := k.nodes, k.own, k.answers
	k.mu.Unlock()
	if len(nodes) == 0 {
		return false
	}
	var knocks sync.WaitGroup
	open := make([]netip.Addr, min(len(nodes), mostKnocks))
	for i := range open {
		knocks.Go(func() { open[i] = k.knock(ctx, nodes[i], tries) })
	}
	knocks.Wait()
	macs, _ := k.host.Neighbours() // without a MAC, a machine keeps only its homes
	answers := map[string][]plan.Link{}
	for i, address := range open {
		if link := linkTo(own, address, macs[address]); link != nil {
			answers[nodes[i]] = link
		}
	}
	if before == nil || !maps.EqualFunc(before, answers, func(a, b []plan.Link) bool { return a[0].MAC == b[0].MAC }) {
		k.mu.Lock()
		k.answers = answers
		k.mu.Unlock()
		k.kick()
	}
	return true
}

// knock returns the address at which a node's kubelet accepts a connection, if it does.
// The kernel knows the machine's MAC afterwards.
func (k *kubelets) knock(ctx context.Context, node string, tries int) netip.Addr {
	kubelet := k.address(node)
	for range tries {
		try, cancel := context.WithTimeout(ctx, knockWithin)
		port := k.host.dial().Knock(try, kubelet)
		cancel()
		switch port {
		case evidence.Open:
			return kubelet.Addr()
		case evidence.Closed:
			return netip.Addr{}
		}
	}
	return netip.Addr{}
}

// linkTo returns the one link that a neighbour is known to have: in the LAN of an own link.
func linkTo(own []plan.Link, neighbour netip.Addr, macs []string) []plan.Link {
	for _, l := range own {
		if len(macs) == 1 && slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(neighbour) }) {
			l.MAC, l.Address = macs[0], netip.Addr{}
			return []plan.Link{l}
		}
	}
	return nil
}
