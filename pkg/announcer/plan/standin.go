package plan

import (
	"net/netip"
	"slices"
)

// away reports whether the node is up and still a member while its announcer is down.
func (n *node) away() bool { return n.member != nil && n.member.Away }

// fillStandIn chooses a stand-in, which does proxy ARP, if the announcer of d's owner is down.
// owner contains the owner's interfaces. If the stand-in is this node, fillStandIn also records the
// MACs to respond with. If no node can stand in, the best node with a running announcer becomes the
// owner.
func (v *view) fillStandIn(d *Verdict, owner linkChoice) {
	if !v.nodes[v.index(d.Owner)].away() {
		return
	}
	d.StandIn = v.standIn(d, owner.links)
	if d.StandIn == "" || v.leavesLinksUnserved(d, owner.links) {
		v.electWithoutAway(d)
		return
	}
	if d.StandIn != v.selfName {
		return
	}
	own := d.selection.own.up()
	d.ownerMACs = pairLinks(own, owner.links)
	d.Links = slices.DeleteFunc(slices.Clone(own), func(l Link) bool { return d.ownerMACs[l.Name] == "" })
}

// leavesLinksUnserved reports whether d's owner is only presumed to be up (see Snapshot.Awaited),
// and its stand-in would have to do proxy ARP on more interfaces than it has owner MACs for. owner
// lists the owner's known interfaces.
func (v *view) leavesLinksUnserved(d *Verdict, owner []Link) bool {
	return v.nodes[v.index(d.Owner)].presumed && len(v.ownerLinkChoice(d.StandIn, d.Address, d.selection).up()) > len(owner)
}

// electWithoutAway repeats the election for d's address without the nodes whose announcer is down,
// and stores the result in d.
func (v *view) electWithoutAway(d *Verdict) {
	present := v.withoutAway()
	var next Verdict
	present.fillCandidates(&next, d.Address)
	present.rank(&next, nil)
	present.elect(&next)
	if next.Owner == "" {
		d.Owner = ""
		d.OwnerLinks = nil
		d.Reason = NoEligibleNode
		return
	}
	present.describeOwner(&next)
	next.passedOver = d.Owner
	*d = next
}

// withoutAway returns a cached copy of v that excludes the members whose announcer is down from the
// layer 2 election.
func (v *view) withoutAway() *view {
	if v.present == nil {
		present := *v
		present.nodes = slices.Clone(v.nodes)
		for i := range present.nodes {
			if present.nodes[i].away() {
				present.nodes[i].excluded = NoAnnouncer
			}
		}
		// These two caches depend on which nodes are excluded.
		present.eligibilities = map[string]*eligibility{}
		present.selections = map[string]*selection{}
		v.present = &present
	}
	return v.present
}

// standIn returns the node that should do proxy ARP for d's owner, whose interfaces are given in
// owner. It picks the next candidate that is in all of the owner's LANs, or else the node that is
// in most of them, or "". A stand-in forwards no traffic, so it may lack an endpoint, be draining
// or be unfit.
func (v *view) standIn(d *Verdict, owner []Link) string {
	best := ""
	bestLANs := 0 // how many of the owner's LANs best is in

	// consider updates best, and reports whether the search is over.
	consider := func(name string) (done bool) {
		if v.nodes[v.index(name)].away() {
			return false
		}
		links := v.ownerLinkChoice(name, d.Address, d.selection).up()
		if shared := len(pairLinks(links, owner)); shared > bestLANs {
			best = name
			bestLANs = shared
		}
		return bestLANs == len(owner)
	}
	// The limit makes Explain, which lists all candidates, choose as Decide does.
	for _, name := range d.Candidates[1:min(len(d.Candidates), Ranked)] {
		done := consider(name)
		if done {
			return best
		}
	}
	for _, node := range slices.Concat(d.selection.eligibility.passing, d.selection.eligibility.lastResortOnly) {
		done := consider(v.names[node])
		if done {
			break
		}
	}
	return best
}

// pairLinks maps the name of each interface in own to the MAC of the interface in owner that is in
// the same LAN. Interfaces without a match are omitted.
func pairLinks(own, owner []Link) map[string]string {
	macs := map[string]string{}
	for _, theirs := range owner {
		if ours, ok := counterpart(theirs, own, len(owner) == 1); ok {
			macs[ours.Name] = theirs.MAC
		}
	}
	return macs
}

// counterpart returns the interface in own that is in the same LAN as theirs, an interface of
// another node. It matches by subnet, then by name, and finally pairs the two if each node has just
// one interface. only indicates that theirs is the other node's only interface.
func counterpart(theirs Link, own []Link, only bool) (Link, bool) {
	for _, fits := range []func(Link) bool{
		theirs.sameLAN,
		func(l Link) bool { return l.Name == theirs.Name },
		func(Link) bool { return only && len(own) == 1 },
	} {
		if i := slices.IndexFunc(own, fits); i >= 0 {
			return own[i], true
		}
	}
	return Link{}, false
}

// HeldInVain reports whether s.Node, which is up while its announcer is down, loses all its
// addresses anyway because no node can do proxy ARP for it. This can happen only with several
// interfaces, and checking it runs a full election.
func HeldInVain(s Snapshot) bool {
	if s.Presence(s.Node) != Held || len(s.Links) < 2 {
		return false
	}
	verdicts := Decide(s)
	return slices.ContainsFunc(verdicts, func(v Verdict) bool { return v.passedOver == s.Node }) &&
		!slices.ContainsFunc(verdicts, func(v Verdict) bool { return v.Owner == s.Node })
}

// StandsInFor returns, by owner, the number of addresses for which node does proxy ARP as a
// stand-in.
func StandsInFor(verdicts []Verdict, node string) map[string]int {
	counts := map[string]int{}
	for i := range verdicts {
		if v := &verdicts[i]; v.StandIn == node {
			counts[v.Owner]++
		}
	}
	return counts
}

// BackupFor returns the set of owners whose failure node must react to, because it does proxy ARP
// for them or is one of the next two candidates for one of their addresses. It considers two
// candidates because the first may be down or fail as well.
func BackupFor(verdicts []Verdict, node string) map[string]bool {
	owners := map[string]bool{}
	for i := range verdicts {
		v := &verdicts[i]
		if v.Owner == "" {
			continue
		}
		nextTwo := v.Candidates[1:min(len(v.Candidates), 3)]
		if v.StandIn == node || slices.Contains(nextTwo, node) {
			owners[v.Owner] = true
		}
	}
	return owners
}

// EchoAddress returns the IP at which other nodes should ping this node: its own IP on the
// interface that could announce the most addresses. It returns the zero Addr if there is none.
func EchoAddress(verdicts []Verdict) netip.Addr {
	var best netip.Addr
	counts := map[netip.Addr]int{}
	for i := range verdicts {
		if verdicts[i].selection == nil {
			continue
		}
		for _, l := range verdicts[i].selection.own.links {
			if !l.Address.IsValid() {
				continue
			}
			counts[l.Address]++
			if counts[l.Address] > counts[best] {
				best = l.Address
			}
		}
	}
	return best
}
