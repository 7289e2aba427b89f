package daemon

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/prober"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// kubeletProbes provides selfstate.Inputs.Kubelets. It sends TCP probes to the kubelets of the nodes
// whose announcer is still awaited at startup. If a kubelet responds, it looks up the node's MAC,
// which the kernel has learned from the connection.
type kubeletProbes struct {
	watch      *prober.Watch
	address    func(node string) netip.AddrPort
	neighbours func() (map[netip.Addr][]string, error)
	notify     func()

	mu      sync.Mutex
	targets map[string]netip.AddrPort // by node; replaced, never modified
	own     []plan.Link               // the local interfaces
	links   map[string][]plan.Link    // nil before the first probe round; replaced, never modified
}

func newKubeletProbes(tcp *prober.TCP, h Host, address func(node string) netip.AddrPort, notify func()) *kubeletProbes {
	k := &kubeletProbes{address: address, neighbours: h.Neighbours, notify: notify}
	k.watch = tcp.Watch(prober.WatchOptions{Kind: prober.AwaitedKubelet, Interval: time.Second, Notify: k.update})
	return k
}

// exchange saves own, the local interfaces, for the next probe round. It returns the latest
// results: for each node whose kubelet responded, an interface with that node's MAC.
func (k *kubeletProbes) exchange(own []plan.Link) map[string][]plan.Link {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own = own
	return k.links
}

// setNodes sets the nodes whose kubelets are probed from now on.
func (k *kubeletProbes) setNodes(nodes []string) {
	byNode := map[string]netip.AddrPort{}
	var targets []netip.AddrPort
	for _, node := range nodes[:min(len(nodes), healthcheck.MaxAwaited)] {
		byNode[node] = k.address(node)
		targets = append(targets, byNode[node])
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.targets = byNode
	k.watch.Set(targets)
}

// update processes a finished probe round. It looks up the MAC of each node whose kubelet
// responded, and triggers a reconcile pass if the results have changed.
func (k *kubeletProbes) update() {
	macs, _ := k.neighbours() // without a MAC, a node remains the home of its addresses but not their owner
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.targets) == 0 {
		return // probing stopped during this round, so keep the last results
	}
	open := k.watch.Open()
	links := map[string][]plan.Link{}
	for node, kubelet := range k.targets {
		link, known := healthcheck.NeighbourLink(k.own, kubelet.Addr(), macs[kubelet.Addr()])
		if open[kubelet] && known {
			links[node] = []plan.Link{link}
		}
	}
	sameMAC := func(a, b []plan.Link) bool { return a[0].MAC == b[0].MAC }
	if k.links == nil || !maps.EqualFunc(k.links, links, sameMAC) {
		k.links = links
		k.notify()
	}
}
