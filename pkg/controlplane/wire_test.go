package controlplane

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// As with k3s and RKE2, the kubeconfig names loopback and the secret comes late.
func TestServerOfAnotherDistribution(t *testing.T) {
	l, a, _, _ := newLAN(t)
	a.flags.Kubeconfig = l.file("kubeconfig", "---\n"+strings.Replace(kubeconfig, "192.0.2.%d", "127.0.0.1", 1))
	a.start()
	if err := a.process.Wait(); err == nil || !strings.Contains(a.log.String(), "set --api-server") {
		t.Fatalf("it ends with %v", err)
	}
	a.flags.APIServer, a.flags.ExtraPort, a.flags.KeyFile = "192.0.2.11:6443", 6443, filepath.Join(t.TempDir(), "token")
	a.startAPI()
	a.start()
	l.eventually(func() error {
		if !strings.Contains(a.log.String(), "waiting for a file") {
			return errors.New("it does not wait")
		}
		return os.Rename(l.file("token", "secret\n"), a.flags.KeyFile)
	})
	l.reaches(l.client, a)
	if name, err := get(l.client, "https://"+shared4+":6443"); name != a.Name {
		t.Errorf("the extra port leads to %q: %v", name, err)
	}
}

func TestAddressFollowsReadiness(t *testing.T) {
	l, a, b, c := newLAN(t)
	l.boot()
	for _, m := range []*machine{b, c} {
		m.unready.Store(true)
	}
	l.complains(b, "500")
	l.complains(c, "500")
	a.api.Close()
	l.complains(a, "connection refused")
	l.agree(a, a, b, c) // none is ready, and nobody loses it
	c.unready.Store(false)
	l.agree(c, a, b, c)
	l.reaches(l.client, c)
	l.reaches(a.Host, c)
}

func TestMachineThatReturnsDisplacesNobody(t *testing.T) {
	l, a, b, c := newLAN(t)
	l.boot()
	l.reaches(l.client, a)
	old := map[*machine]net.Conn{}
	for _, m := range []*machine{b, c} {
		conn, err := dial(m.Host, shared4+":443")
		m.Must(err)
		defer conn.Close()
		old[m] = conn
	}
	l.unplug(a.Host)
	next := l.agree(nil, b, c)
	l.reaches(l.client, next)
	for m, conn := range old {
		conn.SetDeadline(time.Now().Add(10 * time.Second))
		conn.Write([]byte("x"))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the connection of %s with the old owner ends in %v, want a reset", m.Name, err)
		}
	}
	l.plug(a.Host)
	l.agree(next, a, b, c)
	l.reaches(l.client, next)
}

func TestMachinesMeetThroughTheAddress(t *testing.T) {
	l, a, b, c := newLAN(t)
	for _, m := range l.machines { // after a power cut
		m.withoutNodes = true
		m.start()
	}
	b.startAPI()
	l.agree(b, a, b, c)
	c.startAPI()
	a.stop()
	b.crash()
	l.agree(c, c)
	l.reaches(l.client, c)
}

func TestReplacingTheOwnerLosesNoRequest(t *testing.T) {
	l, a, b, c := newLAN(t)
	l.boot()
	l.reaches(l.client, a)
	var requests sync.WaitGroup
	done := make(chan struct{})
	defer requests.Wait()
	defer close(done)
	requests.Go(func() {
		hosts := []*wire.Host{l.client, a.Host, b.Host, c.Host}
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			case <-time.After(40 * time.Millisecond):
			}
			requests.Go(func() {
				begin := time.Now()
				_, err := get(hosts[i%4], "https://"+net.JoinHostPort(a.flags.Addresses[i/4%2], "443"))
				stalled := errors.Is(err, syscall.ECONNRESET) && time.Since(begin) > owner.PauseFor // the test's machine is busy
				if err != nil && !stalled {
					t.Errorf("from %s: %v", hosts[i%4].Name, err)
				}
			})
		}
	})
	time.Sleep(time.Second)
	a.stop()
	next := l.agree(nil, b, c)
	a.start()
	l.agree(next, a, b, c)
}

func TestStrangerKeepsTheAddress(t *testing.T) {
	l, a, _, _ := newLAN(t)
	stranger := l.machine(10)
	stranger.startAPI()
	a.flags.Port = 6443
	a.startAPI()
	a.start()
	for _, address := range a.flags.Addresses {
		l.complains(a, address+" is left to "+stranger.Link("eth0").Attrs().HardwareAddr.String())
		for _, from := range []*wire.Host{l.client, a.Host} {
			if name, err := get(from, "https://"+net.JoinHostPort(address, "6443")); name != stranger.Name {
				t.Errorf("%s leads from %s to %q: %v", address, from.Name, name, err)
			}
		}
	}
	l.unplug(stranger.Host)
	l.agree(a, a)
}

// kube-vip keeps the address on a link of its leader. These are the steps of
// docs/control-plane.md, there and back.
func TestMovingFromAnAddressOnTheLink(t *testing.T) {
	l, a, b, c := newLAN(t)
	for _, m := range l.machines {
		m.flags.Port = 6443
	}
	onLink := func(verb string) {
		output(a.Host, "ip", "address", verb, shared4+"/32", "dev", "eth0")
	}
	onLink("add")
	for i, step := range []func(){l.boot, func() { onLink("del") }, func() { onLink("add") }, c.stop, b.stop, a.stop} {
		step()
		output(l.client, "ip", "neighbour", "flush", "all")
		if name, err := get(l.client, "https://"+shared4+":6443"); name != a.Name {
			t.Fatalf("after step %d the address leads to %q: %v", i, name, err)
		}
	}
}

const birdConfiguration = `router id 192.0.2.1;
protocol device {}
protocol kernel { ipv4 { export all; }; merge paths on; }
template bgp machine {
  local as 64501; passive; password "sesame";
  ipv4 { import where (64500, 7) ~ bgp_community; export none; };
}
protocol bgp from machine { neighbor 192.0.2.11 as 64500; }
protocol bgp from machine { neighbor 192.0.2.12 as 64500; }
`

func TestRouterLearnsTheReadyMachines(t *testing.T) {
	wire.Need(t, "bird")
	l, a, b, _ := newLAN(t)
	const routed = "198.51.100.10"
	configuration := l.file("bird", birdConfiguration)
	spawn(l.client, exec.Command("bird", "-f", "-c", configuration, "-s", configuration+".ctl"))
	nextHops := func(want int) {
		t.Helper()
		l.eventually(func() error {
			if route := output(l.client, "ip", "route", "show", routed); strings.Count(route, "via") != want {
				return fmt.Errorf("route %q, want %d next hops", route, want)
			}
			return nil
		})
	}
	for _, m := range []*machine{a, b} {
		m.flags.Addresses = []string{routed}
		m.flags.BGP = "{localASN: 64500, leavePause: 1s, peers: [{name: tor, address: 192.0.2.1, asn: 64501, passwordSecret: tor}]}"
		m.flags.BGPAdvertisement = `{communities: ["64500:7"]}`
		m.flags.PasswordDir = filepath.Dir(l.file("tor", "sesame\n"))
		m.startAPI()
		m.start()
	}
	nextHops(2)
	a.api.Close()
	nextHops(1)
	l.reaches(l.client, b)
	l.agree(b, a, b)
	b.unready.Store(true)
	l.complains(b, "500")
	l.reaches(l.client, b) // none is ready, and the route stays
	b.stop()
	nextHops(0)
}
