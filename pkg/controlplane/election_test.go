package controlplane

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestAddressFollowsHealth(t *testing.T) {
	l, a, b, c := newLAN(t)
	l.boot()
	conns := slices.Concat(l.connect(a.Host, a), l.connect(b.Host, a), l.connect(l.client, a))
	a.set(unready)
	c.set(dying)
	l.agree(b, a, b, c)
	l.reaches(a.Host, b)
	l.wantReset(conns)

	b.stopAPI() // no API server is ready, but one is live
	l.agree(a, a, b, c)
	l.reaches(l.client, a)
	l.reportsProblem(c, "the API server of the owner m11 is not ready")
}

func TestFaultsOfTheOwnerMoveTheAddress(t *testing.T) {
	script := func(s string) func(*lan, *machine) { return func(_ *lan, m *machine) { sh(m.Host, s) } }
	both, only4, only6 := []string{other4, other6}, []string{other4}, []string{other6}
	for name, c := range map[string]struct {
		quick   bool
		fault   func(*lan, *machine)
		problem string
		lost    []string // VIPs that the former owner can no longer reach
	}{
		"link deleted":  {true, script("ip link del eth1"), "no interface is in the subnet of " + other4, both},
		"IPv4 lease":    {false, script("ip -4 address flush eth1"), "no interface is in the subnet of " + other4, only4},
		"IPv6 subnet":   {false, script("ip -6 address flush eth1 scope global"), "no interface is in the subnet of " + other6, only6},
		"all of IPv6":   {true, script("ip -6 address flush scope global permanent"), other6 + " cannot be served here", only6},
		"carrier":       {false, func(l *lan, _ *machine) { l.hub.Down("m11-eth1") }, "no interface for " + other4 + " is up", both},
		"wrong VLAN":    {true, func(l *lan, m *machine) { l.unplug(m.Host, "eth1") }, "eth1 is cut off", both},
		"/readyz hangs": {false, func(_ *lan, m *machine) { m.set(func(s *server) { s.hangs = true }) }, "not ready", nil},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.quick {
				slow(t)
			}
			l, a, b, d := newLAN(t)
			l.secondLAN()
			l.boot()
			l.reportsNoProblem(a, b, d)
			c.fault(l, a)
			l.reportsProblem(a, c.problem)
			next := l.reaches(l.client, b, d)
			var remaining []string
			for _, address := range c.lost {
				remaining = append(remaining, "m11 cannot connect to "+hostPort(address, 443))
			}
			l.reportsExactly(next, remaining...)
			l.reportsProblem(a, c.problem)
		})
	}
}

func TestAddressIsServedSoonAfterTheSwitchWasOff(t *testing.T) {
	t.Parallel()
	canary.Run(t, canary.Detection, rebootTheSwitch)
}

func rebootTheSwitch(t testing.TB) {
	l, a, b, c := buildLAN(t)

	l.boot()
	l.each(func(m *machine) { l.hub.Down(m.Name + "-eth0") })
	time.Sleep(3 * time.Second)
	l.each(func(m *machine) {
		time.Sleep(300 * time.Millisecond)
		l.hub.Up(m.Name + "-eth0")
	})
	back := time.Now()
	active := l.reaches(l.client, a, b, c)
	t.Logf("served %s after the last port", time.Since(back))
	if err := promises.SwitchReboot.Check(time.Since(back)); err != nil {
		t.Error(err)
	}
	conns := l.connect(l.client, active)
	time.Sleep(time.Until(back.Add(6 * time.Second))) // by then every interface's hold-down has expired
	l.alive(conns)
}

// Each owner in turn detects that it is cut off, while gossip continues over eth0.
func TestAddressComesToRestDuringAnOutageOfItsWholeNetwork(t *testing.T) {
	for name, addresses := range map[string][]string{"one family": {other4}, "both": {other4, other6}} {
		t.Run(name, func(t *testing.T) {
			slow(t)
			l, a, b, c := newLAN(t)
			l.secondLAN()
			l.each(func(m *machine) { m.flags.Addresses = addresses })
			l.boot()
			l.each(func(m *machine) { l.unplug(m.Host, "eth1") })
			moves := func() int { return strings.Count(a.log.String(), `"owner changed"`) }
			time.Sleep(time.Minute)
			before := moves()
			if time.Sleep(20 * time.Second); moves() != before {
				t.Error("the address still moves")
			}
			l.each(func(m *machine) { l.plug(m.Host, "eth1") })
			l.reportsNoProblem(a, b, c)
			l.reaches(l.client, a, b, c)
		})
	}
}

func TestNamedLinkIsUsedAgainWhenItReturns(t *testing.T) {
	slow(t)
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	l.secondLAN()
	l.each(func(m *machine) { m.flags.Interfaces = []string{"eth1"} })
	l.boot()
	sh(a.Host, "ip link del eth1")
	l.reaches(l.client, b)
	l.link(a.Host, "eth1", "198.51.100.11/24", "2001:db8:1::11/64")
	b.stopAPI()
	l.reaches(l.client, a)
}

func TestSubnetMayBeOnlyARoute(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	l.secondLAN()
	sh(a.Host, "ip address flush eth1 scope global; ip route add 198.51.100.0/24 dev eth1; ip route add 2001:db8:1::/64 dev eth1")
	l.boot()
	l.reportsNoProblem(a)
}

// The peers report the VIP as unreachable, but the owner still has clients.
func TestMachinesThatAreCutOffMoveNothing(t *testing.T) {
	slow(t)
	l, a, b, c := newLAN(t)
	l.secondLAN()
	l.boot()
	conns := l.connect(l.client, a)
	l.unplug(b.Host, "eth1")
	l.reportsProblem(b, "eth1 is cut off")
	l.unplug(c.Host, "eth1")
	for range 20 {
		l.alive(conns)
		time.Sleep(500 * time.Millisecond)
	}
	l.reportsProblem(a, "m13 cannot connect to "+other4)
	l.neverMoved()
}

func TestAddressLeavesAMachineWhoseExtraPortIsClosed(t *testing.T) {
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	l.each(func(m *machine) { m.flags.ExtraPort = 9345 })
	supervisor := a.listen("[::]:9345")
	b.listen("192.0.2.12:9345")
	l.boot()
	kill(supervisor)
	l.reportsProblem(a, "nothing listens on the extra port 9345")
	l.reaches(l.client, b)
	if name, err := get(l.client, "https://"+hostPort(shared6, 9345)); name != b.Name {
		t.Errorf("the extra port leads to %q: %v", name, err)
	}
}

func TestOutagesOfAllAPIServersMoveNothing(t *testing.T) {
	for name, c := range map[string]struct{ fail, recover func(*machine) }{
		"unready": {func(m *machine) { m.set(unready) }, func(m *machine) { m.set(healthy) }},
		"dying":   {func(m *machine) { m.set(dying) }, func(m *machine) { m.set(healthy) }},
		"down":    {(*machine).stopAPI, (*machine).startAPI},
	} {
		t.Run(name, func(t *testing.T) {
			slow(t)
			l, a, _, _ := newLAN(t)
			l.boot()
			for range 5 {
				l.each(c.fail)
				time.Sleep(6 * time.Second)
				l.each(c.recover)
				time.Sleep(3 * time.Second)
			}
			l.reaches(l.client, a)
			l.neverMoved()
		})
	}
}

func TestLiveServerGetsTheAddressAfterARestart(t *testing.T) {
	l, a, _, _ := newLAN(t)
	a.set(unready)
	a.startAPI()
	a.start()
	l.reaches(l.client, a)
	l.reportsProblem(a, "500")
}

func TestRenewedFilesAreUsed(t *testing.T) {
	slow(t)
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	l.boot()
	b.set(func(s *server) { s.token = "second" })
	l.reportsProblem(b, "renew "+b.flags.Kubeconfig)
	b.Must(os.Rename(l.kubeconfig("192.0.2.12", "second"), b.flags.Kubeconfig))
	l.reportsNoProblem(b)

	l.each(func(m *machine) { m.Must(os.Rename(l.file("key", "another"), m.flags.KeyFile)) })
	time.Sleep(2 * keyReloadInterval)
	b.stop()
	b.start() // has only the new key
	l.agree(a, a, b)
}

func TestPausedOwnerRejoins(t *testing.T) {
	slow(t)
	l, a, b, c := newLAN(t)
	l.boot()
	for _, pause := range []time.Duration{500 * time.Millisecond, time.Second, 3 * time.Second, 10 * time.Second} {
		m := l.agree(nil, a, b, c)
		m.signal(syscall.SIGSTOP)
		l.unplug(m.Host, "eth0")
		time.Sleep(pause)
		l.plug(m.Host, "eth0")
		m.signal(syscall.SIGCONT)
		time.Sleep(3 * time.Second)
		next := l.agree(nil, a, b, c)
		for _, from := range []*wire.Host{l.client, a.Host, b.Host, c.Host} {
			l.reaches(from, next)
		}
	}
}

func TestMachineThatReturnsDisplacesNobody(t *testing.T) {
	l, a, b, c := newLAN(t)
	l.boot()
	conns := slices.Concat(l.connect(b.Host, a), l.connect(c.Host, a))
	l.unplug(a.Host, "eth0")
	next := l.agree(nil, b, c)
	l.reaches(l.client, next)
	l.wantReset(conns)
	l.plug(a.Host, "eth0")
	l.agree(next, a, b, c)
	l.reaches(l.client, next)
	l.hasNoAddress(a)
}

// A stalled process responds to neither gossip nor NDP probes. The stall is shorter than the
// detection time, but longer than the new host's search and probe would take if they did not allow
// for stalls.
func TestJoinerLeavesTheAddressToAnOwnerThatStalls(t *testing.T) {
	t.Parallel()
	const stall, margin = 1200 * time.Millisecond, 500 * time.Millisecond
	canary.Run(t, margin, func(t testing.TB) {
		l, a, b, _ := buildLAN(t)
		l.only(a, b)
		l.each((*machine).startAPI)
		a.start()
		l.reaches(l.client, a)
		conns := l.connect(l.client, a)
		a.signal(syscall.SIGSTOP)
		b.start()
		l.reportsProblem(b, "looking for the machine that has the address")
		time.Sleep(stall)
		a.signal(syscall.SIGCONT)
		l.agree(nil, a, b)
		if strings.Contains(b.log.String(), "to="+b.Name) {
			t.Fatal("the joiner has taken the address")
		}
		l.agree(a, a, b)
		l.alive(conns)
	})
}

// Requests have only half a second to finish, so this test does not run in parallel.
func TestReplacingTheOwnerLosesNoRequest(t *testing.T) {
	canary.Run(t, canary.Detection, replaceTheOwner)
}

func replaceTheOwner(t testing.TB) {
	l, a, b, c := buildLAN(t)
	l.boot()
	hosts := []*wire.Host{l.client, a.Host, b.Host, c.Host}
	l.losesNoRequest(a, hosts, func() {
		a.stop()
		next := l.agree(nil, b, c)
		a.start()
		l.agree(next, a, b, c)
	})
	l.losesNoRequest(a, hosts, func() { // separately, or a retransmitted SYN hits the second pause
		l.each(func(m *machine) { m.setCordoned(m != a) })
		l.agree(a, a, b, c)
	})
	l.hasNoAddress(b)
	l.hasNoAddress(c)
}

// In a reboot, the static pod gets SIGTERM while nothing reads its log. The owner runs the real
// program, because the program decides what SIGPIPE does.
func TestOwnerWithAClosedLogHandsOver(t *testing.T) {
	wire.Need(t, "ip", "nft")
	program := buildAnnouncer(t, "../..")
	canary.Run(t, canary.Detection, func(t testing.TB) {
		l, a, b, c := buildLAN(t)
		a.program, a.stderr = program, wire.ClosedPipe(t)
		l.boot()
		l.losesNoRequest(a, []*wire.Host{l.client}, func() {
			a.stop()
			l.hasNoAddress(a)
			l.agree(nil, b, c)
		})
	})
}

func TestCordonsWithoutASuccessorMoveNothing(t *testing.T) {
	slow(t)
	l, a, _, c := newLAN(t)
	c.name = "host13" // its Node is found by its address
	l.each(func(m *machine) { m.setCordoned(m != a) })
	for _, m := range l.machines {
		m.startAPI()
		m.start()
		l.reaches(l.client, a)
	}
	l.eventually(func() error {
		if r, err := a.report(); len(r.Machines) != 3 {
			return fmt.Errorf("%+v: %v", r, err)
		}
		return nil
	})
	a.setCordoned(true)
	time.Sleep(6 * time.Second)
	l.neverMoved()
}
