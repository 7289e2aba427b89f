package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The netlink library can neither filter sockets by state nor destroy IPv6 sockets, so this file
// uses sock_diag(7) directly.

// Bit masks of TCP states.
const (
	listening   = 1 << netlink.TCP_LISTEN
	established = 1 << netlink.TCP_ESTABLISHED
	connected   = established | 1<<netlink.TCP_SYN_SENT | 1<<netlink.TCP_FIN_WAIT1 | 1<<netlink.TCP_FIN_WAIT2 | 1<<netlink.TCP_CLOSE_WAIT
)

const (
	idOffset, idLength = 4, 48 // of inet_diag_sockid in inet_diag_msg
	messageLength      = 72
	lastACKOffset      = 56 // of tcpi_last_ack_recv in tcp_info
)

type socket struct {
	family     byte
	id         []byte
	local      netip.AddrPort
	remote     netip.Addr
	attributes []byte
}

// diagRequest builds a sock_diag netlink request (inet_diag_req_v2) for TCP sockets. kind is the
// message type, states a bit mask of TCP states, and id an inet_diag_sockid.
func diagRequest(kind, flags int, family byte, states uint32, id []byte) *nl.NetlinkRequest {
	request := nl.NewNetlinkRequest(kind, flags)
	header := binary.NativeEndian.AppendUint32([]byte{family, unix.IPPROTO_TCP, 1 << (netlink.INET_DIAG_INFO - 1), 0}, states)
	request.AddRawData(slices.Concat(header, id))
	return request
}

// sockets returns this host's IPv4 and IPv6 TCP sockets whose state is in the bit mask states and
// for which wanted returns true.
func sockets(states uint32, wanted func(socket) bool) (out []socket, err error) {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := diagRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, family, states, make([]byte, idLength))
		err := request.ExecuteIter(unix.NETLINK_INET_DIAG, nl.SOCK_DIAG_BY_FAMILY, func(message []byte) bool {
			if len(message) >= messageLength && wanted(parseSocket(message)) {
				out = append(out, parseSocket(slices.Clone(message)))
			}
			return true
		})
		if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) {
			return nil, fmt.Errorf("list TCP sockets: %w", err)
		}
	}
	return out, nil
}

func parseSocket(message []byte) socket {
	s := socket{family: message[0], id: message[idOffset : idOffset+idLength], attributes: message[messageLength:]}
	address := func(b []byte) netip.Addr {
		if s.family == unix.AF_INET {
			return netip.AddrFrom4([4]byte(b))
		}
		return netip.AddrFrom16([16]byte(b)).Unmap()
	}
	s.local = netip.AddrPortFrom(address(s.id[4:]), binary.BigEndian.Uint16(s.id))
	s.remote = address(s.id[20:])
	return s
}

// Listeners contains the local addresses of listening TCP sockets.
type Listeners []netip.AddrPort

// Listening returns the addresses of all listening TCP sockets on this host.
func Listening() (Listeners, error) {
	all, err := sockets(listening, func(socket) bool { return true })
	out := make(Listeners, len(all))
	for i, s := range all {
		out[i] = s.local
	}
	return out, err
}

// Accept reports whether any listener would receive a connection to the given local address and
// port. It assumes that an IPv6 wildcard listener also accepts IPv4, as Go's listeners do.
func (l Listeners) Accept(address netip.Addr, port uint16) bool {
	return slices.ContainsFunc(l, func(at netip.AddrPort) bool {
		wildcard := at.Addr().IsUnspecified() && (at.Addr().Is6() || address.Is4())
		return at.Port() == port && (wildcard || at.Addr() == address)
	})
}

// HasClients reports whether an established TCP connection to the local address has received a
// packet from another host within the given duration.
func HasClients(address netip.Addr, within time.Duration) bool {
	active, _ := sockets(established, func(s socket) bool { // an error counts as no clients
		return s.local.Addr() == address && s.remote != address && s.receivedWithin(within)
	})
	return len(active) > 0
}

func (s socket) receivedWithin(limit time.Duration) bool {
	attributes, _ := nl.ParseRouteAttr(s.attributes)
	for _, a := range attributes {
		if a.Attr.Type == netlink.INET_DIAG_INFO && len(a.Value) >= lastACKOffset+4 {
			return time.Duration(binary.NativeEndian.Uint32(a.Value[lastACKOffset:]))*time.Millisecond < limit
		}
	}
	return false
}

// resetConnections resets all TCP connections whose local IP is address. This includes local
// clients that connect to address, because it is also their source IP.
func resetConnections(address netip.Addr) error {
	return destroy(address, connected, func(s socket) bool { return s.local.Addr() == address })
}

// ResetIdleClients resets this host's outgoing TCP connections to address on another host, except
// for connections that have received a packet after since.
func ResetIdleClients(address netip.Addr, since time.Time) error {
	return destroy(address, established, func(s socket) bool {
		return s.remote == address && s.local.Addr() != address && !s.receivedWithin(time.Since(since))
	})
}

func destroy(address netip.Addr, states uint32, wanted func(socket) bool) error {
	all, err := sockets(states, wanted)
	for _, s := range all {
		_, err := diagRequest(nl.SOCK_DESTROY, unix.NLM_F_ACK, s.family, states, s.id).Execute(unix.NETLINK_INET_DIAG, 0)
		if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPERM) { // other errors mean that the socket has closed
			return fmt.Errorf("reset connections to %s: %w; without CONFIG_INET_DIAG_DESTROY they time out", address, err)
		}
	}
	return err
}
