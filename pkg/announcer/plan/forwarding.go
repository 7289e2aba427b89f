package plan

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ForwardingReport is the result of the TCP SYN probes that one node has sent to a Service through
// another node. Package healthcheck creates the reports. The election does not read them: the
// probed node lowers its own rank.
type ForwardingReport struct {
	Kind    ReportKind
	Node    string         // the node through which the SYNs were sent
	Target  netip.AddrPort `json:",omitzero"`  // a target that did not respond; invalid with ReportCleared
	Control string         `json:",omitempty"` // with ReportAccused: a node through which Target did respond
}

// ReportKind is the conclusion of a ForwardingReport. The values are part of the gossip wire
// format.
type ReportKind string

// The kinds of ForwardingReport.
const (
	ReportSuspected  ReportKind = "Suspected"  // a Service has stopped responding through its owner
	ReportUnanswered ReportKind = "Unanswered" // no Service responds, and the owner or the Service is new
	ReportAccused    ReportKind = "Accused"    // a second node confirms the failure, and gets a response through another candidate
	ReportCleared    ReportKind = "Cleared"    // a node that is marked NotForwarding forwards again
)

// Sysctls contains one sysctl name per address family. A name may be empty.
type Sysctls struct {
	IPv4 string `json:",omitempty"`
	IPv6 string `json:",omitempty"`
}

// For returns the sysctl name for the IP family of address.
func (s Sysctls) For(address netip.Addr) string {
	if address.Is4() {
		return s.IPv4
	}
	return s.IPv6
}

// NeedsForwarding reports whether node needs IP forwarding to deliver the Service's packets. It
// does unless they always go to a host-network pod on node itself.
func (s *Service) NeedsForwarding(node string) bool {
	staysOnNode := s.Local || slices.Equal(s.Endpoints.Ready, []string{node})
	return !s.HostNetwork || !staysOnNode
}

// CouldOwn reports whether node is a candidate for the address, or would be if it were healthy and
// not draining. It returns false for a verdict that was decoded from JSON.
func (v *Verdict) CouldOwn(node string) bool {
	if v.selection == nil {
		return false
	}
	e := v.selection.eligibility
	i, found := slices.BinarySearch(e.names, node)
	passes := found && (e.exclusions[i] == "" || contains(e.lastResortOnly, i))
	return passes && v.selection.serves(i)
}

// PathsTo returns the pairs of local interface and remote MAC by which this node would reach the
// address if member m owned it. See also Paths.
func (v *Verdict) PathsTo(m Member) []Path {
	if m.Name == v.Owner || v.selection == nil {
		return v.Paths()
	}
	var paths []Path
	for _, ours := range v.selection.own.up() {
		for _, theirs := range ours.Facing(m.Links) {
			if theirs.Up {
				paths = append(paths, Path{ours, theirs.MAC})
			}
		}
	}
	return paths
}

// SysctlEffect describes how a node's disabled IP forwarding sysctls affect the addresses that it
// could serve, regardless of its rank. It is zero if no address is affected.
type SysctlEffect struct {
	Off         []string // the sysctls that are 0 where traffic for such an address arrives, sorted
	Everywhere  bool     // forwarding is off for every family and interface with such traffic
	Needed      bool     // a Service on an affected address needs forwarding
	Replaceable bool     // another node with forwarding enabled could serve an affected address
}

// sysctlEffect returns how the disabled IP forwarding sysctls of s.Node affect the addresses that
// it could serve. v and verdicts must have been computed from s.
func (v *view) sysctlEffect(s Snapshot, verdicts []Verdict) SysctlEffect {
	// Return early to keep a healthy node's pass cheap. Many nodes have forwarding disabled for an
	// unused family.
	concerned := func(d Verdict) bool {
		return slices.ContainsFunc(s.Links, func(l Link) bool { return l.ForwardingOff.For(d.Address) != "" })
	}
	if !slices.ContainsFunc(verdicts, concerned) {
		return SysctlEffect{}
	}

	isReplacement := func(name string) bool {
		return name != s.Node && !v.nodes[v.index(name)].member.SysctlsOff
	}
	var e SysctlEffect
	forwardsSome := false
	for in := range v.ingresses(verdicts, v.linksToPeers(s.Links)) {
		for _, l := range in.links {
			sysctl := l.ForwardingOff.For(in.address)
			if sysctl == "" {
				forwardsSome = true
				continue
			}
			e.Off = append(e.Off, sysctl)
			e.Needed = e.Needed || in.service.NeedsForwarding(s.Node)
			e.Replaceable = e.Replaceable || slices.ContainsFunc(in.nodes, isReplacement)
		}
	}
	e.Off = sortedUnique(e.Off)
	e.Everywhere = len(e.Off) > 0 && !forwardsSome
	return e
}

// ingress is a path, by layer 2 or by BGP, on which a Service's traffic could reach this node.
type ingress struct {
	service holder
	address netip.Addr
	links   []Link   // the local interfaces on which the traffic arrives
	nodes   []string // the best nodes that could receive this traffic, at most Ranked
}

// ingresses yields each combination of Service and address that this node would serve if it had the
// best rank, once for layer 2 and once for BGP. toPeers lists the interfaces on which traffic from
// BGP peers arrives.
func (v *view) ingresses(verdicts []Verdict, toPeers []Link) iter.Seq[ingress] {
	return func(yield func(ingress) bool) {
		for i := range verdicts {
			d := &verdicts[i]
			pool, _ := v.config.PoolOf(d.Address)
			for j, h := range v.byAddress[d.Address].holders {
				reason := d.Holders[j].Reason
				byLayer2 := reason == Honoured && d.CouldOwn(v.selfName)
				if byLayer2 && !yield(ingress{h, d.Address, d.selection.own.links, d.Candidates}) {
					return
				}
				c, _ := v.possibleAdvertisers(h, pool.Name, config.FamilyOf(d.Address))
				usable := reason == Honoured || reason == OnlyBGP || reason == NoEligibleNode
				if !usable || !contains(c.all, v.self) {
					continue
				}
				in := ingress{service: h, address: d.Address, links: toPeers}
				for _, index := range c.best[:min(len(c.best), Ranked)] {
					in.nodes = append(in.nodes, v.names[index])
				}
				if !yield(in) {
					return
				}
			}
		}
	}
}

// linksToPeers returns the interfaces in links on which traffic from this node's BGP peers arrives.
// It returns all of links if a peer is not directly connected.
func (v *view) linksToPeers(links []Link) (out []Link) {
	if v.self < 0 {
		return nil
	}
	for _, p := range v.nodes[v.self].peers {
		i := slices.IndexFunc(links, func(l Link) bool {
			named := l.Name == p.Interface || l.Name == p.Address.Zone()
			return named || l.inSubnet(p.Address)
		})
		if i < 0 {
			return links
		}
		out = append(out, links[i])
	}
	return out
}
