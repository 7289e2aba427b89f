package bgp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// read handles the router's messages until an error occurs, which it stores in s.readErr. The read
// deadline implements the hold timer.
func (s *session) read() {
	defer close(s.done)
	buffer := make([]byte, maxMessageSize)
	for {
		var deadline time.Time
		if s.agreed.hold > 0 {
			deadline = time.Now().Add(s.agreed.readTimeout)
		}
		err := s.readOne(buffer, deadline)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = &protocolError{bgp.BGP_ERROR_HOLD_TIMER_EXPIRED, 0, nil, fmt.Sprintf("hold timer expired: no message from the router for %s", s.agreed.readTimeout)}
		}
		if err != nil {
			s.readErr = err
			close(s.ended)
			_ = s.via.SetWriteDeadline(time.Now()) // aborts a write that is blocked
			return
		}
	}
}

func (s *session) readOne(buffer []byte, deadline time.Time) error {
	if err := s.via.SetReadDeadline(deadline); err != nil {
		return connectionError(err)
	}
	m, err := readMessage(s.in, buffer)
	if err != nil {
		return connectionError(err)
	}
	return s.handle(m)
}

// handle processes one message of an established session, and returns an error if the message ends
// the session. UPDATEs are counted and dropped.
func (s *session) handle(m message) error {
	switch m.kind {
	case bgp.BGP_MSG_KEEPALIVE:
	case bgp.BGP_MSG_UPDATE:
		s.p.updateState(func(x *Session) { x.UpdatesReceived++ })
	case bgp.BGP_MSG_ROUTE_REFRESH:
		if s.agreed.refreshes(m.body) {
			select {
			case s.refresh <- struct{}{}:
			default:
			}
		}
	case bgp.BGP_MSG_NOTIFICATION:
		return notificationError(m.body)
	default:
		return unexpected(bgp.BGP_ERROR_SUB_RECEIVE_UNEXPECTED_MESSAGE_IN_ESTABLISHED_STATE, m.kind, "in an established session")
	}
	return nil
}

// refreshes reports whether body, a ROUTE-REFRESH message, is for a negotiated family. Requests for
// other families are ignored (RFC 2918, section 4).
func (n negotiated) refreshes(body []byte) bool {
	requested := bgp.NewFamily(binary.BigEndian.Uint16(body), body[3])
	return slices.ContainsFunc(n.families, func(f config.Family) bool { return families[f] == requested })
}

var errHungUp = errors.New("the router closed the connection")

// connectionError converts a read error into a transportError with a message for users. A
// *protocolError is returned unchanged.
func connectionError(err error) error {
	var f *protocolError
	if errors.As(err, &f) {
		return err
	}
	if errors.Is(err, syscall.ETIMEDOUT) {
		return transportError{errors.New("the router no longer acknowledges our packets")}
	}
	if hungUp(err) {
		return transportError{errHungUp}
	}
	return transportError{fmt.Errorf("read from the router: %w", withoutAddresses(err))}
}

// hungUp reports whether err means that the router has closed the connection. Depending on timing,
// that appears as EOF or as a reset.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}
