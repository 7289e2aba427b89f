package diagnose

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestDeadNodesCheck(t *testing.T) {
	dead := []DeadNode{{"n1", "01:54:36", 3}}
	for _, c := range []struct {
		change  func(*Facts)
		verdict Verdict
		seen    string
	}{
		{func(*Facts) {}, OK, "no pod is marked"},
		{func(f *Facts) { f.DeadNodes = dead }, Warn, "n1: pods marked not ready: 3, since 01:54:36"},
		{func(f *Facts) { f.Marking.Why = "no right" }, Unknown, "no right"},
		{func(f *Facts) { f.Marking.Value.Off = "--controllers" }, OK, "off by --controllers"},
		{func(f *Facts) { f.Nodes.Value = f.Nodes.Value[:2] }, OK, "With two Nodes"},
		{func(f *Facts) { f.Nodes.Value = f.Nodes.Value[:1] }, OK, "only one Node"},
		{func(f *Facts) { f.Marking.Value.Denied = MarkingRights("lb")[1:2] }, Warn, "may not patch pods/status"},
		{func(f *Facts) { f.Marking.Value.Replicas = []string{"n2", "n2"} }, Warn, "all controllers run on n2"},
	} {
		f := Facts{Nodes: Known[[]Node]{Value: make([]Node, 3)}, Marking: Known[Marking]{Value: Marking{Replicas: []string{"n1", "n2"}}}}
		c.change(&f)
		got := marking(f)
		if got.Verdict != c.verdict || !strings.Contains(got.Seen, c.seen) {
			t.Errorf("got %+v, want %s and %q", got, c.verdict, c.seen)
		}
		if inStatus := slices.Contains(Installed(f), got); inStatus != (f.DeadNodes != nil) {
			t.Errorf("status shows %+v: %t", got, inStatus)
		}
	}
}

func TestMarkingRightsAreThoseOfTheRoles(t *testing.T) {
	text, err := os.ReadFile("../../../manifests/base/ccm-dead-nodes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var granted []Right
	for part := range strings.SplitSeq(string(text), "\n---\n") {
		for _, r := range ofRole(t, part) {
			r.Account, r.Manifests = "ccm-baremetal", "manifests/base"
			granted = append(granted, r)
		}
	}
	if asked := MarkingRights("kube-system"); !slices.Equal(asked, granted) {
		t.Errorf("doctor asks for\n%v\nand the roles give\n%v", asked, granted)
	}
}

func TestDeadNodeThatIsBackIsNotCalledDead(t *testing.T) {
	f := sound()
	f.DeadNodes, f.Fleet.Value.Live = []DeadNode{{Name: "n1", Pods: 2}}, []string{"n1", "n2"}
	if c := find(t, Installed(f), deadNodesCheck); c.Seen != "n1: machine is back, pods still marked not ready: 2" {
		t.Errorf("%+v", c)
	}
}
