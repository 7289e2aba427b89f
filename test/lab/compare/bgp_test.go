package compare

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/frrk8s"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const metalLBRoutedPool = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: routed}
spec: {addresses: [203.0.113.100-203.0.113.199]}
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: routed}
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: tor}
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 198.51.100.1
`

// ourRoutedPool sets ownServices, which keeps our controller from marking MetalLB's pods.
const ourRoutedPool = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
nodes: {markPodsOf: ownServices}
pools: [{addresses: [203.0.113.1-203.0.113.99]}]
advertisements: [{bgp: {}}]
bgp:
  localASN: 64500
  peers:
`

const ourPeer = "  - {name: %[1]s, address: 198.51.100.1, asn: 64501, sourceAddress: %[2]s, nodeSelector: kubernetes.io/hostname=%[1]s}\n"

// A bgpSetup is one way to configure MetalLB's BGP.
type bgpSetup struct {
	name            string
	frrK8s          bool // use its default backend, instead of the native one
	equalHoldTime   bool // use our default of 9 s, instead of 180 s with frr-k8s and 90 s without
	gracefulRestart bool
}

// Both products advertise to one FRR. We always run with our default timers.
func TestBGPBesideMetalLB(t *testing.T) {
	suite.SoakOnly(t, "builds MetalLB and frr-k8s, and waits for their hold times")
	for _, setup := range []bgpSetup{
		{name: "FRRK8sDefaults", frrK8s: true},
		{name: "FRRK8sEqualHoldTimes", frrK8s: true, equalHoldTime: true},
		{name: "FRRK8sGracefulRestart", frrK8s: true, equalHoldTime: true, gracefulRestart: true},
		{name: "NativeDefaults"},
		{name: "NativeEqualHoldTimes", equalHoldTime: true},
	} {
		t.Run(setup.name, func(t *testing.T) {
			failed := compareBGP(t, setup)
			if failed["Cluster"].ours >= failed["Cluster"].theirs {
				t.Error("Cluster: docs/performance.md says that we lose fewer requests")
			}
			if setup.equalHoldTime {
				return // our only advantage is that the dead node's pod is marked not ready
			}
			if 5*failed["Cluster"].ours > failed["Cluster"].theirs {
				t.Error("Cluster: we lose more than a fifth of the requests that MetalLB loses")
			}
			// With Local, MetalLB's outage ends when the router's ARP entry of the dead node fails. That
			// takes 15 to 53 s by chance, so no ratio holds.
			if failed["Local"].ours >= failed["Local"].theirs {
				t.Error("Local: docs/performance.md says that we lose fewer requests")
			}
		})
	}
}

type failedRequests struct{ ours, theirs int }

// compareBGP restarts each product on one node, and then powers off another node. It returns the
// requests lost to the power cut, by traffic policy.
func compareBGP(t *testing.T, setup bgpSetup) map[string]failedRequests {
	l := lab.New(t, lab.Options{Nodes: nodes, NodeLifecycle: true, DefaultTimers: true})
	const moreNeighbours = " bgp listen range 198.51.100.0/24 peer-group nodes\n" // n4, and our source addresses
	router := ecmp.Start(t, l, ecmp.RouterConfig(t)+moreNeighbours)
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "metallb"))
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "ours"))
	ours, theirs := routeByUs(t, l, onePerPolicy("ours")), routeByMetalLB(t, l, setup, onePerPolicy("metallb"))
	all := slices.Concat(ours, theirs)
	waitServed := func() {
		router.WaitNextHops(t, nodes, all...)
		for _, a := range all {
			expect.Must(t, l.WaitSteady(expect.Bounded(t), "http://"+a.String()+"/"))
		}
	}
	waitServed()
	if brokenByRestart(t, l, ours, product.Announcer) > 0 {
		t.Error("docs/promises.md says that a restart resets no connection")
	}
	programs := []string{"speaker"}
	if setup.frrK8s {
		programs = append(programs, frrk8s.Process) // as in an upgrade of both
	}
	if survived := brokenByRestart(t, l, theirs, programs...) == 0; survived != setup.gracefulRestart {
		t.Error("README.md says that MetalLB's connections survive a restart with enableGracefulRestart, and only then")
	}
	waitSpeakersJoined(t, l)
	waitServed()

	var clients []*observe.Series
	for _, a := range all {
		client := l.Visitors("http://" + a.String() + "/")
		defer client.Stop()
		clients = append(clients, client)
	}
	expect.Must(t, l.Cut(expect.Bounded(t), "n2"))
	fault := time.Now()
	expect.Must(t, l.KillNode(expect.Bounded(t), "n2"))
	goneAfter := map[netip.Addr]time.Duration{}
	expect.Within(t, 4*time.Minute, "the router to drop the dead node", func(ctx context.Context) error {
		for _, a := range all {
			hops, err := router.NextHops(ctx, a)
			if err == nil && len(hops) == nodes-1 && goneAfter[a] == 0 {
				goneAfter[a] = time.Since(fault)
			}
		}
		if len(goneAfter) < len(all) {
			return fmt.Errorf("only these routes are gone: %v", goneAfter)
		}
		return nil
	})
	gone := max(goneAfter[ours[0]], goneAfter[ours[1]])
	t.Logf("our routes were gone after %.1f s, MetalLB's after %.1f s", gone.Seconds(), max(goneAfter[theirs[0]], goneAfter[theirs[1]]).Seconds())
	if err := promises.HoldTime.Check(gone); err != nil {
		t.Error(err)
	}
	// Without our mark, requests go to the dead node's pod until its Node is NotReady.
	expect.Must(t, l.WaitNode(expect.Bounded(t), "n2", false))
	time.Sleep(5 * time.Second)
	observe.StopAll(clients...)
	failed := map[string]failedRequests{}
	for i, policy := range []string{"Cluster", "Local"} {
		our, their := clients[i].Stop().Outage(fault), clients[len(ours)+i].Stop().Outage(fault)
		t.Logf("%s: ours: %s; MetalLB: %s", policy, our, their)
		later := slices.DeleteFunc(clients[i].Stop(), func(a observe.Attempt) bool { return a.Begin.Before(fault.Add(gone)) })
		t.Logf("%s: ours after the route was gone: %s", policy, later)
		failed[policy] = failedRequests{our.Failed, their.Failed}
	}
	return failed
}

// onePerPolicy returns a Service with the policy Cluster, and one with Local.
func onePerPolicy(app string) []*corev1.Service {
	all := halfLocal(app)
	return []*corev1.Service{all[0], all[len(all)-1]}
}

// routeByUs is like serveByUs, but uses BGP. We connect from a second address on each node, because
// a router accepts only one session per address, and MetalLB ignores sourceAddress with frr-k8s.
func routeByUs(t *testing.T, l *lab.Lab, all []*corev1.Service) []netip.Addr {
	t.Helper()
	config := ourRoutedPool
	for i, n := range l.Nodes() {
		source := fmt.Sprint("198.51.100.", 91+i)
		_, err := l.Run(expect.Bounded(t), n.Name, "ip", "address", "add", source+"/24", "dev", lab.FirstLink)
		expect.Must(t, err)
		config += fmt.Sprintf(ourPeer, n.Name, source)
	}
	return serveByUs(t, l, config, all)
}

// routeByMetalLB is like serveByMetalLB, but uses BGP.
func routeByMetalLB(t *testing.T, l *lab.Lab, setup bgpSetup, all []*corev1.Service) []netip.Addr {
	t.Helper()
	var env []string
	if setup.frrK8s {
		release := frrk8s.Build(t, l)
		kubectl(t, l, "create", "namespace", frrk8s.Namespace)
		release.Install(t)
		for _, n := range l.Nodes() {
			release.Run(t, n.Name)
		}
		env = []string{"METALLB_BGP_TYPE=frr-k8s", "FRRK8S_NAMESPACE=" + frrk8s.Namespace}
	}
	startSpeakers(t, l, defaultTimers, env...)
	objects := metalLBRoutedPool
	if setup.equalHoldTime {
		objects += "  holdTime: 9s\n"
	}
	if setup.gracefulRestart {
		objects += "  enableGracefulRestart: true\n"
	}
	file := filepath.Join(t.TempDir(), "bgp.yaml")
	expect.Must(t, os.WriteFile(file, []byte(objects), 0o600))
	kubectl(t, l, "delete", "-f", "testdata/metallb.yaml") // native BGP refuses its IPv6 pool
	kubectl(t, l, "create", "-f", file)
	return createForMetalLB(t, l, all, netip.MustParseAddr("203.0.113.100"))
}

// waitSessions waits until the router has a BGP connection with both products on every node. Its
// routes do not show that, because they outlive a session during a graceful restart.
func waitSessions(t *testing.T, l *lab.Lab) {
	t.Helper()
	expect.Eventually(t, "all BGP sessions to connect", func(ctx context.Context) error {
		out, err := l.Output(ctx, lab.Router, "ss", "--no-header", "--numeric", "--tcp", "state", "established", "sport = :179")
		if err == nil && strings.Count(out, ":179 ") != 2*nodes {
			err = fmt.Errorf("the router has these connections:\n%s", out)
		}
		return err
	})
}

// brokenByRestart stops programs on one node for as long as the replacement of a pod takes. It
// returns how many downloads from the addresses that breaks.
func brokenByRestart(t *testing.T, l *lab.Lab, addresses []netip.Addr, programs ...string) int {
	t.Helper()
	var downloads []*lab.Download
	for _, a := range slices.Repeat(addresses, 30) {
		d, err := l.Download(t.Context(), lab.Client, a)
		expect.Must(t, err)
		downloads = append(downloads, d)
	}
	var stopped []*lab.Process
	for _, program := range programs {
		p, _ := l.Process("n1", program)
		if program == frrk8s.Process { // the imitated pod does not handle SIGTERM
			expect.Must(t, p.Kill())
		}
		var exit *exec.ExitError
		if err := p.Stop(expect.Bounded(t)); err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		stopped = append(stopped, p)
	}
	time.Sleep(2 * time.Second)
	for _, p := range stopped {
		_, err := l.Restart(p)
		expect.Must(t, err)
	}
	waitSessions(t, l)
	time.Sleep(15 * time.Second)

	var broken atomic.Int32
	var stopping sync.WaitGroup
	for _, d := range downloads {
		stopping.Go(func() {
			if _, err := d.Stop(); err != nil {
				broken.Add(1)
			}
		})
	}
	stopping.Wait()
	t.Logf("a restart of %s on one node broke %d of %d connections", strings.Join(programs, " and "), broken.Load(), len(downloads))
	return int(broken.Load())
}
