//go:build chromium

package main

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ui"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// elsewhere is the host that the injected markup tries to contact.
const elsewhere = "elsewhere.test"

const sceneDocument = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- {name: edge, addresses: [192.0.2.100-192.0.2.107]}
- {name: full, addresses: [192.0.2.200-192.0.2.201], autoAssign: false}
- {name: old, addresses: [192.0.2.240-192.0.2.243], state: draining}
- {name: six, addresses: ["2001:db8:1::/64"], autoAssign: false}
`

// hostile maps each untrusted field to a string that would have an effect if a browser parsed it as
// HTML.
var hostile = map[string]string{
	"Service":   `x"></td></tr></table><img src="http://elsewhere.test/service" onerror="document.title='ran'">`,
	"reason":    `<script>document.title = "ran"</script>`,
	"allocated": `</style><style>@import "http://elsewhere.test/style"; body { display: none }</style>`,
	"announced": `<iframe src="http://elsewhere.test/frame"></iframe>&lt;script src=http://elsewhere.test/script&gt;`,
	"Node":      `n5<svg onload="fetch('http://elsewhere.test/svg')"></svg>`,
	"label":     `"><a href="javascript:document.title='ran'">a</a>{{.Hash}}`,
	"link":      `<b>eth0</b>`, // a name that Linux would allow, without the slash
	"peer":      `<meta http-equiv="refresh" content="0;url=http://elsewhere.test/refresh">`,
	"why":       `<form action="http://elsewhere.test/form"><input autofocus onfocus="form.submit()"></form>`,
	"from":      `<base href="http://elsewhere.test/"><link rel="stylesheet" href="base">`,
}

// scene returns a fake five-node cluster with several faults, and an announcer's report about it.
// Each kind of untrusted field contains injected HTML at least once.
func scene(t *testing.T) (*api, debugapi.Plan) {
	t.Helper()
	a := newAPI(t)
	a.objects["/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted"] = v1.ConfigMap{
		ObjectMeta: meta("kube-system", "ccm-baremetal-accepted"), Data: map[string]string{"config.yaml": sceneDocument},
	}
	a.objects["/api/v1/namespaces/kube-system/configmaps/ccm-baremetal"] = v1.ConfigMap{Data: map[string]string{"config.yaml": sceneDocument}}
	a.objects["/api/v1/services"] = v1.ServiceList{Items: []v1.Service{
		served("shop", "web", "edge", "192.0.2.100", "announcing 192.0.2.100 from n3, eth0"),
		served("shop", hostile["Service"], "edge", "192.0.2.101", "announcing 192.0.2.101 from n3, eth0"),
		served("shop", "unknown", "edge", "192.0.2.102", hostile["announced"]), // missing from the announcer's report, so its condition is shown
		contested(served("media", "stream", "full", "192.0.2.200", "")),
		served("media", "radio", "full", "192.0.2.201", "announcing 192.0.2.201 from n2, eth0"),
		served("legacy", "ftp", "old", "192.0.2.240", "announcing 192.0.2.240 from n3, eth0"),
		waiting("media", "podcast", "PoolExhausted", `no free address in pool "full"`),
		waiting("team", "odd", hostile["reason"], hostile["allocated"]),
	}}
	return a, scenePlan(t)
}

// waiting returns a Service that wants an address of the full pool.
func waiting(namespace, name, reason, message string) v1.Service {
	s := served(namespace, name, "full", "", "")
	s.Status.LoadBalancer.Ingress = nil
	s.Status.Conditions = []metav1.Condition{
		{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: reason, Message: message, LastTransitionTime: metav1.NewTime(sceneTime)},
	}
	return s
}

// scenePlan returns the report of the announcer on n2: n1 has kubeadm's exclude label, n4 is
// draining, and the name of n5 contains injected HTML.
func scenePlan(t *testing.T) debugapi.Plan {
	t.Helper()
	c, err := config.Load([]byte(sceneDocument))
	if err != nil {
		t.Fatal(err)
	}
	s := plan.Snapshot{Node: "n2", Config: c}
	for i, name := range []string{"n1", "n2", "n3", "n4", hostile["Node"]} {
		link := plan.Link{Name: "eth0", Index: 2, MAC: fmt.Sprintf("02:00:00:00:00:%02d", i+1), Up: true, NodeIP: true, Default: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
		node := plan.Node{Name: name, Labels: map[string]string{"kubernetes.io/os": "linux"}, Ready: true}
		switch name {
		case "n1":
			node.Labels[config.LabelExclude] = ""
		case hostile["Node"]:
			node.Labels[config.LabelExclude] = hostile["label"]
			link.Name = hostile["link"]
		}
		s.Nodes = append(s.Nodes, node)
		s.Members = append(s.Members, plan.Member{Name: name, Rules: election.Rules, Config: c.Hash, Draining: name == "n4", Links: []plan.Link{link}})
	}
	s.Links = s.Members[1].Links
	for service, address := range map[string]string{"shop/web": "192.0.2.100", "shop/" + hostile["Service"]: "192.0.2.101", "media/stream": "192.0.2.200", "media/radio": "192.0.2.201", "legacy/ftp": "192.0.2.240"} {
		namespace, name, _ := strings.Cut(service, "/")
		s.Services = append(s.Services, plan.Service{Namespace: namespace, Name: name, Allocated: true, Created: sceneTime, Addresses: []netip.Addr{netip.MustParseAddr(address)}, Endpoints: plan.Endpoints{Ready: []string{"n2"}}})
	}
	verdicts := plan.Decide(s)
	return debugapi.Plan{
		Document: sceneDocument, Verdicts: verdicts, Answering: samples.Announcements(verdicts, s),
		World: plan.Snapshot{Node: s.Node, Services: s.Services, Nodes: s.Nodes, Members: s.Members, Links: s.Links},
		BGP: []debugapi.BGPSession{
			{Peer: "tor-a", Address: "192.0.2.1", Port: 179, ASN: 64501, State: "Established", Wanted: 0},
			{Peer: hostile["peer"], Address: "192.0.2.2", Port: 179, ASN: 64502, State: "Idle", Why: hostile["why"], Wanted: 3},
		},
	}
}

// sceneHistory returns journal entries for three IP moves in the last three hours.
func sceneHistory() []debugapi.Entry {
	move := func(ago time.Duration, from, to string, cause plan.Cause, address, service string) debugapi.Entry {
		held := debugapi.ServiceAddress{Address: netip.MustParseAddr(address), Services: []string{service}}
		return debugapi.Entry{Time: time.Now().Add(-ago), Kind: debugapi.Moved, From: from, To: to, Cause: cause, Addresses: []debugapi.ServiceAddress{held}}
	}
	return []debugapi.Entry{
		move(3*time.Hour, "n3", "", plan.CauseNoEndpoints, "192.0.2.203", "media/tv"),
		move(2*time.Hour, hostile["from"], "n3", plan.CauseDrained, "192.0.2.101", "shop/"+hostile["Service"]),
		move(time.Hour, "n4", "n2", plan.CauseDrained, "192.0.2.201", "media/radio"),
	}
}

// startUI runs the ui command against a fake cluster until the test ends, and returns the page's
// URL.
func startUI(t *testing.T, a *api, p debugapi.Plan, history []debugapi.Entry) string {
	t.Helper()
	pages := httptest.NewServer(samples.PagesOf(p, history))
	t.Cleanup(pages.Close)
	// The browser and other tests may take all CPUs.
	return serveUI(t, []string{"--kubeconfig", a.serve(t), "--announcer-url", pages.URL, "--request-timeout", "30s"})
}

// The page's text in a browser matches the golden file, and no string from the cluster is
// interpreted as HTML.
func TestChromiumShowsThePageAndTakesNoStringForMarkup(t *testing.T) {
	b := newBrowser(t)
	a, p := scene(t)
	document, picture := b.open(t, startUI(t, a, p, sceneHistory()))
	shown := outline(t, document)
	golden.Check(t, filepath.Join("testdata", "ui.txt"), timeless(shown))
	for where, text := range hostile {
		if !strings.Contains(shown, text) {
			t.Errorf("the page does not show as it is the hostile string in %s: %s", where, text)
		}
	}
	if requests := b.requestsTo(elsewhere); len(requests) > 0 {
		t.Errorf("the browser asked for %q", requests)
	}
	checkPicture(t, picture)
}

// Each mistake changes the headline and its colour, and has its remedy on the page.
func TestChromiumShowsTheMistakesOfTheFirstHour(t *testing.T) {
	for name, c := range map[string]struct {
		make            func(*stage)
		headline, class string
		remedy          string
	}{
		"CorrectedPool":        {correctedPool, "1 of 1 Services may be unreachable", "doubt", "What to do: to get a new address"},
		"ImagesCannotBePulled": {imagesCannotBePulled, "1 of 1 Services is not served", "bad", "What to do: load the images"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			c.make(s)
			document, _ := newBrowser(t).open(t, serveUI(t, s.serve()))
			h1, shown := find(document, "h1"), outline(t, document)
			if !strings.HasPrefix(textOf(h1), c.headline) || attribute(h1, "class") != c.class {
				t.Errorf("the headline is %q, of class %q", textOf(h1), attribute(h1, "class"))
			}
			if !strings.Contains(shown, c.remedy) {
				t.Errorf("want the remedy %q:\n%s", c.remedy, shown)
			}
		})
	}
}

// checkPicture checks the screenshot's size and the pools' usage bars, including the red bar of the
// full pool. A full bar is 9rem, or 144 pixels, wide.
func checkPicture(t *testing.T, picture image.Image) {
	t.Helper()
	if size := picture.Bounds().Size(); size != image.Pt(windowWidth, windowHeight) {
		t.Errorf("the picture has %s pixels", size)
	}
	if n := colours(picture); n < 50 { // letters have many shades
		t.Errorf("it has %d colours", n)
	}
	for name, c := range map[string]struct {
		colour color.RGBA
		want   []int // from top to bottom
	}{
		"blue": {color.RGBA{0x2f, 0x6f, 0xb4, 0xff}, []int{54, 36}}, // three eighths of edge are used, and a quarter of old
		"red":  {color.RGBA{0xb3, 0x26, 0x1e, 0xff}, []int{144}},    // full
	} {
		got := bars(picture, c.colour)
		if !slices.EqualFunc(got, c.want, func(a, b int) bool { return max(a-b, b-a) <= 3 }) {
			t.Errorf("bars in %s are %v pixels long, want about %v", name, got, c.want)
		}
	}
}

// If escaping ever fails, the Content-Security-Policy still blocks scripts and requests. The case
// without a policy proves that the test would detect both.
func TestChromiumObeysThePolicy(t *testing.T) {
	const markup = `<!doctype html><title>quiet</title><script>document.title = "ran"</script><img src="http://elsewhere.test/image">
<script src="http://elsewhere.test/script"></script><style>@import "http://elsewhere.test/style";</style><iframe src="http://elsewhere.test/frame"></iframe>`
	for name, c := range map[string]struct {
		policy, title string
		requests      int
	}{
		"with the policy":    {ui.Policy(), "quiet", 0},
		"without any policy": {"", "ran", 4},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/html; charset=utf-8")
				if c.policy != "" {
					w.Header().Set("Content-Security-Policy", c.policy)
				}
				_, _ = io.WriteString(w, markup) // the browser has disconnected
			}))
			t.Cleanup(server.Close)
			b := newBrowser(t)
			document, _ := b.open(t, server.URL+"/")
			if title := textOf(find(document, "title")); title != c.title {
				t.Errorf("the title is %q, want %q", title, c.title)
			}
			requests := b.requestsTo(elsewhere)
			slices.Sort(requests)
			if requests = slices.Compact(requests); len(requests) != c.requests { // the browser may retry
				t.Errorf("the browser asked for %q, want %d", requests, c.requests)
			}
		})
	}
}

// A small window shows the dead node. Pixels depend on the time and the fonts, so the README's
// picture is rewritten, and never compared.
func TestChromiumScreenshot(t *testing.T) {
	s := fiveServices(t)
	thirdNodeDies(s)
	b := newBrowser(t)
	b.window = image.Pt(1140, 660)
	_, picture := b.open(t, serveUI(t, s.serve()))
	if len(bars(picture, color.RGBA{0xfd, 0xec, 0xea, 0xff})) == 0 {
		t.Error("no card is red")
	}
	if golden.Updating() {
		var file bytes.Buffer
		if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&file, picture); err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "../../docs/status-page.png", file.String())
	}
}

// The dead node is on the first screen, light or dark, and the filter finds Services.
func TestChromiumShowsAThousandServices(t *testing.T) {
	var keys []string
	for i := range 1000 {
		keys = append(keys, fmt.Sprintf("shop/s%03d", i))
	}
	s := stageWith(t, "10.1.0.0/21", keys...)
	thirdNodeDies(s)
	page := serveUI(t, s.serve())
	const light, dark = "--blink-settings=preferredColorScheme=1", "--blink-settings=preferredColorScheme=0"
	deadCard := map[string]color.RGBA{light: {0xfd, 0xec, 0xea, 0xff}, dark: {0x3a, 0x1d, 0x1b, 0xff}}
	for name, c := range map[string]struct {
		scheme, filter string
		rows           int
	}{
		"All":          {dark, "", 1000},
		"Words":        {light, "ANNOUNCED+s99", 10},
		"WholeAddress": {light, "10.1.0.1", 1},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBrowser(t)
			b.window.Y = 720
			document, picture := b.open(t, page+"#q="+c.filter, c.scheme)
			if h1 := textOf(find(document, "h1")); h1 != "All Services are announced (1000), but 1 node needs attention" {
				t.Errorf("the headline is %q", h1)
			}
			if rows := strings.Count(outline(t, document), "\nshop/s"); rows != c.rows {
				t.Errorf("it shows %d Services, want %d", rows, c.rows)
			}
			if red := bars(picture, deadCard[c.scheme]); !slices.ContainsFunc(red, func(width int) bool { return width > 250 }) {
				t.Errorf("no card is red: %v", red)
			}
		})
	}
}
