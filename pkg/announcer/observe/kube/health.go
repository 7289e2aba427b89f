package kube

import (
	"context"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
)

// apiCheckInterval is how often the connection to the API server is checked for silence.
const apiCheckInterval = time.Second

// probeResult is the result of one probe of kube-proxy's health endpoint.
type probeResult int

const (
	probeUnknown probeResult = iota // no response in time, or not the response of a health check
	probeRefused                    // connection refused
	probeHealthy
	probeUnhealthy
	probeOtherHealthy // from a replacement of kube-proxy, such as Cilium
	probeOtherUnhealthy
)

// proxyChecks summarises the kube-proxy health probes, for package selfstate to evaluate.
type proxyChecks struct {
	mu      sync.Mutex
	summary selfstate.Proxy
	since   time.Time // when summary.Health last changed
}

// note adds the result of a kube-proxy health probe to the summary, and reports whether the summary
// changed.
func (p *proxyChecks) note(seen probeResult, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.summary
	switch seen {
	case probeHealthy, probeUnhealthy:
		p.summary.Port = selfstate.Answered
	case probeOtherHealthy, probeOtherUnhealthy:
		p.summary.Port = selfstate.OtherAnswered
	case probeRefused:
		p.summary.Port = selfstate.Refused
	case probeUnknown:
	}
	switch {
	case seen == probeUnhealthy, seen == probeOtherUnhealthy:
		p.noteHealth(selfstate.Failing, now)
	case before.Health != selfstate.NeverFailed:
		p.noteHealth(selfstate.Recovered, now)
	}
	return p.summary != before
}

// noteHealth records kube-proxy's health and how long it has been in that state. The caller must
// hold p.mu.
func (p *proxyChecks) noteHealth(health selfstate.ProxyHealth, now time.Time) {
	if health != p.summary.Health {
		p.since = now
	}
	p.summary.Health = health
	p.summary.For = min(now.Sub(p.since), selfstate.ProxyRecoveryPeriod) // longer durations affect no decision
}

// reset clears the summary of kube-proxy health probes, and reports whether that changed it.
func (p *proxyChecks) reset() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.summary
	p.summary = selfstate.Proxy{}
	return p.summary != before
}

func (p *proxyChecks) read() selfstate.Proxy {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.summary
}

// notReady reports whether this Node's Ready condition is False. Unknown does not count.
func (w *Watcher) notReady() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes.rows[w.o.Node].notReady
}

// apiLostSince returns when requests to the API server began to fail or its connection stopped
// delivering data, whichever came first. It returns the zero time while the API server is
// reachable.
func (w *Watcher) apiLostSince(now time.Time) time.Time {
	lost, silent := w.readErrors.downSince(), w.o.API.activity.silentSince(now)
	if lost.IsZero() || !silent.IsZero() && silent.Before(lost) {
		return silent
	}
	return lost
}

// watchAPI triggers a reconcile pass whenever the API server becomes unreachable or reachable
// again, until ctx is cancelled. It polls, because no watch event signals these changes.
func (w *Watcher) watchAPI(ctx context.Context) {
	tick := time.NewTicker(apiCheckInterval)
	defer tick.Stop()
	var last time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if lost := w.apiLostSince(time.Now()); !lost.Equal(last) {
			last = lost
			w.o.Notify()
		}
	}
}
