package selfstate

import (
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// notReadyGrace is how long the local Node may be NotReady before it ranks lower.
	notReadyGrace = time.Minute

	// podNetworkGrace is how long a node with addresses may report NetworkUnavailable. Calico
	// sets that condition whenever its pod stops, and the kernel goes on forwarding.
	podNetworkGrace = time.Minute

	// proxyDownGrace is how long kube-proxy may be unhealthy before the node ranks lower.
	proxyDownGrace = 15 * time.Second

	// ProxyRecoveryPeriod is how long kube-proxy must then be healthy. This hold-down keeps the
	// rank from flapping.
	ProxyRecoveryPeriod = time.Minute
)

// Proxy summarizes the health checks of the local kube-proxy. The zero value means that no check
// has failed.
type Proxy struct {
	Health ProxyHealth
	For    time.Duration // from the first check with that result to the last
	Port   ProxyPort
}

// ProxyPort is how kube-proxy's health port responded to the last conclusive check.
type ProxyPort uint8

// The values of ProxyPort.
const (
	Unchecked ProxyPort = iota
	Answered
	Refused
	OtherAnswered // a replacement of kube-proxy has the port
)

// ProxyHealth is the result of the last check of kube-proxy.
type ProxyHealth uint8

// The values of ProxyHealth.
const (
	NeverFailed ProxyHealth = iota
	Failing                 // kube-proxy reports that it is unhealthy
	Recovered               // kube-proxy no longer reports that
)

// updateHealth records when the local Node became NotReady, and when it lost its pod network. Each
// time is reset on recovery.
func (s *step) updateHealth() {
	s.notReadySince = trueSince(s.notReadySince, s.NotReady, s.now)
	s.noNetworkSince = trueSince(s.noNetworkSince, s.Cluster.Own().LacksNetwork(), s.now)
}

func (s *step) longNotReady() bool { return s.lasted(s.notReadySince, notReadyGrace) }

func (s *step) proxyFails() bool { return s.Proxy.Health == Failing && s.Proxy.For >= proxyDownGrace }

// proxyRecovers reports whether this node ranked lower because kube-proxy was unhealthy, and
// kube-proxy has not yet been healthy for ProxyRecoveryPeriod.
func (s *step) proxyRecovers() bool {
	p := s.Proxy
	justRecovered := p.Health == Recovered && p.For < ProxyRecoveryPeriod
	unstable := p.Health == Failing || justRecovered
	return s.foundBefore.has(hasProxyDown) && unstable
}

func (s *step) longWithoutNetwork() bool { return s.lasted(s.noNetworkSince, podNetworkGrace) }

// idleWithoutNetwork reports whether the pod network is down while this node serves no clients, so
// that it can rank lower without a grace period. It stays true even if the node then gets an IP as
// a last resort.
func (s *step) idleWithoutNetwork() bool {
	if s.noNetworkSince.IsZero() {
		return false
	}
	return s.foundBefore.has(hasNoNetwork) || !s.serves()
}

// serves reports whether client traffic may be reaching this node: the last election gave it an IP
// or a BGP route, or it was healthy and kept its IPs while its announcer restarted.
func (s *step) serves() bool {
	held, isHeld := s.heldSelf()
	if isHeld && held.Unfit == "" {
		return true
	}
	return slices.ContainsFunc(s.verdicts, func(v plan.Verdict) bool { return v.Owner == s.Cluster.Node }) ||
		slices.ContainsFunc(s.peerings, func(p plan.Peering) bool { return len(p.Routes) > 0 })
}
