// Package scale measures the real announcer against a fake API server, in clusters that are too
// large for a lab.
package scale

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// These bounds on a sole announcer's memory, in MiB, are not promised. They are about a quarter above
// what was measured.
const (
	shareBound = 85  // it owns only its share of the addresses
	allBound   = 125 // it owns all addresses

	// plainBound applies just after startup, if the API server does not support streaming lists and
	// sends each list as one message.
	plainBound = 190
)

// current is the release in the working tree.
var current release

func TestMain(m *testing.M) {
	code, err := build(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		code = 1
	}
	os.Exit(code)
}

func build(m *testing.M) (code int, err error) {
	ctx := context.Background()
	root, err := lab.Root(ctx)
	if err != nil {
		return 1, err
	}
	programs, err := os.MkdirTemp("", "scale")
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(programs)) }()
	if err := product.Build(ctx, root, programs, os.Stderr); err != nil {
		return 1, err
	}
	current = release(programs)
	return m.Run(), nil
}

// This test starts an announcer with 5,000 Services, 20,000 endpoints and 500 Nodes. It measures
// memory while the announcer owns its share, CPU while only heartbeats arrive, and pacing and
// memory when it suddenly owns all addresses.
func TestAnnouncerOfABigCluster(t *testing.T) {
	api, namespace := bigCluster(), network(t)
	heard := listen(t, namespace)
	a := current.start(t, namespace, api, 0)
	t.Run("IsSmall", func(t *testing.T) { a.fits(t, share, shareBound) })
	if !suite.All() { // otherwise TestIdleInABigCluster runs
		t.Run("IsIdle", func(t *testing.T) { a.idles(t, api) })
	}
	t.Run("LetsItsSleepsEndLate", a.hasTimerSlack)
	t.Run("AnnouncesAllSoonButPaced", func(t *testing.T) {
		began := time.Now()
		api.Put(fakeapi.Accepted(allHere))
		a.fits(t, services, allBound)
		checkPace(t, heard, began)
	})
}

// listen records the gratuitous ARPs for all addresses, at the other end of the node's veth pair.
func listen(t *testing.T, namespace string) *observe.Watcher {
	t.Helper()
	c := observe.Config{
		Link: "wire", Interval: time.Hour, // probes each address once, before the announcer starts
		SendersV4: []netip.Addr{netip.MustParseAddr("192.0.2.250")},
	}
	for i := range services {
		c.Addresses = append(c.Addresses, netip.MustParseAddr(addressOf(i)))
	}
	w := watch(t, namespace, c)
	t.Cleanup(func() { must(t, w.Close()) })
	return w
}

func watch(t *testing.T, namespace string, c observe.Config) (w *observe.Watcher) {
	t.Helper()
	must(t, netns.Do(namespace, func() (err error) {
		w, err = observe.Watch(c)
		return err
	}))
	return w
}

// Every address must be announced soon, without exceeding the frame rate limit.
const (
	soon      = 2 * 30 * time.Second
	perSecond = 1000 // frames on a link
)

func checkPace(t *testing.T, heard *observe.Watcher, began time.Time) {
	var last time.Time
	var frames []time.Time
	for _, a := range heard.Addresses() {
		all := heard.Of(a).Announcements(time.Time{}, time.Time{})
		for ; len(all) == 0 && time.Since(began) < 2*soon; time.Sleep(100 * time.Millisecond) {
			all = heard.Of(a).Announcements(time.Time{}, time.Time{})
		}
		if len(all) == 0 {
			t.Fatalf("%s has not been announced", a)
		}
		if first := all[0].Time; first.After(last) {
			last = first
		}
		for _, announced := range all {
			frames = append(frames, announced.Time)
		}
	}
	slices.SortFunc(frames, time.Time.Compare)
	most := 0
	for i, j := 0, 0; i < len(frames); i++ {
		for frames[i].Sub(frames[j]) >= time.Second {
			j++
		}
		most = max(most, i-j+1)
	}
	t.Logf("all %d addresses announced %.1f s after the change; at most %d frames in a second", services, last.Sub(began).Seconds(), most)
	if last.Sub(began) > soon || most > perSecond*5/4 {
		t.Errorf("want at most %s, and %d frames a second", soon, perSecond)
	}
}

func TestListsOfOlderServersFitToo(t *testing.T) {
	api := bigCluster()
	api.StreamLists = false
	current.start(t, network(t), api, 0).fits(t, share, plainBound)
}

// firstAnnouncements is how long the first rounds of announcements take.
const firstAnnouncements = 8 * time.Second

// fits waits until the given number of addresses is announced, and checks that peak memory is at
// most bound MiB.
func (a announcer) fits(t *testing.T, addresses, bound int) {
	t.Helper()
	a.owns(t, addresses)
	time.Sleep(firstAnnouncements)
	m := a.memory(t)
	t.Logf("announcing %d addresses: %s", addresses, m)
	if m.peak > bound<<20 {
		t.Errorf("want at most %d MiB", bound)
	}
}

// owns waits until the announcer owns the given number of addresses.
func (a announcer) owns(t *testing.T, addresses int) {
	t.Helper()
	a.reports(t, fmt.Sprint(`announcer_addresses{reason="Owner"} `, addresses))
}

// An announcer is a running announcer process in its own network namespace.
type announcer struct {
	namespace string
	process   *os.Process
	http      *http.Client
}

func (r release) start(t *testing.T, namespace string, api *fakeapi.Server, node int, flags ...string) announcer {
	t.Helper()
	listener, err := netns.Listen(namespace, "tcp", "127.0.0.1:0")
	must(t, err)
	api.StartOn(t, listener)
	kubeconfig := fakeapi.Kubeconfig(t, api.URL)

	cmd := exec.Command("ip", "netns", "exec", namespace, filepath.Join(string(r), product.Announcer), "--kubeconfig", kubeconfig, "--node-name", nodeName(node))
	cmd.Args = append(cmd.Args, flags...)
	spawn(t, cmd)
	return announcer{namespace, cmd.Process, &http.Client{Transport: &http.Transport{DialContext: netns.Dialer(namespace)}}}
}

// spawn runs cmd until the test ends, and logs the start of its output if the test has failed.
func spawn(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // killed
		if b, err := os.ReadFile(log.Name()); t.Failed() && err == nil {
			t.Logf("%.3000s", b)
		}
	})
}

// network makes a network namespace with one link that leads nowhere.
func network(t *testing.T) string {
	t.Helper()
	name := namespace(t, nodeName(0))
	ip(t, name, "link add eth0 type veth peer name wire", "link set wire up")
	ip(t, name, configured(0)...)
	return name
}

// configured returns the commands of ip that set up the links of a node.
func configured(node int) []string {
	return []string{
		"link set lo up", "link set eth0 up",
		fmt.Sprintf("address add 192.0.2.%d/24 dev eth0", 1+node), "route add default via 192.0.2.254",
	}
}

// namespaces counts the network namespaces, to give each a name of its own.
var namespaces atomic.Int32

// namespace makes a network namespace for the time of the test.
func namespace(t *testing.T, host string) string {
	t.Helper()
	lab.Require(t)
	name := fmt.Sprintf("scale-test-%d-%d-%s", os.Getpid(), namespaces.Add(1), host)
	run(t, exec.Command("ip", "netns", "add", name))
	t.Cleanup(func() { run(t, exec.Command("ip", "netns", "delete", name)) })
	return name
}

func ip(t *testing.T, namespace string, commands ...string) {
	t.Helper()
	cmd := exec.Command("ip", "-n", namespace, "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	run(t, cmd)
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
}

// reports waits until the announcer's metrics have a line.
func (a announcer) reports(t *testing.T, line string) {
	t.Helper()
	expect.Eventually(t, "the metric "+line, func(context.Context) error {
		page, err := a.metrics()
		if err == nil && !strings.Contains(page, line+"\n") {
			return fmt.Errorf("%s has:\n%s", a.namespace, page)
		}
		return err
	})
}

func (a announcer) metrics() (string, error) {
	response, err := a.http.Get("http://127.0.0.1:7957/metrics")
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return string(page), err
}

// idleTime is how long idle announcers are measured.
const idleTime = 20 * time.Second

// heartbeats updates the Nodes for idleTime, at the rate of one heartbeat per Node in five minutes.
func heartbeats(apis ...*fakeapi.Server) {
	const interval = 5 * time.Minute / nodes
	for i := range int(idleTime / interval) {
		time.Sleep(interval)
		n := node(i)
		n.Status.Conditions[0].LastHeartbeatTime = metav1.Now()
		for _, api := range apis {
			api.Put(n)
		}
	}
}

// idles checks the announcer's idle CPU use against a bound that is wide enough for a busy machine.
func (a announcer) idles(t *testing.T, api *fakeapi.Server) {
	t.Helper()
	const bound = 5 // percent of a core
	begin, before := time.Now(), a.cpu(t)
	heartbeats(api)
	percent := 100 * float64(a.cpu(t)-before) / float64(time.Since(begin))
	t.Logf("idle: %.2f %% of a core; %s", percent, a.memory(t))
	if percent > bound {
		t.Errorf("want at most %d %%", bound)
	}
}

// An announcer of each release runs in a big cluster of its own, at the same time.
func TestIdleInABigCluster(t *testing.T) {
	suite.Slow(t, "needs two big clusters")
	apis := []*fakeapi.Server{bigCluster(), bigCluster()}
	var both []announcer
	for i, r := range []release{current, previousRelease(t)} {
		both = append(both, r.start(t, network(t), apis[i], 0))
	}
	for _, a := range both {
		a.owns(t, share)
	}
	time.Sleep(firstAnnouncements)

	// The median ignores a garbage collection that only one of the announcers happens to need.
	var now, previous []time.Duration
	for range 3 {
		used := cpuDuring(t, both, func() { heartbeats(apis...) })
		now, previous = append(now, used[0]), append(previous, used[1])
	}
	t.Logf("CPU time in each round: %v, and %v in the previous release", now, previous)
	checkNoWorse(t, fmt.Sprint("idle CPU time in ", idleTime), median(now), median(previous))
}

// hasTimerSlack checks every thread, because each has a slack of its own.
func (a announcer) hasTimerSlack(t *testing.T) {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", a.process.Pid))
	must(t, err)
	for _, thread := range threads {
		slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		must(t, err)
		if ns := strings.TrimSpace(string(slack)); ns != "1000000" {
			t.Errorf("thread %s has a timer slack of %s ns, want 1 ms", thread.Name(), ns)
		}
	}
}

// memory is the memory use of a process, in bytes.
type memory struct{ peak, now, own int }

func (m memory) String() string {
	const mib = 1 << 20
	return fmt.Sprintf("%.1f MiB at most, now %.1f, of which %.1f are the program's text", float64(m.peak)/mib, float64(m.now)/mib, float64(m.now-m.own)/mib)
}

func (a announcer) memory(t *testing.T) memory {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.process.Pid))
	must(t, err)
	found := map[string]int{}
	for line := range strings.Lines(string(b)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[2] == "kB" {
			found[fields[0]], err = strconv.Atoi(fields[1])
			must(t, err)
		}
	}
	m := memory{peak: found["VmHWM:"] << 10, now: found["VmRSS:"] << 10, own: found["RssAnon:"] << 10}
	if m.peak == 0 || m.now == 0 || m.own == 0 {
		t.Fatalf("no figures in\n%s", b)
	}
	return m
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
