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
//
// kube-proxy serves the externalIPs of a ClusterIP or NodePort Service, so a Service that got such an
// address could take the other's clients. But the address may also be borrowed from a LoadBalancer
// Service, for a further port. So that Service also gets it back as a former address.

// Own says why an address is one of the cluster's own. Both fields can be set.
type Own struct {
	Use      string // a cluster IP or InCertificate, as a phrase that follows "ADDRESS is"
	ListedBy Key    // a ClusterIP or NodePort Service that has it in externalIPs
}

// String returns a phrase that follows "ADDRESS is".
func (o Own) String() string {
	if o.ListedBy != "" {
		return "an external IP of " + string(o.ListedBy)
	}
	return o.Use
}

// InCertificate is the Own.Use of an IP in the API server's certificate.
const InCertificate = "in the API server's certificate"

// maxVirtualIPs is the most addresses of one pool and family that a certificate lists on purpose.
const maxVirtualIPs = 2

// collected reports whether addr, which lies in seg, is one of too many addresses that the
// certificate lists in its pool.
func (e exclusions) collected(seg *segment, addr netip.Addr) bool {
	return seg.pool.certified[familyOf(addr).index()] > maxVirtualIPs && e.own[addr].Use == InCertificate
}

// isCollected reports whether addr, which lies in a pool, is chosen last because the certificate has
// collected it.
func (a *Allocator) isCollected(addr netip.Addr) bool {
	seg := a.segmentOf(addr)
	return seg.owner == "" && a.exclusions.collected(seg, addr)
}

// withholdsOwn reports whether addr, which lies in seg, is skipped because it is one of the
// cluster's own.
func (e exclusions) withholdsOwn(seg *segment, addr netip.Addr) bool {
	return e.withholdsUsed(seg, addr) || e.own[addr].ListedBy != "" && seg.canWithhold()
}

// withholdsUsed is like withholdsOwn, but ignores externalIPs.
func (e exclusions) withholdsUsed(seg *segment, addr netip.Addr) bool {
	return e.own[addr].Use != "" && seg.canWithhold() && !e.collected(seg, addr)
}

// canWithhold reports whether the cluster's own addresses are skipped in seg. A reservation and a pool
// of one address are ways to choose such an address deliberately.
func (seg *segment) canWithhold() bool {
	return seg.owner == "" && sizes(seg.pool.rangesOf(familyOf(seg.From()))) > 1
}

// CanWithhold reports whether a pool skips addr while it is one of the cluster's own.
func (a *Allocator) CanWithhold(addr netip.Addr) bool {
	seg := a.segmentOf(addr)
	return seg != nil && seg.canWithhold()
}

// requestsListed reports whether r requests an address that was withheld for its externalIPs until the
// last Configure. The Service has just become a LoadBalancer, and must keep its clients.
func (a *Allocator) requestsListed(r *Request) bool {
	return slices.ContainsFunc(r.Addresses, func(addr netip.Addr) bool { return a.earlierOwn[addr].ListedBy == r.Key })
}

// withholdOwn removes the cluster's own addresses from the free ranges, and lists them in their
// pools.
func (l *layout) withholdOwn(e exclusions) {
	for addr, own := range e.own {
		_, isHost := e.hosts[addr]
		if p := l.poolOf(addr); p != nil && own.Use == InCertificate && !isHost {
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
	// This runs for each waiting Service, and a tenant can list every address of the pool.
	const maxChecked = 256
	own := p.own[f.index()]
	own = own[:min(len(own), maxChecked)]
	i := slices.IndexFunc(own, a.isSkippedAsOwn)
	if i < 0 {
		return ""
	}
	return fmt.Sprintf(" except the cluster's own (%s is %s)", own[i], a.exclusions.own[own[i]])
}
