package frrhost_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// A routerEvent is a row of the table.
type routerEvent struct {
	name   string
	silent bool // the router closes no connection

	// run returns at the moment when the router is back.
	run func(*host, eventRouter)
}

var routerEvents = []routerEvent{
	{name: "killed", run: daemonRestart(syscall.SIGKILL)},
	{name: "stopped", run: daemonRestart(syscall.SIGTERM)},
	{name: "reset", run: func(_ *host, r eventRouter) { r.resetSession() }},
	{name: "off for 10 s", silent: true, run: powerLoss(10 * time.Second)},
	{name: "off for 60 s", silent: true, run: powerLoss(time.Minute)},
}

func daemonRestart(signal syscall.Signal) func(*host, eventRouter) {
	return func(_ *host, r eventRouter) {
		r.stopBGP(signal)
		time.Sleep(10 * time.Second)
		r.startBGP()
	}
}

// powerLoss imitates a router behind a switch: the node keeps its carrier, and receives nothing,
// not even ARP replies.
func powerLoss(off time.Duration) func(*host, eventRouter) {
	return func(h *host, r eventRouter) {
		h.sh("ip address delete 192.0.2.1/24 dev eth0")
		for name := range h.daemons {
			h.kill(name)
		}
		h.sh("ss -K dst 192.0.2.11") // or the kernel would send its FIN later
		time.Sleep(off)
		if got := h.sh("ss -Htn dst 192.0.2.11"); got != "" {
			h.t.Fatalf("the router still has a connection: %s", got)
		}
		h.sh("ip address add 192.0.2.1/24 dev eth0")
		r.boot()
	}
}

// A tableBackend is the node's side of a column.
type tableBackend struct {
	name    string
	backend config.Backend
	library string // the sidecar's FRR
}

var tableBackends = []tableBackend{
	{name: "embedded", backend: config.Embedded},
	{name: "FRR 8.4", backend: config.FRR, library: wire.FRRDir},
	{name: "FRR of sid", backend: config.FRR, library: "/opt/frr-sid"},
}

// tableSettings are the settings of both sides of a column.
type tableSettings struct {
	name   string
	keys   string // of the peer
	router func(*host) eventRouter
}

var allTableSettings = []tableSettings{
	{name: "defaults", router: frrWith()},
	{name: "graceful restart", keys: gracefulKeys, router: frrWith(routerRestarts)},
	{name: "graceful restart, BIRD", keys: gracefulKeys, router: newBIRDRouter},
	{name: "BFD", keys: ", bfdProfile: fast", router: frrWith("neighbor 192.0.2.11 bfd")},
}

// tableCell is one measurement.
type tableCell struct {
	backend  tableBackend
	settings tableSettings
	event    routerEvent
}

func (c tableCell) name() string {
	return c.backend.name + "/" + c.settings.name + "/" + c.event.name
}

// cellOfCI is the only cell that runs outside the soak.
const cellOfCI = "FRR 8.4/graceful restart/killed"

// concurrentCells is how many cells run at a time. They mostly wait, and t.Parallel would run one
// per CPU.
const concurrentCells = 5

// This measures the second table in ../README.md: the time from a router's return until it has the node's
// route from a new session. Each event begins just after the session has come up, so the node's
// next keepalive is as far away as it can be.
func TestRouteReturnsAfterEachRouterEvent(t *testing.T) {
	t.Parallel()
	cells := tableCells()
	if !suite.Soak() {
		i := slices.IndexFunc(cells, func(c tableCell) bool { return c.name() == cellOfCI })
		cells[i].measure(t)
		return
	}
	results := make([]string, len(cells))
	slots := make(chan struct{}, concurrentCells)
	var running sync.WaitGroup
	for i, c := range cells {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(c.name(), func(t *testing.T) { results[i] = fmt.Sprintf("%.1f s", c.measure(t).Seconds()) })
		})
	}
	running.Wait()
	t.Log("\n" + formatTable(cells, results))
}

// tableCells returns all cells. The events of each column are adjacent.
func tableCells() []tableCell {
	var out []tableCell
	for _, backend := range tableBackends {
		for _, settings := range allTableSettings {
			for _, event := range routerEvents {
				out = append(out, tableCell{backend, settings, event})
			}
		}
	}
	return out
}

// formatTable returns one line for each backend and its settings.
func formatTable(cells []tableCell, results []string) string {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "backend\tsettings")
	for _, event := range routerEvents {
		fmt.Fprint(w, "\t", event.name)
	}
	for i, c := range cells {
		if i%len(routerEvents) == 0 {
			fmt.Fprint(w, "\n", c.backend.name, "\t", c.settings.name)
		}
		fmt.Fprint(w, "\t", results[i])
	}
	w.Flush()
	return out.String()
}

// measure runs the event, and checks and returns the time until the route is back.
func (c tableCell) measure(t *testing.T) time.Duration {
	node, routerHost := nodeAndRouter(t, c.backend.library)
	router := c.settings.router(routerHost)
	router.boot()
	peer := c.startNode(node)
	before := waitNewSession(t, router, "")

	c.event.run(routerHost, router)
	back := time.Now()
	waitNewSession(t, router, before)
	took := time.Since(back)
	checkTime(t, "from the router's return to the route", took, c.bound(peer))
	return took
}

// startNode starts the backend, and returns its peer once the session and any BFD session are up.
func (c tableCell) startNode(node *host) config.Peer {
	var speaker sessions
	want := loadPeeringsFor(node.t, c.backend.backend, activePeer+c.settings.keys)
	if c.backend.backend == config.Embedded {
		s := node.embeddedSpeaker()
		s.Set(want)
		speaker = s
	} else {
		wire.Need(node.t, filepath.Join(c.backend.library, "bgpd"))
		p := node.startPod(reloadScript, given)
		p.Set(want)
		speaker = p
	}
	node.waitPeer(speaker, "tor", 1)
	peer := want[0].Peer
	if peer.BFD != nil {
		node.waitBFD(speaker, "tor", "up")
	}
	return peer
}

// bound returns the longest time that the cell may take.
func (c tableCell) bound(peer config.Peer) time.Duration {
	const sidecarBound = 10 * time.Second
	switch {
	case c.backend.backend == config.Embedded:
		return promises.RoutesReturn.Figure
	case c.event.silent && peer.BFD == nil: // each outage is shorter than the hold time
		return peer.HoldTime + sidecarBound
	default:
		return sidecarBound
	}
}

// waitNewSession waits until the router has the route from another session than old, and returns
// that session.
func waitNewSession(t *testing.T, router eventRouter, old string) (current string) {
	t.Helper()
	wire.Eventually(t, waitTimeout, 200*time.Millisecond, func() error {
		current = router.routeSession()
		if current == "" || current == old {
			return errors.New("the router has no route from a new session")
		}
		return nil
	})
	return current
}
