package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/ping"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/datapath"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
)

// Host is all that an announcer touches outside its process, except files and routers.
type Host struct {
	API           *kube.API
	Public, Debug net.Listener // for health and metrics, and for the debug pages; Run closes them

	Gossip  gossip.Network // nil: the kernel's
	Sockets l2.Sockets     // nil: the kernel's
	Echo    gossip.Echo    // nil: machines are not watched

	// Datapath has the nftables table, DatapathEcho watches nodes that linger, and DeadEcho asks
	// the gateway and pods while a node is dead. Nil: there is none.
	Datapath               datapath.Host
	DatapathEcho, DeadEcho datapath.Pinger

	// Dial connects to this node's kube-proxy, to kubelets, pods, Services and next hops. Nil: the kernel's.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	WatchLinks func(changed func()) LinkWatcher
	Addresses  func() ([]net.Addr, error)              // of all links
	Neighbours func() (map[netip.Addr][]string, error) // the MACs in the neighbour table, by address

	ForwardingOff func(link string) plan.Sysctls // see plan.Link

	VirtualMachine bool // it runs under a hypervisor
}

// LinkWatcher follows the host's links while Run runs.
type LinkWatcher interface {
	kube.Links
	Run(context.Context) error
}

// Endpoints says how the process of a real machine reaches the API server, and where it listens.
type Endpoints struct {
	Kubeconfig    string // empty: as a pod
	Public, Debug string // host:port
}

// Serve runs the announcer of this machine until ctx ends. It also sets up the
// process: the garbage collector, the timers, and client-go's log and timeouts.
func Serve(ctx context.Context, o Options, e Endpoints) error {
	tuneCollector(ctx)
	relaxTimers()
	h := Host{Addresses: net.InterfaceAddrs, Neighbours: kernelNeighbours, ForwardingOff: kube.ForwardingOff}
	h.VirtualMachine = virtualMachine(os.DirFS("/"))
	var watcher *links.Watcher // Run makes it before it starts anything
	h.WatchLinks = func(changed func()) LinkWatcher {
		watcher = links.NewWatcher(changed, o.Log)
		return watcher
	}
	var err error
	if h.API, err = newClient(e.Kubeconfig, o.ObserveOnly, o.Log); err != nil {
		return err
	}
	if h.Public, h.Debug, err = listen(e); err != nil {
		return err
	}
	link := func(to netip.Addr) int {
		if table, err := watcher.Table(); err == nil {
			return table.VRFLink(to)
		}
		return 0
	}
	h.Echo = openEcho(o, link)
	if o.Datapath && !o.ObserveOnly {
		kernel := datapath.NewKernel()
		defer kernel.Close()
		h.Datapath = kernel
		if h.Echo != nil {
			h.DatapathEcho = openEcho(o, link)
			h.DeadEcho = openEcho(o, link)
		}
	}
	BridgeKlog(o.Log)
	return Run(ctx, o, h)
}

// listen opens both ports, or neither.
func listen(e Endpoints) (public, debug net.Listener, err error) {
	public, err = net.Listen("tcp", e.Public)
	if err != nil {
		return nil, nil, fmt.Errorf("health and metrics: %w", err)
	}
	debug, err = net.Listen("tcp", e.Debug)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("debug pages: %w", err), public.Close())
	}
	return public, debug, nil
}

// openEcho returns nil for an observer, and without the capability. The sockets
// last as long as the process.
func openEcho(o Options, link func(netip.Addr) int) gossip.Echo {
	if o.ObserveOnly {
		return nil
	}
	conn, err := ping.Open()
	if err != nil {
		o.Log.Warn("cannot send echo requests, so no node stands in and failover is slower; add the capability NET_RAW", "err", err)
		return nil
	}
	conn.Link = link
	return conn
}

// addressReplaced tells whether the host has the address now, and has lost the address old.
func (h Host) addressReplaced(old, now netip.Addr) bool {
	addresses, err := h.Addresses()
	has := func(a netip.Addr) bool {
		return slices.ContainsFunc(addresses, func(own net.Addr) bool {
			prefix, ok := own.(*net.IPNet)
			return ok && prefix.IP.Equal(a.AsSlice())
		})
	}
	return err == nil && has(now) && !has(old)
}
