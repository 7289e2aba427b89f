package scale

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// These tests measure what the nftables rules cost. The announcers that a test compares run at the same
// time, each in a cluster of its own, so that other load on the machine affects all alike.

// A variant is a release in one workload.
type variant struct {
	name string
	release
	workload
}

// sideBySide are the running announcers of several variants.
type sideBySide struct {
	variants   []variant
	announcers []announcer
	apis       []*fakeapi.Server
}

func startSideBySide(t *testing.T, variants ...variant) sideBySide {
	s := sideBySide{variants: variants}
	for _, v := range variants {
		a, api, _ := v.workload.start(t, v.release)
		s.announcers, s.apis = append(s.announcers, a), append(s.apis, api)
	}
	return s
}

// measure returns the CPU time that each announcer uses during work, divided by count.
func (s sideBySide) measure(t *testing.T, what string, count int, work func()) []time.Duration {
	used := cpuDuring(t, s.announcers, work)
	for i, v := range s.variants {
		used[i] /= time.Duration(count)
		t.Logf("%s, %s: %s", what, v.name, used[i].Round(time.Microsecond))
	}
	return used
}

// measureRest returns the CPU time for one second in which nothing changes.
func (s sideBySide) measureRest(t *testing.T, what string, d time.Duration) []time.Duration {
	return s.measure(t, what, int(d.Seconds()), func() { time.Sleep(d) })
}

// measureMoves returns the CPU time for moving a pod that is not on the IP's owner, and for the pause
// until the next move.
func (s sideBySide) measureMoves(t *testing.T, moves int, pause time.Duration) []time.Duration {
	return s.measure(t, "a moved pod", moves, func() {
		for service := range moves {
			for i, v := range s.variants {
				s.apis[i].Put(movePod(1)(v.workload, service)[0])
			}
			time.Sleep(pause)
		}
	})
}

func checkFactor(t *testing.T, what string, with, without time.Duration, factor float64) {
	t.Helper()
	if got := float64(with) / float64(without); got > factor {
		t.Errorf("%s, the nftables rules take %.2f times the CPU time, want at most %g", what, got, factor)
	}
}

func TestRulesCostLittleWhileTheyDoNotChange(t *testing.T) {
	suite.Slow(t, "is slow")
	with := workload{services: 20, members: 10, policy: "Local"}
	without := with
	without.noRules = true
	s := startSideBySide(t, variant{"with the rules", current, with}, variant{"without", current, without})

	used := s.measureMoves(t, 400, 50*time.Millisecond)
	checkFactor(t, "while pods move", used[0], used[1], 1.5)

	service := with.ownedBy(0)[0]
	for i, a := range s.announcers {
		s.apis[i].Put(movePod(0)(with, service)[0])
		a.owns(t, len(with.ownedBy(0))-1)
	}
	s.announcers[0].reports(t, fmt.Sprintf("announcer_lingering_connections{address=%q} 0", addressOf(service)))
	for _, a := range s.announcers {
		a.trackFlows(t, 20_000)
	}
	time.Sleep(time.Minute)
	used = s.measureRest(t, "a second, a minute after an IP has left", time.Minute)
	checkFactor(t, "after an IP has left", used[0], used[1], 2)
}

// trackFlows adds entries to conntrack in a's network namespace, which last for ten minutes.
func (a announcer) trackFlows(t *testing.T, flows int) {
	run(t, exec.Command("ip", "netns", "exec", a.namespace, "sh", "-ec", `
		nft 'table ip track { chain out { type filter hook output priority 0; ct state new accept; }; }'
		echo 600 > /proc/sys/net/netfilter/nf_conntrack_udp_timeout`))
	must(t, netns.Do(a.namespace, func() error {
		conn, err := net.ListenUDP("udp4", nil)
		if err != nil {
			return err
		}
		defer conn.Close()
		for i := 0; i < flows && err == nil; i++ {
			_, err = conn.WriteToUDPAddrPort(nil, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), uint16(10_000+i)))
		}
		return err
	}))
}

func TestSourceRangesOfManyServices(t *testing.T) {
	suite.Slow(t, "is slow")
	open := workload{services: 2000, members: 10, policy: "Local"}
	restricted := open
	restricted.ranges = 10
	s := startSideBySide(t,
		variant{"previous release", previousRelease(t), open}, variant{"without ranges", current, open}, variant{"with ranges", current, restricted})
	run(t, exec.Command("ip", "netns", "exec", s.announcers[2].namespace, "nft", "list set ip ccm-baremetal ranges-32"))

	used := s.measureRest(t, "a second at rest", 2*time.Minute) // includes two renewals of all set elements
	checkNoWorse(t, "at rest, without ranges", used[1], used[0])
	used = s.measureMoves(t, 60, 500*time.Millisecond)
	checkNoWorse(t, "a moved pod, without ranges", used[1], used[0])
	t.Logf("with ranges: %s", s.announcers[2].memory(t))
}
