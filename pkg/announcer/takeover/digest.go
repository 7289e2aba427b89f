package takeover

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// digestDelay postpones gossiping a changed digest until after a failover, during which every
	// member is busy. A former owner needs the digest only after two seconds.
	digestDelay = 500 * time.Millisecond

	// digestTimeout is the time after a move by which all members have published their digests, if
	// gossip updates are sent directly.
	digestTimeout = 2 * digestDelay
)

// digest tracks the hash of the addresses that this node announces. Other members use the hash to
// see whether this node has taken over an address.
type digest struct {
	published plan.Digest
	due       time.Time // when to publish again; zero while published is current
}

// countsInDigest reports whether an address that matches row is included in this node's gossiped
// digest of announced addresses. An address that is only waiting for kube-proxy is included,
// because this node agrees with the election and other nodes must not skip it.
func countsInDigest(row *Row) bool {
	announces := row.Action.Speaks() && row.Action != plan.Yield
	return announces || row == kubeProxyPending
}

// step updates the published digest to current: immediately the first time, and after digestDelay
// for later changes. It does nothing while the announcer is passive (still starting).
func (d *digest) step(s *step, current plan.Digest) {
	passive := func(m plan.Member) bool { return m.Name == s.Snapshot.Node && m.Passive }
	if slices.ContainsFunc(s.Snapshot.Members, passive) {
		return
	}
	delayIsOver := !d.due.IsZero() && !s.now.Before(d.due)
	switch {
	case d.published == 0, d.published == current, delayIsOver:
		*d = digest{published: current}
	case d.due.IsZero():
		d.due = s.now.Add(digestDelay)
	}
}
