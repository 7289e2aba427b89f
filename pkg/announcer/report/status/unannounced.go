package status

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Outage describes an address that should be announced, and that no protocol reaches.
type Outage struct {
	Reason string

	// Suspected means that this node lacks a majority, so a node outside its membership may be
	// announcing the address. The alert resolves that with the metrics of the other nodes.
	Suspected bool
}

// reach classifies an address by the state of one Service. Among Services that share an
// address, the highest value decides.
type reach int

const (
	noEvidence  reach = iota // the Service expects no traffic, or another node reports the address
	unselected               // no advertisement selects the Service
	unreached                // the Service's advertisements fail
	maybeServed              // the address is announced, or this node cannot rule that out
	misdirected              // traffic that a sharer attracts does not reach the Service
)

// finding is the reach of an address. The other fields are set only for an outage.
type finding struct {
	reach reach
	Outage
	delay time.Duration // how long the outage must last before it is reported
	since time.Time
}

// finding returns the reach of one of the addresses of svc. It uses the address's part of the
// Announced condition, so the critical alert and the condition have the same reason. Each address
// is reported by its own owner, because only the owner can check that it responds to ARP or NDP.
func (in conditionInputs) finding(svc *plan.Service, address netip.Addr) finding {
	v := in.verdict(address)
	reports := in.isReporter(*v) || v.Reason == plan.NextHop
	if !reports || in.pass.Snapshot.Config.OthersAnnounce(address) {
		return finding{}
	}
	state, known := in.addressState(v, svc, "")
	if !known && v.Reason == plan.NoQuorum { // never written to the condition
		state, known = notAnnounced(plan.NoQuorum, ""), true
	}
	suspected := in.confidence.OthersMayDecide() && !needsNoMembers(state.reason)
	// A conflict has its own alert, and need not stop the announcement.
	servedInConflict := state.reason == AddressConflict && (in.answers(address) || v.Advertising(svc.Namespace+"/"+svc.Name) > 0)

	f := finding{reach: unreached, Outage: Outage{state.reason, suspected}, delay: state.delay}
	switch {
	case !known, state.announced, servedInConflict:
		return finding{reach: maybeServed}
	case suspected && mayBeRouted(&in.pass.Snapshot.Config, svc, address): // no metric lists the routes of other nodes
		return finding{reach: maybeServed}
	case !expectsTraffic(svc), state.reason == string(plan.NoEndpoints):
		return finding{}
	case state.reason == string(plan.Overruled), svc.Parting && svc.Local:
		f.reach = misdirected
	case state.reason == string(plan.NoAdvertisement):
		f.reach = unselected
	}
	return f
}

// mayBeRouted reports whether c sends an address of svc to any BGP peer, regardless of nodes.
func mayBeRouted(c *config.Config, svc *plan.Service, address netip.Addr) bool {
	pool, _ := c.PoolOf(address)
	for _, a := range c.Advertisements {
		if a.BGP == nil || !a.Selects(pool.Name, svc.Labels) {
			continue
		}
		for _, p := range c.BGP.Peers {
			if a.SendsTo(p) && slices.Contains(p.Families, config.FamilyOf(address)) {
				return true
			}
		}
	}
	return false
}

// expectsTraffic reports whether svc has a ready endpoint, and addresses that our controller has
// confirmed.
func expectsTraffic(svc *plan.Service) bool {
	ready := len(svc.Endpoints.Ready) > 0 || svc.Endpoints.Nodeless
	return ready && svc.Allocated && !svc.Deleting
}

// findings contains the deciding finding of each address.
type findings map[netip.Addr]finding

// add records a finding for each address of svc. announced means that its condition is already
// known to be True, which saves evaluating the addresses again.
func (all findings) add(in conditionInputs, svc *plan.Service, announced bool) {
	for _, address := range svc.Addresses {
		f := finding{reach: maybeServed}
		if !announced {
			f = in.finding(svc, address)
		}
		if f.reach > all[address].reach {
			all[address] = f
		}
	}
}

// keepOutages removes all other findings, and sets the start of each outage. before contains the
// outages of the previous pass.
func (all findings) keepOutages(now time.Time, before findings) {
	maps.DeleteFunc(all, func(_ netip.Addr, f finding) bool { return f.reach == maybeServed })
	for address, f := range all {
		f.since = now
		if ongoing, ok := before[address]; ok {
			f.since = ongoing.since
		}
		all[address] = f
	}
}

// Unannounced returns the addresses that this node reports as reached by no protocol. An address
// appears after the same delay as in the condition, even if the condition is not written.
func (c *Conditions) Unannounced() map[netip.Addr]Outage {
	c.mu.Lock()
	defer c.mu.Unlock()
	outages := map[netip.Addr]Outage{}
	for address, f := range c.outages {
		if time.Since(f.since) >= f.delay {
			outages[address] = f.Outage
		}
	}
	return outages
}

func (col collector) collectUnannounced(ch chan<- prometheus.Metric) {
	var certain, suspected []sample
	for address, o := range col.o.Unannounced() {
		if o.Suspected {
			suspected = append(suspected, value(1, address.String(), o.Reason))
		} else {
			certain = append(certain, value(1, address.String(), o.Reason))
		}
	}
	labels := []string{"address", "reason"}
	emit(ch, prometheus.GaugeValue, "unannounced", "An address with ready pods that no protocol reaches, and the reason.", labels, certain...)
	emit(ch, prometheus.GaugeValue, "unannounced_in_minority", "A layer 2 address with ready pods that this node's minority does not serve.", labels, suspected...)
	emit(ch, prometheus.GaugeValue, "unannounced_addresses", "Addresses that this node reports as unannounced.", nil, value(len(certain)))
}
