package membership

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/liveness"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// twins give a view and a liveness.Table the same random events, as bytes of the view's codec.
type twins struct {
	t     *testing.T
	r     *rand.Rand
	old   *view
	table *liveness.Table
	peers []*remote
	story []string

	heard           map[netip.Addr]time.Time
	last, gathering time.Time
	limits          map[string]time.Duration
	asked           []netip.Addr
	seen            map[string]int
	toldLinks       uint64
}

// remote is another node. said has all that it has said, the newest last.
type remote struct {
	name    string
	address netip.Addr
	said    []metadata
	off     bool
}

func TestLivenessAgreesWithTheView(t *testing.T) {
	seen := map[string]int{}
	for seed := range 1000 {
		synctest.Test(t, func(t *testing.T) {
			w := newTwins(t, seed, seen)
			for range 600 {
				w.event()
			}
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	for _, what := range []string{"Away:true", "NoEcho:true", "dead map[p", "left [p", machineSilent, timeIsUp, "refused"} {
		if seen[what] == 0 {
			t.Errorf("never seen: %s", what)
		}
	}
	t.Log(seen)
}

func newTwins(t *testing.T, seed int, seen map[string]int) *twins {
	w := &twins{
		t: t, r: rand.New(rand.NewPCG(uint64(seed), 1)), old: newView("me"), seen: seen,
		heard: map[netip.Addr]time.Time{}, last: time.Now(), limits: map[string]time.Duration{},
	}
	w.old.fresh, w.old.self.watches = 600*time.Millisecond, true
	w.table = liveness.New(time.Now(), liveness.Settings{
		Name: "me", Life: w.old.self.life, Rules: w.old.self.rules, Watches: true, Grace: w.old.fresh, Quiet: quietAtLeast,
	})
	for i := range 1 + seed%6 {
		p := &remote{name: fmt.Sprint("p", i), address: netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + i)})}
		p.said = []metadata{{life: 1, seq: 1, linksSeq: 1, watches: true}}
		w.peers, w.limits[p.name] = append(w.peers, p), 3*time.Second
		w.offer(p, p.said[0])
		w.message(message{kind: kindTable, table: newTable(p.name, 1, 1, exampleLinks())})
	}
	return w
}

func (w *twins) oneIn(n int) bool { return w.r.IntN(n) == 0 }

func (w *twins) event() {
	p := w.peers[w.r.IntN(len(w.peers))]
	said := p.said[len(p.said)-1]
	if w.oneIn(5) {
		said = p.said[w.r.IntN(len(p.said))]
	}
	switch n := w.r.IntN(100); {
	case n < 4:
		w.change(p)
	case n < 11:
		w.offer(p, said)
	case n < 14:
		w.message(message{kind: kindState, name: p.name, state: said})
	case n < 18:
		w.message(message{kind: kindTable, table: newTable(p.name, said.life, 1+uint64(w.r.IntN(2)), exampleLinks()[:1+w.r.IntN(2)])})
	case n < 20:
		w.die(p)
	case n < 27:
		k := []kind{kindSuspect, kindSuspect, kindSuspect, kindDead, kindDead, kindExited, kindReleased, kindAsk}[w.r.IntN(8)]
		w.message(message{kind: k, name: p.name, life: said.life})
	case n < 28:
		w.message(message{kind: kindReturned, life: w.old.self.life, counter: uint64(w.r.IntN(3))})
	case n < 38:
		w.hear(p)
	case n < 40:
		p.off = !p.off && w.oneIn(2)
	case n < 42:
		w.exchange(p, said)
	case n < 44:
		w.publish()
	case n < 45:
		w.limit(p)
	case n < 54:
		w.review()
	case n < 60:
		w.tick()
	default:
		w.round()
	}
}

func (w *twins) change(p *remote) {
	d := p.said[len(p.said)-1]
	d.seq++
	switch w.r.IntN(12) {
	case 0, 1:
		d = metadata{life: d.life + 1, seq: 1, linksSeq: 1, passive: w.oneIn(2), watches: !w.oneIn(15), established: w.oneIn(2)}
	case 2:
		d.draining = !d.draining
	case 3:
		d.restarting = true
	case 4:
		d.leaving = true
	case 5, 6:
		d.counter++
	case 7:
		d.echoAddress = netip.AddrFrom4([4]byte{192, 0, 2, 100 + p.address.As4()[3]})
	default:
		d.passive = false
	}
	p.said = append(p.said, d)
}

func (w *twins) offer(p *remote, d metadata) {
	d.leaving = false
	n := &memberlist.Node{Name: p.name, Addr: p.address.AsSlice(), Port: 7956, Meta: d.encode()}
	g := liveness.Gossip{Peer: liveness.Peer{Name: p.name, Address: netip.AddrPortFrom(p.address, 7956)}, Metadata: n.Meta}
	err := w.old.refuse(n, time.Now())
	if got := w.step(liveness.Offered(g)).Err; (got == nil) != (err == nil) {
		w.fail("refusal", err, got)
	}
	switch {
	case err != nil:
		w.seen["refused"]++
	case w.old.clearSuspicion(p.name):
		w.old.update(n)
		w.step(liveness.Joined(g))
	case w.old.has(p.name):
		w.old.update(n)
		w.step(liveness.Updated(g))
	default:
		w.old.join(n)
		w.step(liveness.Joined(g))
	}
}

func (w *twins) message(m message) {
	switch now := time.Now(); m.kind {
	case kindState:
		w.old.mergeState(m.name, m.state)
	case kindTable:
		w.old.put(m.table, now)
	case kindAsk:
		w.old.tableRequested(m.name)
	case kindReturned:
		w.old.wasGone(m)
	default:
		w.old.noteMachine(m, now)
	}
	w.story = append(w.story, fmt.Sprintf("message %d of %s%s %+v", m.kind, m.name, m.table.name, m.state))
	w.step(liveness.Received{Message: m.encode()})
}

func (w *twins) isolated() bool { return w.silent() || time.Now().Before(w.gathering) }
func (w *twins) silent() bool   { return w.old.hadPeers() && time.Since(w.last) >= quietAtLeast }

func (w *twins) die(p *remote) {
	if now := time.Now(); !w.old.suspect(p.name, now.Sub(w.heard[p.address]), now) {
		w.old.leftOrLost(p.name, now, w.isolated())
	}
	w.step(liveness.ReportedDead{Name: p.name})
}

func (w *twins) hear(p *remote) {
	if p.off && !w.oneIn(10) {
		return
	}
	w.last, w.heard[p.address] = time.Now(), time.Now()
	w.step(liveness.Heard{From: p.address})
	if w.oneIn(2) && w.old.live[p.name].suspected == nil { // memberlist pings nobody that it has dropped
		w.old.answered(p.name, time.Now())
		w.step(liveness.Answered{Name: p.name, Sent: time.Now()})
	}
}

func (w *twins) exchange(p *remote, said metadata) {
	said.passive, said.restarting, said.leaving, said.watches = false, false, false, true
	holds := []hold{{node: memberlist.Node{Name: p.name, Addr: p.address.AsSlice()}, metadata: said, away: time.Duration(w.r.IntN(3)) * time.Second}}
	if w.oneIn(2) {
		holds = append(holds, hold{node: memberlist.Node{Name: "me", Addr: []byte{192, 0, 2, 99}}, metadata: metadata{life: 1, settling: w.oneIn(2)}})
	}
	tables := []table{newTable(p.name, said.life, 1, exampleLinks())}
	w.old.put(tables[0], time.Now())
	w.old.mergeHolds(holds, tables, time.Now())
	w.story = append(w.story, fmt.Sprintf("holds %+v", holds))
	w.step(liveness.Exchanged{State: encodeState(tables, holds...)})
}

func (w *twins) publish() {
	s := State{Passive: w.old.self.passive && w.oneIn(2), Standing: plan.Standing{Settling: w.oneIn(2)}, Links: exampleLinks()[w.r.IntN(8)/7:]}
	s.BackupFor = map[string]bool{"p0": w.oneIn(2)}
	w.old.publish(s)
	w.step(liveness.Published{State: liveness.State(s)})
}

func (w *twins) limit(p *remote) {
	w.limits[p.name] = []time.Duration{0, time.Second, time.Minute, time.Minute}[w.r.IntN(4)]
	if !w.oneIn(5) {
		return
	}
	delete(w.limits, p.name)
	peers := map[string]netip.Addr{"me": {}}
	for name := range w.limits {
		peers[name] = netip.Addr{}
	}
	w.old.forgetDeleted(peers)
	w.step(liveness.Listed{Peers: peers})
}

func (w *twins) review() {
	watched, f := w.old.review(w.limits, time.Now())
	e := w.step(liveness.Review{Limits: w.limits})
	w.compare(f, e)
	var a, b []string
	for _, m := range watched {
		a = append(a, fmt.Sprint(m.node.Name, m.life, m.away()))
	}
	for _, m := range e.Watched {
		b = append(b, fmt.Sprint(m.Name, m.Life, m.Away))
	}
	w.same("watched", a, b)
}

func (w *twins) round() {
	time.Sleep(time.Duration(5+w.r.IntN(60)) * time.Millisecond)
	replies := slices.DeleteFunc(w.asked, func(a netip.Addr) bool { return w.peers[a.As4()[3]%100-1].off || w.oneIn(20) })
	f := w.old.round(replies, func(a netip.Addr) time.Time { return w.heard[a] }, time.Now())
	e := w.step(liveness.Round{Replies: replies})
	w.compare(f, e)
	w.same("hurry", f.hurry, e.Hurry)
	w.asked = e.Echo
}

func (w *twins) tick() {
	if w.oneIn(6) {
		time.Sleep(time.Duration(w.r.IntN(3000)) * time.Millisecond)
	}
	var a, b []string
	for _, m := range w.old.takeMessages(time.Now()) {
		a = append(a, fmt.Sprintf("%s %x %t", m.to.Name, m.message.encode(), m.reliable))
	}
	w.table.Step(time.Now(), liveness.Sweep{})
	w.old.sweep(time.Now())
	told := w.toldLinks == w.old.own.seq
	w.toldLinks = w.old.own.seq
	w.old.expireSuspects(time.Now(), w.isolated())
	if w.silent() {
		w.gathering = time.Now().Add(gatherFor)
	}
	for _, m := range w.step(liveness.Tick{}).Send {
		if k := kind(m.Bytes[1]); k == kindReturned || k == kindTable {
			b = append(b, fmt.Sprintf("%s %x %t", m.To.Name, m.Bytes, m.Reliable))
		}
	}
	if told { // else the table also sends its changed links, which the publisher did for the view
		w.same("messages", slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
}

func (w *twins) compare(f findings, e liveness.Effects) {
	var a, b []string
	for _, to := range f.requests {
		a = append(a, "echo "+to.String())
	}
	for _, p := range f.pings {
		a = append(a, "ping "+p.name)
	}
	for _, m := range f.tell {
		for name := range w.old.live {
			a = append(a, fmt.Sprintf("tell %s %x", name, m.encode()))
		}
	}
	for name, cause := range f.dropped {
		a = append(a, "drop "+name)
		w.seen[cause]++
	}
	for _, to := range e.Echo {
		b = append(b, "echo "+to.String())
	}
	for _, p := range e.Ping {
		b = append(b, "ping "+p.Name)
	}
	for _, m := range e.Send {
		b = append(b, fmt.Sprintf("tell %s %x", m.To.Name, m.Bytes))
	}
	for _, n := range e.News {
		b = append(b, "drop "+n.Peer.Name)
	}
	w.same("effects", slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// step gives the table an event that the view has had, and compares all that both show.
func (w *twins) step(e liveness.Event) liveness.Effects {
	now := time.Now()
	w.story = append(w.story, fmt.Sprintf("%s %T %.90s", now.Format("05.000"), e, fmt.Sprint(e)))
	before := fmt.Sprint(w.table.View(now).Members)
	effects := w.table.Step(now, e)
	v := w.table.View(now)
	if !effects.Changed && before != fmt.Sprint(v.Members) {
		w.fail("the members change without Changed", before, v.Members)
	}
	if _, offer := e.(liveness.Offered); offer || errors.Is(effects.Err, liveness.ErrGarbled) {
		return effects
	}
	dead := w.old.dead()
	if w.isolated() {
		dead = nil
	}
	const all = "%+v left %v returns %d isolated %t founder %t %+v dead %v says %x holds %s"
	_, theirs, _ := decodeState(w.table.Exchange(now))
	holds, _ := w.old.heldMachines(now)
	_, holds, _ = decodeState(encodeState(nil, holds...))
	slices.SortFunc(holds, func(a, b hold) int { return strings.Compare(a.node.Name, b.node.Name) })
	want := fmt.Sprintf(all, w.old.members(), w.old.left(), w.old.returned(), w.isolated(), w.old.founder(), w.old.coverage(), dead, w.old.metadata().encode(), fmt.Sprint(holds))
	w.same("views", want, fmt.Sprintf(all, v.Members, v.Left, v.Returns, v.Isolated, v.Founder, v.Coverage, w.table.Dead(now), w.table.Metadata(0), fmt.Sprint(theirs)))
	for _, what := range []string{"Away:true", "NoEcho:true", "dead map[p", "left [p"} {
		w.seen[what] += strings.Count(want, what)
	}
	return effects
}

func (w *twins) same(what string, old, now any) {
	if fmt.Sprint(old) != fmt.Sprint(now) {
		w.fail(what, old, now)
	}
}

func (w *twins) fail(what string, old, now any) {
	for name, m := range w.old.machines {
		w.t.Logf("%s: replies %t %+v away %t exited %t died %t released %t barred %t", name, m.replies, m.echo, m.away(), !m.exited.IsZero(), !m.died.IsZero(), m.released, m.barred)
	}
	w.t.Fatalf("%s\n%s differ:\nview  %v\ntable %v", strings.Join(w.story[max(0, len(w.story)-8):], "\n"), what, old, now)
}
