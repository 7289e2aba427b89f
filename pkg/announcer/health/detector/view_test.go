package detector

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestNewDetectorIsAloneAndPassive(t *testing.T) {
	want := View{Members: []plan.Member{{Name: "b", Rules: 3, Passive: true}}}
	if d := cmp.Diff(want, newRig("b").view()); d != "" {
		t.Error(d)
	}
}

func TestMembersAreSortedByName(t *testing.T) {
	r := newRig("m")
	if r.joinAll("z", "a", "q"); r.sees() != "a m q z" {
		t.Errorf("members are %s", r.sees())
	}
}

func TestReturnsCountOnlyProcessesThatWereLost(t *testing.T) {
	goodBye := metadata{instanceID: 1, seq: 9, leaving: true}
	for _, c := range []struct {
		what   string
		events func(*rig)
		want   int
	}{
		{"newcomers", func(*rig) {}, 0},
		{"lost and back, the same process", func(r *rig) { r.lose("b"); r.joinAll("b") }, 1},
		{"killed and started again", func(r *rig) { r.lose("b"); r.join("b", metadata{instanceID: 2}) }, 0},
		{"said good-bye", func(r *rig) { r.state("b", goodBye); r.lose("b"); r.joinAll("b") }, 0},
		{"said good-bye, which was overtaken", func(r *rig) { r.lose("b"); r.state("b", goodBye); r.joinAll("b") }, 0},
		{"all, after this node was cut off", func(r *rig) { r.lose("b"); r.lose("c"); r.joinAll("b", "c") }, 2},
	} {
		r := newRig("a")
		r.joinAll("b", "c")
		if c.events(r); r.view().Returns != c.want {
			t.Errorf("%s: %d returns, want %d", c.what, r.view().Returns, c.want)
		}
	}
}

func TestFounderHasMetNobodyWhoWasEstablished(t *testing.T) {
	established := metadata{instanceID: 1, incarnation: 1, seq: 2, established: true}
	for _, c := range []struct {
		what   string
		events func(*rig)
		want   bool
	}{
		{"with another that is new too", func(r *rig) { r.joinAll("b") }, true},
		{"with one that is established later", func(r *rig) { r.joinAll("b"); r.state("b", established) }, true},
		{"with one that was established before", func(r *rig) { r.join("b", established) }, false},
		{"with one that was, and has gone", func(r *rig) { r.join("b", established); r.lose("b") }, false},
		{"with one that is established while it is lost", func(r *rig) { r.joinAll("b"); r.lose("b"); r.join("b", established) }, true},
	} {
		r := newRig("a")
		if c.events(r); r.view().Arrival.Preceded == c.want {
			t.Errorf("%s: founder is %t", c.what, !c.want)
		}
	}
}

func TestLinksBelongToAProcess(t *testing.T) {
	r := newRig("a")
	r.join("b", metadata{instanceID: 1, linksSeq: 2})
	if requested, _ := r.sent(Sweep{}, kindLinksRequest); !slices.Equal(requested, []string{"b"}) || r.member(t, "b").Links != nil {
		t.Errorf("before any were published it requests from %v, and has %v", requested, r.member(t, "b").Links)
	}
	links := exampleLinks()
	if !r.links(newLinkTable("b", 1, 2, links)).Changed {
		t.Error("links change nothing")
	}
	if r.links(newLinkTable("b", 1, 1, nil)).Changed || r.links(newLinkTable("b", 7, 9, nil)).Changed {
		t.Error("older links, or those of a former process, have won")
	}
	if d := cmp.Diff(links, r.member(t, "b").Links, cmpopts.EquateComparable(netip.Prefix{}, netip.Addr{})); d != "" {
		t.Error(d)
	}
	if requested, _ := r.sent(Sweep{}, kindLinksRequest); len(requested) != 0 {
		t.Errorf("it still asks %v", requested)
	}
	r.update("b", metadata{instanceID: 2, linksSeq: 1})
	if got := r.member(t, "b").Links; got != nil {
		t.Errorf("the new process shows the links of the old: %v", got)
	}
	if !r.links(newLinkTable("b", 2, 1, links)).Changed {
		t.Error("the new process cannot tell its links")
	}
}

func TestLinksAreRequestedFromAllMembersInTurn(t *testing.T) {
	r := newRig("a")
	for i := range 100 {
		r.join(fmt.Sprint("n", i), metadata{instanceID: 1, linksSeq: 1})
	}
	requested := map[string]bool{}
	for range 4 {
		to, _ := r.sent(Sweep{}, kindLinksRequest)
		for _, name := range to {
			requested[name] = true
		}
		if len(to) != maxLinksRequests {
			t.Errorf("one sweep asks %d members", len(to))
		}
	}
	if len(requested) != 100 {
		t.Errorf("four sweeps ask %d of 100 members", len(requested))
	}
}

func TestLinksOfStrangersAreForgotten(t *testing.T) {
	r := newRig("a")
	r.links(newLinkTable("early", 1, 1, exampleLinks()))
	r.joinAll("b")
	r.links(newLinkTable("b", 1, 1, exampleLinks()))
	r.sleep(linksRetention + 1)
	if r.do(Sweep{}); len(r.members) != 1 || r.member(t, "b").Links == nil {
		t.Errorf("%d records are left, want that of b with its links", len(r.members))
	}
	if r.lose("b"); r.linkBytes != 0 {
		t.Errorf("%d bytes are left", r.linkBytes)
	}
}

func TestBoundsOfWhatMembersMakeUsStore(t *testing.T) {
	r := newRig("a")
	r.settings.WatchesHosts = false // or each join would look at all members
	for i := range maxMembers {
		name := fmt.Sprint("n", i)
		if err := r.offer(name, metadata{instanceID: 1}); err != nil {
			t.Fatalf("member %d is refused: %v", i, err)
		}
		r.joinAll(name)
	}
	for what, err := range map[string]error{
		"one member too many": r.offer("more", metadata{instanceID: 1}),
		"a name too long":     r.offer(strings.Repeat("n", MaxName+1), metadata{}),
		"unreadable metadata": r.do(Offered{Contact{Name: "n8"}, []byte("garbage")}).Err,
	} {
		if !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := r.offer("n7", metadata{instanceID: 1}); err != nil {
		t.Errorf("a known member is refused: %v", err)
	}
	for _, name := range []string{"n5", "n0"} {
		r.sleep(1)
		r.lose(name)
	}
	if r.joinAll("late"); len(r.members) != maxMembers || !r.Live("late") || r.find("n5") != nil || r.find("n0") == nil {
		t.Errorf("%d records; the oldest departure is %+v", len(r.members), r.find("n5"))
	}
}

func TestLinksAreBoundedTogether(t *testing.T) {
	s := step{Detector: newRig("a").Detector}
	for i := range 2 * maxStateBytes / maxTableBytes {
		s.putLinks(linkTable{name: fmt.Sprint("n", i), instanceID: 1, seq: 1, encoded: make([]byte, maxTableBytes)})
	}
	if s.linkBytes != maxStateBytes {
		t.Errorf("%d bytes are stored, want %d", s.linkBytes, maxStateBytes)
	}
}

func TestToJoinNamesTheContactsThatAreNotLive(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	r.do(Exchanged{encodeState(nil)})
	got := r.ToJoin(*r.now, map[string]netip.Addr{
		"a": netip.MustParseAddr("192.0.2.1"),
		"b": netip.MustParseAddr("192.0.2.2"),
		"d": netip.MustParseAddr("::ffff:192.0.2.4"),
		"c": netip.MustParseAddr("192.0.2.3"),
		"x": {},
		"y": netip.MustParseAddr("fe80::1%eth0"),
	}, 7956)
	if want := "[{c 192.0.2.3:7956} {d 192.0.2.4:7956}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

// Without a push/pull, the process would not find out that its node was held, and would settle.
func TestNewProcessJoinsAMemberThatItKnowsOnlyByGossip(t *testing.T) {
	r, contacts := newRig("a"), map[string]netip.Addr{"b": otherAddress.Addr()}
	r.joinAll("b")
	if got := r.ToJoin(*r.now, contacts, 7956); len(got) != 1 {
		t.Errorf("before an exchange it joins %v, want b", got)
	}
	r.do(Exchanged{encodeState(nil)})
	if got := r.ToJoin(*r.now, contacts, 7956); len(got) != 0 {
		t.Errorf("after an exchange it joins %v, want nobody", got)
	}
}

func TestNodeThatWasCutOffRequestsTheHolds(t *testing.T) {
	contacts := map[string]netip.Addr{"b": otherAddress.Addr()}
	for name, meetAgain := range map[string]func(*rig) Effects{
		"the member was missed": func(r *rig) Effects {
			r.find("b").process = Missed
			r.sleep(time.Second)
			return r.join("b", metadata{instanceID: 1})
		},
		"this node heard nobody": func(r *rig) Effects {
			r.deaf = true
			r.sleep(quiet)
			return r.do(PacketReceived{bystander})
		},
	} {
		r := newRig("a")
		r.joinAll("b")
		r.do(Exchanged{encodeState(nil)})
		e := meetAgain(r)
		if soon, late := r.ToJoin(*r.now, contacts, 1), r.ToJoin(r.now.Add(rejoinPeriod), contacts, 1); !e.Search || len(soon) != 1 || len(late) != 0 {
			t.Errorf("%s: searches %t, would join %v at once and %v later", name, e.Search, soon, late)
		}
		r.do(Exchanged{encodeState(nil)})
		if got := r.ToJoin(*r.now, contacts, 1); len(got) != 0 {
			t.Errorf("%s: after an exchange it joins %v, want nobody", name, got)
		}
	}
}

func TestNameAtFindsALiveMember(t *testing.T) {
	r := newRig("a")
	r.joinAll("b")
	if here, there := r.NameAt(otherAddress.Addr()), r.NameAt(bystander); here != "b" || there != "" {
		t.Errorf("at its address is %q, at another %q", here, there)
	}
}
