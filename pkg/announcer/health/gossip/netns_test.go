package gossip

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/ping"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// memberEnv is the environment variable that makes this test binary run a member in its current
// namespace, instead of tests. Its value is a memberSpec in JSON.
const memberEnv = "CCM_MEMBERSHIP_TEST_MEMBER"

// memberSpec configures a member that runs as a separate process.
type memberSpec struct {
	Name      string
	Contacts  map[string]netip.Addr
	Detection config.Detection
	DeadFor   time.Duration // GossipToTheDeadTime, if not 0
	Deaf      bool          // its host drops incoming UDP
	Pings     bool          // it also monitors the other hosts by ping
}

// report is the line that a member process prints whenever its view changes.
type report struct {
	Members []string
	Staying int // how many other members gossip considers live, whatever the pings say
	Returns int
	Deaths  int // how often this member was declared dead
}

func TestMain(m *testing.M) {
	if spec := os.Getenv(memberEnv); spec != "" {
		if err := beMember(spec); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// beMember runs a member until standard input closes, which also happens if the test dies. It then
// exits without leaving, like a crash.
func beMember(spec string) error {
	var s memberSpec
	if err := json.Unmarshal([]byte(spec), &s); err != nil {
		return err
	}
	changed := make(chan struct{}, 1)
	o := Options{
		Name: s.Name, Address: s.Contacts[s.Name], Port: 7956, Label: "test", Keys: [][]byte{[]byte("a secret")},
		Detection: s.Detection, Notify: func() { signal(changed) },
		Contacts: func() (map[string]netip.Addr, error) { return s.Contacts, nil },
	}
	if s.Pings {
		conn, err := ping.Open() // stays open until the process exits
		if err != nil {
			return err
		}
		o.Hosts = &Hosts{Echo: conn}
	}
	c, err := memberlistConfig(o)
	if err != nil {
		return err
	}
	if s.DeadFor > 0 {
		c.GossipToTheDeadTime = s.DeadFor
	}
	m, err := create(o, c)
	if err != nil {
		return err
	}
	m.Publish(State{Links: exampleLinks()})
	ended := make(chan error, 3)
	go func() { ended <- m.Run(context.Background()) }()
	go func() { ended <- m.reportTo(os.Stdout, changed) }()
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		ended <- err
	}()
	return <-ended
}

// reportTo prints a report after each change notification.
func (m *Members) reportTo(w io.Writer, changed chan struct{}) error {
	out := json.NewEncoder(w)
	for range changed {
		r := report{Staying: m.countStaying(), Returns: m.Returns(), Deaths: m.View().Arrival.Deaths}
		for _, member := range m.Members() {
			r.Members = append(r.Members, member.Name)
		}
		if err := out.Encode(r); err != nil {
			return err
		}
	}
	return nil
}

// lan is a set of hosts, each in its own namespace, connected to two switches named left and right.
// The namespaces are anonymous, so nothing outlives this process.
type lan struct {
	t        *testing.T
	switches *netlink.Handle // in the namespace that contains both switches
	space    netns.NsHandle
	members  map[string]*process
	contacts map[string]netip.Addr
}

// process is a member in its own namespace.
type process struct {
	cmd   *exec.Cmd
	stdin io.Closer

	mu   sync.Mutex
	last report
	done chan struct{} // closed when its output has ended
}

func (p *process) report() report {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// newLAN makes the switches and the cable between them.
func newLAN(t *testing.T) *lan {
	t.Helper()
	wire.Need(t, "nft")
	l := &lan{t: t, members: map[string]*process{}, contacts: map[string]netip.Addr{}}
	l.space = newSpace(t)
	l.switches = handle(t, l.space)
	t.Cleanup(l.stop)
	for _, side := range []string{"left", "right"} {
		bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: side}}
		if err := l.switches.LinkAdd(bridge); err != nil {
			t.Fatalf("no bridge: %v", err)
		}
		l.up(side)
	}
	if err := l.switches.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "cable-left"}, PeerName: "cable-right"}); err != nil {
		t.Fatalf("no veth: %v", err)
	}
	l.plug("cable-left", "left")
	l.plug("cable-right", "right")
	return l
}

// newSpace makes a network namespace without a name.
func newSpace(t *testing.T) netns.NsHandle {
	t.Helper()
	type result struct {
		space netns.NsHandle
		err   error
	}
	made := make(chan result)
	go func() {
		runtime.LockOSThread() // and never unlock: the thread ends with the goroutine
		space, err := netns.New()
		made <- result{space, err}
	}()
	r := <-made
	if r.err != nil {
		t.Fatalf("no network namespace: %v", r.err)
	}
	t.Cleanup(func() {
		if err := r.space.Close(); err != nil {
			t.Error(err)
		}
	})
	return r.space
}

func handle(t *testing.T, space netns.NsHandle) *netlink.Handle {
	t.Helper()
	h, err := netlink.NewHandleAt(space)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Close)
	return h
}

// must fails the test if err is not nil.
func (l *lan) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *lan) link(name string) netlink.Link {
	l.t.Helper()
	link, err := l.switches.LinkByName(name)
	l.must(err)
	return link
}

func (l *lan) up(name string)   { l.t.Helper(); l.must(l.switches.LinkSetUp(l.link(name))) }
func (l *lan) down(name string) { l.t.Helper(); l.must(l.switches.LinkSetDown(l.link(name))) }

// plug connects a port to a switch.
func (l *lan) plug(port, side string) {
	l.t.Helper()
	l.must(l.switches.LinkSetMaster(l.link(port), l.link(side)))
	l.up(port)
}

// host adds a host to a side and starts a member on it.
func (l *lan) host(side string, s memberSpec) {
	l.t.Helper()
	space := newSpace(l.t)
	h := handle(l.t, space)
	veth := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: s.Name}, PeerName: "eth0", PeerNamespace: netlink.NsFd(space),
	}
	l.must(l.switches.LinkAdd(veth))
	l.plug(s.Name, side)
	eth0, err := h.LinkByName("eth0")
	l.must(err)
	address := s.Contacts[s.Name]
	bits := 24
	if address.Is6() {
		bits = 64
	}
	a, err := netlink.ParseAddr(netip.PrefixFrom(address, bits).String())
	l.must(err)
	a.Flags = 0x02 // IFA_F_NODAD: usable at once
	l.must(h.AddrAdd(eth0, a))
	l.must(h.LinkSetUp(eth0))
	if s.Deaf {
		l.deafen(space)
	}
	l.start(space, s)
}

// deafen drops all incoming UDP in a namespace.
func (l *lan) deafen(space netns.NsHandle) {
	l.t.Helper()
	cmd := exec.Command("nft", "table inet deaf { chain in { type filter hook input priority 0; meta l4proto udp drop; }; }")
	var logged bytes.Buffer
	cmd.Stderr = &logged
	if err := startIn(space, cmd); err != nil {
		l.t.Fatalf("no nft: %v", err)
	}
	if err := cmd.Wait(); err != nil {
		l.t.Fatalf("nft: %v: %s", err, &logged)
	}
}

// start starts a member in a namespace.
func (l *lan) start(space netns.NsHandle, s memberSpec) {
	l.t.Helper()
	spec, err := json.Marshal(s)
	l.must(err)
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), memberEnv+"="+string(spec))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	l.must(err)
	stdout, err := cmd.StdoutPipe()
	l.must(err)
	l.must(startIn(space, cmd))
	p := &process{cmd: cmd, stdin: stdin, done: make(chan struct{})}
	l.members[s.Name] = p
	go func() {
		defer close(p.done)
		lines := bufio.NewScanner(stdout)
		for lines.Scan() {
			var r report
			if json.Unmarshal(lines.Bytes(), &r) == nil {
				p.mu.Lock()
				p.last = r
				p.mu.Unlock()
			}
		}
	}()
}

// startIn starts a command in a namespace, which the child inherits from the calling thread.
func startIn(space netns.NsHandle, cmd *exec.Cmd) error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // and never unlock
		if err := netns.Set(space); err != nil {
			started <- err
			return
		}
		started <- cmd.Start()
	}()
	return <-started
}

// stop stops all member processes and waits for them.
func (l *lan) stop() {
	for _, p := range l.members {
		if err := p.stdin.Close(); err != nil {
			l.t.Errorf("stop member: %v", err)
		}
	}
	for name, p := range l.members {
		<-p.done
		if err := p.cmd.Wait(); err != nil {
			l.t.Errorf("member %s: %v", name, err)
		}
	}
	clear(l.members)
}

// see waits until each of viewers sees exactly the members in want, by ping and by gossip, and
// returns how long that took.
func (l *lan) see(viewers, want []string) time.Duration {
	l.t.Helper()
	return eventually(l.t, func() string {
		for _, name := range viewers {
			if r := l.members[name].report(); !slices.Equal(r.Members, want) || r.Staying != len(want)-1 {
				return fmt.Sprintf("%s sees %v and gossips with %d others, want %v", name, r.Members, r.Staying, want)
			}
		}
		return ""
	})
}

// spread assigns each name an address, by filling its position into format.
func spread(format string, names ...string) map[string]netip.Addr {
	contacts := map[string]netip.Addr{}
	for i, name := range names {
		contacts[name] = netip.MustParseAddr(fmt.Sprintf(format, i+1))
	}
	return contacts
}

// memberlist does not reconnect the halves of a partition by itself once they have forgotten each
// other.
func TestPartitionHeals(t *testing.T) {
	t.Parallel()
	left, right := []string{"a", "b", "c"}, []string{"d", "e"}
	all := slices.Concat(left, right)
	for _, c := range []struct {
		what    string
		deadFor time.Duration
	}{
		{"short, each half remembers the other as dead", 0},
		{"long, each half has forgotten the other", 500 * time.Millisecond},
	} {
		t.Run(c.what, func(t *testing.T) {
			t.Parallel()
			l := newLAN(t)
			contacts := spread("192.0.2.%d", "a", "b", "c", "d", "e", "off1", "off2")
			for i, name := range all {
				side := "left"
				if i >= len(left) {
					side = "right"
				}
				l.host(side, memberSpec{Name: name, Contacts: contacts, Detection: config.Fast, DeadFor: c.deadFor})
			}
			l.see(all, all)

			l.down("cable-left")
			l.see(left, left)
			l.see(right, right)
			time.Sleep(2 * time.Second) // attempts to rejoin keep failing
			before := map[string]int{}
			for name, p := range l.members {
				before[name] = p.report().Returns
			}

			l.up("cable-left")
			l.see(all, all)
			for i, name := range all {
				back := len(right)
				if i >= len(left) {
					back = len(left)
				}
				if n := l.members[name].report().Returns - before[name]; n < back {
					t.Errorf("%s counts %d returns, want at least %d", name, n, back)
				}
			}
		})
	}
}

// A frozen process cannot detect by itself that other members have taken over.
func TestStalledMemberDetectsItsReturn(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	all := []string{"a", "b", "c"}
	for _, name := range all {
		l.host("left", memberSpec{Name: name, Contacts: spread("192.0.2.%d", all...), Detection: config.Fast})
	}
	l.see(all, all)
	before := l.members["c"].report().Returns
	l.must(l.members["c"].cmd.Process.Signal(syscall.SIGSTOP))
	l.see(all[:2], all[:2])
	l.must(l.members["c"].cmd.Process.Signal(syscall.SIGCONT))
	l.see(all, all)
	eventually(t, func() string {
		for _, name := range []string{"a", "c"} {
			if n := l.members[name].report().Returns; n <= before {
				return fmt.Sprintf("%s counts %d returns", name, n)
			}
		}
		return ""
	})
}

// A firewall drops a member's incoming UDP, so both the member list and its death notice must
// arrive over TCP.
func TestMemberWithoutUDPIsNotifiedOverTCP(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	all := []string{"a", "b", "c"}
	for _, name := range all {
		l.host("left", memberSpec{Name: name, Contacts: spread("192.0.2.%d", all...), Detection: config.Fast, Deaf: name == "c"})
	}
	l.see(all, all)
	l.must(l.members["c"].cmd.Process.Signal(syscall.SIGSTOP))
	l.see(all[:2], all[:2])
	l.must(l.members["c"].cmd.Process.Signal(syscall.SIGCONT))
	eventually(t, func() string {
		if l.members["c"].report().Deaths == 0 {
			return "c does not know that it was taken for dead"
		}
		return ""
	})
	l.see(all, all)
}

// The members of the majority keep their incarnations, although the returning node spreads outdated
// reports of their deaths. That needs pings: see the known fault outdated-death-report.
func TestNodeThatWasCutOffRaisesItsIncarnation(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	all := []string{"a", "b", "c", "d", "e"}
	for _, name := range all {
		l.host("left", memberSpec{Name: name, Contacts: spread("192.0.2.%d", all...), Pings: true, Detection: config.LAN}) // tolerates stalls of the test host
	}
	l.see(all, all)
	before := map[string]int{}
	for _, name := range all {
		before[name] = l.members[name].report().Deaths
	}
	l.down("c")
	l.see([]string{"a", "b", "d", "e"}, []string{"a", "b", "d", "e"})
	l.see([]string{"c"}, []string{"c"})
	l.up("c")
	l.see(all, all)
	deaths := func(name string) int { return l.members[name].report().Deaths - before[name] }
	eventually(t, func() string {
		if n := deaths("c"); n != 1 {
			return fmt.Sprintf("c knows of %d deaths of its own, want 1", n)
		}
		return ""
	})
	for _, name := range []string{"a", "b", "d", "e"} {
		if n := deaths(name); n != 0 {
			t.Errorf("%s was notified %d times that it had died", name, n)
		}
	}
}

// An address with colons must not be mistaken for a host name.
func TestIPv6OnlyMembersFindEachOther(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	all := []string{"a", "b", "c"}
	for _, name := range all {
		l.host("left", memberSpec{Name: name, Contacts: spread("2001:db8:51::%d", all...), Detection: config.LAN})
	}
	l.see(all, all)
}
