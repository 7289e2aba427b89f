package daemon

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/evidence"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/source"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// awaitFirst is how long the first announcer that ever runs on a node waits for the
	// others, whose pods are being created. Later ones wait for awaitAgain, and only
	// if they meet another one: else they are most likely what is left of the cluster.
	awaitFirst = 20 * time.Second
	awaitAgain = 5 * time.Second

	// An awaited machine keeps its addresses while its kubelet accepts connections. Up to
	// mostKnocks machines are asked, every knockEvery.
	knockEvery  = time.Second
	knockWithin = 500 * time.Millisecond
	mostKnocks  = 100

	// knockTries is how often a machine that has answered before may be silent in a row.
	knockTries = 3
)

var errKnocking = errors.New("waiting for the machines whose announcers have not started")

// awaiting is a Source that fills in Snapshot.Awaited while Run runs. Without it the first
// announcers to start would take all addresses, and reset the connections through the
// other machines.
type awaiting struct {
	announcer.Source
	host      Host
	kubelet   func(node string) netip.AddrPort
	announced func(service string) source.Announced
	isNew     bool // no announcer has run on this node before
	kick      func()
	first     chan plan.Snapshot // capacity 1

	mu      sync.Mutex
	begun   time.Time     // of the first snapshot
	resumes bool          // see wasAwaited
	knocked bool          // the machines have been asked since
	awaited []plan.Member // with Links while their kubelet answers
}

// newSource completes a Source, and returns the task that it needs. An observer awaits
// nobody, because it takes nothing.
func newSource(o Options, from announcer.Source, a *awaiting) (announcer.Source, func(context.Context) error) {
	if o.ObserveOnly {
		return adopting{from}, func(context.Context) error { return nil }
	}
	a.Source, a.first = from, make(chan plan.Snapshot, 1)
	return a, a.Run
}

// Snapshot fails at first, until the awaited machines have been asked once.
func (a *awaiting) Snapshot() (plan.Snapshot, error) {
	s, err := a.Source.Snapshot()
	if err != nil {
		return s, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.begun.IsZero() {
		a.begun, a.awaited = time.Now(), toAwait(s, a.announced)
		a.resumes = a.isNew && wasAwaited(s, a.announced)
		a.first <- s
	}
	s.Arrival.Resumed = s.Arrival.Resumed || a.resumes
	a.awaited = slices.DeleteFunc(a.awaited, func(m plan.Member) bool { return hasMet(s, m.Name) })
	if !a.isNew && len(s.Members) == 1 && time.Since(a.begun) >= announcer.MeetWithin {
		a.awaited = nil
	}
	if len(a.awaited) == 0 {
		return s, nil
	}
	if !a.knocked {
		return plan.Snapshot{}, errKnocking
	}
	s.Awaited = slices.Clone(a.awaited)
	return s, nil
}

// Run asks the awaited machines until the wait is over, or ctx ends.
func (a *awaiting) Run(ctx context.Context) error {
	var first plan.Snapshot
	select {
	case <-ctx.Done():
		return nil
	case first = <-a.first:
	}
	within := awaitAgain
	if a.isNew {
		within = awaitFirst
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for ctx.Err() == nil {
		a.setLinks(a.knockAll(ctx, first))
		select {
		case <-ctx.Done():
		case <-time.After(knockEvery):
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.awaited = nil
	a.kick()
	return nil
}

// knockAll returns the links of the awaited machines that answer. One that has failed is
// not asked again: its addresses have moved.
func (a *awaiting) knockAll(ctx context.Context, first plan.Snapshot) map[string][]plan.Link {
	a.mu.Lock()
	asked := slices.DeleteFunc(slices.Clone(a.awaited), func(m plan.Member) bool { return a.knocked && m.Links == nil })
	tries := 1
	if a.knocked {
		tries = knockTries
	}
	a.mu.Unlock()
	if len(asked) == 0 || first.Config.Membership.StandIn == 0 {
		return nil
	}
	var knocks sync.WaitGroup
	open := make([]netip.Addr, min(len(asked), mostKnocks))
	for i := range open {
		knocks.Go(func() { open[i] = a.knock(ctx, asked[i].Name, tries) })
	}
	knocks.Wait()
	macs, _ := a.host.Neighbours() // without a MAC, a machine keeps only its homes
	links := map[string][]plan.Link{}
	for i, address := range open {
		links[asked[i].Name] = linkTo(first.Links, address, macs[address])
	}
	return links
}

// setLinks takes in the outcome of knockAll.
func (a *awaiting) setLinks(links map[string][]plan.Link) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range a.awaited {
		m := &a.awaited[i]
		if !a.knocked || len(m.Links) != len(links[m.Name]) {
			m.Links = links[m.Name]
			a.kick()
		}
	}
	a.knocked = true
}

// knock returns the address at which a node's kubelet accepts a connection, if it does.
// The kernel knows the machine's MAC afterwards.
func (a *awaiting) knock(ctx context.Context, node string, tries int) netip.Addr {
	kubelet := a.kubelet(node)
	for range tries {
		try, cancel := context.WithTimeout(ctx, knockWithin)
		port := a.host.dial().Knock(try, kubelet)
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

// toAwait returns the Ready, selected Nodes without an announcer that clients may still send
// to: those that a Service names as an owner, or all if no announcer has spoken for one.
func toAwait(s plan.Snapshot, announced func(service string) source.Announced) []plan.Member {
	owners, all := map[string]bool{}, false
	for i := range s.Services {
		svc := &s.Services[i]
		c := announced(svc.Namespace + "/" + svc.Name)
		all = all || svc.Allocated && unspoken(c)
		for _, report := range config.ParseOwnerReports(c.Message) {
			owners[report.Owner] = true
		}
	}
	var out []plan.Member
	expected := s.Missing()
	for i := range s.Members {
		expected = append(expected, s.Members[i].Name) // of which those count that are passive
	}
	for _, n := range s.Nodes {
		if n.Ready && (all || owners[n.Name]) && slices.Contains(expected, n.Name) && n.Name != s.Node && !hasMet(s, n.Name) {
			out = append(out, plan.Member{Name: n.Name})
		}
	}
	return out
}

// wasAwaited tells whether s.Node may have the clients of an address that no announcer has
// spoken for. It must not settle then, or it would lose them.
func wasAwaited(s plan.Snapshot, announced func(service string) source.Announced) bool {
	return slices.ContainsFunc(s.Services, func(svc plan.Service) bool {
		here := slices.ContainsFunc(svc.Homes, func(h config.Home) bool { return h.Node == s.Node }) ||
			svc.Local && len(svc.Homes) > 0 && slices.Contains(svc.Endpoints.Ready, s.Node)
		return here && unspoken(announced(svc.Namespace+"/"+svc.Name))
	})
}

// unspoken tells whether a condition is none of an announcer.
func unspoken(c source.Announced) bool {
	return c.Status == "" || c.Status == string(metav1.ConditionUnknown)
}

// hasMet tells whether the members know better than a guess what has become of a node.
func hasMet(s plan.Snapshot, node string) bool {
	return slices.Contains(s.Left, node) || slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == node && !m.Passive })
}
