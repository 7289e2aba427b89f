package plan

import (
	"cmp"
	"math"
	"net/netip"
	"runtime"
	"slices"
	"sync"
)

// Decide runs the election for every Service IP in s, and returns the results sorted by address.
// Owner, Candidates, Excluded and Holders are the same on all nodes that see the same cluster
// state. Reason, Links and Layer2 are specific to s.Node.
func Decide(s Snapshot) []Verdict {
	return newView(s, Ranked).verdicts()
}

// Explain returns the election result for one address. Unlike Decide, it does not truncate the
// lists of candidates and excluded nodes. It returns false if the address belongs to no Service.
func Explain(s Snapshot, address netip.Addr) (Verdict, bool) {
	s.Services = relatedServices(s.Services, address)
	for _, verdict := range newView(s, math.MaxInt).verdicts() {
		if verdict.Address == address {
			return verdict, true
		}
	}
	return Verdict{}, false
}

// verdicts runs the election for all addresses, in three steps: find the candidates, rank them,
// and choose the owners.
func (v *view) verdicts() []Verdict {
	verdicts := v.unrankedVerdicts()
	inParallel(len(verdicts), func(i int) { v.rank(&verdicts[i], nil) })
	v.electAll(verdicts)
	return verdicts
}

// unrankedVerdicts returns a Verdict for each address, with its candidates found but not yet
// ranked.
func (v *view) unrankedVerdicts() []Verdict {
	verdicts := make([]Verdict, len(v.addresses))
	for i, address := range v.addresses {
		v.fillCandidates(&verdicts[i], address)
	}
	return verdicts
}

// fillCandidates initializes d for address and finds the candidate nodes. If the address needs no
// election, it sets d.Reason instead, and the later steps skip d.
func (v *view) fillCandidates(d *Verdict, address netip.Addr) {
	entry := v.byAddress[address]
	d.Address = address
	d.Services = entry.services
	d.unannounced = slices.ContainsFunc(entry.holders, func(h holder) bool { return slices.Contains(h.Unannounced, address) })
	d.Holders = make([]Holder, len(entry.holders))
	demands := v.demands(address, d.Holders, nil)
	v.fillAdvertisers(d, address, entry.holders)
	for _, node := range v.nextHopOf[address] {
		d.NextHopOf = append(d.NextHopOf, v.names[node])
	}
	if len(demands) == 0 {
		d.Reason = mainReason(d.Holders)
		return
	}

	o := v.selectCandidates(address, demands)
	// A route via the address cannot work on the address's owner. That is still better than an
	// owner that cannot serve, so nodes with such a route are excluded only if another candidate is
	// healthy.
	if len(d.NextHopOf) > 0 && o.candidates.hasHealthyBesides(d.NextHopOf) {
		demands = v.demands(address, d.Holders, v.nextHopOf[address])
		o = v.selectCandidates(address, demands)
	}
	if v.keeping[entry.home] {
		o = o.withKeepingHome(entry.home)
	}

	d.selection = o
	d.Eligible = o.candidates.size
	d.Behind = o.behind
	d.Excluded = o.excluded
	d.LeftOut = o.leftOut
	d.Links = o.links
	d.Layer2 = o.own.layer2
	d.Weights = o.weights
	if v.spreads() {
		d.Home = entry.home
	}
	for i, demand := range demands {
		if !o.deciding.has(i) {
			d.Holders[demand.holder].Reason = Overruled
		}
	}
}

// electAll spreads the addresses of each Service over different nodes, and then sets the owner in
// each verdict from its ranked candidates.
func (v *view) electAll(verdicts []Verdict) {
	if v.spreads() {
		for _, group := range v.siblings {
			v.spread(group, verdicts)
		}
	}
	for i := range verdicts {
		d := &verdicts[i]
		v.elect(d)
		if d.Owner != "" {
			v.describeOwner(d)
		}
	}
}

// elect makes d's first candidate the owner, and sets d.Reason to the outcome for this node. It
// does nothing if d already has a Reason.
func (v *view) elect(d *Verdict) {
	if d.Reason != "" {
		return
	}
	// A winner that has no API server may never learn of the address: see Snapshot.Unaware.
	winnerIsUnaware := len(d.Candidates) > 1 && d.Candidates[0] == v.unaware[d.Address]
	if winnerIsUnaware {
		promote(d.Candidates, d.Candidates[1])
	}
	// Drop the spare candidates that rank has added for siblings.
	d.Candidates = d.Candidates[:min(len(d.Candidates), v.maxListed)]
	if d.selection.keepingHome != "" {
		d.Behind = d.selection.behindWithKeepingHome(d.Candidates)
	}
	if len(d.Candidates) > 0 {
		d.Owner = d.Candidates[0]
	}
	switch {
	case d.Owner == "":
		d.Reason = NoEligibleNode
	case v.lacksQuorum:
		d.Owner = ""
		d.Reason = NoQuorum
	case d.Owner == v.selfName:
		d.Reason = Owner
		d.Links = d.selection.own.links // even those that are down
	case d.selection.candidate:
		d.Reason = NotOwner
	default:
		d.Reason = NotCandidate
	}
}

// describeOwner adds the details about the elected owner to d: why it won, its interfaces, whether
// they are in the address's subnet, and which node does proxy ARP for it if its announcer is down.
func (v *view) describeOwner(d *Verdict) {
	d.DecidedBy = cmp.Or(d.DecidedBy, d.rule())
	d.HomeUnsuitable = v.whyHomeUnsuitable(d)
	d.Unserved = v.unserved(d)
	p := v.ownerLinkChoice(d.Owner, d.Address, d.selection)
	d.OwnerLinks = p.names
	d.NoSubnet = p.offSubnet && len(p.links) > 0
	if d.NoSubnet {
		d.LostSubnet = v.lostSubnet(d.Address)
	}
	v.fillStandIn(d, p)
}

// mainReason returns why an address has no layer 2 election, given the reason for each of its
// Services. If the reasons differ, it picks one by a fixed precedence.
func mainReason(holders []Holder) Reason {
	order := []Reason{Deleting, NotAllocated, NoEndpoints, NoAdvertisement, NoEligibleNode, OnlyBGP, AnnouncedByOthers, NextHop, NodeAddress, SpecialPurpose}
	nearest := slices.MaxFunc(holders, func(a, b Holder) int {
		return slices.Index(order, a.Reason) - slices.Index(order, b.Reason)
	})
	return nearest.Reason
}

// inParallel calls do for each index from 0 to n-1 on a few goroutines, and waits for them. The
// calls must be independent. It speeds up hashing, which is most of the work of a reconcile pass.
func inParallel(n int, do func(int)) {
	const maxWorkers = 4 // leaves the other cores to the node's pods
	workers := min(maxWorkers, runtime.GOMAXPROCS(0))
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := w; i < n; i += workers {
				do(i)
			}
		})
	}
	wg.Wait()
}
