package prober

import (
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
	hosts "github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// sink is a socket that discards sent frames.
type sink struct{ l2.Conn }

func (sink) Sender() func([]byte) error { return func([]byte) error { return nil } }

func TestCheckWaitsForTheAnswerOfABusyOwner(t *testing.T) {
	const owner, other, ms = "02:00:00:00:00:02", "02:00:00:00:00:03", time.Millisecond
	for name, test := range map[string]struct {
		answers map[string]time.Duration // when each MAC arrives
		want    []string
		takes   time.Duration
	}{
		"prompt owner":             {map[string]time.Duration{owner: ms}, []string{owner}, 300 * ms},
		"busy owner":               {map[string]time.Duration{owner: 1100 * ms}, []string{owner}, 1100 * ms},
		"silent owner":             {nil, nil, 1200 * ms},
		"another after the owner":  {map[string]time.Duration{owner: ms, other: 250 * ms}, []string{owner, other}, 300 * ms},
		"busy owner after another": {map[string]time.Duration{other: ms, owner: 700 * ms}, []string{other, owner}, 700 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				address := netip.MustParseAddr("192.0.2.100")
				lc := &linkConn{
					mac: parseMAC("02:00:00:00:00:01"), byEtherType: map[int]l2.Conn{0x0806: sink{}},
					listeners: map[chan answer]func(answer) bool{},
				}
				for mac, after := range test.answers {
					time.AfterFunc(after, func() { lc.deliver(answer{address: address, mac: mac}) })
				}
				began := time.Now()
				responders, _ := lc.resolve(t.Context(), &decision{}, &plan.Verdict{Address: address}, owner)
				var got []string
				for _, r := range responders {
					got = append(got, r.MAC)
				}
				if took := time.Since(began); !slices.Equal(got, test.want) || took != test.takes {
					t.Errorf("got %v after %s, want %v after %s", got, took, test.want, test.takes)
				}
			})
		})
	}
}

// Each IP of each request sends hellos to the owner, and all of them receive all replies.
func TestCheckFindsTheOwnerAmongTheHellosOfOtherRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const owner = "02:00:00:00:00:02"
		lan := plan.Link{Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
		lc := &linkConn{
			mac: parseMAC("02:00:00:00:00:01"), byEtherType: map[int]l2.Conn{0x0806: sink{}},
			listeners: map[chan answer]func(answer) bool{},
		}
		lc.link.Link = lan
		lan.MAC = owner
		d := &decision{}
		d.Members = []plan.Member{{Name: "n2", Links: []plan.Link{lan}}}
		time.AfterFunc(time.Millisecond, func() {
			for range maxRequests * debugapi.MaxChecks * queryAttempts {
				lc.deliver(answer{mac: owner})
			}
			lc.deliver(answer{address: webAddress, mac: owner})
		})
		got, helloAnswered := lc.resolve(t.Context(), d, &plan.Verdict{Address: webAddress, Owner: "n2"}, owner)
		if want := []debugapi.Responder{{MAC: owner, Node: "n2"}}; !slices.Equal(got, want) || !helloAnswered {
			t.Errorf("got %v, want %v; a hello was answered: %t", got, want, helloAnswered)
		}
	})
}

// listeningPair is like pair, but b has the given nftables rules, and listens on port 80 of address.
func listeningPair(t *testing.T, firewall string) (a, b testHost, address netip.Addr) {
	hosts.Need(t, "nft")
	a, b = pair(t)
	var listener net.Listener
	var err error
	b.Do(func() {
		listener, err = net.Listen("tcp", ":80")
		err = errors.Join(err, exec.Command("nft", firewall).Run())
	})
	b.Must(err)
	t.Cleanup(func() { b.Must(listener.Close()) })
	address = b.link.Addresses[0]
	await(t, a.linkConn, answer{address: address, mac: b.link.MAC}, func() { a.sendQuery("", address) })
	return a, b, address
}

func TestCheckCountsTheAnswersToItsSYNs(t *testing.T) {
	const firewall = `table inet t { chain c { type filter hook input priority 0;
		tcp dport 80 tcp flags == syn numgen inc mod 3 != 0 drop; tcp dport 82 drop;
		tcp dport 83 tcp flags == syn numgen inc mod 100 == 4 drop; }; }`
	a, b, address := listeningPair(t, firewall)
	for _, want := range []debugapi.CheckedPort{
		{Port: 80, State: debugapi.PortOpen, Sent: 9, Opened: 3},
		{Port: 81, State: debugapi.PortClosed, Sent: 9, Refused: 9},
		{Port: 82, State: debugapi.PortSilent, Sent: 9},
		{Port: 83, State: debugapi.PortClosed, Sent: 9, Refused: 9}, // one SYN is lost, and sent again
	} {
		got := debugapi.CheckedPort{Port: want.Port}
		if a.probePort(t.Context(), &got, targetAt(b.link.MAC, address, want.Port), nil); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestCheckOfANodePortComparesTheClusterIP(t *testing.T) {
	// Port 80 is open, 81 has no listener, and 82 is filtered. A SYN to port 83 is answered from
	// port 80, as by a pod whose reply bypasses the node that has translated the SYN.
	const firewall = `table inet t { chain c { type filter hook input priority 0; tcp dport 82 drop; tcp dport 83 tcp dport set 80; }; }`
	a, b, address := listeningPair(t, firewall)
	onlyClusterIP := debugapi.CheckedPort{State: debugapi.PortNotTried, Why: "only its cluster IP answers, and not its node port at 192.0.2.2:81"}
	for ports, want := range map[[2]uint16]debugapi.CheckedPort{
		{80, 81}: {State: debugapi.PortOpen, Sent: 9, Opened: 9},
		{81, 80}: onlyClusterIP,
		{81, 83}: onlyClusterIP,
		{81, 82}: {State: debugapi.PortSilent, Sent: 9},
		{82, 82}: {State: debugapi.PortSilent, Sent: 9, NodePortSilent: true},
		{83, 81}: {State: debugapi.PortSilent, Sent: 9, NodePortSilent: true},
	} {
		target := targetAt(b.link.MAC, webAddress, 443)
		target.NodePort, target.ClusterIP = netip.AddrPortFrom(address, ports[0]), netip.AddrPortFrom(address, ports[1])
		var got debugapi.CheckedPort
		if a.probePort(t.Context(), &got, target, nil); got != want {
			t.Errorf("node port and cluster IP at %v: got %+v, want %+v", ports, got, want)
		}
	}
}

func TestCheckProbesARestrictedServiceAtItsNodePorts(t *testing.T) {
	d := webDecision(2)
	d.Services[0].Restricted = true
	d.Services[0].Bypass = &plan.Bypass{NodePorts: map[uint16]uint16{80: 30080}, ClusterIPs: []netip.Addr{netip.MustParseAddr("10.96.0.7")}}
	d.Members = []plan.Member{{Name: "n2", Standing: plan.Standing{Proxy: plan.ProxyAnswers}}}
	d.Nodes = []plan.Node{{Name: "n2", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.2")}}}
	want := []debugapi.CheckedPort{
		{Service: "shop/web", State: debugapi.PortNotTried, Port: 80, NodePort: 30080},
		{Service: "shop/web", State: debugapi.PortNotTried, Port: 81, Why: "it has source ranges, and no node port"},
	}
	if got, _ := portsOf(d, debugapi.Question{Address: webAddress, AsClient: true}, "n2"); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
