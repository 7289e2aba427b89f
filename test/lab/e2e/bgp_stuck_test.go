package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/frrk8s"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// oneFRRPeer returns a configuration in which n1 peers with the router through backend. settings
// are added to that peer.
func oneFRRPeer(backend, settings string) string {
	return document + `advertisements:
- {name: lan, pools: [lan], layer2: {}}
- {name: tor, pools: [wide], bgp: {}}
bgp:
  backend: ` + backend + `
  localASN: 64500
  leavePause: 1s
  peers:
  - {name: r1, address: 198.51.100.1, asn: 64501, passwordSecret: ` + bgpSecret + `, nodeSelector: kubernetes.io/hostname=n1` + settings + `}
`
}

// receivingConfiguration is another program's session with the router, with frr-k8s's default
// timers.
const receivingConfiguration = `apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: receive, namespace: ` + frrK8s + `}
spec:
  bgp:
    routers:
    - asn: 64500
      neighbors:
      - address: 198.51.100.1
        asn: 64501
        passwordSecret: {name: ` + bgpSecret + `, namespace: ` + frrK8s + `}
        toReceive: {allowed: {mode: all}}
`

// sharedRouterTimers are the settings that docs/reference/frr.md advises for a shared router.
const sharedRouterTimers = ", holdTime: 180s, keepaliveTime: 60s, connectTime: 60s"

func TestStatusWarnsWhileFRRK8sRefusesRoutes(t *testing.T) {
	suite.Slow(t, "waits minutes for warnings to come and go")
	atRest(t)
	release := frrk8s.Build(t, cluster)
	router, p := newFRR(t), newPlugin(t)
	makeFRRK8sNamespace(t)
	overlay(t, "bgp-frr-k8s")
	release.Install(t)
	release.Run(t, "n1")
	webhook := release.RunWebhook(t)
	defer func() {
		configure(t, document)
		_, err := cluster.Kubectl(bounded(t), "delete", "--ignore-not-found", "-n", frrK8s, "frrconfigurations.frrk8s.metallb.io", "receive")
		must(t, err)
		waitFRRConfigurations(t)
		forgetPasswordOfFRRK8s(t)
		restartAnnouncers(t, startAsEver)
	}()
	restartAnnouncers(t, startOnItsNode)
	givePasswordToFRRK8s(t)
	path := filepath.Join(t.TempDir(), "receive.yaml")
	must(t, os.WriteFile(path, []byte(receivingConfiguration), 0o600))
	eventually(t, "the webhook to admit an FRRConfiguration", func(ctx context.Context) error {
		_, err := cluster.Kubectl(ctx, "apply", "-f", path)
		return err
	})
	router.waitNeighbours("n1")

	configure(t, oneFRRPeer("frr-k8s", ""))
	serve(t, "by-frr-k8s", "web")
	service := create(t, routedByFRRK8s("first"))
	first := address(t, service)
	p.warnsOfStuckRoutes("denied the request: .*multiple hold times specified")
	router.waitPrefixes()
	time.Sleep(2 * time.Minute) // the announcer allows for the lag of frr-k8s's reports
	saysAnnounced(t, service, metav1.ConditionFalse, "NoBGPSession", "not advertising "+first.String())
	p.shows([]string{"status", "--exit-code"}, 1, `bgp +fail .*no router has a route to `+first.String(), "multiple hold times specified")
	p.t.Log(p.says([]string{"bgp"}))
	configure(t, oneFRRPeer("frr-k8s", sharedRouterTimers))
	router.waitPrefixes(first)
	saysAnnounced(t, service, metav1.ConditionTrue, "BGP", "1 node advertises "+first.String())
	p.isSilentOnBGP()

	webhook.Stop(t)
	second := address(t, create(t, routedByFRRK8s("second")))
	p.warnsOfStuckRoutes("failed calling webhook")
	router.waitPrefixes(first)
	webhook.Start(t)
	router.waitPrefixes(first, second)
	p.isSilentOnBGP()
}

func TestStatusWarnsWhileTheSidecarCannotReload(t *testing.T) {
	suite.Slow(t, "waits a minute for a warning")
	atRest(t)
	router, p := newFRR(t), newPlugin(t)
	startSidecars(t)
	givePassword(t)
	t.Cleanup(func() { forgetPassword(t) })
	defer restoreDocument(t, router)
	configure(t, oneFRRPeer("frr", ""))
	serve(t, "by-frr", "web")
	first := address(t, create(t, wideService("first", "web")))
	router.waitPrefixes(first)
	p.isSilentOnBGP()

	// Without zebra's socket, every reload fails, and bgpd keeps its session.
	socket := filepath.Join(frrRunDirectory(t, "n1"), "zebra.vty")
	must(t, os.Rename(socket, socket+".moved"))
	second := address(t, create(t, wideService("second", "web")))
	p.warnsOfStuckRoutes("FRR could not apply its configuration")
	router.waitPrefixes(first)
	must(t, os.Rename(socket+".moved", socket))
	router.waitPrefixes(first, second)
	asked(t, "n1", second.String()+"/32")
	waitMetric(t, "n1", `announcer_bgp_routes_stuck{peer="r1"} 0`)
	p.isSilentOnBGP()
}

// frrRunDirectory returns the directory with the sockets of a node's sidecar.
func frrRunDirectory(t *testing.T, node string) string {
	t.Helper()
	sidecar, _ := cluster.Process(node, "frr")
	for _, variable := range sidecar.Env {
		if dir, found := strings.CutPrefix(variable, "FRR_RUN="); found {
			return dir
		}
	}
	t.Fatalf("the sidecar has no FRR_RUN in %q", sidecar.Env)
	return ""
}

func configure(t *testing.T, text string) {
	t.Helper()
	must(t, installed.Configure(bounded(t), text))
	inForce(t, text)
}

// warnsOfStuckRoutes waits until status warns about n1 with the reason, a regular expression, and
// exits with 0. The metric must show that too.
func (p *plugin) warnsOfStuckRoutes(reason string) {
	p.t.Helper()
	p.shows([]string{"status", "--exit-code"}, 0, `bgp +warn +routes cannot change on n1\n +n1: .*`+reason)
	p.t.Log(p.says([]string{"status"}))
	waitMetric(p.t, "n1", `announcer_bgp_routes_stuck{peer="r1"} 1`)
}

// isSilentOnBGP fails the test if status has a row about BGP.
func (p *plugin) isSilentOnBGP() {
	p.t.Helper()
	if out := p.says([]string{"status", "--exit-code"}); strings.Contains(out, "\nbgp ") {
		p.t.Errorf("status reports a problem with BGP:\n%s", out)
	}
}
