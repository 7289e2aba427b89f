package main

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// dump runs the command, with log as the log of each announcer. The announcer on node 1 fails every
// request.
func (l *largeCluster) dump(t *testing.T, a *api, log string) (files map[string]string, progress string, took time.Duration) {
	t.Helper()
	server, announcers := http.NewServeMux(), http.NewServeMux()
	server.Handle("/", a)
	server.HandleFunc("/api/v1/namespaces/kube-system/pods/{pod}/log", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("container") == "announcer" {
			fmt.Fprint(w, log)
		}
	})
	announcers.Handle("/", l)
	announcers.HandleFunc("/"+largeName(1)+"/", http.NotFound)
	args := []string{"dump", "-f", "-", "--kubeconfig", os.DevNull, "--server", l.counted(t, server), "--announcer-url", l.counted(t, announcers) + "/{node}"}

	var stdout, stderr bytes.Buffer
	began := time.Now()
	if err := run(t.Context(), args, &stdout, &stderr); err != nil {
		t.Fatal(err)
	}
	took = time.Since(began)

	files = unpack(t, stdout.Bytes())
	for name, text := range files {
		if strings.Contains(text, hidden) {
			t.Errorf("%s has a secret", name)
		}
	}
	errs := files["ccm-baremetal/errors.txt"]
	if !strings.Contains(errs, "plans/"+largeName(1)) || strings.Count(errs, "plans/worker") != 1 || strings.Contains(errs, "logs/") {
		t.Errorf("errors.txt should name one plan and no log:\n%.2000s", errs)
	}
	return files, stderr.String(), took
}

func planFile(node string) string { return "ccm-baremetal/plans/" + node + ".json" }

func TestDumpKeepsEveryPlanOfThirtyNodes(t *testing.T) {
	l, a := newLargeCluster(t, 30, 1)
	l.plan.NeedsRestart = []string{"password: " + hidden} // appears in the summaries
	files, progress, _ := l.dump(t, a, "")
	for i := range 30 {
		if i != 1 && !strings.Contains(files[planFile(largeName(i))], `"Verdicts"`) {
			t.Errorf("no plan of %s", largeName(i))
		}
	}
	if !strings.Contains(progress, "plans: 29 of 29\n") || !strings.Contains(progress, "logs: 50 of 60\n") || strings.Contains(progress, "left out") {
		t.Errorf("on the standard error:\n%s", progress)
	}
}

func TestDumpOfLargePlansKeepsTheDissenterAndReportsTheOmission(t *testing.T) {
	l, a := newLargeCluster(t, 30, 1)
	l.whole = append(l.whole, bytes.Repeat([]byte(" "), 9<<20)...)
	files, progress, _ := l.dump(t, a, "")
	if files[planFile(l.dissenter)] == "" || files[planFile(largeName(0))] == "" || files[planFile(largeName(29))] != "" {
		t.Error("want the plans of the dissenter and the first node, but not of the last node")
	}
	if got := strings.Count(files["ccm-baremetal/summaries.json"], `"Hears"`); got != 29 {
		t.Errorf("%d summaries, want 29", got)
	}
	for _, text := range []string{progress, files["ccm-baremetal/errors.txt"]} {
		if !strings.Contains(text, "plans: 21 of 29 are left out") {
			t.Errorf("the omission is not in:\n%s", text)
		}
	}
}

func TestDumpOfFiveHundredNodes(t *testing.T) {
	suite.Slow(t, "is slow")
	l, a := newLargeCluster(t, 500, 10)
	t.Run("EmptyLogs", func(t *testing.T) {
		files, _, took := l.dump(t, a, "")
		t.Logf("%s for %d files; one plan has %.1f MB", took, len(files), float64(len(l.whole))/1e6)
		if took > 2*time.Minute || files[planFile(l.dissenter)] == "" {
			t.Error("want the dissenter's plan, within two minutes")
		}
	})
	t.Run("FullLogs", func(t *testing.T) {
		var log strings.Builder
		for i, svc := range l.plan.World.Services {
			fmt.Fprintf(&log, "time=2026-01-31T12:00:00.%03dZ level=INFO msg=announcing address=%s service=shop/%s from=%s\n", i%1000, svc.Addresses[0], svc.Name, svc.Homes[0].Node)
		}
		_, _, took := l.dump(t, a, log.String()+"password="+hidden)
		t.Logf("%s with 5,000 lines (%.1f MB) per announcer", took, float64(log.Len())/1e6)
	})
}
