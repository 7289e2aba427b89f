package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// serve starts the public and debug servers of s. The returned function GETs a path from either,
// and returns the status code and body.
func serve(t *testing.T, s *Status) func(debug bool, path string) (int, string) {
	t.Helper()
	public, debug := listen(t), listen(t)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 2)
	go func() { done <- s.ServePublic(ctx, public) }()
	go func() { done <- s.ServeDebug(ctx, debug) }()
	t.Cleanup(func() {
		cancel()
		if err := errors.Join(<-done, <-done); err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return func(onDebug bool, path string) (int, string) {
		t.Helper()
		address := public.Addr()
		if onDebug {
			address = debug.Addr()
		}
		response, err := http.Get("http://" + address.String() + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, string(body)
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestServe(t *testing.T) {
	r := newRig()
	get := serve(t, r.Status)
	if code, body := get(false, "/healthz"); code != 200 || body != "ok\n" {
		t.Errorf("healthz while it starts: %d %s", code, body)
	}
	if code, body := get(false, "/readyz"); code != 503 || body != "NotSynced: the first pass has not finished\n" {
		t.Errorf("readyz while it starts: %d %s", code, body)
	}
	r.Observe(pass(testSnapshot(t), nil))
	if code, body := get(false, "/readyz"); code != 200 || body != "ok\n" {
		t.Errorf("readyz: %d %s", code, body)
	}
	warming := pass(testSnapshot(t), nil)
	warming.ReadyAt = time.Now().Add(12*time.Second + 400*time.Millisecond)
	r.Observe(warming)
	if code, body := get(false, "/readyz"); code != 503 || body != "Settling: started recently; ready in 12s\n" {
		t.Errorf("readyz while it settles: %d %s", code, body)
	}
	r.Observe(pass(testSnapshot(t), nil))
	if code, body := get(false, "/metrics"); code != 200 || !strings.Contains(body, "announcer_ready 1\n") || !strings.Contains(body, "process_start_time_seconds") {
		t.Errorf("metrics: %d %s", code, body)
	}
	for _, path := range []string{"/debug/plan", "/debug/pprof/"} {
		if code, _ := get(false, path); code != 404 {
			t.Errorf("%s is to be had from outside of the node: %d", path, code)
		}
	}
	if code, body := get(true, "/debug/pprof/cmdline"); code != 200 || body == "" {
		t.Errorf("pprof: %d %s", code, body)
	}
	if code, _ := get(true, "/debug/plan?format=xml"); code != 400 {
		t.Errorf("unknown format: %d", code)
	}
}

func TestDebugPlanCanBeReplayed(t *testing.T) {
	r := newRig()
	s := testSnapshot(t)
	p := pass(s, nil)
	r.answers(&p)
	r.Observe(p)
	_, body := serve(t, r.Status)(true, "/debug/plan")
	var got Plan
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(body, `"Config":{`) {
		t.Error("the page has the parsed configuration beside its document")
	}
	again, err := got.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	values := cmp.Options{
		cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{}), cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(plan.Verdict{}),
	}
	if diff := cmp.Diff(p.Verdicts, plan.Decide(again), values); diff != "" {
		t.Errorf("decided again from the page:\n%s", diff)
	}
	for i, v := range got.Verdicts {
		if diff := cmp.Diff(p.Verdicts[i], v, values); diff != "" || v.MoreExcluded() != 0 {
			t.Errorf("a verdict on the page, %d more excluded:\n%s", v.MoreExcluded(), diff)
		}
	}
	s.Config, again.Config = config.Config{}, config.Config{}
	if diff := cmp.Diff(s, again, values); diff != "" {
		t.Errorf("snapshot on the page:\n%s", diff)
	}
	if len(got.Answering) != 1 || got.Answering[0].Peers != nil || got.LeftOut["lo"] != "Loopback" || got.Error != "" {
		t.Errorf("answering %v, left out %v, error %q", got.Answering, got.LeftOut, got.Error)
	}
}

func TestDebugPlanIsBounded(t *testing.T) {
	r := newRig()
	s := testSnapshot(t)
	for i := range 500 {
		s.Nodes = append(s.Nodes, plan.Node{Name: fmt.Sprint("without-", i)})
	}
	r.Observe(pass(s, nil))
	p := r.Plan()
	if got := p.Verdicts[0]; len(got.Excluded) != plan.Ranked || got.MoreExcluded() != 501-plan.Ranked {
		t.Errorf("%d excluded nodes shown and %d not", len(got.Excluded), got.MoreExcluded())
	}
	var text strings.Builder
	writeText(&text, p)
	if got, want := strings.Count(text.String(), ", and 485 more\n"), 2; got != want {
		t.Errorf("%d times the rest, want %d:\n%s", got, want, &text)
	}
	again, _ := p.Snapshot()
	if v, _ := plan.Explain(again, p.Verdicts[0].Address); len(v.Excluded) != 501 {
		t.Errorf("decided again, %d are there", len(v.Excluded))
	}
}

func TestDebugPlanAsText(t *testing.T) {
	r := newRig()
	r.Observe(pass(testSnapshot(t), nil))
	_, body := serve(t, r.Status)(true, "/debug/plan?format=text")
	golden.Check(t, filepath.Join("testdata", "plan.txt"), body)
}

func TestMetrics(t *testing.T) {
	r := newRig()
	s := testSnapshot(t)
	first := pass(s, nil)
	r.Observe(first)
	s.Members = append([]plan.Member{}, s.Members...)
	s.Members[1].Draining = true
	second := pass(s, first.Verdicts)
	r.answers(&second)
	r.answering[1].Action, second.Gained = plan.Yield, nil
	second.Verdicts[1].Owner, second.Verdicts[1].StandIn = "n2", "n1"
	second.SysctlsOff = []string{"net.ipv4.ip_forward"}
	r.Observe(second)
	r.unannounced = map[netip.Addr]Outage{
		netip.MustParseAddr("192.0.2.103"): {Reason: NotAnswered},
		netip.MustParseAddr("192.0.2.104"): {Reason: string(plan.NoQuorum), Suspected: true},
	}
	r.answering = append(r.answering, plan.Announcement{Address: netip.MustParseAddr("192.0.2.105"), OwnerMACs: map[string]string{"eth0": "02:00:00:00:00:02"}})
	r.down = []string{"Nodes"}
	r.gossip = Gossip{Joins: 3, JoinFailures: 1, Rejected: 4, Garbled: 5, Updates: 6, HealthScore: 2}
	r.layer2 = Layer2{
		Frames: map[string]Frames{
			"arp": {Requests: 10, Replies: 9, Unsent: 1, Gratuitous: 12, Probes: 2, Foreign: 3, Dropped: map[string]uint64{"malformed": 7, "opcode": 8}},
			"ndp": {},
		},
		Links:     []Layer2Link{{Name: "eth0", Open: true, Errors: 1, Overflow: 2, Broadcasts: 40, Filtered: 30}, {Name: "eth1", Deaf: true}},
		Conflicts: []Conflict{{Address: netip.MustParseAddr("192.0.2.102"), Link: "eth0", MAC: "02:00:00:00:00:99", Cause: "ForeignStation"}},
		Withheld:  []Withheld{{Address: netip.MustParseAddr("192.0.2.103"), Link: "eth0", MAC: "02:00:00:00:00:02", Node: "n2"}},
	}
	r.bgp = []BGPSession{
		{
			Peer: "tor-a", State: "Established", Since: time.Unix(1900000000, 0), Families: []config.Family{config.IPv4, config.IPv6}, Wanted: 3,
			Advertised: []plan.Route{{Prefix: netip.MustParsePrefix("192.0.2.101/32")}, {Prefix: netip.MustParsePrefix("198.51.100.0/24")}},
			BFD:        "up", Times: 2, UpdatesSent: 7, UpdatesReceived: 8,
		},
		{Peer: "tor-b", State: "Idle", Why: "connection refused", Wanted: 3},
		{Peer: "tor-c", State: "Established", Since: time.Unix(1900000001, 0), Families: []config.Family{config.IPv4}, BFD: "up", Times: 1, Uncounted: true, Stuck: "failed calling webhook"},
		{Peer: "tor-d", State: "Idle", BFD: "down", Uncounted: true},
	}
	checkMetrics(t, r, "metrics.txt")
}

// tools/monitoring looks for the counters of its rules and panels in this page.
func TestMetricsAtStart(t *testing.T) {
	r := newRig()
	r.layer2.Frames = map[string]Frames{"arp": {}, "ndp": {}}
	checkMetrics(t, r, "metrics_at_start.txt")
}

func checkMetrics(t *testing.T, r *rig, file string) {
	t.Helper()
	_, body := serve(t, r.Status)(false, "/metrics")
	var ours strings.Builder
	for line := range strings.Lines(body) {
		if strings.Contains(line, "announcer_") {
			ours.WriteString(line)
		}
	}
	golden.Check(t, filepath.Join("testdata", file), ours.String())
}

func TestMetricNamesFollowTheConventions(t *testing.T) {
	r := newRig()
	p := pass(testSnapshot(t), nil)
	r.answers(&p)
	r.Observe(p)
	r.layer2 = Layer2{Frames: map[string]Frames{"arp": {Dropped: map[string]uint64{"x": 1}}}, Links: []Layer2Link{{}}, Conflicts: []Conflict{{}}, Withheld: []Withheld{{}}}
	r.bgp = []BGPSession{{State: "Established", Families: []config.Family{config.IPv4}}}
	problems, err := testutil.GatherAndLint(r.registry)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range problems {
		t.Errorf("%s: %s", problem.Metric, problem.Text)
	}
}

// A drained node and a dry run have no BGP session, and neither should trigger an alert.
func TestSessionsThatShouldNotBeUpAreNotDown(t *testing.T) {
	r := newRig()
	r.bgp = []BGPSession{{Peer: "tor-a", State: "Left"}, {Peer: "tor-b", State: "Idle"}, {Peer: "tor-c", State: "Leaving"}}
	for _, observes := range []bool{false, true} {
		r.o.ObserveOnly = observes
		want := "# HELP announcer_bgp_session_up " + sessionUpHelp + "\n# TYPE announcer_bgp_session_up gauge\n" +
			"announcer_bgp_session_up{peer=\"tor-b\"} 0\nannouncer_bgp_session_up{peer=\"tor-c\"} 1\n"
		if observes {
			want = ""
		}
		if err := testutil.GatherAndCompare(r.registry, strings.NewReader(want), "announcer_bgp_session_up"); err != nil {
			t.Errorf("observes only: %t: %v", observes, err)
		}
	}
}

func TestMetricsEscapeInterfaceNamesThatAreNotUTF8(t *testing.T) {
	r := newRig()
	r.layer2.Links = []Layer2Link{{Name: "eth\xfe"}, {Name: "eth\xff"}, {Name: "büro,1"}}
	code, body := serve(t, r.Status)(false, "/metrics")
	for _, label := range []string{`eth\\xfe`, `eth\\xff`, "büro,1"} {
		if code != http.StatusOK || !strings.Contains(body, `announcer_layer2_link_open{link="`+label+`"}`) {
			t.Errorf("status %d, want 200 and a series for %s: %.300s", code, label, body)
		}
	}
}

func TestStaleSeriesAreRemoved(t *testing.T) {
	r := newRig()
	p := pass(testSnapshot(t), nil)
	r.answers(&p)
	r.Observe(p)
	count := func() int {
		n, err := testutil.GatherAndCount(r.registry, "announcer_announced")
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if got := count(); got != 1 { // the other address is only being handed over
		t.Errorf("%d addresses announced, want 1", got)
	}
	r.answering = nil
	if got := count(); got != 0 {
		t.Errorf("%d series of addresses that are announced no more", got)
	}
}

func TestDebugPlanShowsLayer2Problems(t *testing.T) {
	r := newRig()
	r.Observe(pass(testSnapshot(t), nil))
	since := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	r.layer2 = Layer2{
		Links: []Layer2Link{{Name: "eth0", Open: true}, {Name: "eth1", Deaf: true}},
		Conflicts: []Conflict{
			{Address: netip.MustParseAddr("192.0.2.101"), Link: "eth0", MAC: "02:00:00:00:00:99", Cause: "ForeignStation", Since: since},
			{Address: netip.MustParseAddr("192.0.2.101"), Link: "eth0", MAC: "02:00:00:00:00:03", Node: "n3", Cause: "KernelAnswers", Since: since},
		},
		Withheld: []Withheld{
			{Address: netip.MustParseAddr("192.0.2.103"), Link: "eth0", Since: since},
			{Address: netip.MustParseAddr("192.0.2.104"), Link: "eth0", MAC: "02:00:00:00:00:02", Node: "n2", Since: since},
		},
	}
	var text strings.Builder
	writeLayer2(&text, r.Plan().Layer2)
	want := `eth1 has received no broadcast for half an hour: requests may not arrive
conflict: 192.0.2.101 is claimed on eth0 by 02:00:00:00:00:99 (ForeignStation) since 2026-01-02T03:04:05Z
conflict: 192.0.2.101 is claimed on eth0 by 02:00:00:00:00:03 of n3 (KernelAnswers) since 2026-01-02T03:04:05Z
withheld: 192.0.2.103 is being probed on eth0 since 2026-01-02T03:04:05Z
withheld: 192.0.2.104 is left to 02:00:00:00:00:02 of n2 on eth0 since 2026-01-02T03:04:05Z
`
	if diff := cmp.Diff(want, text.String()); diff != "" {
		t.Error(diff)
	}
}

func TestTakeoverIsTimedUntilItIsAnswered(t *testing.T) {
	r := newRig()
	s := testSnapshot(t)
	first := pass(s, nil)
	r.answers(&first)
	r.Observe(first) // .101 is new, which is not a takeover
	s.Members = append([]plan.Member{}, s.Members...)
	s.Members[1].Draining = true
	second := pass(s, first.Verdicts)
	r.Observe(second) // n1 has won .103, but does not announce it yet
	third := pass(s, second.Verdicts)
	third.Started = second.Started.Add(40 * time.Millisecond)
	r.answers(&second)
	third.Gained = second.Gained
	r.Observe(third)
	r.Observe(pass(s, third.Verdicts))
	_, body := serve(t, r.Status)(false, "/metrics")
	for _, want := range []string{
		`announcer_takeover_duration_seconds_bucket{le="0.025"} 0`, "announcer_takeover_duration_seconds_sum 0.043\n", "announcer_takeover_duration_seconds_count 1\n",
	} {
		if !strings.Contains(body, want) {
			t.Errorf("no %s in\n%s", want, body)
		}
	}
}
