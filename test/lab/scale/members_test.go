package scale

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// members is the largest number of real announcers that two cores can run.
const members = 50

// slowestFailover bounds each failover among fifty announcers. All of them react to a pulled cable
// on this machine's cores, so it is higher than the promised time. It is still far below the 8 s
// that gossip would need at this size, if ping failed to detect the dead node.
const slowestFailover = 3 * time.Second

// Fifty announcers share a switch, and every second one runs the previous release. The current
// release must need no more CPU time, at rest and when a node's cable is pulled, and each failover
// must end within slowestFailover.
func TestFiftyMembers(t *testing.T) {
	lan, all := fifty(t, previousRelease)
	time.Sleep(firstAnnouncements)
	idle := cpuDuring(t, all, func() { time.Sleep(idleTime) })
	compareReleases(t, fmt.Sprint("idle CPU time in ", idleTime), idle)

	const pulls = 10
	var gaps, costs []time.Duration
	for i := range pulls {
		gap, used := pullOwner(t, lan, netip.MustParseAddr(addressOf(i)), all)
		gaps, costs = append(gaps, gap.Round(time.Millisecond)), append(costs, used...)
		haveMet(t, all)
		time.Sleep(6 * time.Second) // a restored carrier counts after five seconds
	}
	t.Logf("from the pull to another machine's answer: median %s, worst %s", median(gaps), slices.Max(gaps))
	if slices.Max(gaps) > slowestFailover {
		t.Errorf("the failovers took %v, want at most %s each", gaps, slowestFailover)
	}
	compareReleases(t, "CPU time for a pull", costs)
}

// compareReleases checks the mean of CPU times that alternate between the current and the previous
// release.
func compareReleases(t *testing.T, what string, used []time.Duration) {
	t.Helper()
	var sums [2]time.Duration
	for i, d := range used {
		sums[i%2] += d
	}
	count := time.Duration(len(used) / 2)
	checkNoWorse(t, what, sums[0]/count, sums[1]/count)
}

// fifty starts the announcers, and returns them with the namespace of their switch. They alternate
// between the current release and the given releases.
func fifty(t *testing.T, others ...func(*testing.T) release) (lan string, all []announcer) {
	suite.Slow(t, "needs two cores for itself")
	releases := []release{current}
	for _, build := range others {
		releases = append(releases, build(t))
	}
	lan, machines := switched(t)
	api := cluster(allHere+"membership: {settle: 0s}\n", members, members)
	for i, namespace := range machines {
		all = append(all, releases[i%len(releases)].start(t, namespace, api, i))
		all[i].reports(t, fmt.Sprint("announcer_members ", i+1)) // or starting them all would starve the first
	}
	haveMet(t, all)
	return lan, all
}

func haveMet(t *testing.T, all []announcer) {
	t.Helper()
	for _, a := range all {
		a.reports(t, fmt.Sprint("announcer_members ", members))
	}
}

// A minute after half of the announcers were stopped for 3 s, the gossip is at rest again,
// and no address has moved.
func TestHalfOfFiftyMembersPause(t *testing.T) {
	lan, all := fifty(t)
	time.Sleep(10 * time.Second) // the first rounds of announcements
	var addresses []netip.Addr
	for i := range members {
		addresses = append(addresses, netip.MustParseAddr(addressOf(i)))
	}
	w := watch(t, lan, observe.Config{Link: "lan", Addresses: addresses, Interval: 2 * time.Second, SendersV4: senders()})
	defer func() { must(t, w.Close()) }()
	began := time.Now()
	atRest := gossipRate(t, all)

	signalHalf := func(s syscall.Signal) {
		for _, a := range all[:members/2] {
			must(t, a.process.Signal(s))
		}
	}
	signalHalf(syscall.SIGSTOP)
	time.Sleep(3 * time.Second)
	signalHalf(syscall.SIGCONT)

	var rates []float64
	for range time.Minute / rateInterval {
		rates = append(rates, gossipRate(t, all))
	}
	t.Logf("packets per announcer and second: %.1f at rest, and %.1f after the pause", atRest, rates)
	if last := rates[len(rates)-1]; last > 1.5*atRest {
		t.Errorf("%.1f packets a minute after the pause, and %.1f at rest", last, atRest)
	}
	for _, address := range addresses {
		if macs := w.Of(address).MACs(began, time.Now()); len(macs) != 1 {
			t.Errorf("%s was at %v, want one MAC", address, macs)
		}
	}
}

const rateInterval = 5 * time.Second

// gossipRate returns the mean number of UDP packets per second and announcer, measured over
// rateInterval.
func gossipRate(t *testing.T, all []announcer) float64 {
	sent := func() (sum int) {
		for _, a := range all {
			sum += a.udpPackets(t)
		}
		return sum
	}
	began, before := time.Now(), sent()
	time.Sleep(rateInterval)
	return float64(sent()-before) / time.Since(began).Seconds() / members
}

// udpPackets returns the number of UDP packets that the announcer's node has sent.
func (a announcer) udpPackets(t *testing.T) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/snmp", a.process.Pid))
	must(t, err)
	var rows [][]string // the names, and the values
	for line := range strings.Lines(string(b)) {
		if strings.HasPrefix(line, "Udp:") {
			rows = append(rows, strings.Fields(line))
		}
	}
	packets, err := strconv.Atoi(rows[1][slices.Index(rows[0], "OutDatagrams")])
	must(t, err)
	return packets
}

// senders returns the source addresses of the client's ARP requests.
func senders() (all []netip.Addr) {
	for i := range byte(50) {
		all = append(all, netip.AddrFrom4([4]byte{192, 0, 2, 200 + i}))
	}
	return all
}

// pullOwner unplugs the owner of an address until another machine answers for it. It returns how
// long that took, and each announcer's CPU time from the pull until a second after that.
func pullOwner(t *testing.T, lan string, address netip.Addr, all []announcer) (gap time.Duration, used []time.Duration) {
	w := watch(t, lan, observe.Config{Link: "lan", Addresses: []netip.Addr{address}, Interval: 20 * time.Millisecond, SendersV4: senders()})
	defer func() { must(t, w.Close()) }()
	owner, _, err := w.Of(address).WaitAlone(expect.Bounded(t), time.Now(), time.Second)
	must(t, err)
	used = cpuDuring(t, all, func() {
		ip(t, lan, "link set "+portOf(owner)+" down")
		pulled := time.Now()
		reply, err := w.Of(address).WaitOther(expect.Bounded(t), pulled, owner)
		must(t, err)
		gap = reply.Time.Sub(pulled)
		ip(t, lan, "link set "+portOf(owner)+" up")
		time.Sleep(time.Second)
	})
	return gap, used
}

func macOf(i int) string       { return fmt.Sprintf("02:00:00:00:00:%02d", i) }
func portOf(mac string) string { return "to-" + mac[len(mac)-2:] }

// switched creates a switch and its nodes, and returns their network namespaces. The nodes get
// permanent neighbour entries, because the kernel's limit of 1,024 dynamic entries covers all
// namespaces together.
func switched(t *testing.T) (lan string, machines []string) {
	lan = namespace(t, "lan")
	ip(t, lan, "link add lan type bridge", "link set lan up")
	for i := range members {
		machine, port := namespace(t, nodeName(i)), portOf(macOf(i))
		ip(t, lan, fmt.Sprintf("link add %s type veth peer name eth0 address %s netns %s", port, macOf(i), machine),
			"link set "+port+" master lan up")
		commands := configured(i)
		for other := range members {
			commands = append(commands, fmt.Sprintf("neighbour add 192.0.2.%d lladdr %s dev eth0 nud permanent", 1+other, macOf(other)))
		}
		ip(t, machine, commands...)
		machines = append(machines, machine)
	}
	return lan, machines
}
