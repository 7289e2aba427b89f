package announcer

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const bothWays = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [192.0.2.0/24]}]
advertisements: [{layer2: {}, bgp: {}}]
bgp: {localASN: 64500, peers: [{name: r1, address: 203.0.113.1, asn: 64501}]}
`

// pipeWithAddr wraps a pipe to give it the local TCP address that a BGP session requires.
type pipeWithAddr struct{ net.Conn }

func (pipeWithAddr) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

// A router that accepts connections but never responds takes a minute to time out. That must delay
// neither layer 2 changes nor the layer 2 shutdown.
func TestUnresponsiveRouterDelaysNothingOnLayer2(t *testing.T) {
	for name, far := range map[string]func(net.Conn){
		"it reads":         func(c net.Conn) { _, _ = io.Copy(io.Discard, c) },
		"it reads nothing": func(net.Conn) {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { unresponsiveRouter(t, far) })
		})
	}
}

func unresponsiveRouter(t *testing.T, far func(net.Conn)) {
	speaker := bgp.New(bgp.Options{
		Node: "n1", Log: slog.New(slog.DiscardHandler),
		Dial: func(context.Context, bgp.Target) (bgp.Transport, error) {
			a, b := net.Pipe()
			go far(b)
			return bgp.Transport{Conn: pipeWithAddr{a}, NextHops: bgp.NextHops{IPv4: netip.MustParseAddr("192.0.2.1")}}, nil
		},
	})
	defer speaker.Close()
	c, err := config.Load([]byte(bothWays))
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, "192.0.2.10", "192.0.2.11", "192.0.2.12")
	all := r.source.state.Services
	r.source.change(func(s *plan.Snapshot) { s.Config, s.Services = c, all[:1] })
	r.source.change(lose("n2", "n3"))
	r.other = speaker
	r.start(t)
	sleep(selfstate.FirstContactTimeout) // the wait for another announcer
	synctest.Wait()

	at := func(state bgp.State, services []plan.Service, want string) {
		t.Helper()
		if got := speaker.Sessions(); len(got) != 1 || got[0].State != state {
			t.Errorf("the session is %+v, want %s", got, state)
		}
		began := time.Now()
		r.source.change(func(s *plan.Snapshot) { s.Services = services })
		r.triggerAndWait()
		wantAnswering(t, r, want)
		if took := time.Since(began); took != 0 {
			t.Errorf("it took %s", took)
		}
	}
	at(bgp.Opening, all[:2], "192.0.2.10, 192.0.2.11")
	sleep(30 * time.Second)
	at(bgp.Opening, all[1:2], "192.0.2.11")
	for range 60 { // until the session has timed out once
		sleep(time.Second)
		synctest.Wait()
		if speaker.Sessions()[0].State == bgp.Idle {
			break
		}
	}
	at(bgp.Idle, all[1:], "192.0.2.11, 192.0.2.12")
	r.end()
	<-r.done
	const want = "start 192.0.2.10, start 192.0.2.11, stop 192.0.2.10, start 192.0.2.12, stop 192.0.2.11, stop 192.0.2.12"
	if got := r.speaker.history(); got != want {
		t.Errorf("layer 2 did %s, want %s", got, want)
	}
}
