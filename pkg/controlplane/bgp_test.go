package controlplane

import (
	"context"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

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

// newRoutedLAN starts two hosts that advertise a VIP by BGP to the client, which runs BIRD.
func newRoutedLAN(t *testing.T) (l *lan, a, b *machine) {
	wire.Need(t, "bird")
	l, a, b, _ = newLAN(t)
	l.only(a, b)
	configuration := l.file("bird", birdConfiguration)
	spawn(l.client, exec.Command("bird", "-f", "-c", configuration, "-s", configuration+".ctl"))
	l.each(func(m *machine) {
		m.defaultRoutes()
		m.flags.Addresses = []string{other4}
		m.flags.BGP = "{localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501, passwordSecret: tor}]}"
		m.flags.BGPAdvertisement = `{communities: ["64500:7"]}`
		m.flags.PasswordDir = filepath.Dir(l.file("tor", "sesame\n"))
		m.startAPI()
		m.start()
	})
	l.nextHops(a, b)
	l.agree(nil, a, b)
	return l, a, b
}

func (l *lan) nextHops(want ...*machine) {
	l.t.Helper()
	l.eventually(func() error {
		route := sh(l.client, "ip route show "+other4)
		found := 0
		for _, m := range want {
			found += strings.Count(route, fmt.Sprint("via 192.0.2.", m.number))
		}
		if found != len(want) || strings.Count(route, "via") != found {
			return fmt.Errorf("route %q, want %d next hops", route, len(want))
		}
		return nil
	})
}

func TestRouterLearnsTheReadyMachines(t *testing.T) {
	l, a, b := newRoutedLAN(t)
	l.reaches(a.Host, a)
	l.reaches(b.Host, b)
	a.stopAPI()
	l.nextHops(b)
	l.hasNoAddress(a)
	l.reaches(l.client, b)
	l.agree(b, a, b)
	b.set(unready)
	l.reportsProblem(a, "the API server of the owner m12 is not ready")
	l.reaches(l.client, b) // no API server is ready, but the route stays
	b.stop()
	l.nextHops()
}

func TestLeavingByBGPLosesNoRequest(t *testing.T) {
	for name, leave := range map[string]func(*machine){
		"stop": (*machine).stop, "cordon": func(m *machine) { m.setCordoned(true) },
	} {
		t.Run(name, func(t *testing.T) {
			slow(t)
			l, a, b := newRoutedLAN(t)
			l.client.Sysctl("net/ipv4/ip_forward", "1")
			leaving, staying := a, b
			if l.reaches(l.client, a, b) == b { // the router hashes by addresses
				leaving, staying = b, a
			}
			l.losesNoRequest(a, []*wire.Host{l.client, leaving.Host}, func() {
				leave(leaving)
				l.nextHops(staying)
				l.hasNoAddress(leaving)
				time.Sleep(time.Second)
			})
		})
	}
}

// routedSettings returns the settings for dual-stack VIPs and the given BGP peers.
func routedSettings(t *testing.T, peers string, interfaces ...string) Settings {
	t.Helper()
	s, err := Flags{
		Addresses: []string{other4, other6}, Port: 6443, GossipPort: 7960, Detection: "fast", Interfaces: interfaces,
		BGP: "{localASN: 64500, peers: [" + peers + "]}",
	}.Check()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRebootingRouterIsRedialedEveryTwoSeconds(t *testing.T) {
	for _, tt := range []struct {
		peerKeys    string
		least, most int32
	}{{"holdTime: 9s", 30, 41}, {"connectTime: 30s", 6, 8}} {
		synctest.Test(t, func(t *testing.T) {
			var dials atomic.Int32
			refuse := func(context.Context, bgp.Target) (bgp.Transport, error) {
				dials.Add(1)
				return bgp.Transport{}, syscall.ECONNREFUSED
			}
			speaker := bgp.New(bgp.Options{Node: "m11", Dial: refuse, Log: slog.New(slog.DiscardHandler)})
			defer speaker.Close()
			speaker.Set(routedSettings(t, "{name: tor, address: 192.0.2.1, asn: 64501, "+tt.peerKeys+"}").peerings)
			time.Sleep(time.Minute)
			if n := dials.Load(); n < tt.least || n > tt.most {
				t.Errorf("%s: %d attempts in a minute, want %d to %d", tt.peerKeys, n, tt.least, tt.most)
			}
		})
	}
}

// The router supports only IPv4, and only b offers it IPv6.
func TestFamilyWithoutARouteIsReported(t *testing.T) {
	l, a, b := newRoutedLAN(t)
	b.flags.BGP = strings.Replace(b.flags.BGP, "name: tor", "name: tor, families: [IPv4, IPv6]", 1)
	l.each(func(m *machine) {
		m.stop()
		m.flags.Addresses = []string{other4, other6}
		m.start()
	})
	l.reportsProblem(a, other6+" is not advertised: no peer carries IPv6")
	l.reportsProblem(b, other6+" is not advertised: the session with router tor omits IPv6: the router does not support it")
	l.nextHops(a, b)
}

func TestFamilyThatIsServedInAnotherWayIsNotReported(t *testing.T) {
	const (
		ipv4 = "{name: four, address: 192.0.2.1, asn: 64501}"
		ipv6 = `{name: six, address: "2001:db8::1", asn: 64501}`
		dual = "{name: dual, address: 192.0.2.2, asn: 64501, families: [IPv4, IPv6]}"
	)
	sessions := []bgp.Session{
		{Peer: "dual", State: bgp.Established, OmittedFamilies: map[config.Family]string{config.IPv6: bgp.NoNextHop}},
		{Peer: "four", State: bgp.Established},
		{Peer: "six", State: bgp.Established},
	}
	for name, tt := range map[string]struct {
		settings Settings
		reported bool
	}{
		"by layer 2":                {routedSettings(t, ipv4, "eth0"), false},
		"by a peer for each family": {routedSettings(t, ipv4+","+ipv6), false},
		"by one of two sessions":    {routedSettings(t, dual+","+ipv6), false},
		"by neither session":        {routedSettings(t, dual+","+ipv4), true},
	} {
		for _, address := range tt.settings.addresses {
			if why := tt.settings.whyUnrouted(address, sessions); (why != "") != (tt.reported && address.Is6()) {
				t.Errorf("%s: the reason for %s is %q", name, address, why)
			}
		}
	}
}
