package status

import (
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// outage is an address that should be announced, and that no protocol reaches.
type outage struct {
	addressState
	since time.Time
}

// outage returns the state of an address of svc, and whether this node reports it as an outage.
// The state is the address's part of the Announced condition, so the critical alert and the
// condition agree. Each address is reported by its own owner, because only the owner can check that
// it responds to ARP or NDP.
func (in conditionInputs) outage(svc *plan.Service, address netip.Addr) (addressState, bool) {
	v := in.verdict(address)
	reports := in.isReporter(*v) || v.Reason == plan.NextHop
	if !reports || !expectsTraffic(svc) || in.pass.Snapshot.Config.OthersAnnounce(address) {
		return addressState{}, false
	}
	state, known := in.addressState(v, svc, "")
	switch {
	case !known, state.announced, state.reason == string(plan.NoEndpoints):
		return state, false
	case in.confidence.OthersMayDecide():
		return state, needsNoMembers(state.reason)
	case state.reason == AddressConflict: // a conflict has its own alert, and need not stop the announcement
		return state, !in.answers(address) && v.Advertising(svc.Namespace+"/"+svc.Name) == 0
	}
	return state, true
}

// expectsTraffic reports whether svc has a ready endpoint, and addresses that our controller has
// confirmed.
func expectsTraffic(svc *plan.Service) bool {
	ready := len(svc.Endpoints.Ready) > 0 || svc.Endpoints.Nodeless
	return ready && svc.Allocated && !svc.Deleting
}

// noteOutages adds the outages of svc to c.outages. before is c.outages from the previous pass.
func (c *Conditions) noteOutages(now time.Time, in conditionInputs, svc *plan.Service, before map[netip.Addr]outage) {
	for _, address := range svc.Addresses {
		state, down := in.outage(svc, address)
		if !down {
			continue
		}
		since := now
		if ongoing, ok := before[address]; ok {
			since = ongoing.since
		}
		c.outages[address] = outage{state, since}
	}
}

// Unannounced returns the addresses that this node reports as reached by no protocol, each with its
// reason. An address appears after the same delay as in the condition, even if the condition cannot
// be written.
func (c *Conditions) Unannounced() map[netip.Addr]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	reasons := map[netip.Addr]string{}
	for address, o := range c.outages {
		if time.Since(o.since) >= o.delay {
			reasons[address] = o.reason
		}
	}
	return reasons
}

func (col collector) collectUnannounced(ch chan<- prometheus.Metric) {
	var samples []sample
	for address, reason := range col.o.Unannounced() {
		samples = append(samples, value(1, address.String(), reason))
	}
	emit(ch, prometheus.GaugeValue, "unannounced", "An address with ready pods that no protocol reaches, and the reason.", []string{"address", "reason"}, samples...)
	// The alert recognizes an older announcer by the absence of this series.
	emit(ch, prometheus.GaugeValue, "unannounced_addresses", "Addresses that this node reports as unannounced.", nil, value(len(samples)))
}
