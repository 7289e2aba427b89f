// Package compare benchmarks ccm-baremetal against MetalLB, for docs/performance.md. Both run on
// the same nodes at the same time, so they see the same faults and load. The package also tests the
// migration in docs/migrate.md, and compares the announcer with Cilium's announcements and with the
// previous release. It runs only with CCM_SOAK=1.
package compare

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	nodes    = 4
	services = 16 // of each product: enough for every node to own an address
	pulls    = 20
)

// configuration turns settling off. With settling, or with homes, a node that was cut off would own
// no address at its next turn. ownServices keeps our controller from marking MetalLB's pods.
const configuration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
nodes: {markPodsOf: ownServices}
pools: [{addresses: [198.51.100.100-198.51.100.119]}]
`

// Each node's cable is pulled in turn. Slow, because both products must have
// recovered before the next pull.
func TestFailoverBesideMetalLB(t *testing.T) {
	suite.SoakOnly(t, "builds MetalLB and takes ten minutes")
	l := lab.New(t, lab.Options{Nodes: nodes})
	for _, n := range l.Nodes() {
		_, err := l.RunPods(expect.Bounded(t), "shop", "web", n.Name)
		expect.Must(t, err)
	}
	theirAddresses := serveByMetalLB(t, l, defaultTimers, servicesOf("metallb", "web"))
	ourAddresses := serveByUs(t, l, configuration+"placement: hash\n", servicesOf("ours", "web"))
	var ours, theirs []time.Duration
	for i := range pulls {
		node := l.Nodes()[i%nodes].Name
		waitSpeakersJoined(t, l)
		their := owned(t, l, theirAddresses)[node]
		// memberlist probes more slowly for a while after a cut. The random part
		// spreads the pulls over the probe intervals.
		time.Sleep(10*time.Second + rand.N(time.Second))
		gaps := pull(t, l, node, owned(t, l, ourAddresses)[node], their)
		ours, theirs = append(ours, gaps[0]), append(theirs, gaps[1])
		load, err := os.ReadFile("/proc/loadavg")
		expect.Must(t, err)
		t.Logf("%s: ours %s, MetalLB %s, load %.4s", node, gaps[0], gaps[1], load)
	}
	if median(t, "ours", ours) >= median(t, "MetalLB", theirs) {
		t.Error("docs/performance.md says that our failover is faster")
	}
}

// servicesOf returns the Services of one product, for the pods of app.
func servicesOf(product, app string) (all []*corev1.Service) {
	for i := range services {
		all = append(all, lab.LoadBalancer("shop", fmt.Sprint(product, "-", i), app))
	}
	return all
}

// serveByUs installs the product, creates Services and returns their addresses.
func serveByUs(t *testing.T, l *lab.Lab, config string, all []*corev1.Service) []netip.Addr {
	t.Helper()
	p, err := product.Install(t.Context(), l, product.Options{Config: config})
	expect.Must(t, err)
	expect.Must(t, p.Ready(expect.Bounded(t)))
	return createAll(t, l, all)
}

// createAll creates Services and returns their addresses.
func createAll(t *testing.T, l *lab.Lab, all []*corev1.Service) (addresses []netip.Addr) {
	t.Helper()
	for _, s := range all {
		s, err := l.CreateService(expect.Bounded(t), s)
		expect.Must(t, err)
		given, err := l.WaitIngress(expect.Bounded(t), s)
		expect.Must(t, err)
		addresses = append(addresses, given...)
	}
	return addresses
}

// soleOwners waits until exactly one node announces each address, and accept returns nil for these
// owners.
func soleOwners(t *testing.T, l *lab.Lab, addresses []netip.Addr, accept func(owners map[netip.Addr]string) error) {
	t.Helper()
	w, err := l.Watch(lab.Client, 250*time.Millisecond, addresses...)
	expect.Must(t, err)
	defer func() { expect.Must(t, w.Close()) }()
	expect.Within(t, 3*time.Minute, "one node to answer for each address", func(context.Context) error {
		begin := time.Now()
		time.Sleep(time.Second)
		owners := map[netip.Addr]string{}
		for _, a := range addresses {
			macs := w.Of(a).MACs(begin, time.Now())
			if len(macs) != 1 {
				return fmt.Errorf("%v answer for %s", macs, a)
			}
			owners[a] = l.HostOf(macs[0])
		}
		return accept(owners)
	})
}

// owned waits until each address has one owner and each node owns some. It returns
// one address per node.
func owned(t *testing.T, l *lab.Lab, addresses []netip.Addr) map[string]netip.Addr {
	t.Helper()
	byNode := map[string]netip.Addr{}
	soleOwners(t, l, addresses, func(owners map[netip.Addr]string) error {
		clear(byNode)
		for a, node := range owners {
			byNode[node] = a
		}
		if len(byNode) != nodes {
			return fmt.Errorf("not every node owns an address: %v", owners)
		}
		return nil
	})
	return byNode
}

// pull unplugs the owner of the addresses until other nodes answer for them. It
// returns for each the time from the owner's last ARP reply to another node's first.
func pull(t *testing.T, l *lab.Lab, node string, addresses ...netip.Addr) (gaps []time.Duration) {
	t.Helper()
	w, err := l.Watch(lab.Client, 20*time.Millisecond, addresses...)
	expect.Must(t, err)
	defer func() { expect.Must(t, w.Close()) }()
	begin := time.Now()
	var mac string
	for _, a := range addresses {
		mac, begin, err = w.Of(a).WaitAlone(expect.Bounded(t), begin, time.Second)
		expect.Must(t, err)
		if owner := l.HostOf(mac); owner != node {
			t.Fatalf("%s moved from %s to %s before the pull", a, node, owner)
		}
	}
	expect.Must(t, l.Cut(t.Context(), node))
	for _, a := range addresses {
		first, err := w.Of(a).WaitOther(expect.Bounded(t), begin, mac)
		expect.Must(t, err)
		before := w.Of(a).Replies(begin, first.Time.Add(-time.Nanosecond))
		gaps = append(gaps, first.Time.Sub(before[len(before)-1].Time).Round(time.Millisecond))
	}
	expect.Must(t, l.Heal(t.Context(), node))
	return gaps
}

// median sorts gaps, logs their distribution, and returns the median.
func median(t *testing.T, who string, gaps []time.Duration) time.Duration {
	t.Helper()
	slices.Sort(gaps)
	middle := gaps[len(gaps)/2]
	t.Logf("%s, %d times: best %s, median %s, worst %s", who, len(gaps), gaps[0], middle, gaps[len(gaps)-1])
	return middle
}
