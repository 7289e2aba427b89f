package controlplane

import (
	"fmt"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

func TestRealKernelBondKeepsTheVIPWhenACableIsPulled(t *testing.T) {
	slow(t)
	if kernel.Emulate(t, kernel.Bond) {
		return
	}
	for name, vipOnBond := range map[string]bool{"VIPAndGossip": true, "OnlyGossip": false} {
		t.Run(name, func(t *testing.T) {
			l, a, b, c := buildLAN(t)
			a.bond()
			if !vipOnBond {
				l.secondLAN()
			}
			l.boot()
			conns := l.connect(l.client, a)
			time.Sleep(2 * time.Second) // the other hosts have pinged the owner

			l.hub.PullCopperCable(a.Name + "-eth0")
			time.Sleep(3 * time.Second)
			l.alive(conns)
			l.neverMoved()
			if t.Failed() || !vipOnBond {
				return
			}

			began := time.Now()
			l.hub.Down(a.Name + "-spare")
			next := l.agree(nil, b, c)
			l.reaches(l.client, next)
			took := time.Since(began)
			t.Logf("%s serves %s after the second cable failed", next.Name, took)
			if limit := promises.BondedControlPlaneFailover.Figure; took > limit {
				t.Errorf("want at most %s", limit)
			}
		})
	}
}

// bond moves the host's addresses to a bond of eth0, which is active, and a new interface "spare".
func (m *machine) bond() {
	hub, port := m.lan.hub, m.Name+"-spare"
	m.Must(hub.Net.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: port}, PeerName: "spare", PeerNamespace: netlink.NsFd(m.Space)}))
	m.Must(hub.Net.LinkSetMaster(hub.Link(port), hub.Link("eth0")))
	hub.Up(port)
	m.Sh(`ip address flush eth0; ip link set eth0 down
		ip link add bond0 type bond mode active-backup miimon 100 primary eth0
		ip link set eth0 master bond0; ip link set spare master bond0`)
	m.Up("bond0")
	m.Address("bond0", fmt.Sprintf("192.0.2.%d/24", m.number))
	m.Address("bond0", fmt.Sprintf("2001:db8::%d/64", m.number))
}
