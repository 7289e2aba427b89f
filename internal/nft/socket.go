package nft

import (
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// socketBuffer limits the size of a transaction, which is sent in one write. The kernel does not
// reserve this memory.
const socketBuffer = 64 << 20

// ErrUnavailable is returned by the methods of Table if the kernel has no nftables at all.
var ErrUnavailable = errors.New("the kernel cannot load the module nf_tables (CONFIG_NF_TABLES)")

// socket is a netfilter socket that never waits for a reply that will not come.
//
// The nftables library waits for one reply per message, but the kernel may reject a whole
// transaction with a single reply, for example when it is out of memory. A timeout could not
// distinguish that from a transaction that is queued behind kube-proxy's. None is needed, because
// the kernel processes a request within the call that sends it: once that call has returned, every
// reply is in the receive queue. Reading one part of a dump likewise queues the next part.
type socket struct{ *netlink.Conn }

// openSocket opens a socket in the calling thread's network namespace. The caller must close it.
func openSocket() (socket, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if errors.Is(err, unix.EPROTONOSUPPORT) { // nfnetlink is missing, on which nf_tables depends
		return socket{}, ErrUnavailable
	}
	if err != nil {
		return socket{}, fmt.Errorf("open a netfilter socket: %w", err)
	}
	s := socket{conn}
	if err := s.prepare(); err != nil {
		_ = s.Close() // nothing is pending
		return socket{}, err
	}
	return s, nil
}

// prepare sizes the socket's buffers, and checks that the kernel has nftables.
func (s socket) prepare() error {
	if err := errors.Join(s.SetWriteBuffer(socketBuffer), s.SetReadBuffer(socketBuffer)); err != nil {
		return fmt.Errorf("set the buffers of a netfilter socket: %w", err)
	}
	// This request has no arguments, so it is invalid only if the kernel lacks the subsystem. A
	// transaction would fail with the same errno as for one missing family.
	_, err := s.exchange([]netlink.Message{{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request},
		Data:   []byte{unix.NFPROTO_UNSPEC, unix.NFNETLINK_V0, 0, 0},
	}})
	if errors.Is(err, unix.EINVAL) {
		return ErrUnavailable
	}
	return bareErrno(err)
}

// exchange sends requests in one write, and reads all replies. It returns the messages of a dump,
// and discards other replies. It stops at the first error, because the later errors of a
// transaction are its consequences. The caller must then close the socket.
//
// The nftables library calls exchange without requests when it expects another acknowledgement, and
// accepts the empty result in its place.
func (s socket) exchange(requests []netlink.Message) (dump []netlink.Message, err error) {
	if len(requests) == 0 {
		return nil, nil
	}
	if _, err := s.SendMessages(requests); err != nil {
		return nil, err
	}
	for {
		if queued, err := s.readable(); err != nil || !queued {
			return dump, err
		}
		replies, err := s.Receive()
		if err != nil {
			return nil, err
		}
		for _, m := range replies {
			if m.Header.Flags&netlink.Multi != 0 {
				m.Header.Flags &^= netlink.Multi // the dump is complete, so the library must not read on
				dump = append(dump, m)
			}
		}
	}
}

// readable reports whether a reply is queued, without blocking. It returns ENOBUFS if the kernel
// has dropped a reply.
func (s socket) readable() (bool, error) {
	raw, err := s.SyscallConn()
	if err != nil {
		return false, err
	}
	var peekErr error
	peek := func(fd uintptr) { _, _, peekErr = unix.Recvfrom(int(fd), nil, unix.MSG_PEEK|unix.MSG_DONTWAIT) }
	if err := raw.Control(peek); err != nil {
		return false, err
	}
	if errors.Is(peekErr, unix.EAGAIN) {
		return false, nil
	}
	return peekErr == nil, peekErr
}

// bareErrno returns the errno that err wraps, without the libraries' prefixes, or err itself if
// there is none.
func bareErrno(err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return errno
	}
	return err
}
