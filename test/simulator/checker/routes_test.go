package checker

import (
	"slices"
	"testing"
	"time"
)

// routedAtRest returns ten minutes in which nodes a and b advertise a Service with policy Local.
func routedAtRest() *record {
	r := atRest()
	r.BGP, r.NoLayer2, r.Addresses, r.Moves = true, true, r.Addresses[:1], nil
	r.during(0, time.Hour, func(s *Sample) {
		s.Addresses[0] = Address{Local: true, Forwarders: a | b, Announced: true, Route: Route{ReadyPods: a | b}}
	})
	r.nextHops(a|b, 0, time.Hour)
	return r
}

// nextHops replaces the next hops for a time. The condition follows at once.
func (r *record) nextHops(hops Set, from, lasts time.Duration) {
	r.during(from, from+lasts, func(s *Sample) {
		address := &s.Addresses[0]
		address.Route.NextHops, address.Route.Reported.Nodes, address.Announced = hops, hops.Len(), hops != 0
	})
}

// drain drains node a from the first to the fifth minute.
func (r *record) drain() {
	r.fault(Drain, a, time.Minute, 4*time.Minute)
	r.during(time.Minute, 5*time.Minute, func(s *Sample) { s.Drained = a })
	r.nextHops(b, time.Minute, 4*time.Minute)
}

// powerOff turns node b off at 100 s, for a minute. It stays a next hop for the duration stale, and
// is missing for the duration late after its return.
func (r *record) powerOff(stale, late time.Duration) {
	r.fault(PowerOff, b, 100*sec, time.Minute)
	r.during(100*sec, 160*sec, func(s *Sample) { s.OnLAN, s.Running = a|c, a|c })
	r.nextHops(a, 100*sec+stale, time.Minute-stale+late)
}

// noPods takes all pods away at 100 s, for a minute. The routes stay for the duration stale.
func (r *record) noPods(stale time.Duration) {
	r.fault(MoveEndpoints, a|b, 100*sec, time.Minute)
	r.during(100*sec, 160*sec, func(s *Sample) { s.Addresses[0].Forwarders, s.Addresses[0].Route.ReadyPods = 0, 0 })
	r.nextHops(0, 100*sec+stale, time.Minute-stale)
}

// movePod takes node b's pod away at 100 s, for good. It stays a next hop for the duration stale.
func (r *record) movePod(stale time.Duration) {
	r.fault(MoveEndpoints, b, 100*sec, time.Hour)
	r.during(100*sec, time.Hour, func(s *Sample) { s.Addresses[0].Forwarders, s.Addresses[0].Route.ReadyPods = a, a })
	r.nextHops(a, 100*sec+stale, time.Hour)
}

// missChange cuts node b from the API server at 100 s, for seven minutes. It misses a change of the
// endpoints.
func (r *record) missChange() {
	r.fault(CutAPI, b, 100*sec, 7*time.Minute)
	r.during(100*sec, 100*sec+7*time.Minute, func(s *Sample) { s.API, s.Addresses[0].MissedEndpoints = a|c, b })
}

// lastNodeDies turns node b off at 100 s, while it has the only pod. Announced stays True for the
// duration stale.
func (r *record) lastNodeDies(stale time.Duration) {
	r.during(0, time.Hour, func(s *Sample) { s.Addresses[0].Forwarders, s.Addresses[0].Route.ReadyPods = b, b })
	r.nextHops(b, 0, time.Hour)
	r.fault(PowerOff, b, 100*sec, time.Hour)
	r.nextHops(0, 100*sec+holdTime, time.Hour)
	r.during(100*sec, time.Hour, func(s *Sample) {
		s.OnLAN, s.Running, s.Addresses[0].Announced = r.Announcers&^b, r.Announcers&^b, false
	})
	r.during(100*sec, 100*sec+stale, func(s *Sample) { s.Addresses[0].Announced = true })
}

// oneOfTwoDies is lastNodeDies without node c. The dead Node is not Ready after 50 s.
func (r *record) oneOfTwoDies(stale time.Duration) {
	r.Announcers, r.Workers = a|b, a|b
	r.during(0, time.Hour, func(s *Sample) { s.Running = a | b })
	r.lastNodeDies(stale)
	r.during(150*sec, time.Hour, func(s *Sample) { s.NotReady = b })
}

// proxyFails makes node b's kube-proxy unhealthy at 100 s, for a minute. It stays a next hop for the
// duration kept.
func (r *record) proxyFails(kept time.Duration) {
	r.fault(ProxyUnhealthy, b, 100*sec, time.Minute)
	r.nextHops(a, 100*sec+kept, time.Minute-kept)
}

// stopCordoned stops the announcer of the cordoned node b at 100 s, for 20 s. It stays a next hop for the
// duration kept.
func (r *record) stopCordoned(kept time.Duration) {
	r.fault(Cordon, b, 90*sec, time.Minute)
	r.fault(Restart, b, 100*sec, 20*sec)
	r.nextHops(a, 100*sec+kept, 20*sec-kept)
}

func TestCheckRoutes(t *testing.T) {
	for name, test := range map[string]struct {
		edit func(*record)
		want []Symptom
	}{
		"at rest":                 {func(*record) {}, nil},
		"a drain":                 {(*record).drain, nil},
		"a dead node":             {func(r *record) { r.powerOff(10*sec, 5*sec) }, nil},
		"its route stays":         {func(r *record) { r.powerOff(11*sec, 0) }, []Symptom{DeadNextHop}},
		"its route returns late":  {func(r *record) { r.powerOff(9*sec, bootWait+7*sec) }, []Symptom{MissingNextHop}},
		"it waits after its boot": {func(r *record) { r.powerOff(9*sec, bootWait+5*sec) }, nil},
		"it waits without settle": {func(r *record) { r.Settle = 0; r.powerOff(9*sec, 7*sec) }, []Symptom{MissingNextHop}},
		"a loss without a reason": {func(r *record) { r.nextHops(a, 100*sec, SampleInterval) }, []Symptom{MissingNextHop}},
		"a flap between two samples": {func(r *record) {
			r.Samples[1000].Addresses[0].Route.Changed = b
		}, []Symptom{MissingNextHop}},
		"a restart loses the route at once": {func(r *record) {
			r.fault(Restart, b, 100*sec, 20*sec)
			r.nextHops(a, 100*sec, 20*sec)
		}, []Symptom{MissingNextHop}},
		"the second restart of a rollout loses the route": {func(r *record) {
			r.fault(Restart, a, 90*sec, 5*sec)
			r.fault(Restart, b, 100*sec, 5*sec)
			r.nextHops(a, 101*sec, 4*sec)
		}, []Symptom{MissingNextHop}},
		"a drained node advertises again": {func(r *record) {
			r.drain()
			r.fault(Restart, b, 100*sec, 20*sec)
			r.nextHops(a|b, 101*sec, 19*sec)
		}, []Symptom{ExtraNextHop}},
		"a drain withdraws the only route": {func(r *record) {
			r.drain()
			r.during(0, time.Hour, func(s *Sample) { s.Addresses[0].Forwarders, s.Addresses[0].Route.ReadyPods = a, a })
			r.nextHops(a, 0, time.Hour)
			r.nextHops(0, time.Minute, 4*time.Minute)
		}, []Symptom{MissingNextHop}},
		"a Service loses its pods": {func(r *record) { r.noPods(SampleInterval) }, nil},
		"its routes stay":          {func(r *record) { r.noPods(2 * sec) }, []Symptom{RouteWithoutPods, RouteWithoutPods}},
		"a pod moves during a restart": {func(r *record) {
			r.fault(Restart, b, 95*sec, 15*sec)
			r.movePod(11 * sec)
		}, nil},
		"its route outlasts the restart": {func(r *record) {
			r.fault(Restart, b, 95*sec, 15*sec)
			r.movePod(13 * sec)
		}, []Symptom{DeadNextHop}},
		"a node without an API server keeps its route": {(*record).missChange, nil},
		"it withdraws its route": {func(r *record) {
			r.missChange()
			r.nextHops(a, 110*sec, 6*time.Minute)
		}, []Symptom{MissingNextHop}},
		"the last node dies":          {func(r *record) { r.lastNodeDies(4 * sec) }, nil},
		"its death is reported late":  {func(r *record) { r.lastNodeDies(8 * sec) }, []Symptom{WrongRouteStatus}},
		"one of two nodes dies":       {func(r *record) { r.oneOfTwoDies(54 * sec) }, nil},
		"the other reports that late": {func(r *record) { r.oneOfTwoDies(60 * sec) }, []Symptom{WrongRouteStatus}},
		"kube-proxy is unhealthy":     {func(r *record) { r.proxyFails(20 * sec) }, nil},
		"the unhealthy node stays":    {func(r *record) { r.proxyFails(30 * sec) }, []Symptom{NotWithdrawn}},
		"a cordoned node stops":       {func(r *record) { r.stopCordoned(3 * sec) }, nil},
		"the cordoned node stays":     {func(r *record) { r.stopCordoned(20 * sec) }, []Symptom{NotWithdrawn}},
		"Announced is False": {func(r *record) {
			r.during(100*sec, 101*sec, func(s *Sample) { s.Addresses[0].Announced = false })
		}, []Symptom{WrongRouteStatus}},
		"Announced counts too many": {func(r *record) {
			r.during(100*sec, 101*sec, func(s *Sample) { s.Addresses[0].Route.Reported = NodeCount{2, true} })
		}, []Symptom{WrongRouteCount}},
	} {
		r := routedAtRest()
		test.edit(r)
		var got []Symptom
		findings := Check(&r.Run).Findings
		for _, f := range findings {
			got = append(got, f.Symptom)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, findings, test.want)
		}
	}
}

func TestOneFaultDuringADrainIsABugWithBGP(t *testing.T) {
	r := routedAtRest()
	r.drain()
	r.fault(Restart, b, 100*sec, 20*sec)
	if r.Bug(Finding{At: 110 * sec, Until: 110 * sec}) == "" {
		t.Error("it counts as a rare combination")
	}
}

func TestTwoFaultsWithBGPMayHideABug(t *testing.T) {
	for kind, excuses := range map[Kind]bool{BlockGossip: true, BlockEcho: false} {
		r := routedAtRest()
		r.fault(kind, c, 90*sec, sec)
		r.fault(kind, c, 95*sec, sec)
		if Check(&r.Run).MayHideBug() {
			t.Errorf("%s: a run without findings may hide a bug", kind)
		}
		r.nextHops(0, 100*sec, 5*sec)
		if v := Check(&r.Run); v.MayHideBug() != excuses || (len(v.Unknown()) == 0) != excuses {
			t.Errorf("%s: MayHideBug is %t, and the unknown findings are %v", kind, v.MayHideBug(), v.Unknown())
		}
	}
}
