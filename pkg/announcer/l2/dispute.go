package l2

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

// Two nodes announce an address if the gossip between them is cut and the LAN
// is not: each takes the other for dead. They hear each other on the wire, and
// one of them gives way. Who does cannot see what the other knows, so patience
// tells them apart. The first to give way is in doubt, which means that it sees
// few of the others, and ranks behind; then comes who is in doubt and ranks
// ahead, then who is in no doubt and ranks behind. The last one never does.
// A stand-in gives way before any of them, and so does an isolated owner.

const (
	// gossipDelay is how long an announcement may rest on old news: of an owner
	// that is about to hand over, or that has not heard us yet.
	gossipDelay = 500 * time.Millisecond

	// disputeEnds is after what silence a dispute is over. Both sides speak up
	// more often than that while it lasts.
	disputeEnds = 2 * defendInterval
)

// contend notes that another node of ours has announced the address, and tells
// whether the address is to be left to it. ahead: this node ranks before it.
func (c *claim) contend(now time.Time, ahead bool) (givesWay bool) {
	if now.Sub(c.heard) > disputeEnds {
		c.disputed = now
	}
	c.heard = now
	switch {
	case !c.announces() || now.Sub(c.taken) < gossipDelay:
		return false
	case c.standsIn(), c.want.Ask && !ahead:
		return true
	case c.want.Ask && c.want.Isolated && now.Sub(c.taken) > 2*gossipDelay: // if both gave way and came back, the rank decides
		return true
	case c.want.Ask:
		return c.spoke.After(c.disputed) && now.Sub(c.spoke) >= gossipDelay
	}
	return !ahead && now.Sub(c.disputed) >= defendInterval
}

// giveWay leaves the address to whoever answers for it, and takes it back when
// nobody does.
func (c *claim) giveWay(now time.Time) {
	c.gaveWay = true
	c.ask(now)
}

// defersToAnyone tells whether the address is left to any station that answers for it.
func (c *claim) defersToAnyone() bool { return c.want.Ask || c.gaveWay }

// ahead tells whether this node ranks before another one for an address.
func (s *Speaker) ahead(c *claim, node string) bool {
	first, _ := election.Owner([]string{s.self, node}, c.address)
	return first == s.self
}
