package plan

import "testing"

func TestLeavingFollowsTheTaintsOfTheOwnNode(t *testing.T) {
	for taint, want := range map[string]bool{
		"node.kubernetes.io/out-of-service": true,
		"ToBeDeletedByClusterAutoscaler":    true,
		"example.com/gpu":                   false,
	} {
		if got := Leaving(Snapshot{Node: "n1", Nodes: []Node{{Name: "n1", Taints: []string{taint}}}}); got != want {
			t.Errorf("with the taint %s: leaving is %t, want %t", taint, got, want)
		}
	}
}
