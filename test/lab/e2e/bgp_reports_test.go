package e2e

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// oneGoodPeer gives n1 the router, and n2 and n3 a port on which it does not listen.
var oneGoodPeer = document + `advertisements:
- {name: lan, pools: [lan], layer2: {}}
- {name: tor, pools: [wide], bgp: {}}
bgp:
  localASN: 64500
  leavePause: 1s
  peers:
  - {name: good, address: 198.51.100.1, asn: 64501, connectTime: 1s, passwordSecret: ` + bgpSecret + `, nodeSelector: kubernetes.io/hostname=n1}
  - {name: typo, address: 198.51.100.1, port: 197, asn: 64501, nodeSelector: "kubernetes.io/hostname in (n2, n3)"}
`

// Two common mistakes prevent a session: a missing Secret and a wrong port. The condition and the
// commands must agree with the experience of a client behind FRR.
func TestReportsFollowTheBGPSessions(t *testing.T) {
	atRest(t)
	router, p := newFRR(t), newPlugin(t)
	defer restoreDocument(t, router)
	t.Cleanup(func() { forgetPassword(t) })
	must(t, installed.Configure(bounded(t), oneGoodPeer))
	inForce(t, oneGoodPeer)
	serve(t, "routed", "web")
	s := create(t, routedService("web"))
	vip := address(t, s)

	saysAnnounced(t, s, metav1.ConditionFalse, "NoBGPSession", "not advertising "+vip.String())
	unrouted(t, router, vip)
	waitEvent(t, "routed", "web", "Warning", "NoBGPSession")
	p.shows([]string{"status"}, -1, `bgp +fail +no BGP session on n1, n2 and n3, so no router has a route to `+vip.String(), `n1 with peer good: .*`+bgpSecret, `services +fail`)
	p.shows([]string{"check", "routed/web"}, 1, `fail +bgp +the route is not sent by n1: .*`+bgpSecret, `not sent by n2 and n3: typo: .*refused`)
	p.shows([]string{"explain", "routed/web"}, -1, `announced by +nobody`)

	givePassword(t)
	router.waitForwards(vip, "n1")
	saysAnnounced(t, s, metav1.ConditionTrue, "BGP", "1 node advertises "+vip.String())
	p.shows([]string{"status"}, -1, `bgp +warn +no BGP session on n2 and n3\n`)
	p.shows([]string{"check", "routed/web"}, 0, `warn +bgp +the route is sent by n1 to good`)
	previewsEdits(t, p, vip)

	defer drainNode(t, "n1", false)
	if out, code := p.run("drain", "n1"); code != 1 || !strings.Contains(out, "has the last BGP session for "+vip.String()) {
		t.Fatalf("drain ends with %d:\n%s", code, out)
	}
	reachable(t, vip)
	p.says([]string{"drain", "n1", "--force"})
	saysAnnounced(t, s, metav1.ConditionFalse, "NoBGPSession", "")
	unrouted(t, router, vip)
}

// previewsEdits checks the preview of edits of oneGoodPeer, while only n1 has a session for vip.
func previewsEdits(t *testing.T, p *plugin, vip netip.Addr) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "config.yaml")
	preview := func(from, to string, want ...string) {
		t.Helper()
		must(t, os.WriteFile(file, []byte(strings.Replace(oneGoodPeer, from, to, 1)), 0o600))
		t.Log(p.says([]string{"check-config", "--cluster", file}, want...))
	}
	preview("port: 197", "port: 179", "0 would change\n")
	preview("asn: 64501", "asn: 64510", vip.String()+" (routed/web)", "peer good changes its asn", "peer typo has a session that is down", "may lose every BGP route: see")
	preview("bgp: {}", "layer2: {interfaces: [eno1]}", "no node would announce", vip.String()+" (routed/web)", "eno1, which no node reports; the nodes report eth0")
}

// unrouted fails the test unless the router has no route, and a client's request fails.
func unrouted(t *testing.T, router *frr, vip netip.Addr) {
	t.Helper()
	router.waitForwards(vip)
	if body, err := cluster.Get(bounded(t), lab.Client, pageOf(vip)); err == nil {
		t.Errorf("a client is served all the same: %s", body)
	}
}
