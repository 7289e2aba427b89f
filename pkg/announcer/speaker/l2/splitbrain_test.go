package l2

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// disputant is one of several nodes on one wire, each with a speaker.
type disputant struct {
	name string
	net  *network
	s    *Speaker
	link plan.Link
	want plan.Announcement
}

// rivals are nodes on one wire that all act as the owner.
type rivals []*disputant

func newRivals(n int) rivals {
	d := make(rivals, n)
	peers := map[string]string{}
	for i := range d {
		x := &disputant{name: fmt.Sprint("n", i+1), net: newNetwork(), link: eth(i + 1)}
		peers[x.link.MAC] = x.name
		x.s = New(Options{Node: x.name, Sockets: x.net})
		x.want = own(vip, x.link)
		x.want.Peers = peers
		d[i] = x
	}
	return d
}

func (r rivals) close() {
	for _, x := range r {
		x.s.Close()
	}
}

// claims makes the node act as the owner of the IP, with probes first if doubt is set.
func (d *disputant) claims(t *testing.T, doubt bool) {
	t.Helper()
	switch {
	case d.want.Action == plan.Yield:
	case doubt && len(d.want.Members) > 0:
		d.want.Action = plan.ProbeAlways
	case doubt:
		d.want.Action = plan.ProbeThenAnswer
	default:
		d.want.Action = plan.Answer
	}
	must(t, d.s.Set(t.Context(), []plan.Announcement{d.want}))
	synctest.Wait()
}

// yields makes the node hand the IP over.
func (d *disputant) yields(t *testing.T) {
	t.Helper()
	d.want.Action = plan.Yield
	d.claims(t, false)
}

// dispute makes two nodes claim the IP for the given duration, and returns them in rank order.
func (r rivals) dispute(t *testing.T, long time.Duration) (first, second *disputant) {
	t.Helper()
	first, second = r.ranked()
	second.claims(t, false)
	first.claims(t, false)
	r.pass(long)
	return first, second
}

// pass forwards frames between the nodes for the given duration, and returns their number.
func (r rivals) pass(long time.Duration) (frames int) {
	for end := time.Now().Add(long); time.Now().Before(end); {
		for _, from := range r {
			for _, f := range from.net.take(from.link.Index) {
				frames++
				for _, to := range r {
					if to != from && (mac(f.frame).group() || mac(f.frame).String() == to.link.MAC) {
						to.net.deliver(to.link.Index, f.frame)
					}
				}
			}
		}
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
	}
	return frames
}

// owners returns the names of the nodes that respond for the IP, each followed by a space.
func (r rivals) owners() string {
	out := ""
	for _, x := range r {
		if len(x.s.Answering()) > 0 {
			out += x.name + " "
		}
	}
	return out
}

// ranked returns the first two nodes in the election's order for the IP.
func (r rivals) ranked() (first, second *disputant) {
	if name, _ := election.Owner([]string{r[0].name, r[1].name}, vip); name == r[0].name {
		return r[0], r[1]
	}
	return r[1], r[0]
}

// The gossip between two parts of a cluster is interrupted while the LAN works. Each part elects an
// owner, and timing decides which of them has to probe first.
func TestSplitBrainLeavesOneOwner(t *testing.T) {
	for _, c := range []struct {
		what                      string
		firstDoubts, secondDoubts bool
		late                      bool // the first-ranked node claims the IP last
		stays                     bool // the first-ranked node keeps the IP
		within                    time.Duration
	}{
		{"two halves", true, true, false, true, 1500 * time.Millisecond},
		{"two halves, and the first comes late", true, true, true, true, time.Second},
		{"the first sees nobody", true, false, false, false, 2500 * time.Millisecond},
		{"the second sees nobody", false, true, false, true, 2500 * time.Millisecond},
		{"the second sees nobody, and the first comes late", false, true, true, true, time.Second},
		{"nobody is in doubt", false, false, false, true, 15 * time.Second},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newRivals(2)
				defer d.close()
				first, second := d.ranked()
				old, late := first, second
				if c.late {
					old, late = second, first
				}
				old.claims(t, false)
				d.pass(time.Minute)
				late.claims(t, false) // it has lost contact with the old owner, but still sees a majority
				first.claims(t, c.firstDoubts)
				second.claims(t, c.secondDoubts)
				d.pass(c.within)
				want := second.name + " "
				if c.stays {
					want = first.name + " "
				}
				if got := d.owners(); got != want {
					t.Errorf("answered by %safter %s, want %s", got, c.within, want)
				}
				if n := d.pass(2 * time.Minute); n > 120 {
					t.Errorf("%d frames in two minutes, want at most one in a second", n)
				}
				if got := d.owners(); got != want {
					t.Errorf("answered by %sin the end, want %s", got, want)
				}
			})
		})
	}
}

// An owner that receives no gossip misses that another node has finished settling and is elected.
func TestIsolatedOwnerGivesWayAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newRivals(2)
		defer d.close()
		owner, successor := d.ranked()
		owner.claims(t, false)
		d.pass(time.Minute)
		owner.want.Isolated = true
		owner.claims(t, true)
		successor.claims(t, false)
		for _, wait := range []time.Duration{50 * time.Millisecond, time.Minute} {
			if d.pass(wait); d.owners() != successor.name+" " {
				t.Errorf("answered by %safter %s, want %s", d.owners(), wait, successor.name)
			}
		}
	})
}

// Regardless of each node's view of the cluster, exactly one node responds in the end.
func TestOneOwnerIsLeftWhateverTheGossipBelieves(t *testing.T) {
	worst := time.Duration(0)
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 5))
			d := newRivals(2 + r.IntN(3))
			defer d.close()
			doubt := false
			for _, x := range d {
				doubts := r.IntN(2) == 0
				doubt = doubt || doubts
				x.claims(t, false)
				d.pass(time.Duration(r.IntN(1500)) * time.Millisecond)
				x.want.Isolated = doubts && seed%2 == 0
				x.claims(t, doubts)
			}
			began := time.Now()
			one := func() bool { return len(d.owners()) == len("n1 ") }
			for !one() && time.Since(began) < time.Minute {
				d.pass(100 * time.Millisecond)
			}
			worst = max(worst, time.Since(began))
			d.pass(20 * time.Second)
			if !one() {
				t.Errorf("seed %d: answered by %q", seed, d.owners())
			}
			owner := d.owners()
			d.pass(time.Minute)
			if got := d.owners(); got != owner {
				t.Errorf("seed %d: answered by %q, and then by %q", seed, owner, got)
			}
		})
	}
	t.Logf("one owner after %s at worst", worst)
}

// The node that gave way takes the IP back when the other node disappears. It does so immediately
// if the gossip has reconnected them, because the other node then waits for its announcement.
func TestLoserOfASplitBrainTakesTheAddressBack(t *testing.T) {
	for _, together := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := newRivals(2)
			defer d.close()
			first, second := d.dispute(t, 20*time.Second)
			if got := d.owners(); got != first.name+" " {
				t.Fatalf("answered by %s", got)
			}
			wait := 6 * time.Second
			if together {
				second.want.Returns++
				second.claims(t, false)
				wait = 0
			} else {
				must(t, first.s.Set(t.Context(), nil))
			}
			d.pass(wait)
			if len(second.s.Answering()) == 0 {
				t.Errorf("together %t: %s does not answer", together, second.name)
			}
		})
	}
}

// The loser probes only every few seconds, and must find the address free while it is still served.
func TestAddressStaysAnsweredWhenTheWinnerOfASplitBrainHandsItOver(t *testing.T) {
	for offset := time.Duration(0); offset < reprobeInterval; offset += 700 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			d := newRivals(2)
			defer d.close()
			first, second := d.dispute(t, 30*time.Second+offset)
			first.yields(t)
			for range (reprobeInterval + time.Second) / (50 * time.Millisecond) {
				if d.pass(50 * time.Millisecond); d.owners() == "" {
					t.Fatalf("offset %s: nobody answers", offset)
				}
			}
			if got := d.owners(); got != second.name+" " {
				t.Errorf("offset %s: answered by %s", offset, got)
			}
		})
	}
}

// The new owner's announcements are long over when the gossip reaches the former owner.
func TestLateHandoverEndsWhenTheWinnerAnswersAProbe(t *testing.T) {
	for lag := 6 * time.Second; lag < 15*time.Second; lag += time.Second {
		synctest.Test(t, func(t *testing.T) {
			d := newRivals(2)
			defer d.close()
			winner, former := d.ranked()
			former.claims(t, false)
			d.pass(time.Minute)
			winner.claims(t, false)
			d.pass(lag)
			former.yields(t)
			if d.pass(50 * time.Millisecond); d.owners() != winner.name+" " {
				t.Errorf("after a lag of %s it is answered by %s", lag, d.owners())
			}
		})
	}
}

// An owner that was cut off keeps probing for as long as a handover lasts. It must take the IP back
// as soon as its successor is a member again, and not before.
func TestOwnerInDoubtTakesOverFromASuccessorThatReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newRivals(2)
		defer d.close()
		owner, successor := d.ranked()
		owner.claims(t, false)
		d.pass(time.Minute)
		owner.want.Members = []string{successor.name}
		owner.claims(t, true)
		successor.claims(t, false)
		d.pass(7 * time.Second)
		for _, step := range []struct {
			what    string
			members []string
			answers bool
		}{
			{"the successor is not lost yet", []string{successor.name}, false},
			{"it is lost", nil, false},
			{"another node returns", []string{"n9"}, false},
			{"the successor returns, and keeps the address", []string{"n9", successor.name}, false},
			{"it is lost again", nil, false},
			{"it returns, and hands over", []string{successor.name}, true},
		} {
			if owner.want.Members = step.members; step.answers {
				successor.yields(t)
			}
			owner.claims(t, true)
			d.pass(probeTimeout + probeInterval)
			if answers := len(owner.s.Answering()) > 0; answers != step.answers {
				t.Errorf("%s: the owner answers: %t", step.what, answers)
			}
		}
	})
}

// disputed returns an announcement of the bench's speaker, and a function that lets a
// member announce the same address.
func disputed(b *bench) (a plan.Announcement, receive func()) {
	a = own(vip, eth(1))
	a.Peers = map[string]string{winnerMAC.String(): "n2"}
	b.set(a)
	b.after(10 * time.Second)
	return a, func() {
		b.net.deliver(1, announcementOf(vip, winnerMAC, request))
		synctest.Wait()
	}
}

func TestReturnOfAMemberEndsItsConflict(t *testing.T) {
	inBubble(t, func(b *bench) {
		a, receive := disputed(b)
		receive()
		b.after(6 * time.Second)
		receive()
		if len(b.s.Conflicts()) != 1 {
			t.Fatal("no conflict")
		}
		a.Returns++
		b.set(a)
		if got := b.s.Conflicts(); len(got) != 0 {
			t.Errorf("conflicts after the return: %+v", got)
		}
		b.after(10 * time.Millisecond)
		receive() // clients must not be left with the member's MAC
		b.net.take(1)
		b.after(handoverTimeout)
		if len(b.net.take(1)) == 0 {
			t.Error("clients are left with the member's MAC")
		}
	})
}

func TestHandoverSoonAfterASplitBrainIsNotFought(t *testing.T) {
	inBubble(t, func(b *bench) {
		_, receive := disputed(b)
		receive()
		b.after(30 * time.Second)
		b.net.take(1)
		receive() // the next owner, ahead of its gossip
		b.after(gossipDelay)
		if got := b.announced(1); len(got) != 0 {
			t.Errorf("sent %v, which takes clients from the next owner", got)
		}
	})
}

func TestWhenAnOwnerGivesWayToAnAnnouncingMember(t *testing.T) {
	const never, tick = time.Minute, gossipDelay / 2
	for name, test := range map[string]struct {
		action              plan.Action
		rank                precedence
		isolated, dissenter bool
		ownedFor            time.Duration // at the member's first announcement
		replies             bool          // this node announces one tick later
		want                time.Duration
	}{
		"second":                      {action: plan.Answer, rank: behind, want: defendInterval},
		"first only as the home":      {action: plan.Answer, rank: aheadAsHome, want: 3 * defendInterval},
		"first":                       {action: plan.Answer, rank: aheadByHash, ownedFor: time.Hour, want: never},
		"isolated":                    {action: plan.Answer, rank: aheadByHash, isolated: true, want: gossipDelay},
		"a dissenter takes an old IP": {action: plan.Answer, rank: aheadByHash, dissenter: true, ownedFor: time.Hour, want: gossipDelay},
		"a dissenter keeps a new IP":  {action: plan.Answer, rank: aheadByHash, dissenter: true, ownedFor: handoverTimeout, want: never},
		"a stand-in":                  {action: plan.StandIn, rank: aheadByHash, want: gossipDelay},
		"members are missing":         {action: plan.ProbeAlways, rank: aheadByHash, want: gossipDelay},
		"probes, second":              {action: plan.ProbeThenAnswer, rank: behind, want: gossipDelay},
		"probes, isolated":            {action: plan.ProbeThenAnswer, rank: aheadByHash, isolated: true, want: 2*gossipDelay + tick},
		"probes, has announced":       {action: plan.ProbeThenAnswer, rank: aheadByHash, replies: true, want: tick + gossipDelay},
		"probes, has not announced":   {action: plan.ProbeThenAnswer, rank: aheadByHash, want: never},
	} {
		first := time.Unix(0, 0)
		c := &claim{want: withAction(own(vip), test.action), takenAt: first.Add(-test.ownedFor)}
		c.state.Store(uint32(announcing))
		c.want.Isolated = test.isolated
		if test.action.StandsIn() {
			c.ownerMAC.Store(&foreignMAC)
		}
		if test.dissenter {
			c.want.Dissenters = []string{"n2"}
		}
		if test.replies {
			c.announcedAt = first.Add(tick)
		}
		got := time.Duration(0)
		for got < never && !c.noteMemberAnnouncement(first.Add(got), "n2", test.rank) {
			got += tick
		}
		if got != test.want {
			t.Errorf("%s: gives way after %s, want %s", name, got, test.want)
		}
	}
}

func TestHomeRanksBeforeTheHash(t *testing.T) {
	first, second := rivals{{name: "n1"}, {name: "n2"}}.ranked()
	for home, want := range map[string][2]precedence{
		"":          {aheadByHash, behind},
		"n3":        {aheadByHash, behind},
		first.name:  {aheadByHash, behind},
		second.name: {behind, aheadAsHome},
	} {
		c := &claim{address: vip, want: plan.Announcement{Home: home}}
		got := [2]precedence{(&Speaker{self: first.name}).precedence(c, second.name), (&Speaker{self: second.name}).precedence(c, first.name)}
		if got != want {
			t.Errorf("with the home %q: got %v, want %v", home, got, want)
		}
	}
}
