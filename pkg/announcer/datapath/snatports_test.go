package datapath

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// masquerade SNATs connections to the node's pod, as kube-proxy does with the policy Cluster. Unlike
// kube-proxy, it keeps the client's port if that is free, so that a test can predict the SNAT port.
func (n *node) masquerade() {
	load(n.Host, "table inet proxy { chain cni { oifname veth tcp dport 8080 masquerade; }; }")
}

// masqueradeWithIPTables is like masquerade, but replaces the Service's rules with iptables rules.
func (n *node) masqueradeWithIPTables() {
	wire.Need(n.T, "iptables", "ip6tables")
	load(n.Host, "flush chain inet proxy services")
	for family, program := range []string{"iptables", "ip6tables"} {
		pod := netip.AddrPortFrom(n.pods[family], 8080)
		n.Sh(fmt.Sprintf("%s -t nat -A PREROUTING -d %s -p tcp --dport 80 -j DNAT --to-destination %s", program, service[family], pod))
		n.Sh(program + " -t nat -A POSTROUTING -o veth -p tcp -j MASQUERADE")
	}
}

// flushMasqueraded closes a connection from reusedPort in each family, and then moves the Service
// from n1 to n2. setUp adds each node's SNAT rules.
func flushMasqueraded(t *testing.T, setUp func(*node)) (l *lan, n1 *node) {
	l = newLAN(t, 2, "")
	n1 = l.nodes[0]
	for _, n := range l.nodes {
		setUp(n)
	}
	l.moveTo(n1)
	l.closeBothEnds(openFromOnePort(l.client, service, 80))
	n1.waitStates(bothInTimeWait)
	l.moveTo(l.nodes[1])
	return l, n1
}

// flowAttributes returns the attribute at path of each conntrack entry that matches.
func (n *node) flowAttributes(matches func(flow) bool, path ...uint16) (values []uint32) {
	var err error
	n.Do(func() {
		err = eachFlow(n.T.Context(), func(f flow) {
			if matches(f) {
				values = append(values, f.number(path...))
			}
		})
	})
	n.Must(err)
	return values
}

// checkSNATPortIsReserved connects through n1 from reusedPort of another client.
func (l *lan) checkSNATPortIsReserved(n1 *node) {
	l.alive("from another client", openFromOnePort(l.router, service, 80))
	ports := n1.flowAttributes(flow.established, nl.CTA_TUPLE_REPLY, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_DST_PORT)
	if len(ports) != 2 || slices.Contains(ports, reusedPort) {
		l.t.Errorf("the new connections have the SNAT ports %v, want two ports other than %d", ports, reusedPort)
	}
}

func TestFlushReservesSNATPorts(t *testing.T) {
	for name, setUp := range map[string]func(*node){
		"nftables": (*node).masquerade,
		"iptables": (*node).masqueradeWithIPTables,
		"liberal TCP tracking": func(n *node) {
			n.masquerade()
			n.Sysctl("net/netfilter/nf_conntrack_tcp_be_liberal", "1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, n1 := flushMasqueraded(t, setUp)
			throughN2 := openFromOnePort(l.client, service, 80)
			l.moveTo(n1)
			l.alive("after the second move", throughN2)
			l.checkSNATPortIsReserved(n1)
		})
	}
}

func TestRealKernelFlushReservesSNATPortsWithIPVS(t *testing.T) {
	if kernel.Emulate(t, kernel.IPVS, kernel.Dummy) {
		return
	}
	l, n1 := flushMasqueraded(t, func(n *node) {
		n.useIPVS()
		n.masquerade()
	})
	fromNewPorts, fromReusedPort := l.open(1), openFromOnePort(l.client, service, 80)
	l.moveTo(n1)
	l.alive("after the second move", fromNewPorts)
	l.checkSNATPortIsReserved(n1)
	for _, talk := range fromReusedPort {
		if err := talk.echo(1); err != nil {
			promises.Known("ipvs-port-reused-between-moves").Seen(t, err)
		}
	}
}

// The kubelet's probes choose their ports without regard to conntrack.
func TestNodeConnectsFromAReservedSNATPort(t *testing.T) {
	l, n1 := flushMasqueraded(t, (*node).masquerade)
	n1.waitStates(bothInTimeWait)
	l.alive("from the node", openFromOnePort(n1.Host, n1.pods, 8080))
	n1.waitStates(map[uint32]int{nl.TCP_CONNTRACK_ESTABLISHED: 2})
}

func TestReservedSNATPortExpires(t *testing.T) {
	for conntrackTimeWait, want := range map[string]uint32{"120": podTimeWait, "40": 40} {
		t.Run(conntrackTimeWait, func(t *testing.T) {
			_, n1 := flushMasqueraded(t, func(n *node) {
				n.masquerade()
				n.Sysctl("net/netfilter/nf_conntrack_tcp_timeout_time_wait", conntrackTimeWait)
			})
			left := n1.flowAttributes(flow.reservation, nl.CTA_TIMEOUT)
			if len(left) != 2 || slices.Min(left) < want/2 || slices.Max(left) > want {
				t.Errorf("the reservations expire in %v s, want two that expire in nearly %d s", left, want)
			}
		})
	}
}

func TestReservationSeconds(t *testing.T) {
	for name, c := range map[string]struct{ remaining, conntrackTimeWait, want int }{
		"just closed":                 {120, 120, 65},
		"closed a minute ago":         {60, 120, 5},
		"the pod has left TIME_WAIT":  {50, 120, 0},
		"a short timeout":             {20, 30, 20},
		"the sysctl is unreadable":    {100, -1, 65},
		"the sysctl has been lowered": {100, 30, 65},
	} {
		if got := reservationSeconds(c.remaining, c.conntrackTimeWait); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestReservedSNATPortsAreLimitedPerEndpointAcrossFlushes(t *testing.T) {
	const endpoints, perFlush = 2, 2 // the pod has an endpoint in each family
	l := newLAN(t, 1, "")
	n := l.nodes[0]
	n.masquerade()
	n.kernel.maxReservedPorts = 3
	l.moveTo(n)
	reserved := 0
	for _, want := range []int{2, 3, 3} {
		l.closeBothEnds(l.open(perFlush))
		n.waitStates(map[uint32]int{nl.TCP_CONNTRACK_TIME_WAIT: endpoints * (reserved + perFlush)})
		n.flushClosed(service...)
		n.waitStates(map[uint32]int{nl.TCP_CONNTRACK_TIME_WAIT: endpoints * want})
		reserved = want
	}
}

// A proxy cycles through its ports. Without a flush, each connection replaces an earlier one in
// conntrack, so the proxy never occupies more SNAT ports than it has ports of its own.
func TestFlushesLeaveSNATPortsForABusyClient(t *testing.T) {
	suite.Slow(t, "opens more than 100,000 connections")
	const firstPort, lastPort = 32768, 60999 // Linux's ephemeral ports
	l := newLAN(t, 1, "")
	n := l.nodes[0]
	load(n.Host, "table inet proxy { chain cni { oifname veth tcp dport 8080 masquerade fully-random; }; }")
	l.client.Sysctl("net/ipv4/tcp_max_tw_buckets", "0")
	l.moveTo(n)
	for flushes := range 5 {
		for port := firstPort; port <= lastPort; port++ {
			// The timeout leaves no time to repeat a SYN.
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: port}, Timeout: 900 * time.Millisecond}
			var conn net.Conn
			var err error
			l.client.Do(func() { conn, err = dialer.Dial("tcp", netip.AddrPortFrom(service[0], 80).String()) })
			if err != nil {
				t.Fatalf("after %d flushes: %v", flushes, err)
			}
			l.closeBothEnds([]*talk{{Conn: conn}})
		}
		began := time.Now()
		n.flushClosed(service...)
		t.Logf("flush %d took %s", flushes+1, time.Since(began).Round(time.Millisecond))
	}
}
