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

func TestCheckCountsTheAnswersToItsSYNs(t *testing.T) {
	hosts.Need(t, "nft")
	a, b := pair(t)
	const firewall = `table inet t { chain c { type filter hook input priority 0;
		tcp dport 80 tcp flags == syn numgen inc mod 3 != 0 drop; tcp dport 82 drop;
		tcp dport 83 tcp flags == syn numgen inc mod 100 == 4 drop; }; }`
	var listener net.Listener
	var err error
	b.Do(func() {
		listener, err = net.Listen("tcp", ":80")
		err = errors.Join(err, exec.Command("nft", firewall).Run())
	})
	b.Must(err)
	defer listener.Close()
	address := b.link.Addresses[0]
	await(t, a.linkConn, answer{address: address, mac: b.link.MAC}, func() { a.sendQuery("", address) })
	for _, want := range []debugapi.CheckedPort{
		{Port: 80, State: debugapi.PortOpen, Sent: 9, Opened: 3},
		{Port: 81, State: debugapi.PortClosed, Sent: 9, Refused: 9},
		{Port: 82, State: debugapi.PortSilent, Sent: 9},
		{Port: 83, State: debugapi.PortClosed, Sent: 9, Refused: 9}, // one SYN is lost, and sent again
	} {
		got := debugapi.CheckedPort{Port: want.Port}
		if a.probePort(t.Context(), &got, netip.AddrPortFrom(address, want.Port), b.link.MAC, nil); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
