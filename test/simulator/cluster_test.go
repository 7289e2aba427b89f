package simulator

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/internal/placement"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/daemon"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// cluster is a Kubernetes cluster with announcers. It lives in a synctest bubble.
type cluster struct {
	*network
	layout
	t        *testing.T
	dir      string
	config   config.Config
	timeline *timeline
	api      *apiServer
	homes    *placement.Table
	tasks    sync.WaitGroup

	nodes     []*node // workers first; in the order of the machines
	services  []*service
	addresses []netip.Addr // of the Services

	broken bool // no pod of any Service answers

	lastRoster roster
}

type role int

const (
	worker role = iota
	controlPlane
	bystander
	gossiper
)

// node is a machine with its Node object and its announcer.
type node struct {
	*machine
	role      role
	preferred bool // by its label

	drained, cordoned, tainted, unreachable, noNetwork bool // the state of the Node object
	version                                            int  // of that object
	heartbeat                                          time.Time
	podsSeen                                           time.Time // when the other nodes last reached its pods

	wanted    bool       // the kubelet should run an announcer
	announcer *announcer // nil: none runs
	record    []byte     // the state file, kept across restarts
	starts    int
	boots     int // how often it was powered on again
}

// announcer is the process of one daemon.Run.
type announcer struct {
	*apiClient
	record      string
	terminating bool
	terminate   context.CancelFunc
	mute        context.CancelFunc

	members *gossip.Members // of a gossiper
}

// newCluster starts a cluster, which ends with the test.
func newCluster(t *testing.T, l layout, services int) *cluster {
	c := &cluster{network: newNetwork(l.seed), layout: l, t: t, dir: t.TempDir(), homes: placement.New(), timeline: &timeline{began: time.Now()}}
	c.wiring.forwards, c.loss = c.forwards, l.losing
	c.wiring.restricted = l.sourceRange == office
	if l.inspection {
		c.wiring.drops = failsInspection
	}
	var err error
	if c.config, err = config.Load([]byte(l.document())); err != nil {
		t.Fatal(err)
	}
	c.api = newAPIServer(c.timeline.notes("api"))
	c.router = newRouter(c.network, c.timeline.notes("router"), c.must)
	c.addNodes("w", worker, l.workers)
	c.addNodes("cp", controlPlane, l.controlPlanes)
	c.addNodes("other", bystander, l.bystanders)
	c.addNodes("g", gossiper, l.gossipers)
	c.change(func() { c.install(services) })
	ctx, stop := context.WithCancel(context.Background())
	c.tasks.Go(func() { c.control(ctx) })
	t.Cleanup(func() {
		stop()
		c.change(func() {
			for _, n := range c.nodes {
				n.wanted = false
				c.kill(n)
			}
		})
		c.tasks.Wait()
		time.Sleep(10 * time.Minute) // for memberlist's and client-go's last timers
	})
	return c
}

func (c *cluster) addNodes(prefix string, r role, count int) {
	for i := range count {
		m := c.add(fmt.Sprint(prefix, i+1))
		c.connect(m)
		m.management = cable{net: c.network, host: c.hosts}
		if !c.bareLinks {
			m.service = m.management
		}
		m.noProxy = m.number <= c.withoutProxy
		c.nodes = append(c.nodes, &node{machine: m, role: r, wanted: r != bystander, preferred: r == worker && i < c.preferred})
	}
}

// nodeOf returns the node of a machine.
func (c *cluster) nodeOf(m *machine) *node { return c.nodes[slices.Index(c.machines, m)] }

// control runs the controllers and the kubelets until ctx ends.
func (c *cluster) control(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		c.change(func() {
			c.monitorNodes()
			if !c.api.down {
				c.markPods()
				c.placeHomes()
			}
			for _, n := range c.nodes {
				c.start(n)
			}
		})
	}
}

// start starts a node's announcer, if it is wanted and none runs. The caller is inside change.
func (c *cluster) start(n *node) {
	if !n.wanted || n.off || n.paused || n.announcer != nil {
		return
	}
	n.starts++
	a := &announcer{
		apiClient: &apiClient{process: c.spawn(n.machine), api: c.api, seen: map[string]int{}},
		record:    filepath.Join(c.dir, fmt.Sprint(n.name, "-", n.starts)),
	}
	if n.record != nil {
		c.must(os.WriteFile(a.record, n.record, 0o600))
	}
	var running, logging context.Context
	running, a.terminate = context.WithCancel(context.Background())
	logging, a.mute = context.WithCancel(context.Background())
	n.announcer = a
	c.tasks.Go(func() {
		time.Sleep(time.Duration(n.address.As4()[3]) * 7 * time.Millisecond) // so that no two tick together
		if n.role == gossiper {
			c.runGossiper(running, n, a)
		} else {
			c.must(daemon.Run(running, daemon.Options{
				Node: n.name, Namespace: "kube-system", StateFile: a.record, FRRDir: filepath.Join(c.dir, "no-frr"),
				Log: slog.New(logHandler{ctx: logging, note: c.timeline.notes(n.name)}),
			}, c.host(a)))
		}
		c.change(func() {
			if n.announcer == a {
				c.kill(n)
			}
		})
	})
}

// kill simulates SIGKILL for a node's announcer. Its goroutines exit later, but their packets, logs
// and writes to the state file are discarded. The caller is inside change.
func (c *cluster) kill(n *node) {
	a := n.announcer
	if a == nil {
		return
	}
	if record, err := os.ReadFile(a.record); err == nil {
		n.record = record
	}
	n.announcer = nil
	a.exit()
	a.mute()
	a.terminate()
}

// runs reports whether the node's announcer is running and has synced with the API server.
func (n *node) runs() bool {
	a := n.announcer
	return a != nil && !a.stalled && !a.terminating && a.synced()
}

func (c *cluster) must(err error) {
	if err != nil {
		c.t.Error(err)
	}
}

// host returns the simulated sockets, interfaces and API client for an announcer.
func (c *cluster) host(a *announcer) daemon.Host {
	api, err := kube.NewAPI(&rest.Config{Host: "http://api.invalid", Transport: a.apiClient, QPS: 5, Burst: 20})
	c.must(err)
	return daemon.Host{
		API: api, Public: a.listen(7957), Debug: a.listen(7958),
		Gossip: a.process, Echo: a.process, Sockets: a.process, Dial: a.DialContext, DialBGP: a.dialRouter,
		WatchLinks: func(changed func()) daemon.LinkWatcher {
			return &linkWatcher{process: a.process, changed: changed}
		},
		Addresses:  func() ([]net.Addr, error) { return []net.Addr{&net.IPNet{IP: a.machine.address.AsSlice()}}, nil },
		Neighbours: c.neighbours,

		ForwardingOff: a.forwardingOff,
	}
}

// neighbours returns the MAC of every machine's own addresses.
func (c *cluster) neighbours() (map[netip.Addr][]string, error) {
	macs := map[netip.Addr][]string{}
	for _, m := range c.machines {
		for _, l := range m.links {
			if l.Address.IsValid() {
				macs[l.Address] = []string{l.MAC}
			}
		}
	}
	return macs, nil
}
