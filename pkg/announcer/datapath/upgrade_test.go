package datapath

import (
	"slices"
	"strings"
	"testing"
)

// The connections that the first layout has marked do not survive, because their marks lack ownBit.
func TestFirstLayoutIsTakenOver(t *testing.T) {
	l, _ := takeOver(t, "first-layout.nft", `
		nft 'add element arp ccm-baremetal gateways { 198.51.100.1 }'
		for set in addresses served via-1; do nft add element TABLE $set { ADDRESS }; done
		for set in leaving pods-via-1; do nft add element TABLE $set { POD }; done
		nft 'add element TABLE links { eth0, eth1 }; add element TABLE ports { ADDRESS . tcp . 80 }; add element TABLE egress { POD : ADDRESS }'
		nft 'add element TABLE first { ADDRESS : FORMER }; add element TABLE former { ADDRESS . FORMER timeout 5m }'
		ip FLAG route add default via GATEWAY dev eth1 onlink table 79561 proto 79
		ip FLAG rule add pref 7956 fwmark 3/3 lookup main suppress_prefixlength 0 proto 79
		for mark in 2 3; do ip FLAG rule add pref 7957 fwmark $mark/3 lookup 79561 proto 79; done`)
	if rules := l.nodes[1].Sh("ip rule; ip -6 rule"); strings.Contains(rules, "/0x3 ") {
		t.Errorf("routing rules of the first layout are left:\n%s", rules)
	}
}

func TestLayoutWithCountersIsTakenOverWithoutALostConnection(t *testing.T) {
	l, marked := takeOver(t, "counting-layout.nft", `
		ip FLAG route add default via GATEWAY dev eth1 onlink table 79561 proto 79
		ip FLAG rule add pref 7956 fwmark 0x1003/0x1003 lookup main suppress_prefixlength 0 proto 79
		for mark in 0x1002 0x1003; do ip FLAG rule add pref 7957 fwmark $mark/0x1003 lookup 79561 proto 79; done`)
	l.alive("after the upgrade", marked)
	for _, address := range service {
		if l.nodes[1].arrivals(address).Packets == 0 {
			t.Errorf("the traffic to %s is not counted", address)
		}
	}
}

// takeOver gives the second node of a new LAN the tables in a file of testdata, and runs script
// there for each IP family. It then restarts the announcers, and checks that the sets are inherited,
// and that draining and new connections work. It returns the inbound and egress connections that
// the stored tables have marked.
func takeOver(t *testing.T, file, script string) (l *lan, marked []*talk) {
	l = newLAN(t, 2, byGateway)
	n1, n2 := l.nodes[0], l.nodes[1]
	l.enableEgress()
	l.announceOnSecondLink(n1)
	draining := l.open(1)
	l.announceOnSecondLink(n2)
	n2.Sh(removal(t))
	n2.Sh("nft -f testdata/" + file)
	for family, f := range []struct{ table, flag, gateway string }{{"ip", "-4", "198.51.100.1"}, {"ip6", "-6", "2001:db8:2::1"}} {
		fill := strings.NewReplacer("TABLE", f.table+" "+TableName, "FLAG", f.flag, "GATEWAY", f.gateway,
			"ADDRESS", service[family].String(), "POD", n2.pods[family].String(), "FORMER", n1.own[family].String())
		n2.Sh(fill.Replace(script))
	}
	marked = l.open(1)
	for family, address := range service {
		marked = append(marked, sees(t, n2.pod, "tcp", outside[family], address))
	}
	l.alive("with the stored tables", slices.Concat(draining, marked))
	const state = "for f in ip ip6; do for s in 'set addresses' 'set served' 'set former' 'map first' 'map next' 'map egress'; do nft -t list ${s% *} $f ccm-baremetal ${s#* }; done; done"
	before := n2.Sh(state)

	l.restart()
	l.alive("after the upgrade", append(draining, l.open(1)...))
	if now := n2.Sh(state); now != before {
		t.Errorf("the sets that a new process reads are\n%s\nin place of\n%s", now, before)
	}
	return l, marked
}
