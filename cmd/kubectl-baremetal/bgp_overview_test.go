package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestBGPOverview(t *testing.T) {
	for _, tt := range []struct {
		routedCase
		line   string
		want   []string
		failed bool
	}{
		{routedCase{sessions: "s."}, "bgp", []string{"NODE PEER ADDRESS STATE AGE ROUTES BFD n1 tor Left", "n2 tor Established", "4/", "n3 tor Idle", "tor on n3: connection refused"}, false},
		{routedCase{sessions: ".."}, "bgp tor", []string{"tor on n2 and n3: connection refused"}, false},
		{routedCase{sessions: "m?"}, "bgp", []string{"n3 tor Unknown", "tor on n2: IPv4 is not sent: no next hop"}, false},
		{routedCase{sessions: "ss"}, "bgp other", []string{`no node reports a session with a peer "other"`}, true},
		{routedCase{sessions: "s."}, "bgp --node n2", []string{"state Established", "sent 4 of"}, false},
		{routedCase{sessions: "s."}, "bgp -o json", []string{`{ "node": "n`, `"sessions": [ { "peer": "tor"`, `"overview": [ { "node": "n1"`, `"sent": 4`, `"unread": []`}, false},
	} {
		printed, failed, _ := tt.run(t, tt.line)
		for _, want := range tt.want {
			if !strings.Contains(printed, want) || failed != tt.failed {
				t.Errorf("%s with %q: failed: %t, and %q is missing in: %s", tt.line, tt.sessions, failed, want, printed)
			}
		}
	}
}

func TestBGPOverviewWithIncompleteAndMissingReports(t *testing.T) {
	c := routedCase{sessions: "ss"}
	incomplete := c.page(t, 1).Summary()
	incomplete.BGP[0].Sent, incomplete.BGP[0].Wanted = nil, 4
	broken := func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "", http.StatusBadGateway) }
	url := samples.ByNode(t, samples.PagesOf(c.page(t, 0), nil), samples.Serving(debugapi.ShortPlan{Summary: &incomplete}), broken)
	says(t, []string{"--kubeconfig", newAPI(t).serve(t), "--announcer-url", url}, "bgp", " ?/4 ", "The sessions of n3 are unknown: ", "error: <nil>")
}

func TestPageShowsBGPSessions(t *testing.T) {
	c := routedCase{sessions: "ss"}
	held := []debugapi.ServiceAddress{{Address: c.page(t, 0).Verdicts[0].Address, Services: []string{"shop/s0"}, Advertisers: 2}}
	var pages []http.HandlerFunc
	for i, node := range []string{"n1", "n2", "n3"} {
		var entries []debugapi.Entry
		if node != "n1" {
			entries = []debugapi.Entry{
				{Time: time.Now().Add(-time.Minute), Kind: debugapi.SessionDown, Node: node, Peer: "tor", Detail: "reset", Addresses: held},
				{Time: time.Now().Add(-time.Second), Kind: debugapi.SessionUp, Node: node, Peer: "tor", Addresses: held},
			}
		}
		pages = append(pages, samples.PagesOf(c.page(t, i), entries))
	}
	flags := []string{"--kubeconfig", newAPI(t).serve(t), "--announcer-url", samples.ByNode(t, pages...)}
	says(t, flags, "ui --once", "n3: BGP session with tor down: reset</title></rect>", `class="bad">no route from any node, no BGP session: 192.0.2.100 (shop/s0)`, "announced again")
}
