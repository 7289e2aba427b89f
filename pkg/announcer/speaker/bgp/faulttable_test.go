package bgp_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// A tableRouter is a row of the table of routers in README.md. It has its default settings,
// accepts n1 in AS 64500, and re-advertises its routes to n2 in AS 64502.
type tableRouter struct {
	name   string
	start  func(*host)
	bounds costs

	pause       time.Duration // for how long it refuses connections after a session has ended
	rolloutDone bool          // the node has had a rollout behind this router before the event
}

// costs has for each event how long the route is missing or wrong. Zero means never.
type costs map[string]time.Duration

const (
	rollout  = "rollout"
	crash    = "crash"
	edit     = "edited peer"
	stall    = "stall"
	killed   = "Kubernetes killed"
	powerCut = "power cut"

	rolloutGap  = 20 * time.Second // between the two announcers
	routerPause = 10 * time.Second
)

var (
	returnBound = promises.RoutesReturn.Figure
	killBound   = promises.KilledAnnouncer.Figure
	holdBound   = promises.HoldTime.Figure

	// When its hold timer expires, a router either drops the routes or keeps them for the restart
	// time.
	dropsAtHoldTime = costs{stall: returnBound, killed: killBound, powerCut: holdBound}
	addsRestartTime = costs{killed: killBound, powerCut: promises.HoldAndRestartTime.Figure}
)

var tableRouters = []tableRouter{
	{name: "FRR", start: tableFRR(""), bounds: dropsAtHoldTime},
	{name: "FRR of Debian 13", start: tableFRR("/opt/frr-trixie"), bounds: dropsAtHoldTime},
	{name: "FRR of Debian sid", start: tableFRR("/opt/frr-sid"), bounds: dropsAtHoldTime},
	{name: "BIRD", start: tableBIRD(""), bounds: addsRestartTime},
	{name: "BIRD 3", start: tableBIRD("/opt/bird-trixie"), bounds: addsRestartTime},
	{name: "OpenBGPD", start: tableOpenBGPD, bounds: dropsAtHoldTime},
	{name: "GoBGP", start: tableGoBGP, bounds: addsRestartTime, pause: 5 * time.Second}, // its idle hold time
	{
		name: "pausing, at first", start: tablePausingFRR, pause: routerPause,
		bounds: costs{
			rollout: rolloutGap + returnBound, crash: returnBound, edit: returnBound,
			stall: routerPause + returnBound, killed: killBound, powerCut: holdBound,
		},
	},
	{
		name: "pausing, afterwards", start: tablePausingFRR, pause: routerPause, rolloutDone: true,
		bounds: costs{stall: routerPause + returnBound, killed: promises.KilledAnnouncerAfterRefusal.Figure, powerCut: holdBound},
	},
}

// A measurement triggers an event, and returns how long the route was missing or wrong.
type measurement func(*routedNode, *downstream, tableRouter) time.Duration

// tableEvents are the columns of the table.
var tableEvents = []struct {
	name    string
	measure measurement
}{
	{rollout, whileServing(func(n *routedNode) {
		n.stop()
		time.Sleep(rolloutGap)
		n.start()
	})},
	{crash, whileServing(func(n *routedNode) {
		n.kill()
		time.Sleep(3 * time.Second)
		n.start()
	})},
	{edit, whileServing(func(n *routedNode) { n.edit("name: other, holdTime: 12s") })},
	{stall, whileServing(func(n *routedNode) { n.stall(12 * time.Second) })},
	{killed, whileDead((*routedNode).kill)},
	{powerCut, whileDead((*routedNode).powerOff)},
}

// whileServing measures how long the route is missing because of an event during which the node
// forwards.
func whileServing(event func(*routedNode)) measurement {
	return func(n *routedNode, d *downstream, _ tableRouter) time.Duration {
		event(n)
		time.Sleep(killBound) // a route that was kept for the short restart time has gone by then
		waitState(n.t, n.speaker, bgp.Established, "")
		d.waitRouted(true)
		return d.missing()
	}
}

// whileDead measures how long the route outlives a node that no longer forwards. The node then
// returns, and so must its route as soon as the router accepts connections.
func whileDead(event func(*routedNode)) measurement {
	return func(n *routedNode, d *downstream, router tableRouter) time.Duration {
		event(n)
		wrong := d.waitRouted(false)
		n.heal()
		n.start()
		if err := promises.RoutesReturn.Check(d.waitRouted(true) - router.pause); err != nil {
			n.t.Error(err)
		}
		return wrong
	}
}

// This measures the first table in README.md. Each event begins just after the node has sent its route,
// so the router's whole hold time is still to run.
func TestWhatEachEventCostsBehindEachRouter(t *testing.T) {
	suite.SoakOnly(t, "waits for the routers' timers")
	var table strings.Builder
	for _, router := range tableRouters {
		measured := make([]time.Duration, len(tableEvents))
		var cells sync.WaitGroup // they only wait, and t.Parallel would run one per CPU
		for column, event := range tableEvents {
			cells.Go(func() {
				t.Run(router.name+"/"+event.name, func(t *testing.T) {
					n, d := router.setUp(t)
					measured[column] = event.measure(n, d, router)
					if bound := router.bounds[event.name]; measured[column] > bound {
						t.Errorf("the route was missing or wrong for %s, want %s at most", measured[column], bound)
					}
				})
			})
			time.Sleep(250 * time.Millisecond) // routers take CPU only while they start
		}
		cells.Wait()
		fmt.Fprintf(&table, "\n%-20s", router.name)
		for column, event := range tableEvents {
			fmt.Fprintf(&table, "  %s %4.1f s", event.name, measured[column].Seconds())
		}
	}
	t.Log(table.String())
}

// setUp starts the router and a node, and returns when the router has the node's route.
func (r tableRouter) setUp(t *testing.T) (*routedNode, *downstream) {
	n := newNodeBehind(t, r.start, "")
	d := newDownstream(n.nodes[1])
	n.start()
	d.waitRouted(true)
	if r.rolloutDone {
		n.stop()
		d.waitRouted(false)
		n.start()
		d.waitRouted(true)
		d.missing() // the row before measures this gap
	}
	return n, d
}

// tableFRR starts the FRR in a directory with the manual's configuration, in which n2 becomes the
// downstream router.
func tableFRR(dir string) func(*host) {
	return func(h *host) {
		h.frrDir = dir
		downstream := "neighbor 192.0.2.12 remote-as 64502\n neighbor 192.0.2.12 passive"
		newFRR(h, strings.Replace(frrOfTheManual(h.T), "neighbor 192.0.2.12 peer-group nodes", downstream, 1))
	}
}

// tablePausingFRR imitates a router that stays Idle after a session with n1 has closed: its
// firewall then resets n1's connections for routerPause.
func tablePausingFRR(h *host) {
	wire.Need(h.T, "nft")
	tableFRR("")(h)
	h.run("nft", fmt.Sprintf(`table ip pause {
		set idle { type ipv4_addr; flags dynamic, timeout; timeout %s; }
		chain input {
			type filter hook input priority 0;
			ip saddr 192.0.2.11 tcp dport 179 tcp flags & (fin | rst) != 0 add @idle { ip saddr }
			ip saddr @idle tcp dport 179 tcp flags syn reject with tcp reset
		}
		chain output {
			type filter hook output priority 0;
			ip daddr 192.0.2.11 tcp sport 179 tcp flags fin add @idle { ip daddr }
		}
	}`, routerPause))
}

func tableBIRD(dir string) func(*host) {
	return func(h *host) {
		h.birdDir = dir
		newBIRD(h, `
protocol bgp { local as 64501; neighbor 192.0.2.11 as 64500; passive; ipv4 { import all; export none; }; }
protocol bgp { local as 64501; neighbor 192.0.2.12 as 64502; passive; ipv4 { import none; export where source = RTS_BGP; }; }
`)
	}
}

// unpackedRouters is where scripts/need puts Debian's OpenBGPD and GoBGP.
const unpackedRouters = "/opt/routers"

func tableOpenBGPD(h *host) {
	const bgpd = unpackedRouters + "/usr/sbin/bgpd"
	wire.Need(h.T, bgpd, "unshare")
	dir, err := os.MkdirTemp("", "bgpd") // not t.TempDir, whose name is too long for a socket
	h.Must(err)
	h.T.Cleanup(func() { os.RemoveAll(dir) })
	h.Must(os.WriteFile(filepath.Join(dir, "bgpd.conf"), []byte(`
AS 64501
router-id 10.0.0.1
socket "`+dir+`/control"
neighbor 192.0.2.11 {
	remote-as 64500
	passive
}
neighbor 192.0.2.12 {
	remote-as 64502
	passive
}
allow from any
allow to 192.0.2.12
`), 0o600))
	// It needs a user of its own, which exists only in its mount namespace.
	h.Must(os.WriteFile(filepath.Join(dir, "passwd"), []byte("_openbgpd:x:65534:65534::"+dir+":/bin/false\n"), 0o644))
	h.start("unshare", "--mount", "sh", "-c", `mount --bind "$1/passwd" /etc/passwd && exec "$0" -d -f "$1/bgpd.conf"`, bgpd, dir)
}

// tableGoBGP starts GoBGP. Its graceful restart helper mode must be enabled explicitly.
func tableGoBGP(h *host) {
	const gobgpd = unpackedRouters + "/usr/bin/gobgpd"
	wire.Need(h.T, gobgpd)
	file := filepath.Join(h.T.TempDir(), "gobgpd.toml")
	h.Must(os.WriteFile(file, []byte(`
[global.config]
as = 64501
router-id = "10.0.0.1"

[[neighbors]]
config = {neighbor-address = "192.0.2.11", peer-as = 64500}
transport.config.passive-mode = true
graceful-restart.config.enabled = true
[[neighbors.afi-safis]]
config.afi-safi-name = "ipv4-unicast"
mp-graceful-restart.config.enabled = true

[[neighbors]]
config = {neighbor-address = "192.0.2.12", peer-as = 64502}
transport.config.passive-mode = true
`), 0o600))
	h.start(gobgpd, "-f", file, "--api-hosts", "127.0.0.1:50051", "--pprof-disable")
}
