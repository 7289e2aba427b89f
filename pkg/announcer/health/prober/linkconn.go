package prober

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
)

const (
	maxFrameLen  = 256 // holds every answer
	answerBuffer = 64  // of one listener

	// SYNs come from ports above Linux's ephemeral range, so they meet no connection of the node.
	firstSourcePort = 61000
	sourcePorts     = 1<<16 - firstSourcePort

	// synRetransmitDelay leaves most of a check's time for the reply.
	synRetransmitDelay = replyTimeout / 4
)

// note is what a hello says beyond that its sender is there. In a request it names an
// address. The reply repeats it if the announcer stands in for that address. A hello with a
// healthcheck.UnpluggedNote also counts as a reply.
type note = [6]byte

// noteOf returns the note that names an address: its last six bytes.
func noteOf(address netip.Addr) note {
	b := address.As16()
	return note(b[10:])
}

// answer is the reply to a hello if it has no address, and else an answer by ARP or NDP.
type answer struct {
	address netip.Addr
	mac     string
	note    note
}

// linkConn has the packet sockets of one link. It sends probes there, and replies to hellos. Its
// methods may be called at the same time.
type linkConn struct {
	link        links.Link
	mac         net.HardwareAddr
	sockets     l2.Sockets
	standsIn    func(note) bool // whether this node stands in for the address that a hello names
	byEtherType map[int]l2.Conn // one socket each for ARP and NDP
	broken      atomic.Bool     // a socket cannot be read: the link was down, or is gone

	mu        sync.Mutex
	listeners map[chan answer]func(answer) bool // each with the filter for the answers that it wants
}

// openLinkConn opens the sockets of a link. The caller closes them.
func openLinkConn(sockets l2.Sockets, link links.Link, standsIn func(note) bool) (*linkConn, error) {
	w := &linkConn{link: link, mac: parseMAC(link.MAC), sockets: sockets, standsIn: standsIn}
	w.byEtherType = map[int]l2.Conn{}
	w.listeners = map[chan answer]func(answer) bool{}
	if w.mac == nil {
		return nil, fmt.Errorf("%q is no Ethernet address", link.MAC)
	}
	for etherType, filter := range l2.ReplyFilters(link.Index) {
		c, err := w.open(link.Link, etherType, filter)
		if err != nil {
			return nil, errors.Join(err, w.close())
		}
		w.byEtherType[etherType] = c
	}
	for _, c := range w.byEtherType {
		go w.read(c)
	}
	return w, nil
}

// parseMAC returns nil for what is no Ethernet address.
func parseMAC(text string) net.HardwareAddr {
	if mac, err := net.ParseMAC(text); err == nil && len(mac) == 6 {
		return mac
	}
	return nil
}

// open opens a packet socket with a filter. The caller closes it.
func (lc *linkConn) open(link plan.Link, etherType int, filter []bpf.Instruction) (l2.Conn, error) {
	program, err := bpf.Assemble(filter)
	if err != nil {
		return nil, fmt.Errorf("assemble a filter: %w", err)
	}
	c, err := lc.sockets.Packet(link, etherType, program)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	return c, nil
}

// openUntil opens a socket that is closed when ctx ends. One that stays would cost each IP
// packet of the node a copy.
func (lc *linkConn) openUntil(ctx context.Context, link plan.Link, etherType int, filter []bpf.Instruction) (l2.Conn, error) {
	c, err := lc.open(link, etherType, filter)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = c.Close() }) // nothing waits to be sent
	}
	return c, err
}

func (lc *linkConn) close() error {
	var errs []error
	for _, c := range lc.byEtherType {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// send sends ARP or NDP, by the socket of its EtherType: bonds go by that, and not by the frame.
func (lc *linkConn) send(frame []byte) {
	send(lc.byEtherType[int(binary.BigEndian.Uint16(frame[12:]))], frame)
}

// send sends a frame. One that cannot be sent is as good as lost.
func send(c l2.Conn, frame []byte) { _ = c.Sender()(frame) }

// read handles the frames of a socket until it is closed or fails.
func (lc *linkConn) read(c l2.Conn) {
	defer lc.broken.Store(true)
	read := c.Reader()
	frame := make([]byte, maxFrameLen)
	for {
		n, err := read(frame)
		if err != nil {
			return
		}
		lc.handleFrame(frame[:n])
	}
}

// handleFrame replies to a hello, and passes replies and answers on to the listeners.
func (lc *linkConn) handleFrame(frame []byte) {
	switch h, isHello := l2.ParseHello(frame); {
	case isHello && h.Reply:
		lc.deliver(answer{mac: h.From.String(), note: h.Note})
	case isHello:
		if healthcheck.SaysUnplugged(h.Note) {
			lc.deliver(answer{mac: h.From.String(), note: h.Note})
		}
		if !lc.standsIn(h.Note) {
			h.Note = note{}
		}
		lc.send(l2.Hello{From: lc.mac, To: h.From, Reply: true, Note: h.Note}.Frame())
	default:
		if address, mac, ok := l2.ParseReply(frame); ok {
			lc.deliver(answer{address: address, mac: mac.String()})
		}
	}
}

// deliver gives an answer to each listener that wants it and has room. It never blocks.
func (lc *linkConn) deliver(a answer) {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	for answers, wants := range lc.listeners {
		if wants(a) && len(answers) < cap(answers) {
			answers <- a
		}
	}
}

// listen returns the answers that are wanted from now on, until stop is called.
func (lc *linkConn) listen(wants func(answer) bool) (answers chan answer, stop func()) {
	answers = make(chan answer, answerBuffer)
	lc.mu.Lock()
	defer lc.mu.Unlock()
	lc.listeners[answers] = wants
	return answers, func() {
		lc.mu.Lock()
		defer lc.mu.Unlock()
		delete(lc.listeners, answers)
	}
}

// nextAnswer waits for an answer until ctx ends. One that has arrived counts even then: this
// process may have had no processor meanwhile.
func nextAnswer(ctx context.Context, answers chan answer) (answer, bool) {
	select {
	case a := <-answers:
		return a, true
	case <-ctx.Done():
	}
	if len(answers) == 0 {
		return answer{}, false
	}
	return <-answers, true
}

// sendHello sends a hello to the announcer at a MAC.
func (lc *linkConn) sendHello(to string, n note) {
	if mac := parseMAC(to); mac != nil {
		lc.send(l2.Hello{From: lc.mac, To: mac, Note: n}.Frame())
	}
}

// sendQuery asks for an address by ARP or NDP: one host by its MAC, or all hosts if to is empty.
func (lc *linkConn) sendQuery(to string, address netip.Addr) {
	lc.send(l2.Request{From: lc.mac, To: parseMAC(to), Source: lc.source(address, nil), Address: address}.Frame())
}

// source returns an address from which to ask for another: the link's main one, another one
// of the link, or one of others. It is invalid if none is of the same family.
func (lc *linkConn) source(to netip.Addr, others []netip.Addr) netip.Addr {
	addresses := slices.Concat([]netip.Addr{lc.link.Address}, lc.link.Addresses, others)
	if i := slices.IndexFunc(addresses, func(a netip.Addr) bool { return a.BitLen() == to.BitLen() }); i >= 0 {
		return addresses[i]
	}
	return netip.Addr{}
}

var errNoSource = errors.New("this node has no address of that family")

// probeSYN is probeSYNs for one SYN.
func (lc *linkConn) probeSYN(ctx context.Context, mac string, to netip.AddrPort, node []netip.Addr) (healthcheck.PortResult, error) {
	var outcome [1]healthcheck.PortResult
	err := lc.probeSYNs(ctx, mac, to, node, outcome[:])
	return outcome[0], err
}

// probeSYNs sends a SYN for each of outcomes to a host by its MAC, past this node's own kube-proxy,
// and fills in the replies until ctx ends. It resets what opens, so no pod accepts a connection.
// The source is an address of the link, or else one of node.
func (lc *linkConn) probeSYNs(ctx context.Context, mac string, to netip.AddrPort, node []netip.Addr, outcomes []healthcheck.PortResult) error {
	ownerMAC := parseMAC(mac)
	source := lc.source(to.Addr(), node)
	if !source.IsValid() {
		return errNoSource
	}
	if ownerMAC == nil {
		return fmt.Errorf("%q is no Ethernet address", mac)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// This socket only sends, so its filter drops everything.
	out, err := lc.openUntil(ctx, lc.link.Link, etherType(source), []bpf.Instruction{bpf.RetConstant{}})
	if err != nil {
		return err
	}
	// The SYNs share a sequence number, by which the filter knows their replies, and differ in their ports.
	seq := rand.Uint32()
	first := firstSourcePort + rand.N(sourcePorts-len(outcomes)+1)
	in, err := lc.openUntil(ctx, plan.Link{}, etherType(source), replyFilter(source, seq)) // the reply may come by any link
	if err != nil {
		return err
	}
	sent := make([]segment, len(outcomes))
	for i := range sent {
		sent[i] = segment{from: netip.AddrPortFrom(source, uint16(first+i)), to: to, seq: seq, flags: flagSYN}
		send(out, sent[i].frame(lc.mac, ownerMAC))
	}
	read := in.Reader()
	frame := make([]byte, maxFrameLen)
	var repeat *time.Timer
	for slices.Contains(outcomes, healthcheck.Silent) {
		n, err := read(frame)
		if err != nil {
			break // the time is over
		}
		reply, ok := parseSegment(frame[:n])
		i := slices.IndexFunc(sent, reply.answers)
		switch {
		case !ok || i < 0: // the frame is no reply to these SYNs
		case outcomes[i] != healthcheck.Silent: // the reply is a duplicate
		case reply.flags&flagRST != 0 && !reply.routed:
			outcomes[i] = healthcheck.Rejected
		case reply.flags&flagRST != 0:
			outcomes[i] = healthcheck.Closed
		case reply.flags&flagSYN != 0:
			send(out, segment{from: sent[i].from, to: to, seq: seq + 1, flags: flagRST}.frame(lc.mac, ownerMAC))
			outcomes[i] = healthcheck.Open
		}
		// If all others are answered, a packet was probably lost. conntrack gives the repeated
		// SYN to the same pod, so one that cannot be reached still shows.
		if i, only := onlySilent(outcomes); only && repeat == nil {
			repeat = time.AfterFunc(synRetransmitDelay, func() { send(out, sent[i].frame(lc.mac, ownerMAC)) })
			defer repeat.Stop()
		}
	}
	return nil
}

// onlySilent returns the place of the first SYN without a reply, and whether it is the only one among several.
func onlySilent(outcomes []healthcheck.PortResult) (int, bool) {
	i := slices.Index(outcomes, healthcheck.Silent)
	if i < 0 {
		return i, false
	}
	return i, len(outcomes) > 1 && !slices.Contains(outcomes[i+1:], healthcheck.Silent)
}
