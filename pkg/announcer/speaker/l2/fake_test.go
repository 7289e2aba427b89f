package l2

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

var (
	ourMAC     = mac{0x02, 0, 0, 0, 0, 0x01}
	ourMAC2    = mac{0x02, 0, 0, 0, 0, 0x02}
	clientMAC  = mac{0x02, 0, 0, 0, 0, 0xc1}
	winnerMAC  = mac{0x02, 0, 0, 0, 0, 0xb2}
	foreignMAC = mac{0x02, 0, 0, 0, 0, 0xff}

	clientIP  = addr("192.0.2.200")
	clientIP6 = addr("2001:db8::c1")
	vip       = addr("192.0.2.10")
	vip6      = addr("2001:db8::10")
	vip2      = addr("192.0.2.11")
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

// eth returns interface number n of the fake network, in the state up.
func eth(n int) plan.Link {
	return plan.Link{
		Name: fmt.Sprintf("eth%d", n), Index: n, Up: true,
		MAC: mac{0x02, 0, 0, 0, 0, byte(n)}.String(),
	}
}

// own returns an Announcement that makes this node the owner of a.
func own(a netip.Addr, links ...plan.Link) plan.Announcement {
	return plan.Announcement{Address: a, Links: links, Action: plan.Answer, Layer2: config.Layer2{
		GratuitousRefresh: time.Minute, ConflictDetection: config.ConflictWarn,
	}}
}

func withAction(a plan.Announcement, action plan.Action) plan.Announcement {
	a.Action = action
	return a
}

// yielded returns a with the action Yield. The new owner is n2, which has winnerMAC and the given
// MACs.
func yielded(a plan.Announcement, members ...mac) plan.Announcement {
	a.Action = plan.Yield
	a.Peers = maps.Clone(a.Peers)
	if a.Peers == nil {
		a.Peers = map[string]string{}
	}
	for _, m := range append(members, winnerMAC) {
		a.Peers[m.String()] = "n2"
	}
	return a
}

// network is a set of fake interfaces, on which the test delivers the frames.
type network struct {
	mu    sync.Mutex
	links map[int]*fakeLink
	opens int
}

type fakeLink struct {
	openErr  error // returned when a socket is opened
	groupErr error // returned when a group is joined or left
	sendErr  error // returned when a frame is sent
	conns    []*fakeConn
	sent     []sentFrame

	broadcasts uint64 // number received

	reporters []*fakeReporter
}

type sentFrame struct {
	at    time.Time
	frame []byte
}

func newNetwork() *network { return &network{links: map[int]*fakeLink{}} }

// link returns the interface with the given index, and creates it if necessary. The caller must
// hold n.mu.
func (n *network) link(index int) *fakeLink {
	if n.links[index] == nil {
		n.links[index] = &fakeLink{}
	}
	return n.links[index]
}

// change calls f on an interface with n.mu held.
func (n *network) change(index int, f func(*fakeLink)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(n.link(index))
}

func (n *network) Packet(l plan.Link, etherType int, f []bpf.RawInstruction) (Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.opens++
	fl := n.link(l.Index)
	if fl.openErr != nil {
		return nil, fl.openErr
	}
	c := &fakeConn{
		net: n, link: fl, etherType: etherType,
		received: map[string]int{}, in: make(chan []byte, 4096), errs: make(chan error, 1), closed: make(chan struct{}),
	}
	c.vm = newFilterVM(f)
	fl.conns = append(fl.conns, c)
	return c, nil
}

// deliver passes a frame to every socket on an interface whose filter accepts it.
func (n *network) deliver(index int, frame []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if mac(frame) == broadcast {
		n.link(index).broadcasts++
	}
	for _, c := range n.link(index).conns {
		if kept, err := c.vm.Run(frame); err == nil && kept > 0 {
			c.in <- bytes.Clone(frame)
		}
	}
}

// fakeCounter counts the delivered broadcasts, regardless of their sender.
type fakeCounter struct {
	net  *network
	link *fakeLink
	had  uint64
}

func (n *network) Counter(l plan.Link, _ int, _ []bpf.RawInstruction) (Counter, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &fakeCounter{n, n.link(l.Index), n.link(l.Index).broadcasts}, nil
}

func (c *fakeCounter) Count() uint64 {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	n := c.link.broadcasts - c.had
	c.had = c.link.broadcasts
	return n
}

func (c *fakeCounter) Close() {}

// take returns the frames sent on an interface since the last call.
func (n *network) take(index int) []sentFrame {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(index)
	out := l.sent
	l.sent = nil
	return out
}

// sockets returns the number of open sockets on an interface.
func (n *network) sockets(index int) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.link(index).conns)
}

// member adjusts the reference count of a multicast group, as the kernel does.
func (l *fakeLink) member(groups map[string]int, group string, by int) error {
	if l.groupErr != nil {
		return l.groupErr
	}
	groups[group] += by
	if groups[group] < 0 {
		panic("left what was not joined: " + group)
	}
	if groups[group] == 0 {
		delete(groups, group)
	}
	return nil
}

// groups returns the multicast groups that an interface receives, and the groups that it reports by
// MLD.
func (n *network) groups(index int) (received, reported []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.link(index).conns {
		received = append(received, slices.Collect(maps.Keys(c.received))...)
	}
	for _, r := range n.link(index).reporters {
		reported = append(reported, slices.Collect(maps.Keys(r.groups))...)
	}
	slices.Sort(received)
	slices.Sort(reported)
	return received, reported
}

// reporterRoom is the maximum number of groups of a fake reporter.
const reporterRoom = 3

type fakeReporter struct {
	net    *network
	link   *fakeLink
	groups map[string]int
}

func (n *network) Reporter(l plan.Link) (Reporter, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := &fakeReporter{net: n, link: n.link(l.Index), groups: map[string]int{}}
	r.link.reporters = append(r.link.reporters, r)
	return r, nil
}

func (r *fakeReporter) Join(group netip.Addr) error {
	r.net.mu.Lock()
	defer r.net.mu.Unlock()
	if len(r.groups) == reporterRoom {
		return syscall.ENOBUFS
	}
	return r.link.member(r.groups, group.String(), 1)
}

func (r *fakeReporter) Leave(group netip.Addr) error {
	r.net.mu.Lock()
	defer r.net.mu.Unlock()
	return r.link.member(r.groups, group.String(), -1)
}

func (r *fakeReporter) Close() error {
	r.net.mu.Lock()
	defer r.net.mu.Unlock()
	r.link.reporters = slices.DeleteFunc(r.link.reporters, func(x *fakeReporter) bool { return x == r })
	return nil
}

// newFilterVM loads a filter into a BPF virtual machine. It omits the check of the packet type,
// which only a kernel can evaluate.
func newFilterVM(raw []bpf.RawInstruction) *bpf.VM {
	ins, ok := bpf.Disassemble(raw)
	if !ok {
		panic("a filter that cannot be disassembled")
	}
	vm, err := bpf.NewVM(ins[len(toThisHost):])
	if err != nil {
		panic(err)
	}
	return vm
}

type fakeConn struct {
	net       *network
	link      *fakeLink
	etherType int
	vm        *bpf.VM
	received  map[string]int // groups
	in        chan []byte
	errs      chan error
	closed    chan struct{}
}

func (c *fakeConn) Reader() func([]byte) (int, error) {
	return func(b []byte) (int, error) {
		select {
		case <-c.closed:
			return 0, errors.New("closed")
		case err := <-c.errs:
			return 0, err
		case frame := <-c.in:
			return copy(b, frame), nil
		}
	}
}

func (c *fakeConn) Sender() func([]byte) error {
	return func(frame []byte) error {
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		if c.link.sendErr != nil {
			return c.link.sendErr
		}
		c.link.sent = append(c.link.sent, sentFrame{time.Now(), bytes.Clone(frame)})
		return nil
	}
}

func (c *fakeConn) SetFilter(f []bpf.RawInstruction) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.vm = newFilterVM(f)
	return nil
}

func (c *fakeConn) Join(group [6]byte) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.link.member(c.received, mac(group).String(), 1)
}

func (c *fakeConn) Leave(group [6]byte) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.link.member(c.received, mac(group).String(), -1)
}

func (c *fakeConn) Overflow() uint64 { return 0 }

func (c *fakeConn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	close(c.closed)
	clear(c.received)
	c.link.conns = slices.DeleteFunc(c.link.conns, func(x *fakeConn) bool { return x == c })
	return nil
}
