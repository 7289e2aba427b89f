package plan

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// membershipOf returns a snapshot with one Node for each space-separated word. The first is the
// local node. Nodes are Ready by default, and each letter sets a property:
//
//	m  member               h  announcer down         r  announcer restarting
//	d  draining member      -  never seen             x  departed while draining
//	l  shut down cleanly    n  NotReady               u  tainted as unreachable
//	w  Windows              o  not selected by the advertisement
func membershipOf(t *testing.T, words string) Snapshot {
	t.Helper()
	c, err := config.Load([]byte(documentHead + defaultPools + "advertisements: [{name: lan, nodeSelector: '!other', layer2: {}}]"))
	if err != nil {
		t.Fatal(err)
	}
	s := Snapshot{Node: "n1", Config: c}
	for i, word := range strings.Fields(words) {
		has := func(letters string) bool { return strings.ContainsAny(word, letters) }
		n := Node{Name: fmt.Sprint("n", i+1), Ready: !has("nu"), Labels: map[string]string{}}
		switch {
		case has("u"):
			n.Taints = []string{unreachableTaint}
		case has("w"):
			n.Labels[osLabel] = "windows"
		case has("o"):
			n.Labels["other"] = "1"
		}
		s.Nodes = append(s.Nodes, n)
		switch m := (Member{Name: n.Name, Away: has("hr"), Stopped: has("r"), Draining: has("dx")}); {
		case has("mhrd"):
			s.Members = append(s.Members, m)
		case has("x"):
			s.Departed = append(s.Departed, m)
		case has("l"):
			s.Left = append(s.Left, n.Name)
		}
	}
	return s
}

func TestConfidence(t *testing.T) {
	for _, c := range []struct {
		what, nodes             string
		connected, whenIsolated Confidence
	}{
		{"alone", "m", Sure, Sure},
		{"all are there", "m m m", Sure, Isolated},
		{"two are there", "m m", Sure, Unsure},
		{"one of three is missing", "m m -", Sure, Isolated},
		{"one of two is missing", "m -", Minority, Minority},
		{"two of three are missing", "m - -", Minority, CutOff},
		{"two of five, also after a restart", "m m - - -", Minority, CutOff},
		{"kubeadm's smaller side: draining is no good-bye", "m d x x -", Minority, CutOff},
		{"kubeadm's larger side", "m d d x -", Sure, Isolated},
		{"the other said good-bye", "m l", Sure, Sure},
		{"the other is unreachable", "m u", Sure, Sure},
		{"the other is NotReady, and may live", "m n", Sure, Unsure},
		{"the others run Windows", "m w w", Sure, Sure},
		{"the only edge node of three", "m o o", Sure, Sure},
		{"one of two edge nodes, with the others", "m - mo mo", Sure, Isolated},
		{"one of two edge nodes, without the others", "m - o o", Minority, Minority},
		{"half are held", "m m h h", Unsure, Isolated},
		{"half restart", "m m r r", Sure, Isolated},
	} {
		s := membershipOf(t, c.nodes)
		if got := s.Confidence(); got != c.connected {
			t.Errorf("%s: %s, want %s", c.what, got, c.connected)
		}
		s.Isolated = true
		if got := s.Confidence(); got != c.whenIsolated {
			t.Errorf("%s, and nothing is heard: %s, want %s", c.what, got, c.whenIsolated)
		}
		an := electedAnnouncements([]Verdict{{Owner: "n1", Links: []Link{{}}}}, s)[0]
		lastOne := c.nodes == "m l"
		if an.Action.ProbesFirst() != (c.whenIsolated != Sure) || an.Isolated != (c.whenIsolated == Isolated || c.whenIsolated == CutOff || lastOne) {
			t.Errorf("%s, and nothing is heard: ProbesFirst is %t, Isolated is %t", c.what, an.Action.ProbesFirst(), an.Isolated)
		}
	}
}

func TestMissingAreTheExpectedWithoutAnAnnouncer(t *testing.T) {
	s := membershipOf(t, "m d - l n u w o mo")
	if got, want := s.Missing(), []string{"n3", "n5"}; !slices.Equal(got, want) {
		t.Errorf("missing are %v, want %v", got, want)
	}
}

func TestConfidenceNeverMakesTwoMajorities(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		left, right := "m -", "- m"
		for range r.IntN(6) {
			other, sides := []string{"", "o"}[r.IntN(2)], [][2]string{{"m", "-"}, {"x", "d"}, {"d", "x"}, {"-", "m"}}[r.IntN(4)]
			left, right = left+" "+sides[0]+other, right+" "+sides[1]+other
		}
		if !membershipOf(t, left).Minority() && !membershipOf(t, right).Minority() {
			t.Fatalf("both %q and %q are majorities", left, right)
		}
	}
}

// A node that may be partitioned must not make the controller replace a home that it cannot reach.
func TestOnlyASureAnnouncerRequestsAnotherHome(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.10")
	for _, c := range []struct {
		nodes      string
		isolated   bool
		confidence Confidence
		want       Reason
	}{
		{"m - m", false, Sure, NoAnnouncer},
		{"m - m h h", false, Unsure, ""},
		{"m - m", true, Isolated, ""},
		{"m - -", false, Minority, ""},
		{"m - -", true, CutOff, ""},
	} {
		s := membershipOf(t, c.nodes)
		s.Isolated, s.Links = c.isolated, []Link{{Name: "eth0", Up: true, Default: true}}
		s.Services = []Service{{
			Name: "web", Addresses: []netip.Addr{address}, Allocated: true,
			Homes: config.Homes{{Address: address, Node: "n2"}}, Endpoints: Endpoints{Ready: []string{"n1"}},
		}}
		if got := Decide(s)[0].HomeUnsuitable; s.Confidence() != c.confidence || got != c.want {
			t.Errorf("%s: the home is unsuitable for %q, want %s and %q", s.Confidence(), got, c.confidence, c.want)
		}
	}
}

// A preferred node may win an address just as it is cut off, while the home keeps serving it.
func TestAnnouncerThatIsBeingCutOffRequestsNoPreferredHome(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.10")
	c, err := config.Load([]byte(documentHead + defaultPools + "advertisements: [{name: lan, layer2: {prefer: edge}}]"))
	if err != nil {
		t.Fatal(err)
	}
	for inDoubt, want := range map[bool]Reason{false: NotOwner, true: ""} {
		s := membershipOf(t, "m m m")
		s.Config, s.InDoubt, s.Links = c, inDoubt, []Link{{Name: "eth0", Up: true, Default: true}}
		s.Nodes[0].Labels["edge"] = "1"
		s.Services = []Service{{
			Name: "web", Addresses: []netip.Addr{address}, Allocated: true,
			Homes: config.Homes{{Address: address, Node: "n2"}}, Endpoints: Endpoints{Ready: []string{"n1"}},
		}}
		if got := Decide(s)[0].HomeUnsuitable; got != want {
			t.Errorf("%s: the home is unsuitable for %q, want %q", s.Confidence(), got, want)
		}
	}
}

// A node that reports a lost management carrier has no vote, unless the local node may have lost
// its own too.
func TestConfidenceBesideAnUnpluggedNode(t *testing.T) {
	for _, c := range []struct {
		what, nodes string
		own         Link
		want        Confidence
	}{
		{"the other is missing", "m -", Link{Up: true}, Sure},
		{"the other is held", "m h", Link{Up: true}, Sure},
		{"a third is missing too", "m - -", Link{Up: true}, Minority},
		{"this node's link is down too", "m -", Link{}, Minority},
		{"this node's link has only just returned", "m -", Link{Recovering: true}, Minority},
	} {
		s := membershipOf(t, c.nodes)
		c.own.NodeIP = true
		s.Links, s.Isolated = []Link{c.own, {Up: true, Findings: Findings{Unplugged: map[string]string{"n2": "02:00:00:00:00:02"}}}}, true
		if got := s.Confidence(); got != c.want {
			t.Errorf("%s: it is %s, want %s", c.what, got, c.want)
		}
	}
}
