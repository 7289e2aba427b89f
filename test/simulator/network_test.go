package simulator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// network is the machines and the wires between them. Its mutex guards the
// state of the whole simulation.
type network struct {
	mu       sync.Mutex
	changed  chan struct{} // closed and replaced by each change
	machines []*machine
	filters  filters
	wiring   wiring
	clients  [2]*client // one on each side of a partition
	router   *router
	chance   *rand.Rand // for latency and loss
	loss     float64    // the share of packets between machines that is lost
}

// machine is a host with its kernel.
type machine struct {
	name    string
	number  int        // its place among the machines, from 1
	address netip.Addr // for gossip
	lan     netip.Addr // on the clients' LAN, if it has a second link with an address
	links   []links.Link

	nextHops []netip.Addr // of its static routes, sorted

	// Its cables. A machine with one link has the same state in both.
	management, service cable

	off       bool
	paused    bool     // by its hypervisor
	deaf      bool     // the switch drops all frames of its client-facing interface
	stopped   bool     // only its kernel runs, with kube-proxy's rules
	gutted    bool     // only its kernel runs, without them
	noKubelet bool     // its kubelet restarts, and its pods run on
	unhealthy bool     // kube-proxy's health check fails
	noProxy   bool     // kube-proxy does not run, and its rules stay
	noRules   bool     // kube-proxy has written no rules since boot
	side      int      // of a partition; 0 without one
	process   *process // nil: none runs

	podNetworkAt time.Time // when it gets its routes to other nodes' pods

	sysctlsOff     plan.Sysctls // the sysctls that disable forwarding, on all interfaces
	hardened       bool         // all forwarding sysctls are off
	dropsForwarded bool         // by its firewall
	resets         bool         // that firewall answers with a TCP reset
	noNodePorts    bool         // that firewall drops packets to node ports
	podsRefuse     bool         // the pods that it forwards to do not listen
	shutOut        bool         // its own SYNs to other nodes get no answer

	cpu  cpu
	sent traffic // by all its processes
}

// protocol is a class of packets that a filter can match. ARP passes every filter.
type protocol int

const (
	gossipPackets protocol = iota
	icmp
	kubelet
	other
)

// filter is a firewall rule. It returns true to drop a packet.
type filter func(from, to *machine, p protocol) bool

type filters map[*filter]bool

func (f filters) drop(from, to *machine, p protocol) bool {
	for drops := range f {
		if from != to && (*drops)(from, to, p) {
			return true
		}
	}
	return false
}

// process is one run of a program on a machine. It owns the sockets.
type process struct {
	net     *network
	machine *machine

	dead    bool // its goroutines may still run, but reach nobody
	stalled bool
	woke    time.Time // when a frame last had to wait for the end of a stall

	udp       *udpSocket
	listeners map[uint16]*listener
	streams   map[*stream]bool
	sessions  []*tcpEnd // with the router
	packets   []*packetSocket
	replies   []datagram // to echo requests
}

func newNetwork(seed uint64) *network {
	return &network{
		changed: make(chan struct{}), filters: filters{}, clients: [2]*client{newClient(0), newClient(1)},
		chance: rand.New(rand.NewPCG(seed, 1)),
	}
}

// machinesPerBlock is how many addresses of each /24 are for machines. Services have the next ones.
const machinesPerBlock = 100

// add adds a machine without links.
func (n *network) add(name string) *machine {
	m := &machine{name: name, number: len(n.machines) + 1}
	m.address = netip.AddrFrom4([4]byte{192, 0, byte(2 + m.number/machinesPerBlock), byte(m.number % machinesPerBlock)})
	n.machines = append(n.machines, m)
	return m
}

// change calls edit with the mutex held, and then wakes all goroutines in await.
func (n *network) change(edit func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	edit()
	close(n.changed)
	n.changed = make(chan struct{})
}

// at returns the machine with an address, or nil.
func (n *network) at(address netip.Addr) *machine {
	b := address.As16()
	number := int(b[15])
	if b[12] == 192 {
		number += machinesPerBlock * (int(b[14]) - 2)
	}
	if m := n.numbered(number); m != nil && (m.address == address || m.lan == address) {
		return m
	}
	return nil
}

// withMAC returns the machine that has a MAC, or nil.
func (n *network) withMAC(mac []byte) *machine {
	if lan := mac[4]; lan >= 0xc0 { // of the gateway or a client
		return nil
	}
	return n.numbered(int(mac[3])<<8 | int(mac[5]))
}

func (n *network) numbered(number int) *machine {
	if number < 1 || number > len(n.machines) {
		return nil
	}
	return n.machines[number-1]
}

// runsOn reports whether the machine's kernel is running, and on the given side of a partition.
func (m *machine) runsOn(side int) bool { return m != nil && !m.off && !m.paused && m.side == side }

// on reports whether the machine is on the given side of a partition, and its management interface
// carries IP packets.
func (m *machine) on(side int) bool { return m.runsOn(side) && m.management.carriesIP() }

// onLAN reports whether the machine is on the given side of a partition, and its client-facing
// interface carries frames.
func (m *machine) onLAN(side int) bool { return m.runsOn(side) && m.service.up() && !m.deaf }

// routesOnLAN is onLAN for IP packets, which also need the interface's address.
func (m *machine) routesOnLAN(side int) bool { return m.onLAN(side) && m.service.carriesIP() }

// passes reports whether an IP packet can travel from one machine to another.
func (n *network) passes(from, to *machine, p protocol) bool {
	if !from.on(from.side) || !to.on(from.side) {
		return from == to && !from.off
	}
	return !n.filters.drop(from, to, p)
}

// connects reports whether packets pass in both directions between a and b.
func (n *network) connects(a, b *machine, p protocol) bool {
	return n.passes(a, b, p) && n.passes(b, a, p)
}

// echoes reports whether a ping from a machine to address gets a reply.
func (n *network) echoes(from *machine, address netip.Addr) bool {
	to := n.at(address)
	if to != nil && address == to.lan {
		return n.connectsOnLAN(from, to, icmp)
	}
	return n.connects(from, to, icmp)
}

// connectsOnLAN is connects for packets that take the clients' LAN.
func (n *network) connectsOnLAN(a, b *machine, p protocol) bool {
	return a.routesOnLAN(a.side) && b.routesOnLAN(a.side) && !n.filters.drop(a, b, p) && !n.filters.drop(b, a, p)
}

// arrival returns when a packet that is sent now arrives. The caller holds the mutex.
func (n *network) arrival() time.Time {
	return time.Now().Add(100*time.Microsecond + n.upTo(400*time.Microsecond))
}

// upTo returns a random duration below d. The caller holds the mutex.
func (n *network) upTo(d time.Duration) time.Duration {
	return time.Duration(n.chance.Int64N(int64(d)))
}

// loses decides at random whether a packet between machines is lost. The caller holds the mutex.
func (n *network) loses() bool { return n.loss > 0 && n.chance.Float64() < n.loss }

// sleepUpTo sleeps for a random duration below d.
func (n *network) sleepUpTo(d time.Duration) {
	n.mu.Lock()
	d = n.upTo(d)
	n.mu.Unlock()
	time.Sleep(d)
}

// spawn starts a process without sockets. The caller holds the mutex.
func (n *network) spawn(m *machine) *process {
	m.process = &process{
		net: n, machine: m, listeners: map[uint16]*listener{}, streams: map[*stream]bool{},
	}
	return m.process
}

// exit simulates SIGKILL. If the kernel is still running, it closes the process's connections. The
// caller is inside change.
func (p *process) exit() {
	p.dead, p.stalled = true, false
	if p.machine.process == p {
		p.machine.process = nil
	}
	for s := range p.streams {
		s.closed, s.peer.eof = true, s.peer.eof || !p.machine.off
	}
	for _, end := range p.sessions {
		if p.machine.off {
			end.abort(net.ErrClosed)
		}
		end.close()
	}
}

// after calls do with the mutex held, once d has passed.
func (n *network) after(d time.Duration, do func()) {
	time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		do()
	})
}

// lock takes the network's mutex as soon as the process is not stalled.
func (p *process) lock() {
	_ = p.await(context.Background(), nil, time.Time{}, func() bool { return true })
}

// waitedForStall blocks while the process is stalled, and reports whether it had to wait. If so,
// the caller must drop its packet: a real process's timers stop with it, so it would never have
// sent the packet.
func (p *process) waitedForStall() bool {
	called := time.Now()
	p.lock()
	p.net.mu.Unlock()
	return time.Now().After(called)
}

// await locks the network's mutex, and waits until the process is not stalled and ready returns
// true. It checks again after each change to the network and each signal on wake. It returns with
// the mutex held, even on error.
func (p *process) await(ctx context.Context, wake <-chan struct{}, deadline time.Time, ready func() bool) error {
	var timeout <-chan time.Time
	var err error
	for p.net.mu.Lock(); p.stalled || err == nil && !ready(); p.net.mu.Lock() {
		changed, done := p.net.changed, ctx.Done()
		p.net.mu.Unlock()
		if err != nil {
			done = nil
		}
		if timeout == nil && !deadline.IsZero() {
			timeout = time.After(time.Until(deadline))
		}
		select {
		case <-changed:
		case <-wake:
		case <-timeout:
			err = os.ErrDeadlineExceeded
		case <-done:
			err = ctx.Err()
		}
	}
	return err
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// datagram is a UDP packet, an echo reply or an Ethernet frame on its way.
type datagram struct {
	data    []byte
	from    netip.AddrPort
	arrives time.Time
}

// inbox is a socket's receive buffer.
type inbox struct {
	queue  chan datagram
	closed chan struct{}
	once   sync.Once
}

func newInbox() *inbox { return &inbox{queue: make(chan datagram, 1024), closed: make(chan struct{})} }

// put queues d, or drops it if the buffer is full.
func (in *inbox) put(d datagram) {
	select {
	case in.queue <- d:
	default:
	}
}

// take returns the next datagram. It blocks while the process is stalled.
func (in *inbox) take(p *process) (datagram, error) {
	select {
	case <-in.closed:
		return datagram{}, net.ErrClosed
	case d := <-in.queue:
		time.Sleep(time.Until(d.arrives))
		p.lock()
		p.net.mu.Unlock()
		return d, nil
	}
}

func (in *inbox) close() { in.once.Do(func() { close(in.closed) }) }

func (m *machine) String() string { return m.name }

// mac returns the MAC of a machine's link by its index.
func (m *machine) mac(index int) string {
	return fmt.Sprintf("02:00:00:%02x:%02x:%02x", m.number>>8, index, m.number&0xff)
}
