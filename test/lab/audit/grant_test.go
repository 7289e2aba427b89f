package audit

import "testing"

func TestLastRunChecksWhichRightsAreUsed(t *testing.T) {
	dir, runs := t.TempDir(), []string{"a", "b"}
	get, list := Right{Resource: "nodes", Verb: "get"}, Right{Resource: "nodes", Verb: "list"}
	first, err := Gather(dir, "a", runs, []Grant{{"ccm", get, true}, {"ccm", list, false}})
	if first != nil || err != nil {
		t.Fatalf("the first of two runs got %v, %v", first, err)
	}
	all, err := Gather(dir, "b", runs, []Grant{{"ccm", get, false}, {"ccm", list, false}, {"announcer", get, false}})
	if len(all) != 5 || err != nil {
		t.Fatalf("the last run got %v, %v", all, err)
	}
	for _, g := range Unused(all) {
		if g.Account == "ccm" && g.Right.Verb == "get" {
			t.Errorf("unused: %v, which run a has used", g)
		}
	}
	if n := len(Unused(all)); n != 3 {
		t.Errorf("%d grants are unused, want those of ccm to list, in both runs, and that of announcer", n)
	}
}
