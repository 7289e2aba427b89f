package links

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// inNamespace reruns the calling test in a child process with its own network namespace. It returns
// true in the child and false in the parent.
func inNamespace(t *testing.T) bool {
	t.Helper()
	const marker = "CCM_TEST_IN_NETNS"
	if os.Getenv(marker) == t.Name() {
		return true
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self, "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=5m")
	cmd.Env = append(os.Environ(), marker+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if uid := os.Getuid(); uid != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	out, err := cmd.CombinedOutput()
	switch {
	case cmd.Process != nil && err != nil:
		t.Fatalf("in its own namespace: %v\n%s", err, out)
	case err != nil && os.Getenv("CCM_REQUIRE_NETNS") == "1":
		t.Fatalf("no network namespace of its own: %v", err)
	case err != nil:
		t.Skipf("no network namespace of its own: %v", err)
	default:
		t.Logf("%s", out)
	}
	return false
}

// namespace modifies real interfaces and checks that a Watcher picks up the changes.
type namespace struct {
	t       *testing.T
	links   *Watcher
	slowest time.Duration
}

func watchNamespace(t *testing.T) *namespace {
	k := &namespace{t: t, links: NewWatcher(func() {}, (&logBuffer{}).logger())}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- k.links.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	return k
}

func (n *namespace) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *namespace) link(name string) netlink.Link {
	n.t.Helper()
	l, err := netlink.LinkByName(name)
	n.must(err)
	return l
}

// veth creates a veth pair and brings both ends up.
func (n *namespace) veth(name, peer string) {
	n.t.Helper()
	a := netlink.NewLinkAttrs()
	a.Name = name
	n.must(netlink.LinkAdd(&netlink.Veth{LinkAttrs: a, PeerName: peer}))
	n.must(netlink.LinkSetUp(n.link(peer)))
	n.must(netlink.LinkSetUp(n.link(name)))
}

func (n *namespace) address(name, address string) {
	n.t.Helper()
	a, err := netlink.ParseAddr(address)
	n.must(err)
	n.must(netlink.AddrAdd(n.link(name), a))
}

// shows waits until the description of the named interface equals want.
func (n *namespace) shows(name, want string) {
	n.t.Helper()
	began := time.Now()
	eventually(n.t, name, func() string {
		if got := n.describe(name); got != want {
			return fmt.Sprintf("is %q, want %q", got, want)
		}
		return ""
	})
	n.slowest = max(n.slowest, time.Since(began))
}

func (n *namespace) describe(name string) string {
	table, err := n.links.Table()
	if err != nil {
		return err.Error()
	}
	if cause, ok := table.LeftOut[name]; ok {
		return "left out: " + string(cause)
	}
	i := slices.IndexFunc(table.Links, func(l Link) bool { return l.Name == name })
	if i < 0 {
		return "absent"
	}
	l := table.Links[i]
	words := []string{"down"}
	if l.Up {
		words[0] = "up"
	}
	for _, p := range l.Prefixes {
		words = append(words, p.String())
	}
	if l.Default {
		words = append(words, fmt.Sprint("default metric ", l.Metric))
	}
	return strings.Join(words, " ")
}

func TestLinksFollowTheKernel(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := watchNamespace(t)
	k.shows("lo", "left out: Loopback")
	k.shows("eth0", "absent")

	k.veth("eth0", "far0")
	k.shows("eth0", "up")
	k.address("eth0", "192.0.2.11/24")
	k.shows("eth0", "up 192.0.2.0/24")
	k.address("eth0", "2001:db8::11/64")
	k.shows("eth0", "up 192.0.2.0/24 2001:db8::/64")
	k.must(netlink.RouteAdd(&netlink.Route{Gw: net.IPv4(192, 0, 2, 1), LinkIndex: k.link("eth0").Attrs().Index, Priority: 100}))
	k.shows("eth0", "up 192.0.2.0/24 2001:db8::/64 default metric 0")

	// The peer goes down and comes back. The interface is up again after the hold-down.
	k.must(netlink.LinkSetDown(k.link("far0")))
	k.shows("eth0", "down 192.0.2.0/24 2001:db8::/64 default metric 0")
	slowest, back := k.slowest, time.Now()
	k.must(netlink.LinkSetUp(k.link("far0")))
	k.shows("eth0", "up 192.0.2.0/24 2001:db8::/64 default metric 0")
	if took := time.Since(back); took < carrierHoldDown {
		t.Errorf("the link counted again after %s, want %s", took, carrierHoldDown)
	}
	k.slowest = slowest

	// The interface is renamed while it is up.
	k.must(netlink.LinkSetName(k.link("eth0"), "lan0"))
	k.shows("eth0", "absent")
	k.shows("lan0", "up 192.0.2.0/24 2001:db8::/64 default metric 0")

	// The MAC changes, as after a bond failover.
	k.must(netlink.LinkSetHardwareAddr(k.link("lan0"), net.HardwareAddr{2, 0, 0, 0, 0, 9}))
	eventually(t, "the MAC", func() string {
		table, _ := k.links.Table()
		for _, l := range table.Links {
			if l.Name == "lan0" && l.MAC == "02:00:00:00:00:09" {
				return ""
			}
		}
		return fmt.Sprint(table.Links)
	})

	// The interface is deleted, and recreated with the same name and a new index.
	before := k.link("lan0").Attrs().Index
	k.must(netlink.LinkDel(k.link("lan0")))
	k.shows("lan0", "absent")
	k.veth("lan0", "far0")
	k.shows("lan0", "up")
	table, _ := k.links.Table()
	for _, l := range table.Links {
		if l.Name == "lan0" && l.Index == before {
			t.Error("the index is the old one")
		}
	}
	t.Logf("the slowest change was seen after %s", k.slowest)
}

func TestLinksThatCarryNothingAreLeftOut(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := watchNamespace(t)
	k.veth("eth0", "far0")
	k.shows("eth0", "up")

	// A bridge port substitutes for a bond member.
	a := netlink.NewLinkAttrs()
	a.Name = "br0"
	k.must(netlink.LinkAdd(&netlink.Bridge{LinkAttrs: a}))
	k.must(netlink.LinkSetUp(k.link("br0")))
	k.must(netlink.LinkSetMaster(k.link("eth0"), k.link("br0")))
	k.shows("eth0", "left out: Enslaved")
	k.address("br0", "192.0.2.11/24")
	k.shows("br0", "up 192.0.2.0/24")
	k.must(netlink.LinkSetNoMaster(k.link("eth0")))
	k.shows("eth0", "up")

	k.must(netlink.LinkSetARPOff(k.link("eth0")))
	k.shows("eth0", "left out: NoARP")
	k.must(netlink.LinkSetARPOn(k.link("eth0")))
	k.shows("eth0", "up")

	m := netlink.NewLinkAttrs()
	m.Name, m.ParentIndex = "mac0", k.link("eth0").Attrs().Index
	k.must(netlink.LinkAdd(&netlink.Macvlan{LinkAttrs: m, Mode: netlink.MACVLAN_MODE_BRIDGE}))
	k.must(netlink.LinkSetUp(k.link("mac0")))
	k.shows("mac0", "up")

	tun := netlink.NewLinkAttrs()
	tun.Name = "tunnel"
	if err := netlink.LinkAdd(&netlink.Tuntap{LinkAttrs: tun, Mode: netlink.TUNTAP_MODE_TUN}); err != nil {
		t.Logf("no tun device here, its stand-in is in TestLinksThatAreLeftOut: %v", err)
		return
	}
	k.shows("tunnel", "left out: NotEthernet")
}

func TestFlappingLinkLeavesNothingBehind(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := watchNamespace(t)
	k.veth("eth0", "far0")
	k.address("eth0", "192.0.2.11/24")
	k.shows("eth0", "up 192.0.2.0/24")
	files := openFiles(t)
	for range 20 {
		k.must(netlink.LinkSetDown(k.link("eth0")))
		k.must(netlink.LinkSetUp(k.link("eth0")))
	}
	for i := range 20 {
		k.veth(fmt.Sprint("a", i), fmt.Sprint("b", i))
		k.must(netlink.LinkDel(k.link(fmt.Sprint("a", i))))
	}
	k.shows("eth0", "up 192.0.2.0/24")
	k.shows("a19", "absent")
	eventually(t, "open files", func() string {
		if now := openFiles(t); now > files {
			return fmt.Sprintf("%d, before %d", now, files)
		}
		return ""
	})
}

func openFiles(t *testing.T) int {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

func TestTableKnowsDefaultRoutesByFamilyAlsoOfLinksThatAreLeftOut(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := &namespace{t: t}
	lo, err := netlink.LinkByName("lo")
	k.must(err)
	k.must(netlink.LinkSetUp(lo))
	all, err := netlink.ParseIPNet("0.0.0.0/0")
	k.must(err)
	k.must(netlink.RouteAdd(&netlink.Route{LinkIndex: lo.Attrs().Index, Dst: all}))
	r, err := readLinks()
	k.must(err)
	if table := r.table(); !table.Default4 || table.Default6 {
		t.Errorf("want only that of IPv4: %+v", table)
	}
}
