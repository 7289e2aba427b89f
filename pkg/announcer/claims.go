package announcer

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// claimsToldAfter keeps the news of changed claims out of a failover, when every member is
	// busy. A former owner needs it only after two seconds.
	claimsToldAfter = 500 * time.Millisecond

	// claimsKnownAfter is how long after a move all members have told their claims.
	claimsKnownAfter = 2 * claimsToldAfter
)

// claims is what this node tells the others of the addresses that it announces.
type claims struct {
	told plan.Digest
	due  time.Time // when to tell anew; zero: told is true
}

// step takes in what the speakers are to do after a pass, with the addresses that still wait for
// kube-proxy. A passive announcer tells nothing.
func (c *claims) step(p Pass, want []plan.Announcement) {
	now, s := p.Started, p.Snapshot
	if slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == s.Node && m.Passive }) {
		return
	}
	switch digest := plan.DigestOf(want); {
	case c.told == 0, digest == c.told, !c.due.IsZero() && !now.Before(c.due):
		*c = claims{told: digest}
	case c.due.IsZero():
		c.due = now.Add(claimsToldAfter)
	}
}
