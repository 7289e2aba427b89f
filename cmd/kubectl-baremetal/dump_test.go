package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// The node name that an announcer reports must not become a file name in the archive.
func TestDumpTakesNoFileNameFromAnAnnouncer(t *testing.T) {
	p := samples.Plan(t)
	p.World.Node = "../../../etc/cron.d/x"
	url := samples.Announcer(t, func(int) debugapi.Plan { return p })
	for _, way := range []string{url, url + "/?{node}"} {
		out, err := command(t, "dump", "-f", "-", "--kubeconfig", newAPI(t).serve(t), "--announcer-url", way)
		if err != nil {
			t.Fatal(err)
		}
		pages := 0
		for name := range unpack(t, []byte(out)) {
			if strings.Contains(name, "..") {
				t.Errorf("%s: a file %s", way, name)
			}
			if strings.HasPrefix(name, "ccm-baremetal/plans/") {
				pages++
			}
		}
		if pages == 0 {
			t.Errorf("%s: no page", way)
		}
	}
}

func TestInterruptedCommandsReportNoSuccess(t *testing.T) {
	a := newAPI(t)
	for _, args := range [][]string{{"dump", "-f", filepath.Join(t.TempDir(), "x.tar.gz")}, {"doctor"}} {
		ctx, interrupt := context.WithCancel(t.Context())
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/api/v1/pods" {
				interrupt()
			}
			a.ServeHTTP(w, r)
		}))
		var out, errs bytes.Buffer
		err := run(ctx, append(args, "--kubeconfig", "/dev/null", "--server", server.URL), &out, &errs)
		server.Close()
		if err == nil || !strings.Contains(err.Error(), "interrupted") || out.Len() > 0 {
			t.Errorf("%v: %v\n%s", args, err, &out)
		}
	}
}

func TestPageOfALargeClusterFits(t *testing.T) {
	p := samples.Plan(t)
	s, err := p.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		n, m := s.Nodes[1], s.Members[1]
		n.Name, m.Name = fmt.Sprintf("worker-%d.example.com", i), fmt.Sprintf("worker-%d.example.com", i)
		s.Nodes, s.Members = append(s.Nodes, n), append(s.Members, m)
	}
	for i := range 10_000 {
		svc := s.Services[0]
		svc.Name, svc.Addresses = fmt.Sprintf("service-%d", i), []netip.Addr{netip.AddrFrom4([4]byte{192, 0, byte(i >> 8), byte(i)})}
		s.Services = append(s.Services, svc)
	}
	text, err := json.Marshal(debugapi.Plan{World: plan.Snapshot{Services: s.Services, Nodes: s.Nodes, Members: s.Members}, Verdicts: plan.Decide(s)})
	if err != nil || len(text) > query.MaxPageBytes/2 {
		t.Errorf("%d MiB, %v", len(text)>>20, err)
	}
}
