package controlplane

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/apiserver"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

const (
	// gossipLabel separates this gossip from the announcer DaemonSet's, while the key separates
	// clusters. Changing the label would partition upgraded hosts from the others.
	gossipLabel = "control-plane"

	// vipContact is the name under which the VIP itself is listed as a gossip contact. It is not
	// a valid Node name, so it cannot collide with one.
	vipContact = "(holder)"

	// termRetention is how long after the active host disappears its successor may take the VIP
	// without an ARP or NDP probe.
	termRetention = 2 * time.Second

	// memberRetention is how long to keep trying to rejoin a lost member that has no Node.
	memberRetention = time.Hour

	keyReloadInterval = 2 * time.Second
)

// peerGossip tracks the other control-plane hosts through the gossip.
type peerGossip struct {
	*gossip.Members
	name string
	own  netip.Addr // this host's gossip address
	vip  netip.Addr // the VIP in the same IP family as own, if any
	key  []byte     // the gossip key read at startup

	contacts atomic.Pointer[map[string]netip.Addr] // addresses to join, by name
	known    map[string]knownMember                // by name

	term        uint32    // the highest term among the other hosts
	lastTerm    uint32    // the value of term before its last change
	termChanged time.Time // when term last changed
	termChanges int       // how often term has changed
}

// knownMember is a current or former gossip member.
type knownMember struct {
	member
	seen time.Time
}

func (l *loop) openGossip(pings gossip.Echo) (*peerGossip, error) {
	key, err := readSecret(l.flags.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("--key-file: %w", err)
	}
	g := &peerGossip{name: l.self.Name, own: l.api.Address().Addr(), key: key, known: map[string]knownMember{}}
	for _, a := range l.addresses {
		if a.Is4() == g.own.Is4() {
			g.vip = a
		}
	}
	g.contacts.Store(&map[string]netip.Addr{vipContact: g.vip})
	g.Members, err = gossip.New(gossip.Options{
		Name: g.name, Address: g.own, Port: int(l.flags.GossipPort), Label: gossipLabel,
		Detection: config.Detection(l.flags.Detection), Keys: [][]byte{key}, Notify: l.trigger, Log: l.log,
		Contacts: func() (map[string]netip.Addr, error) { return *g.contacts.Load(), nil },
		Hosts: &gossip.Hosts{ // no stand-ins: a host loses the VIP when its process exits
			Echo: pings,
		},
	})
	return g, err
}

// watchKeyFile polls the gossip key file until ctx is cancelled, and installs the new key whenever
// the file changes. The key read at startup stays valid, for hosts that still use it.
func (g *peerGossip) watchKeyFile(ctx context.Context, path string, log *slog.Logger) error {
	for current := g.key; sleep(ctx, keyReloadInterval); {
		key, err := readSecret(path)
		if err != nil || bytes.Equal(key, current) { // the file is being replaced, or is unchanged
			continue
		}
		if err := g.SetKeys(slices.CompactFunc([][]byte{key, g.key}, bytes.Equal)); err != nil {
			log.Warn("cannot use the new gossip key", "path", path, "err", err)
		}
		current = key
	}
	return nil
}

// update records the current gossip members and their highest term, and returns this host's view of
// the other hosts. nodes contains the control-plane Nodes by name.
func (g *peerGossip) update(now time.Time, nodes map[string]apiserver.Node) owner.View {
	v := owner.View{Nodes: len(nodes), Isolated: g.Isolated()}
	for _, raw := range g.Members.Members() {
		if raw.Name == g.name {
			continue
		}
		m, before := decodeMember(raw), g.known[raw.Name]
		v.Others = append(v.Others, m.Machine)
		if len(m.links) == 0 { // a switch may still reply to ARP with one of its MACs
			m.links = before.links
		}
		g.known[m.Name] = knownMember{m, now}
	}
	maps.DeleteFunc(g.known, func(name string, a knownMember) bool {
		_, hasNode := nodes[name]
		return !hasNode && now.Sub(a.seen) > memberRetention
	})
	v.Complete = len(nodes) > 0 && len(g.absent(v, nodes)) == 0
	v.LastTerm = v.Term()
	if v.LastTerm != g.term {
		g.lastTerm = g.term
		g.term = v.LastTerm
		g.termChanged = now
		g.termChanges++
	}
	// Briefly remember the term of a lost active host, so that its successor need not probe.
	if now.Sub(g.termChanged) < termRetention {
		v.LastTerm = max(g.term, g.lastTerm)
	}
	return v
}

// macs maps the MACs of the other hosts, including former members, to their host names.
func (g *peerGossip) macs() map[string]string {
	out := map[string]string{}
	for name, a := range g.known {
		for _, l := range a.links {
			out[l.MAC] = name
			for _, port := range l.PortMACs {
				out[port] = name
			}
		}
	}
	return out
}

// absent returns the Nodes that match no live gossip member by name or IP. It maps each Node's name
// to its expected gossip address, which is invalid if unknown.
func (g *peerGossip) absent(v owner.View, nodes map[string]apiserver.Node) map[string]netip.Addr {
	out := map[string]netip.Addr{}
	for name, n := range nodes {
		live := func(m owner.Machine) bool {
			return m.Name == name || slices.Contains(n.Addresses, g.known[m.Name].address)
		}
		if name == g.name || slices.Contains(n.Addresses, g.own) || slices.ContainsFunc(v.Others, live) {
			continue
		}
		out[name] = g.known[name].address
		if !out[name].IsValid() && len(n.Addresses) > 0 {
			out[name] = n.Addresses[0]
		}
	}
	return out
}

// publish gossips this host's state and updates the list of addresses to join: the Nodes that are
// absent from the gossip, current and former members and, if no active host is known, the VIP
// itself. Nodes alone are not enough, because a host cannot list them while its API server is down,
// and a Node's IP may differ from its gossip address.
func (g *peerGossip) publish(f *passState, self member, absent map[string]netip.Addr) {
	self.address = g.own
	state := self.encode()
	state.AllLinks = f.numbered
	g.Publish(state)
	contacts := maps.Clone(absent)
	for name, a := range g.known {
		if a.address.IsValid() {
			contacts[name] = a.address
		}
		if n := f.nodes[name]; len(n.Addresses) > 0 && n.Addresses[0] != a.address && absent[name].IsValid() {
			contacts[name+" (Node)"] = n.Addresses[0] // the host may have returned with a new IP
		}
	}
	if self.Term == 0 && g.term == 0 {
		contacts[vipContact] = g.vip
	}
	g.contacts.Store(&contacts)
}

// disturbances returns a running count of the events that may have left another host's MAC for the
// VIP in clients' neighbour caches: members returning, and term changes.
func (g *peerGossip) disturbances() int { return g.Returns() + g.termChanges }
