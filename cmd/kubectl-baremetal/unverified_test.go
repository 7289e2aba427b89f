package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestStatusAndCheckFailIfNothingWasVerified(t *testing.T) {
	const noProbe = "no announcer has answered a request for probes: the announcer on n1: "
	for name, test := range map[string]struct {
		change func(*stage)
		why    string
	}{
		"no plan arrives": {func(s *stage) { s.failRequests("") }, "the announcer on n1: "},
		"nothing is installed": {func(s *stage) {
			s.nothingRuns()
			delete(s.objects, "/apis/apps/v1/namespaces/kube-system/daemonsets/announcer")
			delete(s.objects, "/apis/apps/v1/namespaces/kube-system/deployments/ccm-baremetal")
			s.objects["/api/v1/namespaces/kube-system/pods"] = v1.PodList{}
			s.objects["/api/v1/services"] = v1.ServiceList{}
		}, "not installed in namespace kube-system"},
		"no probe in layer 2": {func(s *stage) {
			s.compares()
			s.failRequests(debugapi.CheckPath)
		}, noProbe},
		"no probe with BGP": {func(s *stage) {
			s.with((*stage).onlyBGP).compares()
			s.failRequests(debugapi.CheckPath)
		}, noProbe},
		"no probe on one node": {func(s *stage) {
			s.small(1, 0)
			s.failRequests(debugapi.CheckPath)
		}, noProbe},
	} {
		t.Run(name, func(t *testing.T) {
			flags := newStage(t).with(test.change).serve()
			want := "error: nothing was verified: " + test.why
			says(t, flags, "status --exit-code", want, "! fail ")
			says(t, flags, "status --exit-code -o json", want, `"checks": [`, `!"fail"`)
			says(t, flags, "check", want, "!the LAN", "!same LAN")
			says(t, flags, "status", "error: <nil>")
			says(t, flags, "status -o name", "error: <nil>", "!service/")
		})
	}
}

func TestStatusAndCheckPassIfSomeProbesAreMissing(t *testing.T) {
	for name, change := range map[string]func(*stage){
		"the owner does not answer": func(s *stage) {
			s.compares()
			s.failRequests("", "n1")
		},
		"one of three announcers sends no probe": func(s *stage) {
			s.compares()
			s.failRequests(debugapi.CheckPath, "n2")
		},
		"one of two announcers does not answer": func(s *stage) {
			s.small(2, 0)
			s.failRequests("", "n2")
		},
		"no Service": func(s *stage) {
			s.objects["/api/v1/services"], s.plan.World.Services = v1.ServiceList{}, nil
			s.failRequests(debugapi.CheckPath)
		},
		"no TCP port": onlyUDP,
		"no TCP port on one node": func(s *stage) {
			s.small(1, 0)
			onlyUDP(s)
		},
		"no TCP port, and one of two announcers does not answer": func(s *stage) {
			s.small(2, 0)
			s.with(onlyUDP).failRequests("", "n2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			flags := newStage(t).with(change).serve()
			says(t, flags, "status --exit-code", "error: <nil>")
			says(t, flags, "check", "error: <nil>")
		})
	}
}

func TestStatusPassesWithoutAPlanThatIsForbiddenOrNotNeeded(t *testing.T) {
	s := newStage(t)
	s.direct = false
	s.forbid("/namespaces/kube-system/pods")
	says(t, s.serve(), "status --exit-code", "you need permission to list pods", "error: <nil>")
	says(t, []string{"--kubeconfig", withoutAnnouncers(t).serve(t)}, "status --exit-code", "error: <nil>")
}

// watchedOutput discards the output, and records that there was some.
type watchedOutput struct{ atomic.Bool }

func (o *watchedOutput) Write(p []byte) (int, error) {
	o.Store(true)
	return len(p), nil
}

func TestStatusWatchIgnoresTheRequestsThatAnInterruptCancels(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var printed watchedOutput
	s := newStage(t)
	s.fails = func(string, *http.Request) bool {
		if printed.Load() {
			time.Sleep(time.Second) // lets the requests to the API server finish
			interrupt()
		}
		return ctx.Err() != nil
	}
	if err := run(ctx, append(s.serve(), "status", "--watch", "--exit-code"), &printed, io.Discard); err != nil {
		t.Error(err)
	}
}

func TestStatusFailsIfItIsInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s := newStage(t)
	s.fails = func(string, *http.Request) bool {
		time.Sleep(time.Second) // lets the requests to the API server finish
		interrupt()
		return true
	}
	if err := run(ctx, append(s.serve(), "status", "--exit-code"), io.Discard, io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
}
