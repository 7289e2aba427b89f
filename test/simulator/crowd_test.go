package simulator

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/daemon"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// A crowd consists of members without a daemon. They publish their state and interfaces, reply to
// gossip and ICMP pings, and accept lifelines. That fills the member tables of a few real daemons
// as a large cluster would. They gossip in clear text, and refuse full state exchanges.

// The types of memberlist's messages.
const (
	pingMessage     = 0
	ackMessage      = 2
	aliveMessage    = 4
	compoundMessage = 7
	userMessage     = 8
	checksumMessage = 12
)

var crowdSubnet = netip.MustParsePrefix("198.18.0.0/16")

// A crowdMember is a member of a crowd. It uses its detector only to encode messages.
type crowdMember struct {
	detector.Contact
	table       *detector.Detector
	state       detector.State
	incarnation uint32
}

func newCrowdMember(number int, configHash string) *crowdMember {
	high, low := byte(number>>8), byte(number)
	name := fmt.Sprintf("crowd-%04d", number)
	address := netip.AddrFrom4([4]byte{198, 18, high, low})
	link := plan.Link{
		Name: "eth0", Index: 2, MAC: fmt.Sprintf("02:00:00:01:%02x:%02x", high, low), Up: true,
		Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
	}
	return &crowdMember{
		Contact: detector.Contact{Name: name, Address: netip.AddrPortFrom(address, 7956)},
		table:   detector.New(time.Now(), detector.Settings{Name: name, InstanceID: uint64(number), Rules: election.Rules, WatchesHosts: true}),
		state:   detector.State{Config: configHash, Links: []plan.Link{link}, Digest: plan.DigestOf(nil)},
	}
}

// alive returns the gossip of the member's present state.
func (m *crowdMember) alive() []byte {
	m.table.Step(time.Now(), detector.Published{State: m.state})
	m.incarnation++
	return encodeMessage(aliveMessage, map[string]any{
		"Incarnation": m.incarnation,
		"Node":        m.Name,
		"Addr":        m.Address.Addr().AsSlice(),
		"Port":        m.Address.Port(),
		"Meta":        m.table.Metadata(0),
		"Vsn":         []byte{memberlist.ProtocolVersionMin, memberlist.ProtocolVersionMax, memberlist.ProtocolVersion2Compatible, 0, 0, 0},
	})
}

// introduction returns the messages by which a new member becomes known with its links.
func (m *crowdMember) introduction() [][]byte {
	messages := [][]byte{m.alive()}
	receiver := newCrowdMember(0, "")
	m.table.Step(time.Now(), detector.Joined{Contact: receiver.Contact, Metadata: receiver.table.Metadata(0)})
	for _, direct := range m.table.Step(time.Now(), detector.Flush{}).Send {
		messages = append(messages, append([]byte{userMessage}, direct.Bytes...))
	}
	return messages
}

func encodeMessage(kind byte, fields map[string]any) []byte {
	message := bytes.NewBuffer([]byte{kind})
	codec.NewEncoder(message, &codec.MsgpackHandle{}).MustEncode(fields)
	return message.Bytes()
}

// pingIn returns the sequence number of the ping in a packet, and whether there is one.
// memberlist puts a ping before the gossip that travels with it.
func pingIn(packet []byte) (uint32, bool) {
	message, _, err := memberlist.RemoveLabelHeaderFromPacket(packet)
	if err != nil {
		panic(err)
	}
	if message[0] == checksumMessage {
		message = message[1+4:]
	}
	if message[0] == compoundMessage {
		parts := int(message[1])
		first := binary.BigEndian.Uint16(message[2:])
		message = message[2+2*parts:][:first]
	}
	if message[0] != pingMessage {
		return 0, false
	}
	var ping struct{ SeqNo uint32 }
	codec.NewDecoderBytes(message[1:], &codec.MsgpackHandle{}).MustDecode(&ping)
	return ping.SeqNo, true
}

// crowdLink connects one daemon to the crowd. It passes all other traffic on to the simulated network.
type crowdLink struct {
	gossip.PacketConn
	host     daemon.Host
	received chan datagram
	closed   chan struct{}

	mu      sync.Mutex
	replies []netip.Addr
}

// connectCrowd changes a host so that it reaches the crowd too.
func connectCrowd(h *daemon.Host) *crowdLink {
	l := &crowdLink{host: *h, received: make(chan datagram, 1024), closed: make(chan struct{})}
	h.Gossip = l
	h.Echo = l
	h.Dial = l.DialContext
	return l
}

// deliver gives the daemon a message of the crowd.
func (l *crowdLink) deliver(from netip.AddrPort, message []byte) {
	packet, err := memberlist.AddLabelHeaderToPacket(message, "simulated")
	if err != nil {
		panic(err)
	}
	select {
	case l.received <- datagram{data: packet, from: from}:
	case <-l.closed:
	}
}

func (l *crowdLink) Listen(address netip.AddrPort) (gossip.PacketConn, net.Listener, error) {
	udp, tcp, err := l.host.Gossip.Listen(address)
	if err != nil {
		return nil, nil, err
	}
	l.PacketConn = udp
	go func() {
		defer close(l.closed)
		buffer := make([]byte, 1<<16)
		for {
			n, from, err := udp.ReadFromUDPAddrPort(buffer)
			if err != nil {
				return
			}
			select {
			case l.received <- datagram{data: slices.Clone(buffer[:n]), from: from}:
			default: // as a full socket does
			}
		}
	}()
	return l, tcp, nil
}

func (l *crowdLink) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	select {
	case d := <-l.received:
		return copy(b, d.data), d.from, nil
	case <-l.closed:
		return 0, netip.AddrPort{}, net.ErrClosed
	}
}

func (l *crowdLink) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if !crowdSubnet.Contains(to.Addr()) {
		return l.PacketConn.WriteToUDPAddrPort(b, to)
	}
	if sequence, isPing := pingIn(b); isPing {
		l.deliver(to, encodeMessage(ackMessage, map[string]any{"SeqNo": sequence}))
	}
	return len(b), nil
}

func (l *crowdLink) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil || !crowdSubnet.Contains(to.Addr()) {
		return l.host.Dial(ctx, network, address)
	}
	ours, theirs := net.Pipe()
	go func() {
		// A lifeline is one byte and its echo. memberlist's streams begin with more.
		first := make([]byte, 2)
		if n, _ := theirs.Read(first); n == 1 {
			_, _ = theirs.Write(first[:1])
			_, _ = io.Copy(io.Discard, theirs)
		}
		_ = theirs.Close()
	}()
	return ours, nil
}

func (l *crowdLink) Request(to netip.Addr) {
	if !crowdSubnet.Contains(to) {
		l.host.Echo.Request(to)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replies = append(l.replies, to)
}

func (l *crowdLink) Replies() []netip.Addr {
	others := l.host.Echo.Replies()
	l.mu.Lock()
	defer l.mu.Unlock()
	all := append(l.replies, others...)
	l.replies = nil
	return all
}
