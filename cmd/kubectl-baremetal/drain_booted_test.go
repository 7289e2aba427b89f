package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// withoutServices returns n2's page after change. n2 gossips that it is drained, so a drain of n2
// finishes with its first poll.
func withoutServices(t *testing.T, change func(*plan.Snapshot)) debugapi.Plan {
	p := samples.Plan(t)
	p.World.Services = nil
	drainN2(&p.World)
	change(&p.World)
	samples.Redecide(t, &p)
	return p
}

func bootN3(s *plan.Snapshot) { s.Members[2].Booted = true }

func TestDrainChoosesWhichBootedNodesToWaitFor(t *testing.T) {
	drainedN3 := func(s *plan.Snapshot) {
		bootN3(s)
		s.Nodes[2].Drain, s.Members[2].Draining = true, true
	}
	for name, c := range map[string]struct {
		change    func(*plan.Snapshot)
		annotated string // the Node that is drained according to the API server
		flag      string
		waits     bool
	}{
		"booted":                 {change: bootN3, waits: true},
		"starting":               {change: func(s *plan.Snapshot) { s.Members[2].Passive = true }, waits: true},
		"just undrained":         {change: drainedN3, waits: true},
		"booted and drained":     {change: drainedN3, annotated: "n3"},
		"booted and down":        {change: func(s *plan.Snapshot) { bootN3(s); s.Members[2].Away = true }},
		"settling after a cut":   {change: func(s *plan.Snapshot) { s.Members[2].Settling = true }},
		"n2 itself has booted":   {change: func(s *plan.Snapshot) { s.Members[1].Booted = true }},
		"n2 is drained already":  {change: bootN3, annotated: "n2"},
		"the user does not wait": {change: bootN3, flag: " --wait=false"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, p := newAPI(t), withoutServices(t, c.change)
			node := v1.Node{ObjectMeta: meta("", c.annotated)}
			node.Annotations = map[string]string{config.AnnotationDrain: "true"}
			a.objects["/api/v1/nodes/"+c.annotated] = node
			flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
			want := []string{"!waiting", "annotation ccm-baremetal.io/drain is true"}
			if c.waits {
				want = []string{"waiting up to 1s for n3,", "no longer waiting for n3 node n2: annotation ccm-baremetal.io/drain is true"}
			}
			says(t, flags, "drain n2 --timeout=1s"+c.flag, want...)
		})
	}
}

func TestDrainChangesNothingWhileItWaitsForABootedNode(t *testing.T) {
	a, booted, ready := newAPI(t), withoutServices(t, bootN3), withoutServices(t, func(*plan.Snapshot) {})
	pages := []http.HandlerFunc{samples.PagesOf(booted, nil), http.NotFound, samples.PagesOf(booted, nil)}
	var requests atomic.Int32
	announcer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n := int(requests.Add(1))
		if n > len(pages) {
			samples.PagesOf(ready, nil)(w, r)
			return
		}
		if writes := a.writes(); len(writes) > 0 {
			t.Errorf("drain has written before request %d: %s", n, writes)
		}
		pages[n-1](w, r)
	}))
	defer announcer.Close()
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", announcer.URL}
	says(t, flags, "drain n2", "waiting up to 1m0s for n3,", "!no longer", "may be rebooted", "error: <nil>")
}

func TestDrainThatIsInterruptedWhileItWaitsChangesNothing(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	a, booted := newAPI(t), withoutServices(t, bootN3)
	url := samples.Announcer(t, func(request int) debugapi.Plan {
		if request == 2 {
			interrupt()
		}
		return booted
	})
	err := run(ctx, []string{"drain", "n2", "--kubeconfig", a.serve(t), "--announcer-url", url}, io.Discard, io.Discard)
	if !errors.Is(err, context.Canceled) || len(a.writes()) > 0 {
		t.Errorf("drain returns %v after the writes %s, want a cancellation and no write", err, a.writes())
	}
}

// A probe of the node's own pod may end its hold-down before its pod network is up.
func TestRebalanceWaitsForABootedNode(t *testing.T) {
	a, p := newAPI(t), planWithHomes(t, 0)
	p.World.Members[0].Booted, p.World.Nodes[0].Labels = true, nil
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
	says(t, flags, "rebalance --settle-timeout 1s", "node n1 has just booted", "so nothing was moved")
	says(t, flags, "rebalance --dry-run", "would move from n3 to n1", "!booted")
	if writes := a.writes(); len(writes) > 0 {
		t.Errorf("it wrote %v", writes)
	}
}
