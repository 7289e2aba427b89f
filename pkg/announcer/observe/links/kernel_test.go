package links

import (
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/ping"
	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestRealKernelLinks(t *testing.T) {
	if kernel.Emulate(t, kernel.Bond, kernel.VLAN, kernel.Dummy, kernel.VRF) {
		return
	}
	t.Run("Kinds", kindsOfLinks)
	t.Run("Connectors", connectorsOfBondPorts)
	t.Run("EchoInAVRF", echoInAVRF)
	for name, timers := range map[string]func(*netlink.Bond){
		"Miimon":    func(b *netlink.Bond) { b.Miimon = 100 },
		"Downdelay": func(b *netlink.Bond) { b.Miimon, b.DownDelay = 100, 200 },
		"ARP":       func(b *netlink.Bond) { b.ArpInterval, b.ArpIpTargets = 250, []net.IP{net.IPv4(192, 0, 2, 1)} },
	} {
		t.Run("Failover"+name, func(t *testing.T) { bondFailsOverInTime(t, timers) })
	}
}

// machine is a host with a Watcher. Its eth0 and eth1 lead to a switch, which is 192.0.2.1
// and 2001:db8::1.
type machine struct {
	*wire.Host
	sw      *wire.Host
	watcher *Watcher
}

func newMachine(t *testing.T) machine {
	m := machine{wire.NewHost(t, "node"), wire.NewHost(t, "switch"), NewWatcher(func() {}, slog.New(slog.DiscardHandler))}
	m.sw.Must(m.sw.Net.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br", HardwareAddr: macOf(0xff)}}))
	m.sw.Up("br")
	m.sw.Sysctl("net/ipv4/conf/all/arp_ignore", "1") // otherwise a port removed from the bridge replies to ARP
	m.sw.Address("br", "192.0.2.1/24")
	m.sw.Address("br", "2001:db8::1/64")
	for _, name := range []string{"eth0", "eth1"} {
		m.Must(m.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}, PeerName: name, PeerNamespace: netlink.NsFd(m.sw.Space)}))
		m.sw.Must(m.sw.Net.LinkSetMaster(m.sw.Link(name), m.sw.Link("br")))
		m.sw.Up(name)
	}
	m.Go(m.watcher.Run)
	return m
}

// add creates the interface l, attaches the named ports to it, and brings it up.
func (m machine) add(l netlink.Link, ports ...string) {
	m.T.Helper()
	m.Must(m.Net.LinkAdd(l))
	for _, port := range ports {
		m.Must(m.Net.LinkSetMaster(m.Link(port), l))
	}
	m.Up(l.Attrs().Name)
}

func (m machine) addBond(timers func(*netlink.Bond)) {
	m.T.Helper()
	bond := netlink.NewLinkBond(netlink.LinkAttrs{Name: "bond0"})
	bond.Mode = netlink.BOND_MODE_ACTIVE_BACKUP
	timers(bond)
	m.add(bond, "eth0", "eth1")
}

// await waits until the named interface satisfies the predicate, and returns the interface.
func (m machine) await(name string, is func(Link) bool) (l Link) {
	m.T.Helper()
	wire.Eventually(m.T, time.Minute, 10*time.Millisecond, func() error {
		table, err := m.watcher.Table()
		if err != nil {
			return err
		}
		if l = find(table, name); !is(l) {
			return fmt.Errorf("%s is %+v", name, l)
		}
		return nil
	})
	return l
}

func openEcho(h *wire.Host) (c *ping.Conn) {
	var err error
	h.Do(func() { c, err = ping.Open() })
	h.Must(err)
	h.T.Cleanup(func() { h.Must(c.Close()) })
	return c
}

const pingInterval = 10 * time.Millisecond

// missed pings the given IP until it replies, and returns the number of pings lost before that.
func missed(t *testing.T, c *ping.Conn, to string) int {
	t.Helper()
	c.Replies()
	for n := range 1000 {
		c.Request(netip.MustParseAddr(to))
		if time.Sleep(pingInterval); len(c.Replies()) > 0 {
			return n
		}
	}
	t.Fatalf("%s does not reply", to)
	return 0
}

func TestBridgeOfContainersIsVirtualUntilItHasAnUplink(t *testing.T) {
	const bridge = "br-1a2b3c4d5e6f"
	m := newMachine(t)
	m.Must(m.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "veth12ab"}, PeerName: "pod", PeerNamespace: netlink.NsFd(m.sw.Space)}))
	m.add(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: bridge}}, "veth12ab")
	m.Address(bridge, "203.0.113.1/24")
	m.await(bridge, func(l Link) bool { return l.Virtual && len(l.Prefixes) == 1 })
	m.Must(m.Net.LinkSetMaster(m.Link("eth0"), m.Link(bridge)))
	m.await(bridge, func(l Link) bool { return l.Name == bridge && !l.Virtual })
}

func kindsOfLinks(t *testing.T) {
	m := newMachine(t)
	m.addBond(func(b *netlink.Bond) { b.Miimon, b.DownDelay = 100, 200 })
	m.add(&netlink.Vlan{VlanId: 20, LinkAttrs: netlink.LinkAttrs{Name: "bond0.20", ParentIndex: m.Link("bond0").Attrs().Index}})
	m.add(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}}, "bond0.20")
	m.add(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Name: "dummy0"}})
	m.await("br0", func(l Link) bool { return l.Up && !l.Virtual && l.Silence == 1050*time.Millisecond })
	table, err := m.watcher.Table()
	m.Must(err)
	for name, want := range map[string]Cause{"eth0": Enslaved, "bond0.20": Enslaved, "dummy0": NoARP, "bond0": ""} {
		if got := table.LeftOut[name]; got != want {
			t.Errorf("%s is left out for %q, want %q", name, got, want)
		}
	}
}

// connectorsOfBondPorts uses a tap, which reports any connector that was set, and a dummy, whose
// driver reports none.
func connectorsOfBondPorts(t *testing.T) {
	m := newMachine(t)
	m.Sh("test -e /dev/net/tun || modprobe tun; ip tuntap add tap0 mode tap; ip link add dummy0 type dummy")
	m.add(netlink.NewLinkBond(netlink.LinkAttrs{Name: "bond0"}), "eth0", "tap0", "dummy0")
	index := func(name string) int { return m.Link(name).Attrs().Index }
	tap := index("tap0")
	for _, c := range []connector{fibre, directAttach} {
		var r Dump
		var err error
		m.Do(func() { err = setConnector(tap, c) })
		m.Must(err)
		m.Do(func() { r, err = readLinks() })
		m.Must(err)
		want := map[int]connector{index("eth0"): twistedPair, tap: c, index("dummy0"): unknownConnector}
		if !maps.Equal(r.connectors, want) {
			t.Errorf("got %v, want %v", r.connectors, want)
		}
	}
}

func setConnector(index int, c connector) error {
	request, err := ethtoolRequest(unix.ETHTOOL_MSG_LINKINFO_SET, index)
	if err != nil {
		return err
	}
	request.Flags |= unix.NLM_F_ACK
	request.AddRawData(nl.NewRtAttr(unix.ETHTOOL_A_LINKINFO_PORT, []byte{byte(c)}).Serialize())
	_, err = request.Execute(unix.NETLINK_GENERIC, 0)
	return err
}

// bondFailsOverInTime breaks a bond's active port. It checks that the failover is reported, and
// that the outage is in line with Link.Silence.
func bondFailsOverInTime(t *testing.T, timers func(*netlink.Bond)) {
	m := newMachine(t)
	m.addBond(timers)
	m.Address("bond0", "192.0.2.2/24")
	pings := openEcho(m.sw)
	missed(t, pings, "192.0.2.2")
	time.Sleep(time.Second) // for the bond to find both ports up
	before := m.await("bond0", func(l Link) bool { return l.Up && l.Silence > 0 })

	bond := m.Link("bond0").(*netlink.Bond)
	active, err := m.Net.LinkByIndex(bond.ActiveSlave)
	m.Must(err)
	remaining := before.Silence
	if port := active.Attrs().Name; bond.Miimon > 0 {
		m.sw.PullCopperCable(port)
		remaining -= wire.CopperCarrierDelay
	} else {
		m.sw.Must(m.sw.Net.LinkSetNoMaster(m.sw.Link(port))) // the carrier stays
	}
	// Count lost pings, as the failure detector does, so that a stall of this test adds no time.
	silence := time.Duration(missed(t, pings, "192.0.2.2")) * pingInterval
	t.Logf("silent for %s; Link.Silence leaves %s", silence, remaining)
	if silence > 2*remaining {
		t.Errorf("want %s, or twice that on a busy machine", remaining)
	}
	m.await("bond0", func(l Link) bool { return l.Up && l.Failovers != before.Failovers })
}

func echoInAVRF(t *testing.T) {
	m := newMachine(t)
	m.add(&netlink.Vrf{Table: 10, LinkAttrs: netlink.LinkAttrs{Name: "red"}}, "eth0")
	m.Up("eth0")
	m.Address("eth0", "192.0.2.2/24")
	m.Address("eth0", "2001:db8::2/64")
	m.await("eth0", func(l Link) bool { return l.Up && l.VRF && len(l.Prefixes) == 2 })
	table, err := m.watcher.Table()
	m.Must(err)
	pings := openEcho(m.Host)
	pings.Link = table.VRFLink
	missed(t, pings, "192.0.2.1")
	missed(t, pings, "2001:db8::1")
	missed(t, pings, "127.0.0.1")
}
