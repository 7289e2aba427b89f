package controlplane

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A network manager removes an interface's addresses and routes, and adds them again. This
// interface carries no gossip, so they can be missing for most of a second.
func TestAddressStaysWhileItsLinkIsReconfigured(t *testing.T) {
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	l.secondLAN()
	l.boot()
	conns := l.connect(l.client, a)
	for range 2 {
		sh(a.Host, `ip address flush dev eth1 scope global; sleep 0.5
			ip address add 198.51.100.11/24 dev eth1; ip address add 2001:db8:1::11/64 dev eth1 nodad`)
		time.Sleep(time.Second)
	}
	l.alive(conns)
	l.agree(a, a, b)
	l.neverMoved()
}

// Without the route or the rule, the host appears unable to serve the VIP's IP family.
func TestAddressStaysWhileARouteOrARuleIsReplaced(t *testing.T) {
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	sh(l.client, "ip route add "+other6+" dev eth0")
	l.each(func(m *machine) {
		m.flags.Addresses, m.flags.Interfaces = []string{other6}, []string{"eth0"}
		sh(m.Host, "ip route add default via 2001:db8::1 table 7; ip -6 rule add priority 40000 table 7")
	})
	l.boot()
	for _, change := range []string{"route %s default via 2001:db8::1 table 7", "rule %s priority 40000 table 7"} {
		sh(a.Host, fmt.Sprintf("ip -6 "+change+"; sleep 0.5; ip -6 "+change, "delete", "add"))
		time.Sleep(time.Second)
	}
	l.agree(a, a, b)
	l.neverMoved()
	if strings.Contains(a.log.String(), "cannot be served here") {
		t.Error("the owner has complained")
	}

	sh(a.Host, "ip -6 rule delete priority 40000 table 7")
	l.reportsProblem(a, "cannot be served here")
	l.reaches(l.client, b)
}

// loseCarrier takes the carrier from m's eth1, and then removes its addresses as systemd-networkd does.
func (l *lan) loseCarrier(m *machine) {
	l.hub.Down(m.Name + "-eth1")
	sh(m.Host, "ip address flush dev eth1 scope global")
}

// regainCarrier undoes loseCarrier.
func (l *lan) regainCarrier(m *machine) {
	l.hub.Up(m.Name + "-eth1")
	sh(m.Host, fmt.Sprintf("ip address add 198.51.100.%[1]d/24 dev eth1; ip address add 2001:db8:1::%[1]d/64 dev eth1 nodad", m.number))
}

// The gossip and the default route use another interface, which keeps working.
func TestAddressLeavesAnUnpluggedHostThatRemovesItsAddresses(t *testing.T) {
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	l.secondLAN()
	l.boot()

	began := time.Now()
	l.loseCarrier(a)
	l.reaches(l.client, b)
	t.Logf("served %s after the carrier loss", time.Since(began))
	l.reportsProblem(a, "no interface for "+other4+" is up")

	conns := l.connect(l.client, b)
	l.regainCarrier(a)
	l.reportsNoProblem(a)
	l.agree(b, a, b)
	l.alive(conns)

	l.loseCarrier(b)
	l.reaches(l.client, a)
}
