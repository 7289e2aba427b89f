package simulator

import (
	"context"
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A roster contains the data that a gossiper would read from the Nodes. Its maps are read-only.
type roster struct {
	contacts map[string]netip.Addr
	limits   map[string]detector.HoldLimit
}

// roster returns the roster of the current nodes.
func (c *cluster) roster() roster {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.lastRoster.contacts) != len(c.nodes) {
		c.lastRoster = roster{map[string]netip.Addr{}, map[string]detector.HoldLimit{}}
		for _, n := range c.nodes {
			c.lastRoster.contacts[n.name] = n.address
			c.lastRoster.limits[n.name] = detector.HoldLimit{Duration: c.config.Membership.StandIn}
		}
	}
	return c.lastRoster
}

// runGossiper runs only the gossip and pings of an announcer, until ctx is cancelled. The gossiper
// is a full member, but never an owner.
func (c *cluster) runGossiper(ctx context.Context, n *node, a *announcer) {
	members, err := gossip.New(gossip.Options{
		Name: n.name, Address: n.address, Port: c.config.Membership.Port, Label: "simulated", Keys: [][]byte{[]byte("simulated")},
		Detection: c.config.Membership.Detection, LargeCluster: len(c.roster().contacts) > config.SmallCluster,
		Contacts: func() (map[string]netip.Addr, error) { return c.roster().contacts, nil },
		Hosts:    &gossip.Hosts{Echo: a.process, StandIn: func() map[string]detector.HoldLimit { return c.roster().limits }},
		Network:  a.process,
	})
	if err != nil {
		c.t.Error(err)
		return
	}
	c.mu.Lock()
	a.members = members
	c.mu.Unlock()
	state := gossip.State{Established: true, Config: c.config.Hash, Links: []plan.Link{}}
	members.Publish(state)
	c.must(members.Run(ctx))
	state.Restarting = true
	members.Publish(state)
	_ = members.Leave(context.Background()) // no member receives this after a kill
}
