package ipvs

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// maxOutage is how long requests may fail while the owner's kernel lives.
const maxOutage = 5 * time.Second

// TestRealKernelRequestsByEachKindOfLink checks that a client is served through each kind of
// interface. To reduce the VM's load, the nodes run no kube-proxy: each has the address configured,
// as with IPVS, and serves the requests itself.
func TestRealKernelRequestsByEachKindOfLink(t *testing.T) {
	suite.Slow(t, "takes minutes of a core")
	wire.Need(t, "ip", "bridge")
	if os.Getenv(announcerEnv) == "" {
		buildAnnouncer(t)
	}
	if kernel.Emulate(t, kernel.Bond, kernel.VLAN, kernel.VRF, kernel.Dummy) {
		return
	}
	for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
		t.Run("BondChangesItsMAC"+string(protocol), func(t *testing.T) { bondChangesItsMAC(t, protocol) })
	}
	t.Run("CopperCableIsPulled", copperCableIsPulled)
	t.Run("NodeWithoutABondDies", nodeWithoutABondDies)
	t.Run("BondFailsOverBelowAVLAN", bondFailsOverBelowAVLAN)
	t.Run("SameAddressInAVLAN", sameAddressInAVLAN)
	t.Run("BalancingBond", balancingBond)
	t.Run("StandInInAVRF", standInInAVRF)
}

// bondChangesItsMAC changes the bond's MAC on a node whose announcer is down, so its stand-in
// advertises an outdated MAC. With a UDP Service no TCP probe can detect that, and the kubelet
// still responds.
func bondChangesItsMAC(t *testing.T, protocol corev1.Protocol) {
	s := newSite(t, protocol, "", func(n *node, address string) { n.bond("active-backup fail_over_mac active", address) })
	ip(s.client, "address add 192.0.2.200/24 dev eth0")
	owner := s.hold()
	before := owner.Link("bond0").Attrs().HardwareAddr.String()
	ip(s.sw, "link set dev "+owner.activePort()+" down")
	next := s.served()
	if now := owner.Link("bond0").Attrs().HardwareAddr.String(); now == before || next == owner {
		t.Errorf("%s serves, and the MAC of %s went from %s to %s", next.Name, owner.Name, before, now)
	}
	if why := "it no longer answers at its MAC"; protocol == corev1.ProtocolUDP && !s.logged(why) {
		t.Errorf("no announcer says %q", why)
	}
}

// bondFailsOverBelowAVLAN changes the active port of a bond that carries a VLAN. The former port
// stays up, so the switch forgets nothing. The kernel announces the change only on links that have
// an address.
func bondFailsOverBelowAVLAN(t *testing.T) {
	s := newSite(t, corev1.ProtocolTCP, "advertisements: [{layer2: {interfaces: [vlan20]}}]", func(n *node, address string) {
		n.bond("active-backup", address)
		ip(n.Host, "link add vlan20 link bond0 up type vlan id 20", "route add 198.51.100.0/24 dev vlan20")
	})
	s.trunk()
	ip(s.client, "link add vlan20 link eth0 up type vlan id 20", "address add 198.51.100.200/24 dev vlan20", "route add "+serviceAddress+" dev vlan20")
	owner := s.served()
	for range 2 {
		time.Sleep(6 * time.Second) // the rounds of announcements are over
		spare := map[string]string{owner.Name + "-eth0": "eth1", owner.Name + "-eth1": "eth0"}[owner.activePort()]
		ip(owner.Host, "link set bond0 type bond active_slave "+spare)
		if next := s.served(); next != owner {
			t.Errorf("the address went from %s to %s", owner.Name, next.Name)
		}
	}
}

// sameAddressInAVLAN runs a scenario in which the nodes announce on the parent of a VLAN, in which
// another station has the address.
func sameAddressInAVLAN(t *testing.T) {
	s := newSite(t, corev1.ProtocolTCP, "", func(n *node, address string) {
		ip(n.Host, "link set eth0 up", "address add "+address+" dev eth0", "link add vlan20 link eth0 up type vlan id 20")
	})
	ip(s.client, "address add 192.0.2.200/24 dev eth0")
	station, visitor := s.plug("station", "eth0"), s.plug("visitor", "eth0")
	s.trunk()
	for h, address := range map[*wire.Host]string{station: serviceAddress, visitor: "192.0.2.201"} {
		h.Sysctl("net/ipv4/conf/all/arp_ignore", "1")
		ip(h, "link set eth0 up", "link add vlan20 link eth0 up type vlan id 20", "address add "+address+"/24 dev vlan20")
	}
	answerWithName(station, s.network)
	for range 3 {
		s.served()
		station.Sh("ip neighbour flush all; echo 1 >/proc/sys/net/ipv4/conf/vlan20/arp_notify; ip link set vlan20 down; ip link set vlan20 up")
		ip(visitor, "neighbour flush all")
		time.Sleep(time.Second)
		if name, err := request(visitor, s.network); name != station.Name {
			t.Errorf("in the VLAN %q answers: %v", name, err)
		}
	}
	s.noConflict()
}

// balancingBond tests a load-balancing bond, which sends with the MACs of its ports and receives
// its own frames back from the switch.
func balancingBond(t *testing.T) {
	s := newSite(t, corev1.ProtocolTCP, "", func(n *node, address string) { n.bond("balance-alb", address) })
	ip(s.client, "address add 192.0.2.200/24 dev eth0")
	if owner := s.hold(); s.served() != owner {
		t.Errorf("%s has lost the address", owner.Name)
	}
	s.noConflict()
}

// standInInAVRF tests a stand-in on a link in a VRF. Gossip has the first link, and the main
// routing table does not lead to the second.
func standInInAVRF(t *testing.T) {
	s := newSite(t, corev1.ProtocolTCP, "advertisements: [{layer2: {interfaces: [eth1]}}]", func(n *node, address string) {
		n.Sysctl("net/ipv4/tcp_l3mdev_accept", "1")
		ip(n.Host, "link set eth0 up", "address add "+address+" dev eth0", "link add red up type vrf table 10", "link set services master red",
			"link set eth1 master red up", "address add "+strings.Replace(address, "192.0.2.", "198.51.100.", 1)+" dev eth1")
	})
	ip(s.client, "address add 198.51.100.200/24 dev eth0", "route add "+serviceAddress+" dev eth0")
	s.hold()
}

// site is a cluster whose nodes answer requests with their names.
type site struct {
	*cluster
	network string // of the Service
}

// newSite starts announcers whose configuration also contains keys. connect must set up a node's
// two interfaces and assign address, which is in CIDR notation. The client has no address yet.
func newSite(t *testing.T, protocol corev1.Protocol, keys string, connect func(n *node, address string)) site {
	s := site{newSwitch(t), strings.ToLower(string(protocol))}
	for i := range nodes {
		n := &node{Host: s.plug(nodeObject(i).Name, "eth0", "eth1")}
		for key, value := range map[string]string{
			"ipv4/conf/all/arp_ignore": "1", "ipv4/conf/all/arp_announce": "2", "ipv4/conf/all/rp_filter": "0",
			"ipv4/conf/default/rp_filter": "0", "ipv6/conf/default/disable_ipv6": "1",
		} {
			n.Sysctl("net/"+key, value)
		}
		ip(n.Host, "link add services up type dummy")
		connect(n, nodeObject(i).Status.Addresses[0].Address+"/24")
		ip(n.Host, "address add "+serviceAddress+" dev services")
		answerWithName(n.Host, s.network)
		go echo(listen(n.Host, ":10250")) // the kubelet
		s.nodes = append(s.nodes, n)
	}
	s.client.Sysctl("net/ipv4/conf/all/rp_filter", "0")
	s.client.Sysctl("net/ipv4/conf/default/rp_filter", "0")
	s.startAnnouncers(api(fakeapi.Head+"membership: {settle: 0s}\n"+pools+keys, protocol))
	return s
}

// trunk enables VLAN filtering on the switch, and adds VLAN 20 to all ports.
func (s site) trunk() {
	s.sw.Sh(`ip link set dev br type bridge vlan_filtering 1
		for port in $(ip -brief link show master br | cut -d @ -f 1); do bridge vlan add vid 20 dev $port; done`)
}

// served returns the node that answers a request of the client, which has to happen soon.
func (s site) served() (by *node) {
	s.t.Helper()
	began, failed := time.Now(), -1
	wire.Eventually(s.t, 3*patience, 10*time.Millisecond, func() error {
		failed++
		name, err := request(s.client, s.network)
		for _, by = range s.nodes {
			if by.Name == name {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("%q answers", name), err)
	})
	outage := time.Since(began).Round(10 * time.Millisecond)
	if s.t.Logf("%s serves after %s and %d failed requests", by.Name, outage, failed); outage > maxOutage {
		s.t.Errorf("want at most %s", maxOutage)
	}
	return by
}

// hold kills the owner's announcer, checks that new clients still reach that node, and returns it.
func (s site) hold() *node {
	s.t.Helper()
	owner := s.served()
	owner.Must(owner.announcer.Kill())
	time.Sleep(maxOutage + time.Second) // a stand-in whose health checks fail would have stopped by then
	ip(s.client, "neighbour flush all")
	if next := s.served(); next != owner {
		s.t.Fatalf("without its announcer, %s has lost the address to %s", owner.Name, next.Name)
	}
	return owner
}

// logged reports whether any announcer has logged text since the cluster finished starting.
func (s site) logged(text string) bool {
	for _, n := range s.nodes {
		if strings.Contains(n.log.String()[n.started:], text) {
			return true
		}
	}
	return false
}

func (s site) noConflict() {
	if s.t.Helper(); s.logged("address conflict") {
		s.t.Error("an announcer reports a conflict")
	}
}

// answerWithName answers each connection or datagram for the Service, until the test ends.
func answerWithName(h *wire.Host, network string) {
	if network == "tcp" {
		l := listen(h, ":80")
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				_, _ = io.WriteString(conn, h.Name) // the client detects a failure
				_ = conn.Close()
			}
		}()
		return
	}
	var conn net.PacketConn
	var err error
	h.Do(func() { conn, err = net.ListenPacket(network, serviceAddress+":80") })
	h.Must(err)
	h.T.Cleanup(func() { _ = conn.Close() })
	go func() {
		b := make([]byte, 1)
		for _, from, err := conn.ReadFrom(b); err == nil; _, from, err = conn.ReadFrom(b) {
			_, _ = conn.WriteTo([]byte(h.Name), from) // the client detects a failure
		}
	}()
}

// request returns the answer to one request for the Service.
func request(from *wire.Host, network string) (string, error) {
	const within = 200 * time.Millisecond
	var conn net.Conn
	var err error
	if from.Do(func() { conn, err = net.DialTimeout(network, serviceAddress+":80", within) }); err != nil {
		return "", err
	}
	defer conn.Close()
	if err = conn.SetDeadline(time.Now().Add(within)); err == nil && network == "udp" {
		_, err = conn.Write([]byte{0})
	}
	if err != nil {
		return "", err
	}
	answer := make([]byte, 16)
	n, err := conn.Read(answer)
	return string(answer[:n]), err
}
