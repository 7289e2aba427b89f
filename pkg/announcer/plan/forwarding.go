package plan

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ForwardingReport is what a node has seen of its SYNs through another one. Package healthcheck
// makes the reports. No election reads them: the node concerned lowers its own rank.
type ForwardingReport struct {
	Kind    ReportKind
	Node    string         // through which the SYNs went
	Target  netip.AddrPort `json:",omitzero"`  // one that did not answer; invalid with ReportCleared
	Control string         `json:",omitempty"` // with ReportAccused: a node through which Target did answer
}

// ReportKind is the conclusion of a ForwardingReport. Changing one is a change of the gossip's format.
type ReportKind string

// The kinds.
const (
	ReportSuspected  ReportKind = "Suspected"  // a Service has stopped answering through its owner
	ReportUnanswered ReportKind = "Unanswered" // none answers, and the owner or the Service is new
	ReportAccused    ReportKind = "Accused"    // a second node sees that too, and is answered through another candidate
	ReportCleared    ReportKind = "Cleared"    // a node that is NotForwarding forwards again
)

// Sysctls has the name of one sysctl for each address family. An empty name stands for none.
type Sysctls struct {
	IPv4 string `json:",omitempty"`
	IPv6 string `json:",omitempty"`
}

// For returns the name for the family of an address.
func (s Sysctls) For(address netip.Addr) string {
	if address.Is4() {
		return s.IPv4
	}
	return s.IPv6
}

// NeedsForwarding tells whether a node has to forward the Service's packets to a pod.
func (s *Service) NeedsForwarding(node string) bool {
	staysOnNode := s.Local || slices.Equal(s.Endpoints.Ready, []string{node})
	return !s.HostNetwork || !staysOnNode
}

// CouldOwn tells whether a node is a candidate, or would be one if it were fit and not leaving. It
// is false for a verdict that was read from JSON.
func (v *Verdict) CouldOwn(node string) bool {
	if v.selection == nil {
		return false
	}
	e := v.selection.eligibility
	i, found := slices.BinarySearch(e.names, node)
	passes := found && (e.exclusions[i] == "" || contains(e.lastResortOnly, i))
	return passes && v.selection.serves(i)
}

// PathsTo is Paths for any other member, as if that one were the owner.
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

// SysctlEffect says what a node's forwarding sysctls mean for the addresses that it would serve,
// whatever its rank. It is zero if they stop none.
type SysctlEffect struct {
	Off         []string // the sysctls that are 0 where such an address arrives, sorted
	Everywhere  bool     // they concern every family and link on which one arrives
	Needed      bool     // a Service on one of those addresses needs forwarding
	Replaceable bool     // a node whose forwarding is not off could serve one of them
}

// sysctlEffect returns that of s.Node, given the verdicts that were decided from the view of s.
func (v *view) sysctlEffect(s Snapshot, verdicts []Verdict) SysctlEffect {
	// This keeps the pass of a healthy node cheap. Many have forwarding off for a family that is not in use.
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

// ingress is one way in which the clients of a Service could reach this node.
type ingress struct {
	service holder
	address netip.Addr
	links   []Link   // of this node
	nodes   []string // the best nodes that could serve it in this way, at most Ranked
}

// ingresses yields what this node would serve by layer 2 or by BGP, if it had the best rank.
func (v *view) ingresses(verdicts []Verdict, toPeers []Link) iter.Seq[ingress] {
	return func(yield func(ingress) bool) {
		for i := range verdicts {
			d := &verdicts[i]
			pool, _ := v.config.PoolOf(d.Address)
			for j, h := range v.held[d.Address].by {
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

// linksToPeers returns those of this node's links on which its BGP peers send traffic. That may be
// any link if a peer is not a neighbour.
func (v *view) linksToPeers(links []Link) (out []Link) {
	for _, p := range v.config.BGP.Peers {
		if v.self < 0 || !p.NodeSelector.Matches(v.nodes[v.self].labels()) {
			continue
		}
		i := slices.IndexFunc(links, func(l Link) bool {
			named := l.Name == p.Interface || l.Name == p.Address.Zone()
			return named || l.holds(p.Address)
		})
		if i < 0 {
			return links
		}
		out = append(out, links[i])
	}
	return out
}
