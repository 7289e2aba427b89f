package plan

import (
	"maps"
	"testing"
)

// electedAnnouncements returns the announcements of s.Node that follow from the election results
// alone. It replaces package takeover, which these tests cannot import.
func electedAnnouncements(verdicts []Verdict, s Snapshot) []Announcement {
	var out []Announcement
	b := Brief(verdicts, s)
	for i := range verdicts {
		v := &verdicts[i]
		if v.Owner == "" || len(v.Links) == 0 {
			continue
		}
		action := Answer
		switch {
		case v.Answerer() != s.Node:
			action = Yield
		case v.StandIn != "" && b.Confidence != Sure:
			action = ProbeAlwaysAndStandIn
		case v.StandIn != "":
			action = StandIn
		case b.Confidence != Sure:
			action = ProbeAlways
		}
		out = append(out, b.Announcement(v, action))
	}
	return out
}

func TestAnnouncementsListTheMACsOfOtherMembers(t *testing.T) {
	s := cluster(t, ``, `
nodes: {n1: {}, n2: {}, n3: {linksUntold: true}}
services:
  shop/web: {addresses: [192.0.2.10], ready: [n1]}
`)
	s.Links[0].MAC, s.Members[0].Links[0].MAC, s.Members[1].Links[0].MAC = "02:00:00:00:00:01", "02:00:00:00:00:01", "02:00:00:00:00:02"
	got := electedAnnouncements(Decide(s), s)
	if len(got) != 1 || got[0].Action != Yield || got[0].Returns != s.Returns || got[0].First {
		t.Fatalf("announcements %+v", got)
	}
	if want := map[string]string{"02:00:00:00:00:02": "n2"}; !maps.Equal(got[0].Peers, want) {
		t.Errorf("macs %v, want %v", got[0].Peers, want)
	}
}
