package prober

import (
	"maps"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// refreshSysctls reads the forwarding sysctls when that is due, and kicks the announcer if one has
// changed. It reads those of all links, because BGP's traffic arrives on links without a monitor too.
func (r *runState) refreshSysctls(now time.Time) {
	if now.Sub(r.sysctlsRead) < linkRefreshInterval {
		return
	}
	r.sysctlsRead = now
	changed := r.readSysctls(r.decision.Links)
	if changed {
		r.o.Kick()
	}
}

// readSysctls stores the forwarding sysctls of links for Annotate.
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
