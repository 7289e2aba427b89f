package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	appconfig "k8s.io/cloud-provider/app/config"
)

// statusTransport responds with a fixed status code. Zero refuses the connection.
type statusTransport int

func (s statusTransport) RoundTrip(*http.Request) (*http.Response, error) {
	if s == 0 {
		return nil, syscall.ECONNREFUSED
	}
	return &http.Response{StatusCode: int(s), Body: http.NoBody, Header: http.Header{"Content-Type": {"application/json"}}}, nil
}

func TestFirstRequestNeedsTheLeaseOnlyForAnElection(t *testing.T) {
	for _, c := range []struct {
		elects   bool
		status   statusTransport
		succeeds bool
	}{
		{true, 0, false}, {true, 401, false}, {true, 403, false}, {true, 502, false}, {true, 404, true},
		{false, 0, false}, {false, 401, false}, {false, 403, true}, {false, 200, true},
	} {
		config := &appconfig.Config{Client: kubernetes.NewForConfigOrDie(&rest.Config{Host: "http://api.invalid", Transport: c.status})}
		election := &config.ComponentConfig.Generic.LeaderElection
		election.LeaderElect, election.ResourceNamespace, election.ResourceName = c.elects, "lb", "lease"
		if err := firstRequest(config.Complete())(t.Context()); (err == nil) != c.succeeds {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestStartupWaitsForTheFirstAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begin := &startup{}, time.Now()
		go s.await(t.Context(), func(context.Context) error {
			if since := time.Since(begin); since < time.Minute || since > 2*time.Minute {
				return errors.New("refused")
			}
			return nil
		})
		for _, want := range []string{"cannot use the API server: refused", started, started} {
			time.Sleep(50 * time.Second)
			if got := s.currentAnswer(); got != want {
				t.Errorf("after %s: %q, want %q", time.Since(begin), got, want)
			}
		}
	})
}

func TestProbePassesOnlyIfItsControllerHasStarted(t *testing.T) {
	socket := fmt.Sprintf("@%s/%d", t.Name(), os.Getpid())
	if err := probeOnce(socket); err == nil || !strings.Contains(err.Error(), "cannot connect to a controller") {
		t.Errorf("without a controller: %v", err)
	}

	s := &startup{answer: started}
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { ended <- s.serve(ctx, socket) }()
	err := wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, time.Minute, true, func(context.Context) (bool, error) {
		return probe(socket) == nil, nil
	})
	if err != nil {
		t.Errorf("after the start: %v", probe(socket))
	}
	s.setAnswer("a reason")
	if err := probe(socket); err == nil || err.Error() != "a reason" {
		t.Errorf("before the start: %v", err)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
