package journal

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// restartTimeout is how long after a clean stop an announcer may still be restarting.
const restartTimeout = time.Minute

// routeDiffer detects when a BGP-only address is no longer advertised by any node.
type routeDiffer struct {
	routed   map[netip.Addr]bool       // the addresses that this process has seen announced by BGP alone
	unrouted map[netip.Addr]plan.Cause // the addresses that the entries record as having no route
}

func newRouteDiffer() routeDiffer {
	return routeDiffer{routed: map[netip.Addr]bool{}, unrouted: map[netip.Addr]plan.Cause{}}
}

// remember updates the set of addresses without a route from e, a journal entry of this or an
// earlier process.
func (d *routeDiffer) remember(e debugapi.Entry) {
	for _, affected := range e.Addresses {
		switch e.Kind {
		case debugapi.NoRoute:
			d.unrouted[affected.Address] = e.Cause
		case debugapi.NoRouteEnded:
			delete(d.unrouted, affected.Address)
		}
	}
}

// diff returns journal entries for the BGP-only addresses that have lost their last route in p, or
// whose outage has ended.
func (d *routeDiffer) diff(p announcer.Pass) (out []debugapi.Entry) {
	note := func(kind debugapi.Kind, cause plan.Cause, address netip.Addr, services []string) {
		out = debugapi.AppendGrouped(out, debugapi.Entry{Time: p.Started, Kind: kind, Cause: cause}, debugapi.ServiceAddress{Address: address, Services: services})
	}
	restarting := anyAnnouncerRestarts(p)
	stillRouted := 0
	for i := range p.Verdicts {
		v := &p.Verdicts[i]
		recordedCause, recorded := d.unrouted[v.Address]
		switch {
		case v.Owner != "":
			delete(d.routed, v.Address)
		case v.Routed != nil:
			d.routed[v.Address] = true
		}
		if d.routed[v.Address] {
			stillRouted++
		}
		announced := v.Owner != "" || v.Routed != nil && !v.LacksSessions()
		switch {
		case announced && recorded:
			note(debugapi.NoRouteEnded, recordedCause, v.Address, v.Services)
		case !announced && !recorded && d.routed[v.Address]:
			if cause := causeOfNoRoute(v, restarting); cause != "" {
				note(debugapi.NoRoute, cause, v.Address, v.Services)
			}
		}
	}

	released := func(address netip.Addr) bool {
		_, found := plan.FindVerdict(p.Verdicts, address)
		return !found
	}
	if stillRouted < len(d.routed) {
		maps.DeleteFunc(d.routed, func(address netip.Addr, _ bool) bool { return released(address) })
	}
	for _, address := range slices.SortedFunc(maps.Keys(d.unrouted), netip.Addr.Compare) {
		if released(address) {
			note(debugapi.NoRouteEnded, plan.CauseReleased, address, []string{})
		}
	}
	return out
}

// causeOfNoRoute returns why no node advertises an address. It is empty if the address is being
// released, or if routers may keep the route of a restarting announcer.
func causeOfNoRoute(v *plan.Verdict, restarting bool) plan.Cause {
	switch {
	case v.Reason == plan.NoEndpoints:
		return plan.CauseNoEndpoints
	case v.LacksSessions():
		return debugapi.CauseNoSession
	case v.Reason == plan.NoAdvertisement:
		return debugapi.CauseNoAdvertisement
	case v.Reason == plan.NoEligibleNode && !restarting:
		return debugapi.CauseNoEligibleNode
	}
	return ""
}

// anyAnnouncerRestarts reports whether any announcer may be restarting: it is stopping, has
// recently stopped cleanly, or is down while its node is up.
func anyAnnouncerRestarts(p announcer.Pass) bool {
	stopsOrIsAway := func(m plan.Member) bool { return m.Exiting() || m.Away }
	justStopped := func(a plan.Absence) bool {
		return a.Cause == plan.CauseAnnouncerStopped && p.Started.Sub(a.Since) < restartTimeout
	}
	return slices.ContainsFunc(p.Snapshot.Members, stopsOrIsAway) || slices.ContainsFunc(p.Snapshot.Absent, justStopped)
}
