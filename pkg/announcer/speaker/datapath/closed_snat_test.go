package datapath

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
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

// numbers returns the attribute at path of each conntrack entry that matches.
func (n *node) numbers(matches func(flow) bool, path ...uint16) (numbers []uint32) {
	var err error
	n.Do(func() {
		err = eachFlow(n.T.Context(), func(f flow) {
			if matches(f) {
				numbers = append(numbers, f.number(path...))
			}
		})
	})
	n.Must(err)
	return numbers
}

// checkSNATPortIsReserved connects through n1 from reusedPort of another client.
func (l *lan) checkSNATPortIsReserved(n1 *node) {
	l.alive("from another client", openFromOnePort(l.router, service, 80))
	ports := n1.numbers(flow.established, nl.CTA_TUPLE_REPLY, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_DST_PORT)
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

func TestReservedSNATPortExpiresWithItsConnection(t *testing.T) {
	const seconds = 60
	_, n1 := flushMasqueraded(t, func(n *node) {
		n.masquerade()
		n.Sysctl("net/netfilter/nf_conntrack_tcp_timeout_time_wait", fmt.Sprint(seconds))
	})
	left := n1.numbers(flow.closed, nl.CTA_TIMEOUT)
	if len(left) != 2 || slices.Min(left) < seconds/2 || slices.Max(left) > seconds {
		t.Errorf("the reservations expire in %v s, want two that expire in nearly %d s", left, seconds)
	}
}
