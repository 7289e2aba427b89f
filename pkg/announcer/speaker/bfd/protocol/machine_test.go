package protocol

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

var (
	epoch = time.Unix(1e9, 0)
	usual = Config{Timers: Timers{DesiredMinTx: 300 * ms, RequiredMinRx: 300 * ms, DetectMult: 3}}
)

// side is a Machine with a record of its packets and failures.
type side struct {
	*Machine
	drop     func(Packet) bool // selects the outgoing packets to drop; may be nil
	sent     []time.Time       // without Finals
	failures []time.Time
}

func (s *side) record(now time.Time, t Transition) {
	if t.Failed() {
		s.failures = append(s.failures, now)
	}
}

// pair is two Machines on a link without delay, in simulated time.
type pair struct {
	t      *testing.T
	a, b   *side
	now    time.Time
	random *rand.Rand
}

func newPair(t *testing.T, a, b Config) *pair {
	return &pair{t, &side{Machine: New(a, 1)}, &side{Machine: New(b, 2)}, epoch, rand.New(rand.NewPCG(1, 2))}
}

func upPair(t *testing.T, a, b Config) *pair {
	t.Helper()
	p := newPair(t, a, b)
	p.run(5 * time.Second)
	p.want(Up, Up, 0, 0)
	p.a.sent, p.b.sent = nil, nil
	return p
}

func (p *pair) run(d time.Duration) {
	for end := p.now.Add(d); p.now.Before(end); {
		for p.send(p.a, p.b)+p.send(p.b, p.a) > 0 {
		}
		p.now = end
		for _, s := range []*side{p.a, p.b} {
			if at, ok := s.Next(); ok && at.Before(p.now) {
				p.now = at
			}
		}
	}
}

func (p *pair) send(from, to *side) int {
	from.record(p.now, from.Expire(p.now))
	packets := from.Transmit(p.now, p.random.Float64())
	for _, packet := range packets {
		if !packet.Final {
			from.sent = append(from.sent, p.now)
		}
		if from.drop != nil && from.drop(packet) {
			continue
		}
		parsed, err := Parse(packet.Marshal())
		if err != nil {
			p.t.Fatalf("%+v: %v", packet, err)
		}
		if t, err := to.Receive(p.now, parsed); err == nil {
			to.record(p.now, t)
		}
	}
	return len(packets)
}

func (p *pair) want(a, b State, failuresA, failuresB int) {
	p.t.Helper()
	if p.a.State() != a || p.b.State() != b || len(p.a.failures) != failuresA || len(p.b.failures) != failuresB {
		p.t.Fatalf("got %s and %s with %d and %d failures, want %s and %s with %d and %d",
			p.a.State(), p.b.State(), len(p.a.failures), len(p.b.failures), a, b, failuresA, failuresB)
	}
}

// wantInterval checks that the gaps between packets vary, from 75 to 90 percent of an interval.
func (p *pair) wantInterval(s *side, interval time.Duration) {
	p.t.Helper()
	s.sent = nil
	p.run(50 * interval)
	var gaps []time.Duration
	for i := 1; i < len(s.sent); i++ {
		gaps = append(gaps, s.sent[i].Sub(s.sent[i-1]))
	}
	if least, most := slices.Min(gaps), slices.Max(gaps); least < interval*75/100 || most > interval*90/100 || most-least < interval/10 {
		p.t.Errorf("gaps from %s to %s at an interval of %s", least, most, interval)
	}
}

func all(Packet) bool { return true }

func TestTransitions(t *testing.T) {
	type outcome struct {
		to         State
		diagnostic Diagnostic
		failed     bool
	}
	changes := map[State]map[Event]outcome{ // all other events change nothing
		Down: {RemoteDown: {to: Init}, RemoteInit: {to: Up}, Disable: {AdminDown, 7, false}},
		Init: {RemoteAdminDown: {Down, 3, false}, RemoteInit: {to: Up}, RemoteUp: {to: Up}, Timeout: {Down, 1, false}, Disable: {AdminDown, 7, false}},
		Up:   {RemoteAdminDown: {Down, 3, false}, RemoteDown: {Down, 3, true}, Timeout: {Down, 1, true}, Disable: {AdminDown, 7, false}},
	}
	for from := range Up + 1 {
		for e := range Disable + 1 {
			want, ok := changes[from][e]
			if !ok {
				want = outcome{to: from}
			}
			m := New(usual, 1)
			m.state = from
			failed := m.step(e).Failed()
			if got := (outcome{m.state, m.diagnostic, failed}); got != want {
				t.Errorf("%s, event %d: got %+v, want %+v", from, e, got, want)
			}
		}
	}
}

func TestIntervalsAreNegotiated(t *testing.T) {
	p := upPair(t, usual, Config{Timers: Timers{DesiredMinTx: 100 * ms, RequiredMinRx: 500 * ms, DetectMult: 5}})
	p.wantInterval(p.a, 500*ms)
	p.wantInterval(p.b, 300*ms)
	if a, b := p.a.DetectionTime(), p.b.DetectionTime(); a != 1500*ms || b != 1500*ms {
		t.Errorf("the detection times are %s and %s", a, b)
	}
}

func TestSilenceFailsAfterExactlyTheDetectionTime(t *testing.T) {
	p := upPair(t, usual, usual)
	p.run(time.Second)
	last := p.a.sent[len(p.a.sent)-1]
	p.a.drop = all
	p.run(5 * time.Second)
	p.want(Init, Down, 1, 1)
	if got := p.b.failures[0].Sub(last); got != 900*ms || p.a.failures[0] != p.b.failures[0] {
		t.Errorf("failed after %s at %s, and the other side at %s", got, p.b.failures[0], p.a.failures[0])
	}
	p.wantInterval(p.b, time.Second)
	p.a.drop = nil
	p.run(time.Second)
	p.want(Up, Up, 1, 1)
}

func TestRestartOfOneSideFailsTheOtherOnce(t *testing.T) {
	p := upPair(t, usual, usual)
	p.a.Machine = New(usual, 7)
	p.run(time.Second)
	p.want(Up, Up, 0, 1)
}

func TestAdminDownIsNoFailureEvenIfPacketsAreLost(t *testing.T) {
	p := upPair(t, usual, usual)
	p.run(time.Second)
	lost := 0
	p.a.drop = func(Packet) bool { lost++; return lost <= 2 }
	p.a.Disable()
	p.run(5 * time.Second)
	p.want(AdminDown, Down, 0, 0)
}

func TestPassiveSideSendsOnlyWhileItReceives(t *testing.T) {
	p := newPair(t, Config{usual.Timers, true}, usual)
	for range 2 {
		p.b.drop = all
		p.run(5 * time.Second)
		p.a.sent = nil
		p.run(time.Minute)
		if len(p.a.sent) > 0 {
			t.Fatalf("sent %d packets", len(p.a.sent))
		}
		p.b.drop = nil
		p.run(2 * time.Second)
		if p.a.State() != Up {
			t.Fatalf("got %s", p.a.State())
		}
	}
}

func TestRiskyTimersWaitForTheFinal(t *testing.T) {
	p := upPair(t, usual, Config{Timers: Timers{DesiredMinTx: 10 * ms, RequiredMinRx: 10 * ms, DetectMult: 3}})
	p.b.drop = func(p Packet) bool { return p.Final }
	p.a.Configure(Config{Timers: Timers{DesiredMinTx: 2 * time.Second, RequiredMinRx: 50 * ms, DetectMult: 3}})
	p.wantInterval(p.a, 300*ms)
	if got := p.a.DetectionTime(); got != 900*ms {
		t.Errorf("before the Final, the detection time is %s", got)
	}
	p.b.drop = nil
	p.run(time.Second)
	p.wantInterval(p.a, 2*time.Second)
	if got := p.a.DetectionTime(); got != 150*ms {
		t.Errorf("after the Final, the detection time is %s", got)
	}
	p.want(Up, Up, 0, 0)
}

func TestRandomTimerChangesCauseNoFailure(t *testing.T) {
	p := upPair(t, usual, usual)
	interval := func() time.Duration { return 10 * ms << p.random.IntN(9) }
	for range 5000 {
		s := []*side{p.a, p.b}[p.random.IntN(2)]
		s.Configure(Config{Timers: Timers{interval(), interval(), uint8(2 + p.random.IntN(4))}})
		p.run(interval())
		p.want(Up, Up, 0, 0)
	}
}

func TestRemoteCanStopPeriodicPackets(t *testing.T) {
	for name, edit := range map[string]func(*Packet){
		"demand mode":         func(p *Packet) { p.Demand = true },
		"no receive interval": func(p *Packet) { p.RequiredMinRx = 0 },
	} {
		p := upPair(t, usual, usual)
		packet := p.b.Machine.sent
		edit(&packet)
		packet.Poll = true
		if _, err := p.a.Receive(p.now, packet); err != nil {
			t.Fatal(err)
		}
		if got := p.a.Transmit(p.now.Add(800*ms), 0); len(got) != 1 || !got[0].Final {
			t.Errorf("%s: sent %+v, want only a Final", name, got)
		}
	}
}

func TestPacketOfAnotherSessionChangesNothing(t *testing.T) {
	p := upPair(t, usual, usual)
	before := *p.a.Machine
	_, err := p.a.Receive(p.now, Packet{State: Down, MyDiscriminator: 2, YourDiscriminator: 99, Timers: usual.Timers})
	if err == nil || *p.a.Machine != before {
		t.Errorf("got %v and %+v", err, *p.a.Machine)
	}
}
