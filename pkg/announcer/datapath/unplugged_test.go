package datapath

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// setCable plugs or unplugs eth0 of the lan's second node.
func (l *lan) setCable(plugged bool) {
	state := "down"
	if plugged {
		state = "up"
	}
	ip(l.router, "link set lan2 "+state)
}

// applyAlone updates the rules of n, to which all other nodes are unreachable.
func (l *lan) applyAlone(n *node) {
	whole := l.snapshot
	defer func() { l.snapshot = whole }()
	l.snapshot.Members = nil
	for _, m := range whole.Members {
		if m.Name == n.Name {
			l.snapshot.Members = append(l.snapshot.Members, m)
		} else {
			l.snapshot.Absent = append(l.snapshot.Absent, plan.Absence{Name: m.Name, Cause: plan.CauseMachineSilent})
		}
	}
	l.apply(time.Now(), n)
}

func TestRepluggedNodeRelaysBeforeItsGossipRecovers(t *testing.T) {
	l := newLAN(t, 2, byBGP)
	n1, n2 := l.nodes[0], l.nodes[1]
	l.moveTo(n1, n2)
	l.route(n1)
	l.setCable(false)
	n2.links[0].Up = false
	l.applyAlone(n2)
	talks := l.open(2)

	l.setCable(true)
	l.route(n2)
	l.alive("before n2 has noticed its carrier", talks)
	n2.links[0].Recovering = true
	l.applyAlone(n2)
	l.alive("while the interface recovers", talks)
}

func TestNodeWithoutItsManagementInterfaceLetsNoConnectionHang(t *testing.T) {
	l := newLAN(t, 2, byBGP)
	n1, n2 := l.nodes[0], l.nodes[1]
	uplink := n2.numberSecondLink(2)
	ip(n2.Host, "route replace default via 198.51.100.1", "route replace default via 2001:db8:2::1")
	n2.links[0].Default, n2.links[1].Default = false, true
	l.moveTo(n1, n2)
	l.route(n1)
	relayed := l.open(1)
	for family, address := range service {
		ip(l.router, fmt.Sprintf("route replace %s via %s", address, uplink[family]))
	}
	own := l.open(1)
	l.alive("before the cut", relayed)

	l.setCable(false)
	n2.links[0].Up = false
	l.applyAlone(n2)
	l.alive("on n2 itself", own)
	for _, talk := range relayed {
		if err := talk.echo(1); !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			t.Errorf("a connection that n2 cannot relay: got %v, want a reset", err)
		}
	}
}
