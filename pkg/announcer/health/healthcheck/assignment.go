package healthcheck

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file decides which node checks each owner and each stand-in, and which targets it probes.

// maxTargets limits how many of one owner's Service IPs are probed.
const maxTargets = 16

// A Target is the destination of a SYN probe: a Service IP and port, and the interface and MAC
// through which to reach it.
type Target struct {
	plan.Path
	To netip.AddrPort
	Detour
}

// An Owner is another node that owns Service IPs, and that this node checks.
type Owner struct {
	Name    string
	Away    bool     // its announcer is down, so failed probes can end its hold; otherwise they are a baseline
	Stopped bool     // its announcer has stopped cleanly
	Targets []Target // empty if none of its Services can be tested by SYN

	// Evidence is a target for which a probing peer could compare the owner with other nodes. It is
	// zero if there is none.
	Evidence Target

	// Controls repeats the targets that have a Detour, through other nodes. It is set only if Away.
	Controls []Control

	MACs []OwnerMAC // the targets for MACCheck
}

// Owners returns the owners of Service IPs that s.Node must probe, sorted by name.
//
// Each owner has one lead IP. While the owner's announcer is down, only the stand-in for that IP
// probes it, because the stand-in is certainly in the same LAN. Any other node might be in another
// LAN, and would fail over a healthy owner. While the announcer runs, the next two candidates for
// the IP send baseline probes, because one of them would become the stand-in.
func Owners(s plan.Snapshot, verdicts []plan.Verdict) []Owner {
	services := synServices(s, verdicts)

	// An owner's lead IP is its first IP with the highest score. The score favours IPs that a SYN
	// can test directly, and then IPs that another node could serve.
	score := func(i int) (n int) {
		if isOpen(services[i]) {
			n += 2
		}
		if verdicts[i].Eligible > 1 {
			n++
		}
		return n
	}
	leads := map[string]int{} // indexes of verdicts, by owner
	for i := range verdicts {
		owner := verdicts[i].Owner
		if owner == "" || owner == s.Node {
			continue
		}
		lead, has := leads[owner]
		if !has || score(i) > score(lead) {
			leads[owner] = i
		}
	}

	var owners []Owner
	for _, name := range slices.Sorted(maps.Keys(leads)) {
		lead := &verdicts[leads[name]]
		takesBaseline := lead.StandIn == "" && slices.Contains(lead.Candidates[1:min(len(lead.Candidates), 3)], s.Node)
		if takesBaseline || lead.StandIn == s.Node {
			o := Owner{Name: name, Away: !takesBaseline, Stopped: member(s, name).Stopped, MACs: ownerMACs(s, name, verdicts)}
			o.addServices(s, verdicts, services, false)
			if !o.Evidence.To.IsValid() {
				o.addServices(s, verdicts, services, true)
			}
			owners = append(owners, o)
		}
	}
	return owners
}

// addServices adds the targets for o's Services that have source ranges, or for those that have none.
func (o *Owner) addServices(s plan.Snapshot, verdicts []plan.Verdict, services []*plan.Service, restricted bool) {
	for i, svc := range services {
		if svc != nil && svc.Restricted == restricted && verdicts[i].Owner == o.Name {
			o.addTargets(s, &verdicts[i], svc)
		}
	}
}

// addTargets adds a SYN target for each path to v's IP, unless o has maxTargets already. The first
// target at which a comparison with other nodes could prove a fault of o becomes o.Evidence.
func (o *Owner) addTargets(s plan.Snapshot, v *plan.Verdict, svc *plan.Service) {
	hasRoom := len(o.Targets) < maxTargets
	isEvidence := !o.Evidence.To.IsValid() && givesEvidence(svc, o.Name)
	if !hasRoom && !isEvidence {
		return
	}
	targets := targetsThrough(s, v, svc, o.Name)
	if len(targets) == 0 {
		return
	}
	if isEvidence {
		o.Evidence = targets[0]
	}
	if hasRoom {
		o.Targets = append(o.Targets, targets...)
	}
	if hasRoom && o.Away && svc.Restricted {
		o.Controls = append(o.Controls, controls(s, v, svc, o.Name)...)
	}
}

// targetsThrough returns a SYN target for each path by which s.Node can test svc at v's IP through
// node.
func targetsThrough(s plan.Snapshot, v *plan.Verdict, svc *plan.Service, node string) (targets []Target) {
	to := synAddress(v, svc)
	detour, whyNot := DetourThrough(s, svc, to, node)
	if whyNot != "" {
		return nil
	}
	paths := v.Paths() // an owner that is awaited is not a member
	if node != v.Owner {
		paths = v.PathsTo(member(s, node))
	}
	for _, path := range paths {
		targets = append(targets, Target{path, to, detour})
	}
	return targets
}

// canProbe reports whether a SYN through node can test svc at v's IP.
func canProbe(s plan.Snapshot, v *plan.Verdict, svc *plan.Service, node string) bool {
	_, whyNot := DetourThrough(s, svc, synAddress(v, svc), node)
	return whyNot == ""
}

// synAddress returns the IP and port that a SYN probe tests: v's IP and the first TCP port of svc,
// which must have one. With source ranges, a port that has a node port comes first.
func synAddress(v *plan.Verdict, svc *plan.Service) netip.AddrPort {
	ports := svc.TCPPorts()
	hasNodePort := func(port uint16) bool { return svc.Bypass != nil && svc.Bypass.NodePorts[port] != 0 }
	return netip.AddrPortFrom(v.Address, ports[max(0, slices.IndexFunc(ports, hasNodePort))])
}

// SYNPorts returns, for each verdict, a TCP port on which the IP should accept a SYN probe through
// its owner, or zero if there is none.
func SYNPorts(s plan.Snapshot, verdicts []plan.Verdict) []uint16 {
	ports := make([]uint16, len(verdicts))
	for i, svc := range synServices(s, verdicts) {
		if isOpen(svc) {
			ports[i] = synAddress(&verdicts[i], svc).Port()
		}
	}
	return ports
}

// isOpen reports whether svc, which may be nil, can be probed at its own IPs.
func isOpen(svc *plan.Service) bool { return svc != nil && !svc.Restricted }

// synServices returns, for each verdict, a Service that a SYN probe may test through the IP's
// owner, or nil. The Service needs a TCP port. A Service with source ranges also needs a node port,
// and is chosen only if no open Service shares its IP. All entries are nil if synCheck is off.
func synServices(s plan.Snapshot, verdicts []plan.Verdict) []*plan.Service {
	services := make([]*plan.Service, len(verdicts))
	if s.Config.SYNCheck == config.DataPathOff {
		return services
	}
	for i := range s.Services {
		svc := &s.Services[i]
		lacksNodePort := svc.Restricted && svc.Bypass == nil
		if lacksNodePort || len(svc.TCPPorts()) == 0 {
			continue
		}
		for _, address := range svc.Addresses {
			at, found := plan.FindVerdict(verdicts, address)
			if !found || slices.Contains(svc.Closed, address) {
				continue
			}
			isBetter := services[at] == nil || (services[at].Restricted && !svc.Restricted)
			if isBetter && canServe(&verdicts[at], svc) {
				services[at] = svc
			}
		}
	}
	return services
}

// canServe reports whether v's IP has an owner that can serve svc, which may share the IP with
// other Services.
func canServe(v *plan.Verdict, svc *plan.Service) bool {
	return v.Owner != "" && (len(v.Holders) == 1 ||
		slices.Contains(v.Holders, plan.Holder{Service: svc.Namespace + "/" + svc.Name, Reason: plan.Honoured}))
}

// member returns the named member of s, or the zero Member if there is none.
func member(s plan.Snapshot, name string) plan.Member {
	i, found := slices.BinarySearchFunc(s.Members, name, func(m plan.Member, name string) int { return cmp.Compare(m.Name, name) })
	if !found {
		return plan.Member{}
	}
	return s.Members[i]
}

// A StandIn is the target of a StandInCheck: a node that does proxy ARP for Owner on one LAN, and
// one of the IPs concerned.
type StandIn struct {
	Owner   string
	Address netip.Addr
	Link    plan.Link // this node's interface in that LAN
	MAC     string    // the stand-in's own MAC
}

// StandIns returns the stand-ins (nodes doing proxy ARP for an owner) that s.Node must probe. Each
// appears once per owner, IP family and LAN.
func StandIns(s plan.Snapshot, verdicts []plan.Verdict) []StandIn {
	type kind struct {
		owner, standIn, lans string
		v4                   bool
	}
	seen := map[kind]bool{}
	var out []StandIn
	for i := range verdicts {
		v := &verdicts[i]
		if v.StandIn == "" || len(v.OwnerLinks) == 0 {
			continue
		}
		k := kind{v.Owner, v.StandIn, v.OwnerLinks[0], v.Address.Is4()}
		if seen[k] {
			continue
		}
		seen[k] = true
		if ProbeSource(s, v) != s.Node {
			continue
		}
		for _, path := range v.Paths() {
			for _, l := range path.Link.Facing(member(s, v.StandIn).Links) {
				out = append(out, StandIn{v.Owner, v.Address, path.Link, l.MAC})
			}
		}
	}
	return out
}

// ProbeSource returns the node that should probe v's IP as a client would. That node is in the owner's
// LAN, and is neither the owner nor its stand-in. The result is "" if there is no such node.
func ProbeSource(s plan.Snapshot, v *plan.Verdict) string {
	for name := range probeSources(s, v) {
		if name != v.Owner && name != v.StandIn {
			return name
		}
	}
	return ""
}

// probeSources iterates over the nodes that can send probes in the LAN of v's owner, possibly with
// duplicates. Nodes that are certainly in that LAN come before nodes that may be. Within each
// group, candidates for the IP come first.
func probeSources(s plan.Snapshot, v *plan.Verdict) iter.Seq[string] {
	surely := func(owners plan.Link, links []plan.Link) bool {
		return slices.ContainsFunc(owners.Facing(links), func(l plan.Link) bool { return len(l.Prefixes) > 0 || l.Name == owners.Name })
	}
	maybe := func(owners plan.Link, links []plan.Link) bool { return owners.Facing(links) != nil }
	return func(yield func(string) bool) {
		for _, inLAN := range []func(plan.Link, []plan.Link) bool{surely, maybe} {
			fits := func(m plan.Member) bool {
				working := workingLinks(m.Links)
				return !idle(&m) && slices.ContainsFunc(v.OwnersLinks(), func(l plan.Link) bool { return inLAN(l, working) })
			}
			for _, name := range v.Candidates {
				if fits(member(s, name)) && !yield(name) {
					return
				}
			}
			for _, m := range s.Members {
				if fits(m) && !yield(m.Name) {
					return
				}
			}
		}
	}
}

// WithoutStandIn returns the names of the members that report that one of their networks drops the
// proxy ARP replies of stand-ins.
func WithoutStandIn(members []plan.Member) []string {
	var names []string
	for i := range members {
		if slices.ContainsFunc(members[i].Links, func(l plan.Link) bool { return l.NoStandIn }) {
			names = append(names, members[i].Name)
		}
	}
	return names
}
