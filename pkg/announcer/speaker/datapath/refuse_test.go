package datapath

import (
	"fmt"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

func TestUntranslatedConnectionIsResetOnlyAfterLingering(t *testing.T) {
	l := newLAN(t, 2, "")
	for _, n := range l.nodes { // like Calico's eBPF mode, the proxy translates only after a SYN
		load(n.Host, "insert rule inet proxy services tcp flags & syn == 0 accept")
	}
	l.moveTo(l.nodes[0])
	old := l.open(1)
	l.moveTo(l.nodes[1])
	fresh := l.open(1)
	l.alive("while n1 lingers", old)
	l.apply(time.Now().Add(5*time.Minute), l.nodes...)
	l.reset("afterwards", old)
	l.alive("on the new owner", fresh)
}

// n1 forwards the Service's packets without DNAT, and then loses their conntrack entries.
func TestUntranslatedConnectionThatWorksIsSpared(t *testing.T) {
	for name, c := range map[string]struct {
		advertisement string
		serving       int
		toOwnPod      bool // route to n1's pod, which translates them, instead of n2
	}{
		"the owner routes it to a pod":  {advertisement: "layer2: {}", toOwnPod: true},
		"a node routes it to the owner": {advertisement: "layer2: {}", serving: 1},
		"a node with BGP routes it on":  {advertisement: "bgp: {}"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLAN(t, 2, withPeer+"advertisements: [{linger: 0s, "+c.advertisement+"}]")
			n1 := l.nodes[0]
			l.moveTo(l.nodes[c.serving])
			load(n1.Host, "delete table inet proxy")
			next := l.nodes[1].own
			if c.toOwnPod {
				next = n1.pods
				load(n1.pod, fmt.Sprintf(proxyRules, n1.pods[0], n1.pods[1]))
			}
			for family, address := range service {
				ip(l.router, fmt.Sprintf("route replace %s via %s", address, n1.own[family]))
				ip(n1.Host, fmt.Sprintf("route add %s via %s", address, next[family]))
			}
			talks := l.open(1)
			var err error
			n1.Do(func() { err = netlink.ConntrackTableFlush(netlink.ConntrackTable) })
			n1.Must(err)
			l.alive("in mid-stream", talks)
		})
	}
}
