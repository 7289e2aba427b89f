package datapath

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/ping"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// The Service IPs, which are in the subnet of the second network, and the client's IPs.
var (
	service = []netip.Addr{netip.MustParseAddr("198.51.100.100"), netip.MustParseAddr("2001:db8:2::100")}
	outside = []netip.Addr{netip.MustParseAddr("203.0.113.2"), netip.MustParseAddr("2001:db8:3::2")}
)

const header = "apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\n" +
	"pools: [{addresses: [198.51.100.100-198.51.100.199, '2001:db8:2::100/120', 10.10.0.0/16], egress: true}]\n"

const waitTimeout = 5 * time.Second

// lan is a client behind a router, and nodes with one pod each. The router and the nodes share two
// networks; on the second, only the router has addresses. Rules that imitate kube-proxy and a CNI
// DNAT port 80 to the node's own pod, and masquerade.
type lan struct {
	t              testing.TB
	client, router *wire.Host
	nodes          []*node
	snapshot       plan.Snapshot
	later          time.Duration // how far the clock of apply is ahead
}

type node struct {
	*wire.Host
	pod     *wire.Host
	pods    []netip.Addr
	own     []netip.Addr
	links   []plan.Link
	kernel  *Kernel
	history decide.History
	dead    []decide.Target
	silent  map[string]bool // the former owners that do not reply to pings

	stopping bool // the announcer has received SIGTERM, and flushes no closed connections
}

const proxyRules = `table inet proxy {
	chain services { type nat hook prerouting priority dstnat
		ip daddr 198.51.100.100 meta l4proto { tcp, udp } th dport 80 dnat ip to %[1]s:8080
		ip6 daddr 2001:db8:2::100 meta l4proto { tcp, udp } th dport 80 dnat ip6 to [%[2]s]:8080; }
	chain forward { type filter hook forward priority 0; ct state invalid drop; }
	chain cni { type nat hook postrouting priority srcnat
		ip saddr 10.244.0.0/16 ip daddr != 10.244.0.0/16 masquerade
		ip6 saddr fd00::/16 ip6 daddr != fd00::/16 masquerade; }
}`

func newLAN(t testing.TB, nodes int, configYAML string) *lan {
	wire.Need(t, "nft", "ip")
	l := &lan{t: t, client: wire.NewHost(t, "client"), router: newRouter(t, "router")}
	l.configure(configYAML)
	join(l.router, "out", l.client, "eth0")
	ip(l.router, "link add lan type bridge", "link add dmz type bridge", "link set lan up", "link set dmz up",
		"addr add 192.0.2.1/24 dev lan", "addr add 2001:db8:1::1/64 dev lan", "addr add 198.51.100.1/24 dev dmz", "addr add 2001:db8:2::1/64 dev dmz",
		"addr add 203.0.113.1/24 dev out", "addr add 2001:db8:3::1/64 dev out")
	ip(l.client, "addr add 203.0.113.2/24 dev eth0", "addr add 2001:db8:3::2/64 dev eth0", "route add default via 203.0.113.1", "route add default via 2001:db8:3::1")
	serve(l.client)
	for i := 1; i <= nodes; i++ {
		l.addNode(i, nodes)
	}
	l.snapshot.Services = []plan.Service{{
		Namespace: "shop", Name: "web", Addresses: service, Allocated: true, Local: true,
		Ports: []plan.Port{{Protocol: plan.TCP, Number: 80}, {Protocol: plan.UDP, Number: 80}},
	}}
	return l
}

func newRouter(t testing.TB, name string) *wire.Host {
	h := wire.NewHost(t, name)
	for key, value := range map[string]string{
		"ipv4/ip_forward": "1", "ipv6/conf/all/forwarding": "1", "ipv4/conf/all/rp_filter": "0", "ipv4/conf/default/rp_filter": "0",
		"ipv4/conf/all/send_redirects": "0", "ipv4/icmp_ratelimit": "0", "ipv6/icmp/ratelimit": "0",
	} {
		h.Sysctl("net/"+key, value)
	}
	return h
}

func (l *lan) configure(configYAML string) {
	var err error
	l.snapshot.Config, err = config.Load([]byte(header + configYAML))
	l.router.Must(err)
}

func (l *lan) addNode(i, nodes int) {
	name := fmt.Sprint("n", i)
	n := &node{Host: newRouter(l.t, name), pod: wire.NewHost(l.t, "pod-"+name), kernel: NewKernel()}
	l.t.Cleanup(func() { n.kernel.Close() })
	f := func(format string) string { return strings.ReplaceAll(format, "#", fmt.Sprint(i)) }
	n.own = []netip.Addr{netip.MustParseAddr(f("192.0.2.1#")), netip.MustParseAddr(f("2001:db8:1::1#"))}
	n.pods = []netip.Addr{netip.MustParseAddr(f("10.244.#.2")), netip.MustParseAddr(f("fd00:#::2"))}
	join(l.router, f("lan#"), n.Host, "eth0")
	join(l.router, f("dmz#"), n.Host, "eth1")
	join(n.Host, "veth", n.pod, "eth0")
	ip(l.router, f("link set lan# master lan"), f("link set dmz# master dmz"))
	commands := []string{
		f("addr add 192.0.2.1#/24 dev eth0"), f("addr add 2001:db8:1::1#/64 dev eth0"), f("addr add 10.244.#.1/24 dev veth"), f("addr add fd00:#::1/64 dev veth"),
		"route add default via 192.0.2.1", "route add default via 2001:db8:1::1",
	}
	for other := 1; other <= nodes; other++ {
		if other != i {
			commands = append(commands, fmt.Sprintf("route add 10.244.%d.0/24 via 192.0.2.1%[1]d\nroute add fd00:%[1]d::/64 via 2001:db8:1::1%[1]d", other))
		}
	}
	ip(n.Host, commands...)
	ip(n.pod, f("addr add 10.244.#.2/24 dev eth0"), f("addr add fd00:#::2/64 dev eth0"), f("route add default via 10.244.#.1"), f("route add default via fd00:#::1"))
	load(n.Host, fmt.Sprintf(proxyRules, n.pods[0], n.pods[1]))
	serve(n.pod)
	serve(n.Host)
	n.links = []plan.Link{n.link("eth0"), n.link("eth1")}
	n.links[0].Default, n.links[0].Address = true, n.own[0]
	n.links[0].Prefixes = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8:1::/64")}
	l.nodes = append(l.nodes, n)
	l.snapshot.Nodes = append(l.snapshot.Nodes, plan.Node{Name: name, Addresses: n.own, Ready: true})
	l.snapshot.Members = append(l.snapshot.Members, plan.Member{Name: name, Links: n.links})
}

func (n *node) link(name string) plan.Link {
	a := n.Link(name).Attrs()
	return plan.Link{Name: name, Index: a.Index, MAC: a.HardwareAddr.String(), Up: true}
}

func join(a *wire.Host, here string, b *wire.Host, there string) {
	a.Must(a.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: here, TxQLen: -1}, PeerName: there, PeerNamespace: netlink.NsFd(b.Space)}))
	a.Up(here)
	b.Up(there)
}

var addsIPv6 = regexp.MustCompile(`(?m)addr add \S*:.*$`)

// ip runs commands of ip(8) on h. It adds IPv6 addresses with nodad: even with accept_dad=0, a new
// address is otherwise tentative, and cannot be bound, until a kernel worker has run.
func ip(h *wire.Host, commands ...string) {
	batch := addsIPv6.ReplaceAllString(strings.Join(commands, "\n"), "$0 nodad")
	h.Sh("ip -batch - <<'END'\n" + batch + "\nEND")
}

func load(h *wire.Host, ruleset string) { h.Sh("nft -f - <<'END'\n" + ruleset + "\nEND") }

// serve starts TCP and UDP servers on port 8080 that reply with the host's name and the client's
// address. The TCP server then echoes its input.
func serve(h *wire.Host) {
	var listener net.Listener
	var packets net.PacketConn
	var err error
	h.Do(func() {
		if listener, err = net.Listen("tcp", ":8080"); err == nil {
			packets, err = net.ListenPacket("udp", ":8080")
		}
	})
	h.Must(err)
	h.T.Cleanup(func() { _, _ = listener.Close(), packets.Close() })
	greeting := func(client net.Addr) []byte {
		return fmt.Appendln(nil, h.Name, netip.MustParseAddrPort(client.String()).Addr())
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				if _, err := conn.Write(greeting(conn.RemoteAddr())); err == nil {
					_, _ = io.Copy(conn, conn) // the client notices any failure
				}
			}()
		}
	}()
	go func() {
		for buf := make([]byte, 100); ; {
			_, from, err := packets.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = packets.WriteTo(greeting(from), from) // the client notices any failure
		}
	}()
}

// moveTo makes the given nodes serve the Service, and routes its packets to them.
func (l *lan) moveTo(nodes ...*node) {
	var names []string
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	l.snapshot.Services[0].Endpoints.Ready = names
	l.apply(time.Now(), l.nodes...)
	l.route(nodes...)
}

// route makes the router send the Service's packets to the given nodes.
func (l *lan) route(nodes ...*node) {
	for family, address := range service {
		route := fmt.Sprint("route replace ", address)
		for _, n := range nodes {
			route += fmt.Sprint(" nexthop via ", n.own[family])
		}
		ip(l.router, route)
	}
}

// apply updates the nftables rules of the given nodes from l.snapshot, as their Reconcilers would
// after a pass.
func (l *lan) apply(now time.Time, nodes ...*node) {
	l.t.Helper()
	now = now.Add(l.later)
	for _, n := range nodes {
		s := l.snapshot
		s.Node, s.Links = n.Name, n.links
		var err error
		n.Do(func() {
			if n.history == nil {
				var left []decide.Entry
				if left, err = n.kernel.Inherit(now); err != nil {
					return
				}
				n.history = decide.Restore(s, left)
			}
			p := decide.NewPlan(s, plan.Decide(s)).WithProgram(n.kernel.Limits().programDrains())
			before := n.history
			n.history = before.Step(now, p, n.silent)
			want := decide.Want(p, n.history)
			want.Dead = n.dead
			toFlush := n.history.ClosedToFlush(n.Name, before)
			if err = n.kernel.Set(now, want); err == nil && len(toFlush) > 0 && !n.stopping {
				err = n.kernel.FlushClosed(l.t.Context(), toFlush)
			}
		})
		n.Must(err)
	}
}

// maintain calls Kernel.Maintain, as the Reconciler does every few seconds, and returns the
// resulting Limits.
func (n *node) maintain() (limits Limits) {
	n.T.Helper()
	var err error
	n.Do(func() {
		err = n.kernel.Maintain(time.Now())
		limits = n.kernel.Limits()
	})
	n.Must(err)
	return limits
}

// restart simulates a restart of all announcers: it discards their in-memory state, and applies the
// snapshot again.
func (l *lan) restart() {
	for _, n := range l.nodes {
		n.kernel.Close()
		n.kernel, n.history, n.stopping = NewKernel(), nil, false
	}
	l.apply(time.Now(), l.nodes...)
}

// talk is a connection to a host's server.
type talk struct {
	net.Conn
	server string
	seenAs netip.Addr
}

func connect(from *wire.Host, network string, to netip.Addr, port uint16) (*talk, error) {
	conn, err := from.Dial(network, netip.AddrPortFrom(to, port).String())
	if err != nil {
		return nil, err
	}
	from.T.Cleanup(func() { _ = conn.Close() })
	t := &talk{Conn: conn}
	return t, t.greet(network == "udp")
}

func (t *talk) greet(ask bool) error {
	err := t.SetDeadline(time.Now().Add(waitTimeout))
	if err == nil && ask {
		_, err = t.Write([]byte("?"))
	}
	if err != nil {
		return err
	}
	line, err := bufio.NewReader(t).ReadString('\n')
	if err == nil {
		server, client, _ := strings.Cut(strings.TrimSpace(line), " ")
		t.server, t.seenAs = server, netip.MustParseAddr(client).Unmap()
	}
	return err
}

// echo sends size bytes, and reads them back.
func (t *talk) echo(size int) error {
	if err := t.SetDeadline(time.Now().Add(waitTimeout + time.Duration(size>>20)*time.Second)); err != nil {
		return err
	}
	written := make(chan error, 1)
	go func() {
		var err error
		for chunk, left := make([]byte, min(size, 64<<10)), size; left > 0 && err == nil; left -= len(chunk) {
			_, err = t.Write(chunk[:min(left, len(chunk))])
		}
		written <- err
	}()
	_, err := io.CopyN(io.Discard, t, int64(size))
	if writing := <-written; writing != nil {
		return writing
	}
	return err
}

// open opens the given number of TCP connections to the Service in each family.
func (l *lan) open(each int) (talks []*talk) {
	l.t.Helper()
	for _, address := range slices.Repeat(service, each) {
		t, err := connect(l.client, "tcp", address, 80)
		l.client.Must(err)
		talks = append(talks, t)
	}
	return talks
}

func (l *lan) alive(when string, talks []*talk) {
	l.t.Helper()
	for _, t := range talks {
		if err := t.echo(100 << 10); err != nil {
			l.t.Fatalf("%s, a connection to %s: %v", when, t.server, err)
		}
	}
}

// pings reports whether three pings from one socket get a reply from the address. It waits long
// enough for neighbour resolution, which may take seconds on a new interface.
func pings(from *wire.Host, to netip.Addr) bool { return pingsUpTo(from, to, 200) }

// dropsPings reports whether the address fails to reply to pings. It gives up sooner than pings
// does.
func dropsPings(from *wire.Host, to netip.Addr) bool { return !pingsUpTo(from, to, 30) }

func pingsUpTo(from *wire.Host, to netip.Addr, requests int) bool {
	var conn *ping.Conn
	var err error
	from.Do(func() { conn, err = ping.Open() })
	from.Must(err)
	defer conn.Close()
	for replies, left := 0, requests; left > 0; left-- {
		conn.Request(to)
		time.Sleep(50 * time.Millisecond)
		if slices.Contains(conn.Replies(), to) {
			replies++
		}
		if replies == 3 {
			return true
		}
	}
	return false
}
