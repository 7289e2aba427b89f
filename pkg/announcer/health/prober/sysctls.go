package prober

import (
	"maps"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// refreshSysctls rereads the forwarding sysctls once per linkRefreshInterval, and triggers a
// reconcile pass if any has changed. It covers all interfaces, because traffic attracted by BGP
// also arrives on unmonitored interfaces.
func (r *runState) refreshSysctls(now time.Time) {
	if now.Sub(r.sysctlsRead) < linkRefreshInterval {
		return
	}
	r.sysctlsRead = now
	changed := r.readSysctls(r.decision.Links)
	if changed {
		r.o.Notify()
	}
}

// readSysctls reads the forwarding sysctls of the given interfaces, stores them for Annotate, and
// reports whether they have changed.
func (p *Prober) readSysctls(links []plan.Link) (changed bool) {
	off := make(map[int]plan.Sysctls, len(links))
	for i := range links {
		off[links[i].Index] = p.o.ForwardingOff(links[i].Name)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	changed = !maps.Equal(p.forwardingOff, off)
	p.forwardingOff = off
	return changed
}
