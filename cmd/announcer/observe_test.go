package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
)

func TestObserverIsReadyAndLeavesTheNodesRecordAlone(t *testing.T) {
	record := filepath.Join(t.TempDir(), "record")
	const past = `{"version":1,"events":[]}`
	if err := os.WriteFile(record, []byte(past), 0o600); err != nil {
		t.Fatal(err)
	}
	api := newFakeAPI(t)
	r := start(t, api.URL, "--insecure-membership", "--observe-only", "--record", record)
	r.waitForResponse(t, "/readyz", "200 OK ok")
	r.waitForResponse(t, "/metrics", "announcer_observe_only 1\n")
	response, err := http.Get("http://" + r.debug + "/debug/plan")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var p status.Plan
	if err := json.NewDecoder(response.Body).Decode(&p); err != nil || !p.ObserveOnly {
		t.Errorf("observes only: %v, %v", p.ObserveOnly, err)
	}
	r.signal(t, syscall.SIGTERM)
	if err := r.waitForExit(t); err != nil {
		t.Errorf("ended with %v", err)
	}
	if now, err := os.ReadFile(record); err != nil || string(now) != past {
		t.Errorf("the record is %s, %v", now, err)
	}
	if log := r.log.String(); !strings.Contains(log, "cluster=cluster-a/observe-only") {
		t.Errorf("it gossips with those that announce:\n%s", log)
	}
}
