package healthcheck

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func address(last int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(last)}) }

func someTargets(lasts ...int) []Target {
	var out []Target
	for _, last := range lasts {
		out = append(out, Target{To: netip.AddrPortFrom(address(last), 80)})
	}
	return out
}

// fakeOwner is a fake owner. It accepts SYNs for the IP numbered forwards, or for none if that is
// zero.
type fakeOwner struct {
	forwards int
	kubelet  PortResult
}

// watched is a ForwardingCheck with its clock.
type watched struct {
	ForwardingCheck
	now  time.Time
	syns int
}

// run simulates probe rounds for the given duration. It returns after how long the hold ended, and
// why.
func (w *watched) run(long time.Duration, o Owner, m fakeOwner) (time.Duration, detector.ReleaseReason) {
	for began := w.now; w.now.Sub(began) < long; w.now = w.now.Add(2 * TickInterval) {
		syns, due := w.Next(w.now, o)
		if !due {
			continue
		}
		signs := ForwardingResult{Kubernetes: m.kubelet}
		for _, target := range syns {
			if w.syns++; target.To.Addr() == address(m.forwards) {
				signs.Forwarded = target.To
			}
		}
		if why, ends := w.Record(w.now, o, signs); ends {
			return w.now.Add(2 * TickInterval).Sub(began), why
		}
	}
	return 0, ""
}

func TestHoldNeedsASign(t *testing.T) {
	many := someTargets(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16)
	for name, test := range map[string]struct {
		before, during []Target
		was, is        fakeOwner
		stopped        bool
		after          time.Duration
		why            detector.ReleaseReason
	}{
		"a SYN still works":            {before: many, during: many, was: fakeOwner{1, Silent}, is: fakeOwner{1, Silent}},
		"only another Service answers": {before: many, during: many, was: fakeOwner{1, Silent}, is: fakeOwner{16, Silent}},
		"there was no baseline":        {during: many, is: fakeOwner{9, Silent}},
		"a SYN never worked":           {before: many, during: many, is: fakeOwner{0, Open}},
		"the proven Service is gone":   {before: many, during: many[1:], was: fakeOwner{1, Open}, is: fakeOwner{0, Open}},
		"only the kubelet is left":     {before: many, during: many, was: fakeOwner{1, Open}, is: fakeOwner{0, Open}, after: 2500 * time.Millisecond, why: detector.NotForwarding},
		"no sign after a crash":        {after: 2500 * time.Millisecond, why: detector.NoSign},
		"no sign after a stop":         {stopped: true, after: 10 * time.Second, why: detector.NoSign},
		"the kubelet stopped too":      {stopped: true, is: fakeOwner{0, Closed}, after: 2500 * time.Millisecond, why: detector.NoSign},
	} {
		w := watched{now: time.Unix(0, 0)}
		if _, why := w.run(time.Minute, Owner{Targets: test.before}, test.was); why != "" {
			t.Errorf("%s: the baseline ends a hold: %s", name, why)
		}
		after, why := w.run(time.Minute, Owner{Away: true, Stopped: test.stopped, Targets: test.during}, test.is)
		if after != test.after || why != test.why {
			t.Errorf("%s: ends after %s because %q, want %s and %q", name, after, why, test.after, test.why)
		}
	}
}

func TestForwardingCheckForgetsARemovedTarget(t *testing.T) {
	w := watched{now: time.Unix(0, 0)}
	w.run(time.Minute, Owner{Targets: someTargets(1, 2)}, fakeOwner{forwards: 1})

	// The removal discards the baseline once. If it did so in each round, no round would wait.
	remaining := Owner{Away: true, Targets: someTargets(2)}
	if _, due := w.Next(w.now, remaining); !due {
		t.Fatal("the remaining target is not probed at once")
	}
	w.Record(w.now, remaining, ForwardingResult{Kubernetes: Open})
	if _, due := w.Next(w.now, remaining); due {
		t.Error("the next probe round does not wait")
	}
}

func TestBaselineIsFreshAndForgetsWhatNoLongerWorks(t *testing.T) {
	o, w := Owner{Targets: someTargets(1, 2)}, watched{now: time.Unix(0, 0)}
	if w.run(time.Minute, o, fakeOwner{forwards: 1}); w.syns != 6 {
		t.Errorf("%d SYNs in a minute, want 6", w.syns)
	}
	w.run(minBaselineRetry+time.Second, o, fakeOwner{})
	o.Away = true
	if _, why := w.run(time.Minute, o, fakeOwner{kubelet: Open}); why != "" {
		t.Errorf("a NetworkPolicy of some seconds ago ends a hold: %s", why)
	}
	o.Away, w.syns = false, 0
	if w.run(time.Hour, o, fakeOwner{}); w.syns > 15 {
		t.Errorf("%d SYNs in an hour without an answer, want at most 15", w.syns)
	}
}

func TestForwardingCheckReportsAnOwnerThatDoesNotAnswer(t *testing.T) {
	w := watched{now: time.Unix(0, 0)}
	owner := func(lasts ...int) Owner {
		return Owner{Targets: someTargets(lasts...), Evidence: someTargets(lasts...)[0]}
	}
	for _, step := range []struct {
		what     string
		owner    Owner
		forwards int
		long     time.Duration
		want     plan.ReportKind
	}{
		{"one SYN is lost", owner(2), 0, time.Second, ""},
		{"it has never answered", owner(2), 0, 3 * time.Second, plan.ReportUnanswered},
		{"it gets another address", owner(1, 2), 0, time.Second, plan.ReportUnanswered},
		{"it answers", owner(1, 2), 2, time.Minute, ""},
		{"it stops answering", owner(1, 2), 0, time.Minute, plan.ReportSuspected},
		{"no Service gives evidence", Owner{Targets: someTargets(1, 2)}, 0, time.Second, ""},
		{"a new Service gives some", owner(1, 2, 3), 0, time.Second, plan.ReportUnanswered},
		{"it answers again", owner(1, 2, 3), 2, time.Minute, ""},
		{"it stops again", owner(1, 2, 3), 0, time.Minute, plan.ReportSuspected},
		{"it is held", Owner{Away: true, Evidence: someTargets(1)[0]}, 0, time.Second, ""},
	} {
		w.run(step.long, step.owner, fakeOwner{forwards: step.forwards})
		if r, has := w.Report(step.owner); has != (step.want != "") || (has && r.Kind != step.want) {
			t.Errorf("%s: got %+v, %t, want %q", step.what, r, has, step.want)
		}
	}
}

func TestStandInCheckCountsOnlySilenceWithAReply(t *testing.T) {
	// One letter per round. h: the ARP reply arrives. Otherwise the hello gets no reply (n), a
	// confirmation (c) or a denial (d).
	for rounds, want := range map[string]struct{ ends, dropped bool }{
		"cchnnncc": {}, "cchnnnccc": {true, true}, "nnnnnnnnnn": {}, "dddddhddddd": {}, "ddddcdd": {true, false},
	} {
		var a StandInCheck
		var ends, dropped bool
		for _, letter := range rounds {
			ends, dropped = a.Record(time.Time{}, letter == 'h', map[rune]Reply{'c': Confirms, 'd': Denies}[letter])
		}
		if ends != want.ends || dropped != want.dropped {
			t.Errorf("%s: ends %t, dropped %t", rounds, ends, dropped)
		}
	}
}

func TestNoSYNToUntestableServices(t *testing.T) {
	for name, test := range map[string]struct {
		service plan.Service
		check   config.DataPathCheck
		want    uint16
	}{
		"TCP":           {plan.Service{Ports: []plan.Port{{Protocol: plan.TCP, Number: 443}, {Protocol: plan.TCP, Number: 80}}}, config.DataPathAuto, 443},
		"only UDP":      {plan.Service{Ports: []plan.Port{{Protocol: plan.UDP, Number: 53}}}, config.DataPathAuto, 0},
		"source ranges": {plan.Service{Ports: []plan.Port{{Protocol: plan.TCP, Number: 443}}, Restricted: true}, config.DataPathAuto, 0},
		"synCheck: off": {plan.Service{Ports: []plan.Port{{Protocol: plan.TCP, Number: 443}}}, config.DataPathOff, 0},
	} {
		test.service.Addresses = []netip.Addr{address(1)}
		s := plan.Snapshot{Config: config.Config{SYNCheck: test.check}, Services: []plan.Service{test.service}}
		if got := SYNPorts(s, []plan.Verdict{{Address: address(1), Owner: "n1", Holders: make([]plan.Holder, 1)}}); got[0] != test.want {
			t.Errorf("%s: port %d, want %d", name, got[0], test.want)
		}
	}
}

func TestNoStandInSpreadsAndEndsWithTheConfiguration(t *testing.T) {
	now := time.Unix(0, 0)
	h := NewLinkMonitor(LAN{Config: "a"}, false)
	for _, step := range []struct {
		lan  LAN
		want bool
	}{
		{LAN{Config: "a", NoStandIn: true}, true},
		{LAN{Config: "a"}, true},
		{LAN{Config: "b"}, false},
		{LAN{Config: "b", NoStandIn: true}, false}, // a member's interface list is older than its hash
	} {
		if h.Step(now, step.lan, LinkProbes{}); h.Findings().NoStandIn != step.want {
			t.Errorf("%+v: NoStandIn is %t", step.lan, !step.want)
		}
	}
}
