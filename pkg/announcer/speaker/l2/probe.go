package l2

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// probeTimeout is how long to wait for a reply, counted from the first probe.
	probeTimeout = 200 * time.Millisecond

	// An address whose owner may be alive gets probeCount probes, probeInterval apart.
	probeCount    = 3
	probeInterval = 50 * time.Millisecond

	// If a host replies, the probes are repeated after reprobePause. The IP is therefore taken
	// within reprobeInterval of that host's last reply.
	reprobeInterval = 5 * time.Second
	reprobePause    = reprobeInterval - probeTimeout

	// A node that replies may be about to hand the IP over, and stop replying. For a node, the
	// pause therefore starts at minNodeReprobeDelay, and doubles.
	minNodeReprobeDelay = 250 * time.Millisecond
)

// probeState records why a claim must probe before it announces, and the results of its probes.
type probeState struct {
	// first is set if no node has announced the address before.
	first bool

	// gaveWay is set if the claim has lost a split brain, and no member has returned since.
	gaveWay bool

	// gaveWayAt is when the claim lost, and winner is the node whose announcement caused that.
	// winner is empty if the other side has only responded to probes.
	gaveWayAt time.Time
	winner    string

	// toDissenter is set if the claim gave way to one of want.Dissenters. gaveWay then ends as soon
	// as neither the winner nor the holder is a dissenter.
	toDissenter bool

	// redirectPending is set after the IP was given up to a rival, until the rival's MAC has been
	// announced to clients.
	redirectPending bool

	// roleUnknown is set if a host has responded to the current probes, and may be a proxy.
	roleUnknown bool

	// probes counts the probes of the current attempt.
	probes int

	// holder is the host that has replied to a probe. It is zero in the phase probing, and set in
	// deferred and reprobing.
	holder remoteHost

	// In the phase probing, since is when the probes began. In deferred and reprobing, it is when
	// the holder first replied.
	since time.Time
}

// remoteHost is another host on an interface's network.
type remoteHost struct {
	mac  mac
	node string // empty for a host outside this cluster

	// proxy is set for a foreign host that responds for IPs that it does not use: see
	// proxycheck.go. It is determined only if sparesHosts is true for the claim.
	proxy bool
}

func (c *claim) detection() config.ConflictDetection { return c.want.Layer2.ConflictDetection }

// detectsConflicts reports whether the configuration has conflict detection on for the address.
func (c *claim) detectsConflicts() bool {
	return c.detection() != config.ConflictOff && c.detection() != ""
}

// mustProbe reports whether the claim must check with ARP or NDP probes that no other host uses the
// IP, before it announces the IP.
func (c *claim) mustProbe() bool { return c.defersToAnyone() || c.refuses() || c.sparesHosts() }

// defersToAnyone reports whether the claim leaves the IP to any host that replies to a probe, even
// a cluster node. It does if its Action requires probing first, or after it has lost a split brain.
func (c *claim) defersToAnyone() bool { return c.want.Action.ProbesFirst() || c.probeState.gaveWay }

// refuses reports whether the claim leaves the IP to any host outside the cluster that replies to a
// probe, because the IP is new and conflictDetection is set to refuse.
func (c *claim) refuses() bool { return c.probeState.first && c.detection() == config.ConflictRefuse }

// neverAnnounced reports whether the controller has marked the IP as never announced by any node,
// and this claim has not announced it either.
func (c *claim) neverAnnounced() bool { return c.want.Unannounced && c.takenAt.IsZero() }

// sparesHosts reports whether the claim leaves the IP to a host outside the cluster that already
// uses it, unless that host is an ARP or NDP proxy. This applies to an IP that was never announced,
// if the conflictDetection mode calls for it.
func (c *claim) sparesHosts() bool {
	return c.neverAnnounced() && unannounced.SparesHosts(c.detection())
}

// defersTo reports whether the claim leaves the IP to by, a host that has replied to a probe. It
// defers to a cluster node only if defersToAnyone is true. Otherwise that node is about to hand the
// IP over, or its kernel replies by mistake.
func (c *claim) defersTo(by remoteHost) bool {
	if c.defersToAnyone() {
		return true
	}
	spared := c.sparesHosts() && !by.proxy
	return by.node == "" && (c.refuses() || spared)
}

// mayStopProbing reports whether a claim that is probing, or has left its IP to another host, no
// longer has a reason to, and so may announce now.
func (c *claim) mayStopProbing() bool {
	if c.in(probing) {
		return !c.mustProbe()
	}
	return c.in(deferred, reprobing) && !c.defersTo(c.probeState.holder)
}

// holderReturned reports whether the node to which the claim has left its IP is a gossip member
// now, but was not in the previous desired state. That node may now hand the IP over, so the claim
// should probe again immediately.
func (c *claim) holderReturned(previous plan.Announcement) bool {
	node := c.probeState.holder.node
	if node == "" || !previous.Action.ProbesFirst() {
		return false
	}
	return slices.Contains(c.want.Members, node) && !slices.Contains(previous.Members, node)
}

// startProbes discards the results of earlier probes, and schedules the first probe of a new
// attempt for now.
func (c *claim) startProbes(now time.Time) {
	c.answerLost.Store(false)
	c.probeState.roleUnknown = false
	c.probeState.probes = 0
	c.probeState.holder = remoteHost{}
	c.probeState.since = now
	c.next = firstProbe
	c.schedule(now)
}

// startReprobes resets the probe count, so that the probe that is due begins a new attempt.
func (c *claim) startReprobes(time.Time) { c.probeState.probes = 0 }

// probeSent is called after a probe was sent for an IP that is not announced yet. It schedules the
// next probe or, after the last one, the timeout for replies.
func (c *claim) probeSent(now time.Time) {
	c.probeState.probes++
	repeats := c.defersToAnyone() || c.sparesHosts()
	switch {
	case c.in(deferred):
		// The IP is withheld because of a conflict. Its probes only keep the conflict from
		// expiring.
		c.awaitReprobe(now)
	case repeats && c.probeState.probes < probeCount:
		c.schedule(now.Add(probeInterval))
	default:
		// That was the last probe. The timeout counts from the first one.
		sinceFirstProbe := time.Duration(c.probeState.probes-1) * probeInterval
		c.next = firstRound
		c.schedule(now.Add(probeTimeout - sinceFirstProbe))
	}
}

// timerFired updates the claim's phase when its next frame is due. If its probes have timed out,
// the claim takes the IP, or probes again if they were inconclusive. A deferred claim may start
// probing again. timerFired reports whether the claim has taken the IP.
func (c *claim) timerFired(now time.Time) (taken bool) {
	probesTimedOut := c.in(probePhases...) && c.next != firstProbe
	inconclusive := c.answerLost.Load() || c.probeState.roleUnknown
	switch {
	case probesTimedOut && inconclusive:
		c.step(now, probeInvalidated)
	case probesTimedOut:
		return c.step(now, unanswered)
	case c.in(deferred) && c.defersToAnyone():
		c.step(now, reprobeDue)
	}
	return false
}

// takeUnanswered takes the IP after its probes got no reply. It skips the initial announcements if
// clients already have the right MAC, and no other host can have changed their caches.
func (c *claim) takeUnanswered(now time.Time) {
	otherHostHadIt := c.probeState.gaveWay || c.probeState.holder != (remoteHost{})
	if c.want.Known && !otherHostHadIt {
		c.next = c.sequence.check()
	}
	c.markTaken(now)
}

// deferTo leaves the IP to a host that has replied to a probe. It reports whether that host differs
// from the host recorded before.
func (c *claim) deferTo(now time.Time, to remoteHost) (isNew bool) {
	isNew = c.probeState.holder != to
	if isNew {
		c.probeState.holder = to
		c.probeState.since = now
	}
	c.step(now, answered)
	return isNew
}

// awaitReprobe schedules the next probe for an IP that was left to another host. The delay depends
// on how soon that host may release the IP. After a plain conflict, it is the interval of the
// periodic announcements.
func (c *claim) awaitReprobe(now time.Time) {
	// Waiting as long as the holder has had the address so far doubles the pause.
	doubled := max(now.Sub(c.probeState.since), minNodeReprobeDelay)
	wait := c.refreshInterval()
	switch {
	case c.defersToAnyone() && c.probeState.holder.node != "":
		wait = min(doubled, reprobePause)
	case c.defersToAnyone():
		wait = reprobePause
	case c.sparesHosts():
		// It may take seconds to learn that the holder is a node or a proxy.
		wait = min(doubled, wait)
	}
	c.next = firstProbe
	c.schedule(now.Add(wait))
}
