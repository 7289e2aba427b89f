package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
)

// frozen answers nothing until the test ends.
func frozen(t *testing.T) http.HandlerFunc {
	return func(http.ResponseWriter, *http.Request) { <-t.Context().Done() }
}

func serving(value any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(value) }
}

// fleet returns announcers n1, n2 and so on, which answer as the handlers do.
func fleet(t *testing.T, patience time.Duration, handlers ...http.HandlerFunc) *announcers {
	mux, a := http.NewServeMux(), &announcers{patience: patience}
	for i, h := range handlers {
		a.targets = append(a.targets, target{node: fmt.Sprint("n", i+1)})
		mux.Handle("/"+a.targets[i].node+"/", h)
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	a.way = direct(server.URL + "/{node}")
	return a
}

func TestAskingDoesNotWaitForFrozenAnnouncers(t *testing.T) {
	a := fleet(t, time.Hour, frozen(t), frozen(t), frozen(t), frozen(t), frozen(t), serving(newPlan(t)))
	if h := a.best(t.Context()); h.err != nil || h.node != "n6" {
		t.Errorf("%s: %v", h.node, h.err)
	}
}

func TestAskingPrefersAnAnnouncerThatSeesAMajority(t *testing.T) {
	alone := newPlan(t)
	alone.World.Members = alone.World.Members[1:2]
	if h := fleet(t, time.Minute, serving(alone), serving(newPlan(t))).best(t.Context()); h.node != "n2" {
		t.Errorf("%s: %v", h.node, h.err)
	}
	if h := fleet(t, time.Minute, serving(alone), http.NotFound).best(t.Context()); h.node != "n1" || h.err != nil {
		t.Errorf("without a better one, %s: %v", h.node, h.err)
	}
}

func TestAskingAllWaitsOnceForManyDeadNodes(t *testing.T) {
	var handlers []http.HandlerFunc
	for range 40 {
		handlers = append(handlers, frozen(t))
	}
	began, silent := time.Now(), 0
	fleet(t, time.Second, handlers...).all(t.Context(), func(h pageResult) {
		silent += strings.Count(fmt.Sprint(h.err), "no answer within 1s")
	})
	if took := time.Since(began); silent != 40 || took > 8*time.Second {
		t.Errorf("%d are silent after %s", silent, took)
	}
}

func TestAskingGivesUpOnAPageThatStalls(t *testing.T) {
	a := fleet(t, 200*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "{")
		_ = http.NewResponseController(w).Flush()
		frozen(t)(w, r)
	})
	if _, err := a.get(t.Context(), a.targets[0], debugpage.PlanPath); err == nil || !strings.Contains(err.Error(), "no answer within") {
		t.Error(err)
	}
}

func TestPortForwardToAFrozenKubeletEnds(t *testing.T) {
	a := newAPI(t)
	a.kubelet = frozen(t)
	_, err := command(t, "members", "--request-timeout", "5s", "--kubeconfig", a.serve(t))
	if err == nil || !strings.Contains(err.Error(), "the announcer on n2: no answer within 5s") {
		t.Error(err)
	}
}

func TestAPIServerHasLongerOnceItHasAnswered(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) }))
	defer server.Close()
	var c cluster
	client := http.Client{Transport: firstAnswer{http.DefaultTransport, 100 * time.Millisecond, &c.answered}}
	if _, err := client.Get(server.URL); !errors.As(err, new(silence)) {
		t.Errorf("at first: %v", err)
	}
	c.answered.Store(new(time.Now().Add(time.Hour)))
	response, err := client.Get(server.URL)
	if err == nil {
		err = response.Body.Close()
	}
	if err != nil {
		t.Errorf("after an answer: %v", err)
	}
}
