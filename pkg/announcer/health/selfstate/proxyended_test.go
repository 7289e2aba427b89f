package selfstate

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const proxyUp, proxyDown = "Serving", "Serving DataPathDown"

// proxies sets the result of the local health port check, and the kube-proxy state that the other
// members gossip.
func (n *node) proxies(own ProxyPort, others plan.ProxyState) {
	n.Proxy.Port = own
	n.Cluster.Members[1].Proxy, n.Cluster.Members[2].Proxy = others, others
	n.decide(plan.SysctlEffect{})
}

// newWithoutProxy returns a node that has just ranked lower because its kube-proxy has exited.
func newWithoutProxy(t *testing.T) *node {
	n := newCandidate(t)
	n.proxies(Answered, plan.ProxyAnswers)
	n.proxies(Refused, plan.ProxyAnswers)
	if got := n.after(0).Proxy; got != plan.ProxyEnded {
		t.Errorf("at first it says %q of kube-proxy", got)
	}
	n.publishes(proxyEndedGrace-1, proxyUp)
	n.publishes(1, proxyDown)
	return n
}

func TestRankForAnEndedProxyEndsAMinuteAfterItsCause(t *testing.T) {
	for _, end := range []func(*node){
		func(n *node) { n.proxies(Answered, plan.ProxyAnswers) },
		func(n *node) { n.proxies(Refused, plan.ProxyEnded) },
	} {
		n := newWithoutProxy(t)
		end(n)
		n.publishes(ProxyRecoveryPeriod-1, proxyDown)
		n.proxies(Refused, plan.ProxyAnswers)
		n.publishes(time.Minute, proxyDown)
		end(n)
		n.publishes(ProxyRecoveryPeriod-1, proxyDown)
		n.publishes(1, proxyUp)
	}
	n := newWithoutProxy(t)
	n.Cluster.Config.DataPathCheck = config.DataPathOff
	n.publishes(0, proxyUp)
}

func TestProxyThatNeverAnsweredHasNotEnded(t *testing.T) {
	n := newCandidate(t)
	n.proxies(Refused, plan.ProxyAnswers)
	n.publishes(time.Hour, proxyUp)
}

func TestProxyThatEndsEverywhereLowersNoRank(t *testing.T) {
	n := newCandidate(t)
	n.proxies(Answered, plan.ProxyAnswers)
	n.proxies(Refused, plan.ProxyEnded)
	n.publishes(time.Hour, proxyUp)
	n.proxies(Refused, plan.ProxyAnswers) // it comes back on the others first
	n.publishes(proxyEndedGrace-1, proxyUp)
}

func TestEndedProxyIsRememberedOverARestart(t *testing.T) {
	for unfit, wait := range map[plan.Reason]time.Duration{"": proxyEndedGrace, plan.DataPathDown: 0} {
		n := newCandidate(t)
		self := &n.Cluster.Members[0]
		self.Away, self.Standing = true, plan.Standing{Proxy: plan.ProxyEnded, Unfit: unfit}
		n.proxies(Unchecked, plan.ProxyAnswers)
		self.Away, self.Standing = false, plan.Standing{}
		n.proxies(Refused, plan.ProxyAnswers)
		n.publishes(wait, proxyDown)
	}
}

func TestAnswerOfAnotherProgramOverridesAnInheritedState(t *testing.T) {
	n := newCandidate(t)
	self := &n.Cluster.Members[0]
	self.Away, self.Standing = true, plan.Standing{Proxy: plan.ProxyAnswers}
	n.proxies(Unchecked, plan.ProxyAnswers)
	if got := n.after(0).Proxy; got != plan.ProxyAnswers {
		t.Errorf("before the first probe, the state is %q", got)
	}
	n.proxies(OtherAnswered, plan.ProxyAnswers)
	if got := n.after(0).Proxy; got != "" {
		t.Errorf("after the answer, the state is %q", got)
	}
	self.Away, self.Standing = false, plan.Standing{}
	n.Proxy.Health, n.Proxy.For = Failing, proxyDownGrace
	n.publishes(0, proxyDown)
}
