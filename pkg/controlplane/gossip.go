package controlplane

import (
	"maps"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/membership"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/apiserver"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

const (
	// gossipLabel keeps this gossip apart from the DaemonSet's. The key keeps
	// clusters apart. Changing it separates old from new machines.
	gossipLabel = "control-plane"

	notReady plan.Reason = "APIServerNotReady"

	// holderPeer stands for whoever has the address. No Node can have this name.
	holderPeer = "(holder)"

	// rememberTerm is how long after its holder went an address is taken without a probe.
	rememberTerm = 2 * time.Second
)

// gossip exchanges owner.Machine values. There is no configuration to compare,
// so the term travels in the place of its hash. Only peers may be called from
// another goroutine.
type gossip struct {
	*membership.Members
	name      string
	addresses []netip.Addr
	api       *apiserver.Watcher

	holderKnown atomic.Bool
	term        uint32    // the highest among the others
	lastTerm    uint32    // what that was before
	changed     time.Time // when it changed
	changes     int
}

// peers returns whom to join. A machine without an API server knows no Nodes, so
// it also tries the address, whose holder passes the gossip port on.
func (g *gossip) peers() (map[string]netip.Addr, error) {
	peers := map[string]netip.Addr{}
	maps.Copy(peers, g.api.Nodes())
	for _, a := range g.addresses {
		if !g.holderKnown.Load() && a.Is4() == g.api.Address().Addr().Is4() {
			peers[holderPeer] = a
		}
	}
	return peers, nil
}

func (g *gossip) publish(self owner.Machine, links []plan.Link) {
	s := membership.State{Passive: self.Passive, Draining: self.Leaving, Links: links}
	s.Config = strconv.FormatUint(uint64(self.Term), 10)
	if !self.Ready {
		s.Unfit = notReady
	}
	g.Publish(s)
	g.holderKnown.Store(self.Term > 0 || g.term > 0)
}

// view returns the other machines, and their names by MAC.
func (g *gossip) view() (v owner.View, macs map[string]string) {
	v, macs = owner.View{Nodes: len(g.api.Nodes()), Isolated: g.Isolated()}, map[string]string{}
	for _, m := range g.Members.Members() {
		if m.Name == g.name {
			continue
		}
		term, _ := strconv.ParseUint(m.Config, 10, 32) // 0 before it has published
		v.Others = append(v.Others, owner.Machine{
			Name: m.Name, Passive: m.Passive, Ready: m.Config != "" && m.Unfit == "", Leaving: m.Draining, Term: uint32(term),
		})
		for _, l := range m.Links {
			macs[l.MAC] = m.Name
		}
	}
	if v.LastTerm = v.Term(); v.LastTerm != g.term {
		g.term, g.lastTerm, g.changed = v.LastTerm, g.term, time.Now()
		g.changes++
	}
	if time.Since(g.changed) < rememberTerm {
		v.LastTerm = max(g.term, g.lastTerm)
	}
	return v, macs
}

// disturbances counts the events after which clients may have another machine's MAC.
func (g *gossip) disturbances() int { return g.Returns() + g.changes }
