package bgp

import (
	"encoding/binary"
	"fmt"

	"github.com/mdlayher/netlink"
)

// openNetlink opens a netlink socket, which stays in the caller's network namespace.
func openNetlink(protocol int) (*netlink.Conn, error) {
	socket, err := netlink.Dial(protocol, &netlink.Config{MessageBufferSize: 32 << 10}) // the largest part of a dump
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	// This makes the kernel filter addresses by interface. Before Linux 4.20, it lists them all.
	_ = socket.SetOption(netlink.GetStrictCheck, true)
	return socket, nil
}

// dump returns the kernel's objects that match request, a struct of fixed size. It sets no deadline:
// the kernel builds the response during our system calls, which a deadline cannot interrupt.
func dump(socket *netlink.Conn, kind netlink.HeaderType, request any) ([]netlink.Message, error) {
	data, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return nil, err
	}
	return socket.Execute(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Dump}, Data: data})
}
