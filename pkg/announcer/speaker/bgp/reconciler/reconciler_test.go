package reconciler_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/reconciler"
)

// program is a fake backend that records each desired state, and takes a minute to shut down.
type program struct {
	reconciler *reconciler.Reconciler
	received   chan reconciler.Desired
}

func newProgram() *program {
	p := &program{received: make(chan reconciler.Desired, 100)}
	p.reconciler = reconciler.New(func(ctx context.Context) {
		for ctx.Err() == nil {
			desired := p.reconciler.Desired()
			p.received <- desired
			if desired.Stopping {
				p.reconciler.Wait(time.Minute)
				return
			}
			p.reconciler.Wait(0)
		}
	})
	return p
}

func TestSetTakesEffectUntilShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProgram()
		if p.reconciler.Started() {
			t.Error("it runs before anything is asked")
		}
		p.reconciler.Set([]plan.Peering{{ASN: 1}})
		synctest.Wait()
		p.reconciler.Set([]plan.Peering{{ASN: 2}, {ASN: 3}})
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		began := time.Now()
		p.reconciler.Leave(ctx)
		if took := time.Since(began); took != time.Minute {
			t.Errorf("the leave took %s", took)
		}
		p.reconciler.Set(nil) // has no effect
		close(p.received)
		var most []int
		for desired := range p.received {
			most = append(most, len(desired.Peerings))
			if desired.Stopping != !desired.Deadline.IsZero() || desired.Stopping && !desired.Deadline.Equal(began.Add(time.Hour)) {
				t.Errorf("heard %+v", desired)
			}
		}
		if len(most) < 3 || most[len(most)-1] != 2 {
			t.Errorf("heard %v", most)
		}
	})
}

func TestShutdownIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProgram()
		p.reconciler.Set(nil)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		p.reconciler.Leave(ctx)
		if took := time.Since(began); took != time.Second {
			t.Errorf("the leave took %s", took)
		}
		p.reconciler.Close() // does not wait for the minute
		if took := time.Since(began); took != time.Second {
			t.Errorf("the end took %s", took)
		}
		idle := newProgram()
		idle.reconciler.Leave(t.Context())
		idle.reconciler.Close()
		if len(idle.received) > 0 {
			t.Error("what nobody has asked for anything runs")
		}
	})
}

func TestSessionsHaveTheTimeOfTheirState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := reconciler.New(nil)
		began := time.Now()
		k.Publish(began, []bgp.Session{{Peer: "b", State: bgp.Idle}, {Peer: "a", State: bgp.Established}, {Peer: "b", State: bgp.Left}})
		later := began.Add(time.Minute)
		k.Publish(later, []bgp.Session{{Peer: "b", State: bgp.Opening}, {Peer: "a", State: bgp.Established}, {Peer: "c"}})
		all := k.Sessions()
		if len(all) != 3 || all[0].Peer != "a" || !all[0].Since.Equal(began) || !all[1].Since.Equal(later) || !all[2].Since.Equal(later) || all[1].State != bgp.Opening {
			t.Errorf("got %+v", all)
		}
	})
}

// A reconcile pass that runs during Close must not start a graceful shutdown.
func TestCloseSkipsTheGracefulLeave(t *testing.T) {
	var at reconciler.Desired
	var k *reconciler.Reconciler
	k = reconciler.New(func(ctx context.Context) {
		<-ctx.Done()
		at = k.Desired()
	})
	k.Set([]plan.Peering{{}})
	k.Close()
	k.Set(nil)
	if now := k.Desired(); at.Stopping || len(at.Peerings) != 1 || now.Stopping || len(now.Peerings) != 1 {
		t.Errorf("asks for %+v, and then %+v", at, now)
	}
	k.Leave(t.Context()) // returns immediately, because the goroutine has exited
}

func TestEveryFRRStateIsConverted(t *testing.T) {
	for frrState, want := range map[string]bgp.State{
		"Idle": bgp.Idle, "Clearing": bgp.Idle, "Deleted": bgp.Idle, "": bgp.Idle,
		"Connect": bgp.Connecting, "Active": bgp.Connecting,
		"OpenSent": bgp.Opening, "OpenConfirm": bgp.Opening,
		"Established": bgp.Established,
	} {
		if got := reconciler.StateOf(frrState); got != want {
			t.Errorf("StateOf(%q) = %q, want %q", frrState, got, want)
		}
	}
}
