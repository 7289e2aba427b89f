package kube

import "testing"

func TestOwnNodeFailsWithoutAnAPIServer(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	if n, err := r.OwnNode(); err != nil || n.Name != "n1" {
		t.Fatalf("got %+v, %v", n, err)
	}
	r.api.Stop()
	eventually(t, "the Node is withheld", func() string {
		if _, err := r.OwnNode(); err == nil {
			return "OwnNode still succeeds"
		}
		return ""
	})
}
