package datapath

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// A phone sends and receives on one fixed UDP port, as in SIP.
type phone struct {
	host *wire.Host
	conn *net.UDPConn
}

const phonePort = 5060

func newPhone(h *wire.Host, own netip.Addr) phone {
	p := phone{host: h}
	var err error
	h.Do(func() {
		p.conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(own, phonePort)))
	})
	h.Must(err)
	h.T.Cleanup(func() { _ = p.conn.Close() })
	return p
}

// call sends a datagram to the phone at ip, and returns the source that other sees.
func (p phone) call(ip netip.Addr, other phone) netip.AddrPort {
	_, err := p.conn.WriteToUDPAddrPort([]byte("?"), netip.AddrPortFrom(ip, phonePort))
	p.host.Must(err)
	p.host.Must(other.conn.SetReadDeadline(time.Now().Add(waitTimeout)))
	_, source, err := other.conn.ReadFromUDPAddrPort(make([]byte, 1))
	p.host.Must(err)
	return source
}

// maintainAt calls Kernel.Maintain with the given time.
func (n *node) maintainAt(now time.Time) {
	var err error
	n.Do(func() { err = n.kernel.Maintain(now) })
	n.Must(err)
}

func TestUDPFlowWithEgressRegainsItsPorts(t *testing.T) {
	for family, name := range []string{"IPv4", "IPv6"} {
		t.Run(name, func(t *testing.T) {
			l := newLAN(t, 1, "")
			n, serviceIP, peerIP := l.nodes[0], service[family], outside[family]
			load(n.Host, fmt.Sprintf(`table inet proxy { chain services {
				ip daddr %s udp dport %d dnat ip to %s
				ip6 daddr %s udp dport %[2]d dnat ip6 to %[5]s; }; }`, service[0], phonePort, n.pods[0], service[1], n.pods[1]))
			svc := &l.snapshot.Services[0]
			svc.Ports = append(svc.Ports, plan.Port{Protocol: plan.UDP, Number: phonePort})
			l.moveTo(n)
			pod, peer := newPhone(n.pod, n.pods[family]), newPhone(l.client, peerIP)
			sources := func() [2]netip.AddrPort { return [2]netip.AddrPort{pod.call(peerIP, peer), peer.call(serviceIP, pod)} }
			want := [2]netip.AddrPort{netip.AddrPortFrom(serviceIP, phonePort), netip.AddrPortFrom(peerIP, phonePort)}
			sources()

			l.enableEgress()
			set := time.Now()
			l.apply(set, n)
			changed := sources()
			if changed[0] == want[0] || changed[1] == want[1] {
				t.Fatalf("the kernel has not changed both ports: %v", changed)
			}
			n.maintainAt(set.Add(time.Second))
			if got := sources(); got != changed {
				t.Errorf("after 1 s, the sources are %v, want %v still", got, changed)
			}
			n.maintainAt(set.Add(3 * time.Second))
			if got := sources(); got != want {
				t.Errorf("after 3 s, the sources are %v, want %v", got, want)
			}
		})
	}
}

// A client that the service proxy masquerades gets a random port on purpose.
func TestRestoringPortsSparesOtherFlowsAndRunsOnce(t *testing.T) {
	l := newLAN(t, 1, "")
	n := l.nodes[0]
	load(n.Host, `table inet snatting { chain early { type nat hook postrouting priority 0
		ip saddr 203.0.113.2 udp dport 8080 masquerade fully-random
		ip saddr 192.0.2.1 udp dport 8080 snat ip to 192.0.2.1:1000; }; }`)
	l.enableEgress()
	set := time.Now()
	l.moveTo(n)
	countFlows := func() (count int) {
		var err error
		n.Do(func() {
			err = eachFlow(t.Context(), func(f flow) {
				if f.protocol() == plan.UDP {
					count++
				}
			})
		})
		n.Must(err)
		return count
	}
	sees(t, n.pod, "udp", outside[0], service[0])
	_, err := connect(l.client, "udp", service[0], 80)
	n.Must(err)
	n.maintainAt(set.Add(30 * time.Second))
	if got := countFlows(); got != 2 {
		t.Errorf("%d flows are left, want the unchanged one and the masqueraded one", got)
	}

	_, err = connect(l.router, "udp", service[0], 80) // gets port 1000
	n.Must(err)
	n.maintainAt(set.Add(40 * time.Second))
	if got := countFlows(); got != 3 {
		t.Errorf("%d flows are left, want 3: a later flow keeps its changed port", got)
	}
}
