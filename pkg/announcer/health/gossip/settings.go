package gossip

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// minIsolationTimeout is the shortest time without gossip packets after which a node counts as
// isolated. With slower probes, the timeout is two and a half probe intervals.
const minIsolationTimeout = 500 * time.Millisecond

// timing contains the timers of a detection preset.
type timing struct {
	probeInterval     time.Duration // between two of memberlist's probes
	probeTimeout      time.Duration // for the answer to a probe
	suspicionMult     int           // how many probe intervals a suspicion lasts
	gossipInterval    time.Duration // between two rounds of gossip
	echoInterval      time.Duration // between two pings to a healthy host
	echoRetryInterval time.Duration // between two pings after a miss
}

const ms = time.Millisecond

// lanTiming uses the probe timers that memberlist recommends for a LAN.
var lanTiming = timing{1000 * ms, 500 * ms, 4, 100 * ms, 500 * ms, 400 * ms}

// timingOf returns the timers of a detection preset. The gossip interval is short in all presets:
// idle gossip costs nothing, a refutation must beat the suspicion timeout, and elections wait for
// updates.
func timingOf(d config.Detection) (timing, error) {
	switch d {
	case config.Rapid:
		return timing{100 * ms, 50 * ms, 3, 50 * ms, 30 * ms, 10 * ms}, nil
	case config.Fast:
		return timing{200 * ms, 100 * ms, 3, 100 * ms, 50 * ms, 15 * ms}, nil
	case config.VM:
		return timing{400 * ms, 200 * ms, 3, 100 * ms, 100 * ms, 100 * ms}, nil
	case config.LAN:
		return lanTiming, nil
	case config.WAN:
		return timing{5000 * ms, 3000 * ms, 6, 200 * ms, 3000 * ms, 2500 * ms}, nil
	}
	return timing{}, fmt.Errorf("unknown detection %q", string(d))
}

// largeClusterGossipInterval is the minimum gossip interval in a large cluster, and is memberlist's
// default. At twice that rate, busy gossip uses all the spare CPU of an announcer that gets 3 % of
// a core.
const largeClusterGossipInterval = 200 * ms

// inLargeCluster returns t slowed down for a large cluster, with the probe timers of config.LAN and
// a longer gossip interval. Timers that are already slower are kept.
//
// A late reply to a probe costs three indirect probes, a TCP connection and gossip to all members.
// That load can keep many CPU-starved announcers late indefinitely. The ping intervals do not
// change, because the kernel answers pings.
//
// memberlist cannot change its timers while it runs, so each process chooses them at startup, and
// members may differ.
func (t timing) inLargeCluster() timing {
	if t.probeInterval < lanTiming.probeInterval {
		t.probeInterval = lanTiming.probeInterval
		t.probeTimeout = lanTiming.probeTimeout
		t.suspicionMult = lanTiming.suspicionMult
	}
	t.gossipInterval = max(t.gossipInterval, largeClusterGossipInterval)
	return t
}

// gossipTimeout returns three quarters of the time that memberlist needs to declare an unresponsive
// member dead, given its probe interval and suspicion multiplier. The margin allows for a busy host
// that records packets late.
func gossipTimeout(probeInterval time.Duration, suspicion int) time.Duration {
	return probeInterval * time.Duration(1+suspicion) * 3 / 4
}

// memberlistConfig builds memberlist's configuration from o, starting with memberlist's LAN
// defaults.
func memberlistConfig(o Options) (*memberlist.Config, error) {
	t, err := timingOf(o.Detection)
	if err != nil {
		return nil, err
	}
	if o.LargeCluster {
		t = t.inLargeCluster()
	}
	c := memberlist.DefaultLANConfig()
	c.Name = o.Name
	c.BindPort = o.Port
	c.Label = o.Label

	c.ProbeInterval = t.probeInterval
	c.ProbeTimeout = t.probeTimeout
	c.SuspicionMult = t.suspicionMult
	c.GossipInterval = t.gossipInterval

	// With up to nine members, a message is sent four times, and dead members are among the
	// targets. A single round reaches four different members. With the default of 3, the second
	// round may pick a member again.
	c.GossipNodes = 4

	// After several simultaneous deaths, few members are left to confirm a suspicion, and one
	// failed probe makes a node consider itself unhealthy. The defaults (6 and 8) would then double
	// the detection time.
	c.SuspicionMaxTimeoutMult = 2
	c.AwarenessMaxMultiplier = 2

	// A push/pull repairs lost gossip, so this interval bounds how long an update can be missing.
	// The default of 30 s is too long for an election.
	c.PushPullInterval = 5 * time.Second

	// Within a LAN a connection opens in milliseconds, or the host is off.
	c.TCPTimeout = time.Second

	// Without this, a Node that returns with a new address would never be accepted. With a shorter
	// time, a host using a stolen name could displace a live member.
	c.DeadNodeReclaimTime = 5 * time.Second

	// Dead members keep receiving gossip, which heals short partitions without a join. They also
	// stay on record, so that a member that missed the death cannot revive them.
	c.GossipToTheDeadTime = 30 * time.Second

	// Messages are short, and compressing them would account for half of the idle CPU usage.
	c.EnableCompression = false

	// Several hundred members that restart together fill the default of 1,024.
	c.HandoffQueueDepth = 4096
	return c, nil
}

// detectorSettings returns the detector's settings that match memberlist's configuration.
func detectorSettings(o Options, c *memberlist.Config) detector.Settings {
	t, _ := timingOf(o.Detection) // already validated when c was built
	return detector.Settings{
		Name:              o.Name,
		InstanceID:        rand.Uint64(),
		Rules:             election.Rules,
		WatchesHosts:      o.Hosts != nil,
		Address:           o.Address,
		EchoRetryInterval: t.echoRetryInterval,
		LargeCluster:      o.LargeCluster,

		Grace:            gossipTimeout(t.probeInterval, t.suspicionMult),
		GossipTimeout:    gossipTimeout(c.ProbeInterval, c.SuspicionMult),
		IsolationTimeout: max(minIsolationTimeout, c.ProbeInterval*5/2),

		ProbeInterval:    c.ProbeInterval,
		GossipInterval:   c.GossipInterval,
		SuspicionTimeout: c.ProbeInterval * time.Duration(c.SuspicionMult),
	}
}
