package plan

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A Step moves one address by changing its home (assigned node).
type Step struct {
	Address  netip.Addr
	From, To string
	Service  string // namespace/name of the Service that stores the address's home

	// Homes is the new list of homes to store for Service. It keeps the Service's other addresses
	// where they are.
	Homes config.Homes
}

// Rebalance returns the moves that even out the number of addresses per node. Afterwards, no
// address could move to an equally ranked, Ready node that has at least two addresses fewer. No
// step brings the addresses of one Service closer together. Rebalance fails if the announcers would
// ignore homes (assigned nodes), or if s comes from an announcer that may be partitioned.
func Rebalance(s Snapshot) ([]Step, error) {
	v := newView(s, Ranked)
	if err := v.canRebalance(); err != nil {
		return nil, err
	}
	b := newBalance(v, v.verdicts())
	// Sweep until a sweep adds no step.
	for before := -1; before < len(b.steps); {
		before = len(b.steps)
		b.sweep()
	}
	return b.steps, nil
}

// Surplus returns how many addresses Rebalance would move from this node to less loaded nodes,
// assuming that no other addresses move. verdicts must be the election results for s. Surplus is
// much cheaper than Rebalance, and returns 0 where Rebalance would fail.
func Surplus(s Snapshot, verdicts []Verdict) (surplus int) {
	v := newEmptyView(s, Ranked)
	if v.canRebalance() != nil {
		return 0
	}
	b := newBalance(v, verdicts)
	var several []Service // the Services with several addresses, which must stay on different nodes
	for _, svc := range s.Services {
		isHere := slices.ContainsFunc(svc.Addresses, func(a netip.Addr) bool { return b.owners[a] == s.Node })
		if isHere && len(svc.Addresses) > 1 {
			several = append(several, svc)
		}
	}
	v.addressIndex = v.newAddressIndex(several)
	for _, d := range b.owned {
		if d.Owner != s.Node {
			continue
		}
		if to := b.target(d); to != "" {
			b.give(d.Address, to)
			surplus++
		}
	}
	return surplus
}

// canRebalance returns an error if changing homes (assigned nodes) would not move addresses as
// planned, because homes are ignored or this announcer may be partitioned.
func (v *view) canRebalance() error {
	switch {
	case !v.spreads():
		return errors.New("the configuration sets placement: hash; remove that key to give addresses homes")
	case v.confidence.InMinority():
		return errors.New("the announcer on " + v.selfName + " sees half of the announcers or fewer; restore the gossip first")
	case v.confidence != Sure:
		return errors.New("the announcer on " + v.selfName + " may be cut off from other announcers; see kubectl baremetal status")
	}
	return nil
}

// balance tracks the distribution of addresses over nodes while a rebalance is planned.
type balance struct {
	*view
	owned  []*Verdict // the verdicts that have an owner, before any step
	owners map[netip.Addr]string
	load   map[string]int  // number of addresses by node
	ready  map[string]bool // the Node is Ready, and its announcer is not Away
	steps  []Step
}

func newBalance(v *view, verdicts []Verdict) *balance {
	b := &balance{view: v, owners: map[netip.Addr]string{}, load: map[string]int{}, ready: map[string]bool{}}
	for i := range verdicts {
		if d := &verdicts[i]; d.Owner != "" {
			b.owned = append(b.owned, d)
			b.owners[d.Address] = d.Owner
			b.load[d.Owner]++
		}
	}
	for _, n := range v.nodes {
		b.ready[n.name] = n.object != nil && n.object.Ready && !n.away()
	}
	return b
}

// sweep makes one pass over the addresses, and plans a move for each address that has a less loaded
// target. It starts with the most loaded nodes, which minimizes the number of moves.
func (b *balance) sweep() {
	most := 0
	for _, load := range b.load {
		most = max(most, load)
	}
	for level := most; level > 1; level-- {
		for _, d := range b.owned {
			if b.load[b.owners[d.Address]] != level {
				continue
			}
			if to := b.target(d); to != "" {
				b.move(d.Address, to)
			}
		}
	}
}

// target returns the least loaded of the best-ranked nodes to which d's address could move, or ""
// if no move would improve the balance.
func (b *balance) target(d *Verdict) (to string) {
	from := b.owners[d.Address]
	below := b.load[from] - 1
	for _, node := range d.selection.classes[0].all() {
		isEmptier := b.load[node] < below && b.ready[node]
		if isEmptier && !b.addsSibling(d.Address, from, node) {
			to = node
			below = b.load[node]
		}
	}
	return to
}

// addsSibling reports whether node to owns more of the same Service's other addresses in that IP
// family than node from does, so that moving address would concentrate them.
func (b *balance) addsSibling(address netip.Addr, from, to string) bool {
	return slices.ContainsFunc(b.byAddress[address].holders, func(h holder) bool {
		used := map[string]int{}
		for _, a := range h.Addresses {
			if a != address && a.Is4() == address.Is4() {
				used[b.owners[a]]++
			}
		}
		return h.active() && used[to] > used[from]
	})
}

// give records node to as the owner of address, and updates the address counts of both nodes.
func (b *balance) give(address netip.Addr, to string) {
	b.load[b.owners[address]]--
	b.load[to]++
	b.owners[address] = to
}

// move reassigns address to node to, and appends the corresponding Step.
func (b *balance) move(address netip.Addr, to string) {
	holders := b.byAddress[address].holders
	oldest := holders[slices.IndexFunc(holders, holder.active)] // an owned address always has an active Service
	step := Step{Address: address, From: b.owners[address], To: to, Service: oldest.key}
	b.give(address, to)
	for _, a := range oldest.Addresses {
		if node := cmp.Or(b.owners[a], oldest.Homes.Of(a)); node != "" {
			step.Homes = append(step.Homes, config.Home{Address: a, Node: node})
		}
	}
	b.steps = append(b.steps, step)
}
