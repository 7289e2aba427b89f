package filter

import (
	"encoding/binary"
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// The image has no nft, so this file speaks the little of nf_tables.h that the rules need.

// request is one change to nftables.
type request struct {
	kind, flags uint16
	family      byte
	attributes  []byte
}

func attribute(kind uint16, value []byte) []byte {
	b := binary.NativeEndian.AppendUint16(nil, uint16(unix.NLA_HDRLEN+len(value)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	return slices.Concat(b, value, make([]byte, -len(value)&(unix.NLA_ALIGNTO-1)))
}

func nested(kind uint16, children ...[]byte) []byte {
	return attribute(kind|unix.NLA_F_NESTED, slices.Concat(children...))
}

func text(kind uint16, value string) []byte { return attribute(kind, []byte(value+"\x00")) }

func number(kind uint16, value int32) []byte {
	return attribute(kind, binary.BigEndian.AppendUint32(nil, uint32(value)))
}

// appendTo appends the request with its nlmsghdr and nfgenmsg.
func (r request) appendTo(b []byte) []byte {
	body := append([]byte{r.family, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}, r.attributes...)
	b = binary.NativeEndian.AppendUint32(b, uint32(unix.NLMSG_HDRLEN+len(body)))
	b = binary.NativeEndian.AppendUint16(b, r.kind)
	b = binary.NativeEndian.AppendUint16(b, r.flags|unix.NLM_F_REQUEST)
	b = binary.NativeEndian.AppendUint64(b, 0) // sequence number and port
	return append(b, body...)
}

// commit applies all requests or none.
func commit(socket int, requests []request) error {
	batch := request{kind: unix.NFNL_MSG_BATCH_BEGIN}.appendTo(nil)
	for _, r := range requests {
		r.kind |= unix.NFNL_SUBSYS_NFTABLES << 8
		batch = r.appendTo(batch)
	}
	batch = request{kind: unix.NFNL_MSG_BATCH_END}.appendTo(batch)
	if err := send(socket, batch); err != nil {
		return err
	}
	return firstError(socket)
}

func send(socket int, message []byte) error {
	if err := unix.Sendto(socket, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

// dumpRules returns the rules of our table in the kernel's encoding, and nothing
// if there is no such table.
func dumpRules(socket int, family byte) (rules []byte, err error) {
	r := request{unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP, family, text(unix.NFTA_RULE_TABLE, Name)}
	if err := send(socket, r.appendTo(nil)); err != nil {
		return nil, err
	}
	var buf [8192]byte // the kernel fills one page at most, or what a reader has offered
	for {
		n, _, err := unix.Recvfrom(socket, buf[:], unix.MSG_DONTWAIT) // each read produces the next part
		if err != nil {
			return nil, fmt.Errorf("receive: %w", err)
		}
		messages, err := syscall.ParseNetlinkMessage(buf[:n])
		if err != nil {
			return nil, fmt.Errorf("receive: %w", err)
		}
		for _, m := range messages {
			switch m.Header.Type {
			case unix.NLMSG_DONE:
				return rules, nil
			case unix.NLMSG_ERROR:
				return nil, syscall.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
			}
			rules = append(rules, m.Data[4:]...) // nfgenmsg has the generation, which any table changes
		}
	}
}

// firstError empties the socket. The kernel runs a batch within sendto and
// answers only what fails, so there is nothing to wait for.
func firstError(socket int) (first error) {
	var answer [unix.NLMSG_HDRLEN + 4]byte // the rest repeats the request
	for {
		_, _, err := unix.Recvfrom(socket, answer[:], unix.MSG_DONTWAIT)
		if err == unix.EAGAIN {
			return first
		}
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		if code := int32(binary.NativeEndian.Uint32(answer[unix.NLMSG_HDRLEN:])); first == nil && code < 0 {
			first = syscall.Errno(-code)
		}
	}
}
