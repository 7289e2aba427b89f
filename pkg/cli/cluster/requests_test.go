package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// announcers returns announcers n1, n2 and so on, which answer as the handlers do.
func announcers(t *testing.T, idleTimeout time.Duration, handlers ...http.HandlerFunc) *Announcers {
	a := &Announcers{idleTimeout: idleTimeout, transport: direct(samples.ByNode(t, handlers...))}
	for i := range handlers {
		a.Targets = append(a.Targets, Target{Node: fmt.Sprint("n", i+1)})
	}
	return a
}

func TestQueryingDoesNotWaitForFrozenAnnouncers(t *testing.T) {
	a := announcers(t, time.Hour, samples.Frozen(t), samples.Frozen(t), samples.Frozen(t), samples.Frozen(t), samples.Frozen(t), samples.Serving(samples.Plan(t)))
	if h := a.fetchBest(t.Context()); h.Err != nil || h.Node != "n6" {
		t.Errorf("%s: %v", h.Node, h.Err)
	}
}

func TestQueryingPrefersAnAnnouncerThatSeesAMajority(t *testing.T) {
	alone := samples.Plan(t)
	alone.World.Members = alone.World.Members[1:2]
	if h := announcers(t, time.Minute, samples.Serving(alone), samples.Serving(samples.Plan(t))).fetchBest(t.Context()); h.Node != "n2" {
		t.Errorf("%s: %v", h.Node, h.Err)
	}
	if h := announcers(t, time.Minute, samples.Serving(alone), http.NotFound).fetchBest(t.Context()); h.Node != "n1" || h.Err != nil {
		t.Errorf("without a better one, %s: %v", h.Node, h.Err)
	}
}

func TestQueryingAllWaitsOnceForManyDeadNodes(t *testing.T) {
	var handlers []http.HandlerFunc
	for range 40 {
		handlers = append(handlers, samples.Frozen(t))
	}
	began, silent := time.Now(), 0
	a := announcers(t, time.Second, handlers...)
	a.Plans(t.Context(), a.Targets, func(h PageResult) {
		silent += strings.Count(fmt.Sprint(h.Err), "no answer within 1s")
	})
	if took := time.Since(began); silent != 40 || took > 8*time.Second {
		t.Errorf("%d are silent after %s", silent, took)
	}
}

func TestQueryingGivesUpOnAPageThatStalls(t *testing.T) {
	a := announcers(t, 200*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "{")
		_ = http.NewResponseController(w).Flush()
		samples.Frozen(t)(w, r)
	})
	if _, err := a.Get(t.Context(), a.Targets[0], debugapi.PlanPath); err == nil || !strings.Contains(err.Error(), "no answer within") {
		t.Error(err)
	}
}

func TestAPIServerHasLongerOnceItHasAnswered(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) }))
	defer server.Close()
	var c Cluster
	client := http.Client{Transport: firstResponseTransport{http.DefaultTransport, 100 * time.Millisecond, &c.lastResponse}}
	if _, err := client.Get(server.URL); !errors.As(err, new(idleTimeoutError)) {
		t.Errorf("at first: %v", err)
	}
	c.lastResponse.Store(new(time.Now().Add(time.Hour)))
	response, err := client.Get(server.URL)
	if err == nil {
		err = response.Body.Close()
	}
	if err != nil {
		t.Errorf("after an answer: %v", err)
	}
}

// Every announcer takes longer than hedgeDelay to respond, as over a slow connection.
func TestQueryingALargeClusterSlowlyFetchesFewPlans(t *testing.T) {
	p := samples.Plan(t)
	var asked sync.WaitGroup
	var plans atomic.Int32
	asked.Add(MaxConcurrentRequests)
	slow := func(w http.ResponseWriter, r *http.Request) {
		if debugapi.HasNodeScope(r.URL.RawQuery) {
			asked.Done()
			asked.Wait()
		} else {
			plans.Add(1)
		}
		samples.Serving(p)(w, r)
	}
	h := announcers(t, time.Minute, slices.Repeat([]http.HandlerFunc{slow}, MaxConcurrentRequests)...).fetchBest(t.Context())
	if h.Err != nil || plans.Load() > MaxConcurrentRequests/4 {
		t.Errorf("%d plans were fetched: %v", plans.Load(), h.Err)
	}
}
