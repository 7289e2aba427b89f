package selfstate

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// When kube-proxy exits, its rules stay in place, and keep working until a Service's pods change.

// proxyEndedGrace is how long kube-proxy may be down before the node ranks lower. It outlasts a
// rollout, and the time that a removal or repair of kube-proxy needs to reach all nodes.
const proxyEndedGrace = 2 * time.Minute

// proxyWatch tracks whether the local kube-proxy is running, based on its health port.
type proxyWatch struct {
	state plan.ProxyState

	// Only one of these is set. behindSince is the start of the period in which kube-proxy is down
	// here but runs on a node that could take over. levelSince is when that stopped being true.
	behindSince, levelSince time.Time
}

// updateProxyWatch records whether kube-proxy is running or has exited, based on the last check of
// its health port. A refused connection counts as an exit only if kube-proxy was the last to respond.
func (s *step) updateProxyWatch() {
	w := &s.proxyWatch
	held, _ := s.heldSelf()
	if w.state == "" {
		w.state = held.Proxy // inherit the previous process's observation
	}
	switch {
	case s.Cluster.Config.DataPathCheck == config.DataPathOff, s.Proxy.Port == OtherAnswered:
		w.state = ""
	case s.Proxy.Port == Answered:
		w.state = plan.ProxyAnswers
	case s.Proxy.Port == Refused && w.state != "":
		w.state = plan.ProxyEnded
	}
	behind := w.state == plan.ProxyEnded && plan.ReplacementHasProxy(s.before.Snapshot, s.verdicts)
	w.behindSince = trueSince(w.behindSince, behind, s.now)
	w.levelSince = trueSince(w.levelSince, !behind, s.now)
}

func (s *step) proxyLongEnded() bool { return s.lasted(s.proxyWatch.behindSince, proxyEndedGrace) }

// proxyStillEnded reports whether this node already ranks lower because kube-proxy exited, and the
// cause has not been gone for ProxyRecoveryPeriod. That keeps the rank low while kube-proxy
// crash-loops, and across a restart of this announcer or of another node's kube-proxy.
func (s *step) proxyStillEnded() bool {
	held, _ := s.heldSelf()
	rankedLower := s.foundBefore.has(hasProxyEnded) || (held.Unfit == plan.DataPathDown && held.Proxy == plan.ProxyEnded)
	over := s.proxyWatch.state == "" || s.lasted(s.proxyWatch.levelSince, ProxyRecoveryPeriod)
	return rankedLower && !over
}

// proxyRankEnds returns when this node will stop ranking lower for an exited kube-proxy. It returns
// zero if the node does not rank lower for that reason, or the cause persists.
func (s *step) proxyRankEnds() time.Time {
	if !s.found.has(hasProxyEnded) {
		return time.Time{}
	}
	return deadline(s.proxyWatch.levelSince, ProxyRecoveryPeriod)
}
