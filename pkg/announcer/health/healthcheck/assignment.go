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
	// can test, and then IPs that another node could serve.
	score := func(i int) (n int) {
		if services[i] != nil {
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
			owners = append(owners, Owner{
				Name:     name,
				Away:     !takesBaseline,
				Stopped:  member(s, name).Stopped,
				Targets:  synTargets(name, verdicts, services),
				Evidence: firstEvidence(name, verdicts, services),
				MACs:     ownerMACs(s, name, verdicts),
			})
		}
	}
	return owners
}

// synTargets returns a SYN target for each path to each of owner's testable IPs, and stops once it
// has maxTargets. services is the result of synServices for verdicts.
func synTargets(owner string, verdicts []plan.Verdict, services []*plan.Service) []Target {
	var out []Target
	for i := 0; i < len(verdicts) && len(out) < maxTargets; i++ {
		if v := &verdicts[i]; v.Owner == owner && services[i] != nil {
			for _, path := range v.Paths() {
				out = append(out, Target{path, synAddress(v, services[i])})
			}
		}
	}
	return out
}

// firstEvidence returns the first of owner's SYN targets at which a comparison with other nodes
// could prove that owner is at fault, or the zero Target. services is the result of synServices for
// verdicts.
func firstEvidence(owner string, verdicts []plan.Verdict, services []*plan.Service) Target {
	for i, svc := range services {
		v := &verdicts[i]
		if v.Owner != owner || svc == nil || !givesEvidence(svc, owner) {
			continue
		}
		if paths := v.Paths(); len(paths) > 0 {
			return Target{paths[0], synAddress(v, svc)}
		}
	}
	return Target{}
}

// synAddress returns the destination of a SYN probe: v's IP and the first TCP port of svc, which
// must have one.
func synAddress(v *plan.Verdict, svc *plan.Service) netip.AddrPort {
	return netip.AddrPortFrom(v.Address, svc.TCPPorts()[0])
}

// SYNPorts returns, for each verdict, a TCP port on which the IP should accept a SYN probe through
// its owner, or zero if there is none.
func SYNPorts(s plan.Snapshot, verdicts []plan.Verdict) []uint16 {
	ports := make([]uint16, len(verdicts))
	for i, svc := range synServices(s, verdicts) {
		if svc != nil {
			ports[i] = synAddress(&verdicts[i], svc).Port()
		}
	}
	return ports
}

// synServices returns, for each verdict, a Service that a SYN probe can test through the IP's
// owner, or nil. The Service needs a TCP port and no source ranges. All entries are nil if synCheck
// is off.
func synServices(s plan.Snapshot, verdicts []plan.Verdict) []*plan.Service {
	services := make([]*plan.Service, len(verdicts))
	if s.Config.SYNCheck == config.DataPathOff {
		return services
	}
	for i := range s.Services {
		svc := &s.Services[i]
		if svc.Restricted || len(svc.TCPPorts()) == 0 {
			continue
		}
		for _, address := range svc.Addresses {
			at, found := plan.FindVerdict(verdicts, address)
			needsService := found && services[at] == nil
			if needsService && canServe(&verdicts[at], svc) {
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
