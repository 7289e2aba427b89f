package bgp

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// socketID is the kernel's inet_diag_sockid, see sock_diag(7). Ports are in network byte order. In
// a request, port 0 matches every port.
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	_                     [3]uint32
}

// socketRequest is the kernel's inet_diag_req_v2.
type socketRequest struct {
	Family, Protocol uint8
	_                [2]uint8
	States           uint32
	ID               socketID
}

// socketInfo is the kernel's inet_diag_msg.
type socketInfo struct {
	_     [4]uint8
	ID    socketID
	_     [4]uint32
	Inode uint32 // 0 until a program has accepted the connection
}

// connectedSources returns the addresses of this host that have an established BGP connection with
// the router t, whichever side opened it. The sockets of an announcer that has exited are no longer
// established, even if the router has not noticed that.
func connectedSources(t Target) []netip.Addr {
	family, size := uint8(unix.AF_INET), t.Address.BitLen()/8
	if t.Address.Is6() {
		family = unix.AF_INET6
	}
	port := [2]byte{byte(t.Port >> 8), byte(t.Port)}
	var sources []netip.Addr
	for _, ports := range []socketID{{RemotePort: port}, {LocalPort: port}} {
		for _, s := range establishedSockets(family, ports) {
			local, _ := netip.AddrFromSlice(s.ID.Local[:size])
			remote, _ := netip.AddrFromSlice(s.ID.Remote[:size])
			if s.Inode != 0 && remote == t.Address.WithZone("") {
				sources = append(sources, local)
			}
		}
	}
	return sources
}

// establishedSockets lists the established TCP sockets with the given ports, which needs no
// privileges. The kernel filters them, so this is much faster on a busy node than /proc/net/tcp. An
// error gives an empty list, because the result only serves a diagnosis.
func establishedSockets(family uint8, ports socketID) (sockets []socketInfo) {
	socket, err := openNetlink(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil
	}
	defer func() { _ = socket.Close() }()
	request := socketRequest{Family: family, Protocol: unix.IPPROTO_TCP, States: 1 << unix.BPF_TCP_ESTABLISHED, ID: ports}
	messages, _ := dump(socket, unix.SOCK_DIAG_BY_FAMILY, request)
	for _, m := range messages {
		var s socketInfo
		if _, err := binary.Decode(m.Data, binary.NativeEndian, &s); err == nil {
			sockets = append(sockets, s)
		}
	}
	return sockets
}
