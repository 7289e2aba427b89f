package plan

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// twoNodes returns a snapshot with nodes a and b, and one Service that has pods on both. Its
// address's home (assigned node) is a.
func twoNodes(t *testing.T) Snapshot {
	s := Snapshot{Node: "b", Config: causeConfig(t, "")}
	for _, name := range []string{"a", "b"} {
		s.Nodes = append(s.Nodes, Node{Name: name, Ready: true, Labels: map[string]string{"name": name}})
		s.Members = append(s.Members, Member{Name: name, Links: nodeDoc{}.links()})
	}
	address := netip.MustParseAddr("192.0.2.10")
	s.Links, s.Services = s.Members[1].Links, []Service{{
		Namespace: "shop", Name: "web", Addresses: []netip.Addr{address}, Allocated: true, Local: true,
		Endpoints: Endpoints{Ready: []string{"a", "b"}}, Homes: config.Homes{{Address: address, Node: "a"}},
	}}
	return s
}

func causeConfig(t *testing.T, more string) config.Config {
	c, err := config.Load([]byte(documentHead + defaultPools + "\n" + more))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestChangesHaveTheirCause(t *testing.T) {
	gone := func(cause Cause) func(*Snapshot) {
		return func(s *Snapshot) { s.Members, s.Absent = s.Members[1:], []Absence{{Name: "a", Cause: cause}} }
	}
	advertised := func(how string) func(*Snapshot) {
		return func(s *Snapshot) { s.Config = causeConfig(t, "advertisements: [{name: lan, "+how+"}]") }
	}
	for _, c := range []struct {
		edit        func(*Snapshot)
		there, back Cause // the causes of the edit and of its reversal
	}{
		{gone(CauseMachineSilent), CauseMachineSilent, CauseNodeAvailable},
		{gone(CauseStandInEnded), CauseStandInEnded, CauseNodeAvailable},
		{func(s *Snapshot) { s.Members[0].Draining = true }, CauseDrained, CauseNodeAvailable},
		{func(s *Snapshot) { s.Nodes[0].Labels[config.LabelExclude] = "" }, CauseDrained, CauseNodeAvailable},
		{func(s *Snapshot) { s.Members[0].Draining, s.Members[0].Ending = true, true }, CauseAnnouncerStopped, CauseNodeAvailable},
		{func(s *Snapshot) { s.Members[0].Unfit = DataPathDown }, CauseNotForwarding, CauseNodeAvailable},
		{func(s *Snapshot) { s.Members[0].Stale = true }, CauseNoAPIServer, CauseNodeAvailable},
		{func(s *Snapshot) { s.Members[0].Links[0].Up = false }, CauseLinkDown, CauseNodeAvailable},
		{func(s *Snapshot) { s.Members[0].Links[0].Unheard = true }, CauseNotHeard, CauseNodeAvailable},
		{func(s *Snapshot) { s.Members[0].Links[0].RoutesVia = s.Services[0].Addresses }, CauseNextHop, CauseNodeAvailable},
		{func(s *Snapshot) { s.Nodes[0].Drain, s.Services[0].Homes[0].Node = true, "b" }, CauseDrained, CauseRebalanced},
		{func(s *Snapshot) { s.Services[0].Homes[0].Node = "b" }, CauseRebalanced, CauseRebalanced},
		{func(s *Snapshot) { s.Services[0].Endpoints.Ready = []string{"b"} }, CauseNoLocalPod, CauseEndpointsReady},
		{func(s *Snapshot) { s.Services[0].Endpoints.Ready = nil }, CauseNoEndpoints, CauseEndpointsReady},
		{func(s *Snapshot) { s.Services = nil }, CauseReleased, CauseAllocated},
		{advertised("layer2: {prefer: [{nodeSelector: name=b, weight: 1}]}"), CausePreferred, CauseConfiguration},
		{advertised("nodeSelector: name=b, layer2: {}"), CauseConfiguration, CauseConfiguration},
		{func(s *Snapshot) { // the only pod dies with its node, and still counts as ready
			gone(CauseMachineSilent)(s)
			s.Services[0].Endpoints.Ready = []string{"a"}
		}, CauseMachineSilent, CauseNodeAvailable},
	} {
		before, after := twoNodes(t), twoNodes(t)
		c.edit(&after)
		was, is := Outcome{before, Decide(before)}, Outcome{after, Decide(after)}
		for i, got := range [][]Change{Changes(was, is), Changes(is, was)} {
			if want := []Cause{c.there, c.back}[i]; len(got) != 1 || got[0].Why != want || !slices.Equal(got[0].Services, []string{"shop/web"}) {
				t.Errorf("%q and back, step %d: %+v, want %q", c.there, i, got, want)
			}
		}
	}
}

func TestChangesOfSiblingsAreASpread(t *testing.T) {
	before, after := twoNodes(t), twoNodes(t)
	second := netip.MustParseAddr("192.0.2.9")
	web := &after.Services[0]
	web.Addresses, web.Homes = append(web.Addresses, second), append(web.Homes, config.Home{Address: second, Node: "a"})
	got := Changes(Outcome{before, Decide(before)}, Outcome{after, Decide(after)})
	if len(got) != 2 || got[0].Why != CauseAllocated || got[1].Why != CauseSpread {
		t.Errorf("%+v", got)
	}
}

func TestChangesOfAnAnnouncerThatStartsAlone(t *testing.T) {
	before, after := twoNodes(t), twoNodes(t)
	before.Members[0].Passive, before.Members[1].Passive = true, true
	if got := Changes(Outcome{before, Decide(before)}, Outcome{after, Decide(after)}); len(got) != 1 || got[0].Why != CauseAnnouncerStarted {
		t.Errorf("%+v", got)
	}
}

func TestEveryReasonAgainstANodeHasACause(t *testing.T) {
	all := slices.Clone(tierReasons[1:])
	for _, f := range flaws {
		all = append(all, f.reason)
	}
	s := twoNodes(t)
	for _, r := range all {
		if cause := (changeContext{before: &s, after: &s}).ofReason("a", r); cause == Cause(r) {
			t.Errorf("%s has no cause: add it to causes", r)
		}
	}
}

func TestEveryCauseIsDocumented(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	page, declared := read("../../../docs/reference/failover.md"), regexp.MustCompile(`Cause = "(.+?)"`).FindAllStringSubmatch(read("cause.go"), -1)
	_, section, _ := strings.Cut(page, "\n## Causes of moves\n")
	for _, match := range declared {
		if !strings.Contains(section, "**"+match[1]+"**") {
			t.Errorf("docs/reference/failover.md lacks %q", match[1])
		}
	}
	if listed := strings.Count(section, "**") / 2; listed != len(declared) {
		t.Errorf("%d causes are documented, %d declared", listed, len(declared))
	}
}

func TestCausesListsEveryConstant(t *testing.T) {
	source, err := os.ReadFile("cause.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared []Cause
	for _, match := range regexp.MustCompile(`Cause = "(.+?)"`).FindAllSubmatch(source, -1) {
		declared = append(declared, Cause(match[1]))
	}
	if got := Causes(); !slices.Equal(got, declared) {
		t.Errorf("Causes returns %q, and cause.go declares %q", got, declared)
	}
}
