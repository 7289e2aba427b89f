package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/placement"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
)

// observersLabel is the suffix of the gossip label in a dry run. Dry-run announcers never join real
// announcers, so they cannot become candidates for an address.
const observersLabel = "/observe-only"

// dryRunInputs adjusts the observed state f for a dry run. No controller assigns homes (nodes for
// addresses) in a dry run, so it adds the homes that would change an owner. It also drops the
// Announced conditions, so that the announcer does not wait for other nodes, since it takes no
// address.
func dryRunInputs(f selfstate.Inputs) selfstate.Inputs {
	f.Cluster.Services = placement.AfterAdoption(f.Cluster)
	f.Announced = nil
	return f
}

// dryRunSpeaker is a layer 2 speaker that opens no sockets. It only logs changes to the addresses
// that it would announce.
type dryRunSpeaker struct {
	log *slog.Logger

	mu   sync.Mutex
	want map[string]string // interface names by address
}

// Set logs the changes to the addresses that would be announced, ignoring addresses that are being
// handed over. It never fails.
func (s *dryRunSpeaker) Set(_ context.Context, want []plan.Announcement) error {
	now := map[string]string{}
	for _, a := range want {
		if a.Action == plan.Yield {
			continue
		}
		var links []string
		for _, l := range a.Links {
			links = append(links, l.Name)
		}
		now[a.Address.String()] = strings.Join(links, ", ")
	}
	s.mu.Lock()
	before := s.want
	s.want = now
	s.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(before)) {
		if _, still := now[address]; !still {
			s.log.Info("only observing, would no longer announce", "address", address)
		}
	}
	for _, address := range slices.Sorted(maps.Keys(now)) {
		if links, had := before[address]; !had || links != now[address] {
			s.log.Info("only observing, would announce", "address", address, "links", now[address])
		}
	}
	return nil
}

// Answering returns nil, because a dry run announces nothing.
func (s *dryRunSpeaker) Answering() []plan.Announcement { return nil }

// Stats returns zero counters.
func (s *dryRunSpeaker) Stats() l2.Stats {
	none := l2.FamilyStats{Dropped: map[string]uint64{}} // encodes as {} rather than null on the debug page
	return l2.Stats{ARP: none, NDP: none}
}

// Conflicts returns nil, because a dry run receives no ARP or NDP.
func (s *dryRunSpeaker) Conflicts() []l2.Conflict { return nil }

// Withheld returns nil, because a dry run does not probe whether addresses are in use.
func (s *dryRunSpeaker) Withheld() []l2.Withheld { return nil }

// Close does nothing.
func (s *dryRunSpeaker) Close() {}

// dryRunRouter is a BGP backend that opens no sessions. It logs changes to the routes that it would
// advertise, and reports its sessions as Idle.
type dryRunRouter struct {
	log *slog.Logger

	mu     sync.Mutex
	want   []plan.Peering
	routes map[string]string // routes by peer
	since  time.Time
}

// Set saves want, and logs the changes to the sessions and routes that a real backend would make.
func (r *dryRunRouter) Set(want []plan.Peering) {
	now := map[string]string{}
	for _, p := range want {
		var routes []string
		for _, route := range p.Routes {
			routes = append(routes, route.Prefix.String())
		}
		now[p.Peer.Name] = strings.Join(routes, ", ")
	}
	r.mu.Lock()
	before := r.routes
	r.want, r.routes = want, now
	if r.since.IsZero() {
		r.since = time.Now()
	}
	r.mu.Unlock()
	for _, peer := range slices.Sorted(maps.Keys(before)) {
		if _, still := now[peer]; !still {
			r.log.Info("only observing, would close the BGP session", "peer", peer)
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(now)) {
		if routes, had := before[peer]; !had || routes != now[peer] {
			r.log.Info("only observing, would advertise routes", "peer", peer, "routes", now[peer])
		}
	}
}

// Sessions returns an Idle placeholder session for each desired peer, sorted by name.
func (r *dryRunRouter) Sessions() []bgp.Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []bgp.Session
	for _, p := range r.want {
		out = append(out, bgp.Session{
			Peer: p.Peer.Name, Address: p.Peer.Address, Interface: p.Peer.Interface, Port: p.Peer.Port, LocalASN: p.Peer.LocalASN,
			State: bgp.Idle, Since: r.since, Why: fmt.Sprintf("only observing: would advertise %d routes", len(p.Routes)), Wanted: len(p.Routes),
			Unknown: true, // do not report an outage
		})
	}
	slices.SortFunc(out, func(a, b bgp.Session) int { return strings.Compare(a.Peer, b.Peer) })
	return out
}

// Leave does nothing, because there are no sessions to close.
func (r *dryRunRouter) Leave(context.Context) {}

// Close does nothing.
func (r *dryRunRouter) Close() {}
