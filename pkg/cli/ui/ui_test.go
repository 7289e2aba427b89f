package ui

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/status"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestUIPage(t *testing.T) {
	p := samples.Plan(t)
	p.BGP = []debugpage.BGPSession{{Peer: "tor-a", Address: "192.0.2.1", Port: 179, ASN: 64501, State: "Idle", Why: "connection <refused>", Wanted: 3}}
	history := samples.Night(time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC))
	a := status.Summary{Hash: "aa", Services: 2, Pools: []inspect.Pool{
		{Name: "lan", State: "active", Family: "IPv4", Size: 4, Used: 1, Free: 3},
		{Name: "full", State: "active", Family: "IPv6", Size: 10, Used: 10, Waiting: 2},
	}}
	services := []gather.Service{
		{Service: "shop/s1", Addresses: []string{"192.0.2.101"}, Allocated: gather.Condition{Status: "True", Reason: "Allocated"}, Announced: gather.Condition{Status: "True", Reason: "Announced", Message: "announcing 192.0.2.101 from n2, eth0"}},
		{Service: "shop/db", Addresses: []string{}, Allocated: gather.Condition{Status: "False", Reason: "PoolExhausted", Message: "no <free> address"}},
	}
	a.Trouble = services[1:]
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	var out bytes.Buffer
	if err := render(&out, newPage(now, a, services, cluster.Sight{Plan: p}, history)); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, filepath.Join("testdata", "ui.html"), out.String())
	wellFormed(t, out.String())
	for _, never := range []string{"<script", "http://", "https://", "url(", "<refused>"} {
		if strings.Contains(out.String(), never) {
			t.Errorf("the page has %q", never)
		}
	}
	out.Reset()
	p.ObserveOnly = true
	if err := render(&out, newPage(now, a, services, cluster.Sight{Plan: p}, nil)); err != nil {
		t.Fatal(err)
	}
	wellFormed(t, out.String())
	for _, want := range []string{"A rehearsal: the announcer on n2 only observes", "The journals have nothing"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("an observer's page does not say %q:\n%s", want, out.String())
		}
	}
	out.Reset()
	if err := render(&out, newPage(now, a, nil, cluster.Sight{Err: errors.New("forbidden")}, nil)); err != nil || strings.Contains(out.String(), "Recent moves") {
		t.Errorf("%v: %s", err, out.String())
	}
}

// wellFormed fails the test unless every element of a page ends where it has to.
func wellFormed(t *testing.T, page string) {
	t.Helper()
	closed := regexp.MustCompile(`<(meta|br)([^>]*)>`).ReplaceAllString(page, "<$1$2/>") // they have no end in HTML
	d := xml.NewDecoder(strings.NewReader(closed))
	depth := map[string]int{}
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("at byte %d: %v", d.InputOffset(), err)
		}
		if e, ok := token.(xml.StartElement); ok {
			depth[e.Name.Local]++
		}
	}
	if depth["html"] != 1 || depth["h1"] != 1 || depth["table"] < 2 || depth["tr"] < depth["table"] {
		t.Errorf("elements: %v", depth)
	}
}

func TestUIIsReadOnlyAndAnswersToItsOwnNameOnly(t *testing.T) {
	var fault error
	h := handler("127.0.0.1:8958", func(context.Context) (uiPage, error) { return uiPage{}, fault })
	ask := func(method, host, path string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, nil)
		r.Host = host
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Header().Get("Content-Security-Policy") != Policy {
			t.Errorf("%s %s: no policy", method, path)
		}
		if refresh := w.Header().Get("Refresh"); (refresh == "10") != (w.Code == http.StatusOK || w.Code == http.StatusBadGateway) {
			t.Errorf("%d: refresh %q", w.Code, refresh)
		}
		return w
	}
	for _, c := range []struct {
		method, host, path string
		want               int
	}{
		{"GET", "127.0.0.1:8958", "/", 200}, {"GET", "localhost:8958", "/", 200}, {"GET", "evil.example", "/", 421},
		{"POST", "127.0.0.1:8958", "/", 405}, {"GET", "127.0.0.1:8958", "/debug", 404},
	} {
		if w := ask(c.method, c.host, c.path); w.Code != c.want {
			t.Errorf("%+v: %d", c, w.Code)
		}
	}
	fault = errors.New("no cluster")
	if w := ask("GET", "127.0.0.1:8958", "/"); w.Code != http.StatusBadGateway || !strings.Contains(w.Body.String(), "no cluster") {
		t.Errorf("%d: %s", w.Code, w.Body)
	}
	if _, err := listenLoopback("0.0.0.0:0"); err == nil || !strings.Contains(err.Error(), "not a loopback address") {
		t.Error(err)
	}
}

func TestHeadline(t *testing.T) {
	for want, s := range map[string]status.Summary{
		"5 of 10 Services are not served false":  {Hash: "aa", Services: 10, Trouble: make([]gather.Service, 5)},
		"No configuration is in force false":     {},
		"The installation needs attention false": {Hash: "aa", Services: 2, Checks: []diagnose.Check{{Verdict: diagnose.Fail}}},
		"No Service asks for an address true":    {Hash: "aa"},
		"All Services are served (2) true":       {Hash: "aa", Services: 2},
	} {
		if got := fmt.Sprintln(headline(s)); got != want+"\n" {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
