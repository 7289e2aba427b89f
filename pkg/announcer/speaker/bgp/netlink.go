package bgp

import (
	"encoding/binary"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// dumpTimeout bounds the wait for the kernel's response to a netlink request.
const dumpTimeout = 5 * time.Second

// netlinkSocket lists objects of the kernel, in the network namespace in which it was opened. Only
// close may be called concurrently.
type netlinkSocket struct {
	file     *os.File
	sequence uint32
	buffer   [32 << 10]byte // the largest part of a dump
}

func openNetlink(protocol int) (*netlinkSocket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	// This makes the kernel filter addresses by interface. Before Linux 4.20, it lists them all.
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
	return &netlinkSocket{file: os.NewFile(uintptr(fd), "netlink")}, nil
}

func (s *netlinkSocket) close() { _ = s.file.Close() }

// dump sends request, a struct of fixed size, as a message of the type kind. It calls visit for each
// object in the response. A message is valid only during that call.
func (s *netlinkSocket) dump(kind uint16, request any, visit func(syscall.NetlinkMessage)) error {
	if err := s.request(kind, request); err != nil {
		return err
	}
	for {
		n, err := s.file.Read(s.buffer[:])
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(s.buffer[:n])
		if err != nil {
			return err
		}
		for _, m := range messages {
			switch {
			case m.Header.Seq != s.sequence: // the rest of a dump that has failed
			case m.Header.Type == unix.NLMSG_DONE, m.Header.Type == unix.NLMSG_ERROR:
				return dumpError(m.Data)
			default:
				visit(m)
			}
		}
	}
}

func (s *netlinkSocket) request(kind uint16, body any) error {
	s.sequence++
	header := unix.NlMsghdr{
		Len: uint32(unix.SizeofNlMsghdr + binary.Size(body)), Type: kind, Flags: unix.NLM_F_REQUEST | unix.NLM_F_DUMP, Seq: s.sequence,
	}
	encoded, _ := binary.Append(nil, binary.NativeEndian, header) // the size is fixed
	encoded, err := binary.Append(encoded, binary.NativeEndian, body)
	if err != nil {
		return err
	}
	if err := s.file.SetDeadline(time.Now().Add(dumpTimeout)); err != nil {
		return err
	}
	_, err = s.file.Write(encoded)
	return err
}

// dumpError decodes the last message of a dump, which begins with 0 or a negated errno.
func dumpError(data []byte) error {
	var code int32
	if _, err := binary.Decode(data, binary.NativeEndian, &code); err != nil || code == 0 {
		return err
	}
	return syscall.Errno(-code)
}
