package ipam

import (
	"fmt"
	"net/netip"
	"slices"
)

// The cluster's own addresses (Cluster.Own) are kept out of the pools' free ranges, so they are
// never chosen automatically. They are not exclusions, because a Service may front the API server
// on purpose: it can request, adopt, share and keep such an address, and gets it back when it is
// recreated.
//
// Talos and k0s put every local address into the certificate, and with IPVS that includes the
// Services' IPs. So if a certificate has collected many addresses of a pool, they stay in the free
// ranges, and are chosen last.

// InCertificate is the value in Cluster.Own for an IP in the API server's certificate.
const InCertificate = "in the API server's certificate"

// maxVirtualIPs is the most addresses of one pool and family that a certificate lists on purpose.
const maxVirtualIPs = 2

// collected reports whether addr, which lies in seg, is one of too many addresses that the
// certificate lists in its pool.
func (e exclusions) collected(seg *segment, addr netip.Addr) bool {
	return seg.pool.certified[familyOf(addr).index()] > maxVirtualIPs && e.own[addr] == InCertificate
}

// isCollected reports whether addr, which lies in a pool, is chosen last because the certificate has
// collected it.
func (a *Allocator) isCollected(addr netip.Addr) bool {
	seg := a.segmentOf(addr)
	return seg.owner == "" && a.exclusions.collected(seg, addr)
}

// withholdsOwn reports whether addr, which lies in seg, is skipped because it is one of the
// cluster's own. A reservation and a pool of one address are ways to choose it deliberately.
func (e exclusions) withholdsOwn(seg *segment, addr netip.Addr) bool {
	return e.own[addr] != "" && seg.owner == "" && sizes(seg.pool.rangesOf(familyOf(addr))) > 1 && !e.collected(seg, addr)
}

// withholdOwn removes the cluster's own addresses from the free ranges, and lists them in their
// pools.
func (l *layout) withholdOwn(e exclusions) {
	for addr, what := range e.own {
		_, isHost := e.hosts[addr]
		if p := l.poolOf(addr); p != nil && what == InCertificate && !isHost {
			p.certified[familyOf(addr).index()]++
		}
	}
	for addr := range e.own {
		seg := l.segmentOf(addr)
		if seg == nil || !e.withholdsOwn(seg, addr) {
			continue
		}
		seg.free.ready.cut(single(addr))
		i := familyOf(addr).index()
		seg.pool.own[i] = append(seg.pool.own[i], addr)
	}
	for _, p := range l.pools {
		for _, own := range p.own {
			slices.SortFunc(own, netip.Addr.Compare)
		}
	}
}

// isSkippedAsOwn reports whether addr, which is in pool.own, would be free if it were not one of the
// cluster's own.
func (a *Allocator) isSkippedAsOwn(addr netip.Addr) bool {
	return a.allocations[addr] == nil && a.usable(a.segmentOf(addr), addr)
}

// countSkippedAsOwn returns how many addresses of family f would be free in p if they were not the
// cluster's own.
func (a *Allocator) countSkippedAsOwn(p *pool, f Family) (n uint64) {
	for _, addr := range p.own[f.index()] {
		if a.isSkippedAsOwn(addr) {
			n++
		}
	}
	return n
}

// explainSkippedAsOwn returns a suffix for the refusal of the exhausted pool p, which names the
// first address of family f that only seems free. It returns "" if there is none.
func (a *Allocator) explainSkippedAsOwn(p *pool, f Family) string {
	own := p.own[f.index()]
	i := slices.IndexFunc(own, a.isSkippedAsOwn)
	if i < 0 {
		return ""
	}
	return fmt.Sprintf(" except the cluster's own (%s is %s)", own[i], a.exclusions.own[own[i]])
}
