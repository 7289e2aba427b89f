package controlplane

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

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
