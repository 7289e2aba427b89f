package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/frrk8s"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// In these tests n1 and n2 peer with FRR on the lab's router, and with a spare FRR on the client.

// familyRouter has a session for each family with both nodes. Neither carries the other family.
const familyRouter = `
router bgp 64501
 bgp router-id 198.51.100.1
 no bgp ebgp-requires-policy
 no bgp default ipv4-unicast
 neighbor four peer-group
 neighbor four remote-as 64500
 neighbor six peer-group
 neighbor six remote-as 64500
%s address-family ipv4 unicast
  neighbor four activate
  maximum-paths 8
 exit-address-family
 address-family ipv6 unicast
  neighbor six activate
  maximum-paths 8
 exit-address-family
`

// spareRouter accepts IPv4 from every host of the LAN.
const spareRouter = `
router bgp 64502
 bgp router-id 198.51.100.254
 no bgp ebgp-requires-policy
 neighbor nodes peer-group
 neighbor nodes remote-as 64500
 bgp listen range 198.51.100.0/24 peer-group nodes
`

// sessionLossTimeout is how long the condition may take to show a lost session, with any backend.
const sessionLossTimeout = 5 * time.Minute

// familyLab is a dual-stack Service behind the two routers.
type familyLab struct {
	*testing.T
	router  *frr
	plugin  *plugin
	service *corev1.Service
	v4, v6  netip.Addr
}

func labHost(t *testing.T, name string) lab.Host {
	h, err := cluster.Host(name)
	must(t, err)
	return h
}

// familyDocument returns a configuration with the given peers, which are YAML without braces. The
// pool edge goes only to the peer spare, if there is one.
func familyDocument(backend string, peers ...string) string {
	text := document + `- {name: wide6, addresses: ["2001:db8:77::/120"], autoAssign: false}
- {name: edge, addresses: [198.18.0.0/28], autoAssign: false}
bgp:
  backend: ` + backend + `
  localASN: 64500
  leavePause: 1s
  peers:
`
	for _, p := range peers {
		text += `  - {` + p + `, connectTime: 1s, nodeSelector: "kubernetes.io/hostname in (n1, n2)"}` + "\n"
	}
	text += "advertisements:\n- {name: lan, pools: [lan], layer2: {}}\n- {name: all, pools: [wide, wide6], bgp: {}}\n"
	if strings.Contains(text, "name: spare") {
		text += "- {name: edge, pools: [edge], bgp: {peers: [spare]}}\n"
	}
	return text
}

// threePeers returns a peer for each family on the lab's router, and the spare router. settings are
// added to each.
func threePeers(t *testing.T, settings string) []string {
	router := labHost(t, lab.Router)
	return []string{
		fmt.Sprintf("name: tor4, address: %s, asn: 64501%s", router.IPv4, settings),
		fmt.Sprintf("name: tor6, address: %q, asn: 64501%s", router.IPv6, settings),
		fmt.Sprintf("name: spare, address: %s, asn: 64502%s", labHost(t, lab.Client).IPv4, settings),
	}
}

// newFamilyLab starts the lab's router, applies the configuration and creates the Service.
func newFamilyLab(t *testing.T, configuration string) familyLab {
	neighbours := ""
	for _, node := range byFRRK8s {
		h := labHost(t, node)
		neighbours += fmt.Sprintf(" neighbor %s peer-group four\n neighbor %s peer-group six\n", h.IPv4, h.IPv6)
	}
	l := familyLab{T: t, router: &frr{ecmp.Start(t, cluster, fmt.Sprintf(familyRouter, neighbours)), t}, plugin: newPlugin(t)}
	t.Cleanup(func() { restoreDocument(t, l.router) })
	configure(t, configuration)
	serve(t, "routed", "web")
	var addresses []netip.Addr
	l.service, addresses = dualStack(t)
	l.v4, l.v6 = addresses[0], addresses[1]
	return l
}

// startSpare runs the spare router until the test ends, or its process is killed. It installs no routes.
func (l familyLab) startSpare() *frr {
	dir, err := os.MkdirTemp("", "frr") // a short name: it has sockets
	must(l, err)
	l.Cleanup(func() { must(l, os.RemoveAll(dir)) })
	ecmp.Own(l.T, dir)
	file := filepath.Join(dir, "bgpd.conf")
	must(l, os.WriteFile(file, []byte(spareRouter), 0o600))
	ecmp.Own(l.T, file)
	p, err := cluster.Start(lab.Client, "bgpd", []string{
		ecmp.Library + "bgpd", "--no_zebra", "-f", file, "-i", filepath.Join(dir, "bgpd.pid"), "--vty_socket", dir, "--log", "stdout",
	}, nil)
	must(l, err)
	l.Cleanup(func() {
		if p.Running() {
			must(l, p.Kill())
		}
	})
	spare := &frr{&ecmp.Router{Dir: dir, BGPD: p}, l.T}
	eventually(l, "the spare router to have both paths", func(ctx context.Context) error {
		paths, err := spare.paths(ctx, l.v4)
		if got := slices.Sorted(maps.Keys(paths)); err == nil && !slices.Equal(got, byFRRK8s) {
			err = fmt.Errorf("it has paths from %v", got)
		}
		return err
	})
	return spare
}

// setIPv4 enters a command, such as shutdown, for the IPv4 sessions of nodes on the lab's router.
func (l familyLab) setIPv4(format string, nodes ...string) {
	for _, node := range nodes {
		l.router.Enter(l.T, fmt.Sprintf(format, labHost(l.T, node).IPv4))
	}
}

func (l familyLab) announced(s *corev1.Service) metav1.Condition {
	if c := meta.FindStatusCondition(get(l.T, s).Status.Conditions, announcedCondition); c != nil {
		return *c
	}
	return metav1.Condition{}
}

// waitAnnounced waits until the condition of s has the reason, and all parts in its message.
func (l familyLab) waitAnnounced(s *corev1.Service, reason string, parts ...string) {
	l.Helper()
	began := time.Now()
	eventuallyWithin(l, sessionLossTimeout, fmt.Sprintf("%s to have the reason %s and %q", s.Name, reason, parts), func(context.Context) error {
		c := l.announced(s)
		if c.Reason != reason || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(c.Message, part) }) {
			time.Sleep(500 * time.Millisecond)
			return fmt.Errorf("it is %s/%s: %s", c.Status, c.Reason, c.Message)
		}
		return nil
	})
	l.Logf("%s has %s %q after %s", s.Name, reason, parts, time.Since(began).Round(time.Second))
}

// isServed waits until the router and the condition show both nodes for both IPs.
func (l familyLab) isServed() {
	l.Helper()
	l.router.WaitNextHops(l.T, 2, l.v4, l.v6)
	l.waitAnnounced(l.service, "BGP", "2 nodes advertise "+l.v4.String(), "2 nodes advertise "+l.v6.String())
}

// lacksRoute checks that the condition, the metric of the critical alert and status report that lost has
// no route, while the Service's other IP works.
func (l familyLab) lacksRoute(lost, working netip.Addr, why string) {
	l.Helper()
	l.waitAnnounced(l.service, "PartlyAnnounced", "not advertising "+lost.String(), "2 nodes advertise "+working.String())
	unrouted(l.T, l.router, lost)
	reachable(l.T, working)
	waitMetric(l.T, "n4", "announcer_bgp_unadvertised_addresses 1")
	l.plugin.shows([]string{"status", "--exit-code"}, 1,
		`bgp +fail +no BGP session for some IPs on n1 and n2, so no router has a route to `+lost.String(), why, `1 not served`)
}

// waitMetric waits until the metrics of the announcer on node have the given line.
func waitMetric(t *testing.T, node, line string) {
	t.Helper()
	eventually(t, node+" to export "+line, func(ctx context.Context) error {
		page, err := layer2Metrics(ctx, node)
		if err == nil && !strings.Contains(page, "\n"+line+"\n") {
			err = errors.New("it has no such line")
		}
		return err
	})
}

func TestFamilyThatTheRouterHasNotActivated(t *testing.T) {
	atRest(t)
	familyIsNotActivated(t, "embedded")
}

// One session should carry both families, and the router accepts only IPv4 at first.
func familyIsNotActivated(t *testing.T, backend string) {
	l := newFamilyLab(t, familyDocument(backend, threePeers(t, ", families: [IPv4, IPv6]")[0]))
	l.lacksRoute(l.v6, l.v4, `n1 with peer tor4: .*IPv6: `)
	l.router.Enter(t, "address-family ipv6 unicast", "neighbor four activate")
	l.isServed()
}

func TestLostSessionsOfOnePeer(t *testing.T) {
	suite.Slow(t, "waits for many sessions to count as lost")
	atRest(t)
	t.Run("Embedded", func(t *testing.T) { sessionsAreLost(t, "embedded", "") })
	t.Run("GracefulRestart", func(t *testing.T) { sessionsAreLost(t, "embedded", ", gracefulRestart: 20s") })
	t.Run("FRR", func(t *testing.T) {
		startSidecars(t)
		t.Run("Peers", func(t *testing.T) { sessionsAreLost(t, "frr", "") })
		t.Run("Family", func(t *testing.T) { familyIsNotActivated(t, "frr") })
	})
}

// sessionsAreLost stops the spare router, and then the IPv4 sessions of n2 and n1.
func sessionsAreLost(t *testing.T, backend, settings string) {
	l := newFamilyLab(t, familyDocument(backend, threePeers(t, settings)...))
	spare := l.startSpare()
	edge := routedService("edge")
	edge.Annotations["ccm-baremetal.io/pool"] = "edge"
	edge = create(t, edge)
	l.waitAnnounced(edge, "BGP", "2 nodes advertise")
	l.isServed()

	before := l.announced(l.service)
	must(t, spare.BGPD.Kill())
	l.waitAnnounced(edge, "NoBGPSession")
	l.plugin.shows([]string{"status", "--exit-code"}, 1, `so no router has a route to `+address(t, edge).String()+`\n`, `2 of ours, 1 not served`)
	remove(t, edge)
	l.isUnchanged(before, l.plugin)

	l.setIPv4("neighbor %s shutdown", "n2")
	l.waitAnnounced(l.service, "BGP", "1 node advertises "+l.v4.String(), "2 nodes advertise "+l.v6.String())
	l.plugin.shows([]string{"status", "--exit-code"}, 0, `bgp +warn +no BGP session for some IPs on n2\n`)
	defer drainNode(t, "n1", false)
	if out, code := l.plugin.run("drain", "n1"); code != 1 || !strings.Contains(out, "has the last BGP session for "+l.v4.String()+", so") {
		t.Fatalf("drain ends with %d:\n%s", code, out)
	}
	if strings.Contains(settings, "gracefulRestart") {
		l.outlastsARestart()
	}

	l.setIPv4("neighbor %s shutdown", "n1")
	l.lacksRoute(l.v4, l.v6, `n1 with peer tor4: `)
	l.plugin.shows([]string{"check", l.v4.String()}, 1, `fail +bgp +the route is not sent by n1`)
	l.setIPv4("no neighbor %s shutdown", byFRRK8s...)
	l.isServed()
}

// isUnchanged checks that the loss of the spare router has changed neither the condition, which was
// before, nor an exit code.
func (l familyLab) isUnchanged(before metav1.Condition, plugins ...*plugin) {
	l.Helper()
	time.Sleep(12 * time.Second) // the delay for a new number of nodes
	if now := l.announced(l.service); now != before {
		l.Errorf("the condition was %+v, and is %+v", before, now)
	}
	for _, p := range plugins {
		p.shows([]string{"status", "--exit-code"}, 0, `1 of ours, 0 not served`)
		p.isSilentOnBGP()
		p.shows([]string{"check", l.v4.String()}, 0, `the route is sent by n1 and n2 to tor4`)
		p.shows([]string{"doctor"}, -1, `warn +bgp +spare: `)
		if out := p.says([]string{"drain", "n1", "--dry-run"}); strings.Contains(out, "refuse") {
			l.Errorf("drain says:\n%s", out)
		}
	}
}

// outlastsARestart restarts the announcer on n1, which has the only IPv4 session. The router keeps its
// route, so the condition must stay True.
func (l familyLab) outlastsARestart() {
	before := l.announced(l.service)
	must(l, installed.Announcer("n1").Signal(syscall.SIGTERM))
	must(l, installed.Announcer("n1").Wait(bounded(l)))
	time.Sleep(5 * time.Second) // longer than the delay of a failure
	l.router.waitForwards(l.v4, "n1")
	revive(l)("n1")
	whole(l)
	time.Sleep(20 * time.Second)
	if now := l.announced(l.service); now != before {
		l.Errorf("the condition was %+v, and is %+v", before, now)
	}
}

// n1 and n3 run the previous release. Each release must read the other's lost sessions.
func TestLostSessionsBesideThePreviousRelease(t *testing.T) {
	suite.Slow(t, "waits for many sessions to count as lost")
	atRest(t)
	program, old := previousAnnouncer(t), []string{"n1", "n3"}
	t.Cleanup(func() {
		kill(t)(old...)
		revive(t)(old...)
		whole(t)
	})
	kill(t)(old...)
	for _, node := range old {
		_, err := installed.StartFormerAnnouncer(program, node)
		must(t, err)
	}
	whole(t)
	l := newFamilyLab(t, familyDocument("embedded", threePeers(t, "")...))
	previous := &plugin{t: t, path: filepath.Join(filepath.Dir(program), "kubectl-baremetal"), url: l.plugin.url}
	spare := l.startSpare()
	l.isServed()

	before := l.announced(l.service)
	must(t, spare.BGPD.Kill())
	eventually(t, "n2 to gossip its lost session", func(ctx context.Context) error {
		page, err := installed.Debug(ctx, "n4", "/debug/plan")
		if err == nil && !strings.Contains(string(page), `"LostSessions"`) {
			err = errors.New("n4 has not received it")
		}
		return err
	})
	l.isUnchanged(before, l.plugin, previous)
	allSeeAll(t)

	l.setIPv4("neighbor %s shutdown", byFRRK8s...)
	l.lacksRoute(l.v4, l.v6, `n1 with peer tor4: `)
	previous.shows([]string{"status", "--exit-code"}, 1, `1 not served`)
}

// frr-k8s may report a session's state 2 minutes late, so all IPv4 sessions are lost at once.
func TestLostSessionsOfOnePeerWithFRRK8s(t *testing.T) {
	suite.Slow(t, "waits minutes for sessions to count as lost")
	atRest(t)
	release := frrk8s.Build(t, cluster)
	makeFRRK8sNamespace(t)
	overlay(t, "bgp-frr-k8s")
	release.Install(t)
	for _, node := range byFRRK8s {
		release.Run(t, node)
	}
	t.Cleanup(func() {
		waitFRRConfigurations(t)
		restartAnnouncers(t, startAsEver)
	})
	restartAnnouncers(t, startOnItsNode)
	l := newFamilyLab(t, familyDocument("frr-k8s", threePeers(t, "")[:2]...))
	l.isServed()
	l.setIPv4("neighbor %s shutdown", byFRRK8s...)
	l.lacksRoute(l.v4, l.v6, `n1 with peer tor4: `)
	l.setIPv4("no neighbor %s shutdown", byFRRK8s...)
	l.isServed()
}
