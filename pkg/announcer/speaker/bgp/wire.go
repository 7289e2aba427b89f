package bgp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
)

// Sizes of a message (RFC 4271, section 4.1).
const (
	headerSize     = 19
	maxMessageSize = 4096
)

// message is a received BGP message: its type and its unparsed body.
type message struct {
	kind uint8
	body []byte
}

// protocolError is an error for which we end a session, with the NOTIFICATION to send.
type protocolError struct {
	code, subcode uint8
	data          []byte
	text          string
}

func (e *protocolError) Error() string { return e.text }

// transportError is a failure of the TCP connection.
type transportError struct{ error }

func (e transportError) Unwrap() error { return e.error }

// rejectionError represents a NOTIFICATION with which a router rejects this node's connection for
// now.
type rejectionError struct{ error }

// errHoldTimeRefused represents the NOTIFICATION of a router whose minimum hold time is longer than
// our offer.
var errHoldTimeRefused = errors.New("the router closed the session: it does not accept our hold time")

// unexpected returns the FSM error for a message of type kind that is not allowed in the session's
// state (RFC 6608). when describes that state in the error text.
func unexpected(subcode, kind uint8, when string) error {
	return &protocolError{bgp.BGP_ERROR_FSM_ERROR, subcode, []byte{kind}, fmt.Sprintf("the router sent a message of type %d %s", kind, when)}
}

// readMessage reads one BGP message into buffer, which the result refers to. It returns a
// *protocolError if the router sent an invalid header.
func readMessage(r io.Reader, buffer []byte) (message, error) {
	if _, err := io.ReadFull(r, buffer[:headerSize]); err != nil {
		return message{}, err
	}
	size, err := validateHeader(buffer[:headerSize])
	if err != nil {
		return message{}, err
	}
	body := buffer[headerSize:size]
	if _, err := io.ReadFull(r, body); err != nil {
		return message{}, err
	}
	return message{buffer[18], body}, nil
}

// minMessageSize is the minimum length of each message type (RFC 4271, section 6.1, and RFC 2918).
// A NOTIFICATION may be too short: an error in it cannot be reported (section 6.4).
var minMessageSize = map[uint8]int{
	bgp.BGP_MSG_OPEN: 29, bgp.BGP_MSG_UPDATE: 23, bgp.BGP_MSG_NOTIFICATION: headerSize, bgp.BGP_MSG_KEEPALIVE: headerSize,
	bgp.BGP_MSG_ROUTE_REFRESH: 23,
}

// validateHeader returns the size of the message that a header belongs to, or a
// *protocolError (RFC 4271, section 6.1).
func validateHeader(header []byte) (int, error) {
	refuse := func(subcode uint8, data []byte, format string, args ...any) (int, error) {
		return 0, &protocolError{bgp.BGP_ERROR_MESSAGE_HEADER_ERROR, subcode, slices.Clone(data), fmt.Sprintf(format, args...)}
	}
	size, kind := int(binary.BigEndian.Uint16(header[16:])), header[18]
	shortest, known := minMessageSize[kind]
	switch {
	case slices.ContainsFunc(header[:16], func(b byte) bool { return b != 0xff }):
		return refuse(bgp.BGP_ERROR_SUB_CONNECTION_NOT_SYNCHRONIZED, nil, "the router sent data that is not BGP")
	case size < headerSize || size > maxMessageSize:
		return refuse(bgp.BGP_ERROR_SUB_BAD_MESSAGE_LENGTH, header[16:18], "the router sent a message of %d bytes", size)
	case !known:
		return refuse(bgp.BGP_ERROR_SUB_BAD_MESSAGE_TYPE, header[18:], "the router sent a message of unknown type %d", kind)
	case size < shortest, kind == bgp.BGP_MSG_KEEPALIVE && size > shortest:
		return refuse(bgp.BGP_ERROR_SUB_BAD_MESSAGE_LENGTH, header[16:18], "the router sent a message of type %d with %d bytes", kind, size)
	}
	return size, nil
}

// notified is the prefix of the error text for a NOTIFICATION that has a reason.
const notified = "the router closed the session: "

// PrefixLimitRemedy is the advice for a session that a router has closed at its prefix limit.
const PrefixLimitRemedy = "raise the limit, then clear the session on the router"

// notificationError turns the router's NOTIFICATION into an error.
func notificationError(body []byte) error {
	if len(body) < 2 {
		return errors.New("the router closed the session")
	}
	if body[0] == bgp.BGP_ERROR_OPEN_MESSAGE_ERROR && body[1] == bgp.BGP_ERROR_SUB_UNACCEPTABLE_HOLD_TIME {
		return errHoldTimeRefused
	}
	text := notifications[[2]uint8{body[0], body[1]}]
	if text == "" {
		text = bgp.NewNotificationErrorCode(body[0], body[1]).String()
	}
	err := errors.New(notified + text + shutdownCommunication(body))
	rejected := body[1] == bgp.BGP_ERROR_SUB_CONNECTION_REJECTED || body[1] == bgp.BGP_ERROR_SUB_CONNECTION_COLLISION_RESOLUTION
	if body[0] == bgp.BGP_ERROR_CEASE && rejected {
		return rejectionError{err}
	}
	return err
}

// shutdownCommunication returns the operator's message from the body of an administrative shutdown
// or reset NOTIFICATION (RFC 9003), quoted as a suffix for an error text. It returns "" if there is
// no message.
func shutdownCommunication(body []byte) string {
	administrative := body[0] == bgp.BGP_ERROR_CEASE && (body[1] == bgp.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN || body[1] == bgp.BGP_ERROR_SUB_ADMINISTRATIVE_RESET)
	if !administrative || len(body) < 3 || body[2] == 0 || len(body) < 3+int(body[2]) {
		return ""
	}
	return fmt.Sprintf(", with the message %q", body[3:3+int(body[2])])
}

// notifications contains readable texts for the common NOTIFICATIONs, by code and subcode.
var notifications = map[[2]uint8]string{
	{bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, bgp.BGP_ERROR_SUB_BAD_PEER_AS}:                         "Bad Peer AS, it expects a different localASN",
	{bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, bgp.BGP_ERROR_SUB_BAD_BGP_IDENTIFIER}:                  "Bad BGP Identifier, it or one of its other peers has our router ID",
	{bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, bgp.BGP_ERROR_SUB_UNSUPPORTED_OPTIONAL_PARAMETER}:      "it does not support capabilities (RFC 5492), which are required",
	{bgp.BGP_ERROR_HOLD_TIMER_EXPIRED, 0}:                                                     "its hold timer expired",
	{bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN}:                          "administrative shutdown",
	{bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_ADMINISTRATIVE_RESET}:                             "administrative reset",
	{bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_PEER_DECONFIGURED}:                                "this peer was removed from its configuration",
	{bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_CONNECTION_REJECTED}:                              "connection rejected",
	{bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_OTHER_CONFIGURATION_CHANGE}:                       "its configuration changed",
	{bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_CONNECTION_COLLISION_RESOLUTION}:                  "it already has a connection with this node",
	{bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_MAXIMUM_NUMBER_OF_PREFIXES_REACHED}:               "its prefix limit was reached (" + PrefixLimitRemedy + ")",
	{bgp.BGP_ERROR_CEASE, ceaseBFDDown}:                                                       "its BFD session went down",
	{bgp.BGP_ERROR_FSM_ERROR, bgp.BGP_ERROR_SUB_RECEIVE_UNEXPECTED_MESSAGE_IN_OPENSENT_STATE}: "it did not expect our message",
}
