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
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

const metalLBRoutedPool = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: routed}
spec: {addresses: [203.0.113.100-203.0.113.199]}
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {name: routed}
`

const metalLBPeer = `---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {name: %[1]s}
spec:
  myASN: 64500
  peerASN: 64501
  peerAddress: 198.51.100.1
  sourceAddress: %[2]s
  nodeSelectors: [{matchLabels: {kubernetes.io/hostname: %[1]s}}]
  %[3]s
`

// Both products advertise to one FRR, MetalLB by its native BGP. Our default hold time is 9 s,
// and MetalLB's is 90 s.
func TestBGPBesideMetalLB(t *testing.T) {
	if os.Getenv("CCM_SOAK") == "" {
		t.Skip("builds MetalLB and waits for its hold time: set CCM_SOAK=1")
	}
	t.Run("DefaultHoldTimes", func(t *testing.T) {
		failed := compareBGP(t, "")
		if 5*failed["Cluster"].ours > failed["Cluster"].theirs {
			t.Error("Cluster: we lose more than a fifth of the requests that MetalLB loses")
		}
		// With Local, MetalLB's outage ends when the router's ARP entry of the dead node fails. That
		// takes 15 to 53 s by chance, so no ratio holds.
		if failed["Local"].ours >= failed["Local"].theirs {
			t.Error("Local: docs/performance.md says that we lose fewer requests")
		}
	})
	t.Run("EqualHoldTimes", func(t *testing.T) {
		// The router then drops both routes at the same time. Our only advantage is that the dead
		// node's pod is marked not ready.
		if failed := compareBGP(t, "holdTime: 9s")["Cluster"]; failed.ours >= failed.theirs {
			t.Error("docs/performance.md says that we lose fewer requests with the policy Cluster")
		}
	})
}

type failedRequests struct{ ours, theirs int }

// compareBGP restarts each product on one node, and then powers off another node. peerSetting is an
// extra line for MetalLB's BGPPeer. It returns the requests lost to the power cut, by traffic
// policy.
func compareBGP(t *testing.T, peerSetting string) map[string]failedRequests {
	l := lab.New(t, lab.Options{Nodes: nodes, NodeLifecycle: true, DefaultTimers: true})
	const moreNeighbours = " bgp listen range 198.51.100.0/24 peer-group nodes\n" // n4, and MetalLB's source addresses
	router := ecmp.Start(t, l, ecmp.RouterConfig(t)+moreNeighbours)
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "metallb"))
	expect.Must(t, l.RunDaemonSet(expect.Bounded(t), "shop", "ours"))
	theirs, ours := routeByMetalLB(t, l, peerSetting, onePerPolicy("metallb")), serveByUs(t, l, ecmp.ProductConfig, onePerPolicy("ours"))
	all := slices.Concat(ours, theirs)
	waitServed := func() {
		router.WaitNextHops(t, nodes, all...)
		for _, a := range all {
			expect.Must(t, l.WaitSteady(expect.Bounded(t), "http://"+a.String()+"/"))
		}
	}
	waitServed()
	if brokenByRestart(t, l, product.Announcer, ours) > 0 {
		t.Error("docs/promises.md says that a restart resets no connection")
	}
	brokenByRestart(t, l, "speaker", theirs)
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
	expect.Eventually(t, "the router to drop the dead node", func(ctx context.Context) error {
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

// routeByMetalLB is like serveByMetalLB, but uses BGP. MetalLB connects from a second address on
// each node, because a router accepts only one session per address.
func routeByMetalLB(t *testing.T, l *lab.Lab, peerSetting string, all []*corev1.Service) []netip.Addr {
	t.Helper()
	serveByMetalLB(t, l, nil)
	objects := metalLBRoutedPool
	for i, n := range l.Nodes() {
		source := fmt.Sprint("198.51.100.", 91+i)
		_, err := l.Run(expect.Bounded(t), n.Name, "ip", "address", "add", source+"/24", "dev", lab.FirstLink)
		expect.Must(t, err)
		objects += fmt.Sprintf(metalLBPeer, n.Name, source, peerSetting)
	}
	file := filepath.Join(t.TempDir(), "bgp.yaml")
	expect.Must(t, os.WriteFile(file, []byte(objects), 0o600))
	kubectl(t, l, "delete", "-f", "testdata/metallb.yaml") // native BGP refuses its IPv6 pool
	kubectl(t, l, "create", "-f", file)
	return createForMetalLB(t, l, all, netip.MustParseAddr("203.0.113.100"))
}

// brokenByRestart stops a program on one node for as long as the replacement of a pod takes. It
// returns how many downloads from the addresses that breaks.
func brokenByRestart(t *testing.T, l *lab.Lab, program string, addresses []netip.Addr) int {
	t.Helper()
	var downloads []*lab.Download
	for _, a := range slices.Repeat(addresses, 30) {
		d, err := l.Download(t.Context(), lab.Client, a)
		expect.Must(t, err)
		downloads = append(downloads, d)
	}
	p, _ := l.Process("n1", program)
	var exit *exec.ExitError
	if err := p.Stop(expect.Bounded(t)); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second)
	_, err := l.Restart(p)
	expect.Must(t, err)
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
	t.Logf("a restart of one %s broke %d of %d connections", program, broken.Load(), len(downloads))
	return int(broken.Load())
}
