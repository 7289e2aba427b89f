package detector

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestPublishCountsOnlyChanges(t *testing.T) {
	r := newRig("a")
	for _, s := range []struct {
		what  string
		state State
		want  bool
		links uint64 // the expected seq of the interface list
	}{
		{"still passive", State{Passive: true}, false, 0},
		{"passive with links", State{Passive: true, Links: exampleLinks()}, true, 1},
		{"the same again", State{Passive: true, Links: exampleLinks()}, false, 1},
		{"active, links not published", State{}, true, 1},
		{"no links any more", State{Links: []plan.Link{}}, true, 2},
		{"draining", State{Draining: true, Links: []plan.Link{}}, true, 2},
	} {
		before := r.self.seq
		e := r.publish(s.state)
		if raised := r.self.seq > before; e.Gossip != s.want || e.Changed != s.want || raised != s.want {
			t.Errorf("%s: %+v, seq raised: %t; want %t", s.what, e, raised, s.want)
		}
		if r.self.linksSeq != s.links {
			t.Errorf("%s: links have seq %d, want %d", s.what, r.self.linksSeq, s.links)
		}
	}
}

func TestFlushSendsOnlyADepartureReliably(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	for _, c := range []struct {
		state    State
		messages int
		reliable bool
	}{{State{}, 1, false}, {State{}, 0, false}, {State{Draining: true}, 1, true}, {State{Restarting: true}, 1, true}} {
		r.publish(c.state)
		if sent := r.do(Flush{}).Send; len(sent) != c.messages || len(sent) > 0 && sent[0].Reliable != c.reliable {
			t.Errorf("after %+v it sends %+v", c.state, sent)
		}
	}
}

// A member that has just joined runs its first election before memberlist probes it.
func TestPromotionPingsAMemberAtOnce(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	began := *r.now
	for i, want := range []int{1, 0} {
		if got := r.publish(State{Promoting: began}).Ping; len(got) != want {
			t.Errorf("attempt %d pings %v, want %d members", i, got, want)
		}
	}
	if !r.do(PingAnswered{"b", began}).Changed {
		t.Error("the answer triggers no pass")
	}
	if r.do(ProbeAnswered{"b", began.Add(-time.Second)}); !r.view().Answered.Equal(began) {
		t.Errorf("the last answered ping is that of %s", r.view().Answered)
	}
	if r.publish(State{}); r.do(ProbeAnswered{"b", began}).Changed {
		t.Error("an answer triggers a pass while idle")
	}
}

// Several members send notices for the same death, and notices for an old incarnation are ignored.
func TestDeathNoticeRaisesTheIncarnationOnce(t *testing.T) {
	r := newRig("a")
	for i, step := range []struct {
		instanceID, counter uint64
		rejoined            bool
		want                uint64
	}{{2, 0, false, 0}, {1, 0, true, 1}, {1, 0, false, 1}, {1, 1, true, 2}, {1, 7, true, 8}} {
		e := r.receive(message{kind: kindDeathNotice, instanceID: step.instanceID, incarnation: step.counter})
		if rejoined := len(e.Log) == 1 && e.Log[0].Kind == Rejoined; rejoined != step.rejoined || r.self.incarnation != step.want {
			t.Errorf("step %d: news is %t and the counter %d, want %+v", i, rejoined, r.self.incarnation, step)
		}
	}
	if got := r.view(); got.Returns != 3 || got.Arrival.Deaths != 3 {
		t.Errorf("%+v, want 3 returns and deaths", got)
	}
}

func TestNewIncarnationIsSettlingFromItsFirstMessage(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	r.publish(State{})
	r.receive(message{kind: kindDeathNotice, instanceID: 1})
	r.publish(State{Standing: plan.Standing{Keeping: true}}) // a reconcile pass that began before the notice
	if _, sent := r.sent(Flush{}, kindMetadata); len(sent) != 1 || sent[0].meta.incarnation != 1 || !sent[0].meta.settling || sent[0].meta.keeping {
		t.Errorf("it says %+v", sent)
	}
	want := plan.Standing{Keeping: true}
	r.publish(State{Standing: want, Deaths: 1})
	if got, err := decodeMetadata(r.self.encode()); err != nil || got.standing() != want {
		t.Errorf("after a pass that knew the news it says %+v, %v", got.standing(), err)
	}
}

func TestFlushSendsChangedLinksReliably(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	for _, up := range []bool{true, false} {
		r.publish(State{Links: []plan.Link{{Name: "eth0", Up: up}}})
		if sent := r.do(Flush{}).Send; len(sent) == 0 || sent[0].Reliable == up {
			t.Errorf("with a link that is up (%t) it sends %+v", up, sent)
		}
	}
}
