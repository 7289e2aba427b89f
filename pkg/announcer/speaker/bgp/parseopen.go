package bgp

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
)

// peerOpen is a router's parsed OPEN message.
type peerOpen struct {
	asn          uint16
	hold         time.Duration
	id           netip.Addr
	capabilities []bgp.ParameterCapabilityInterface // only the capabilities that we use
}

// openError returns an OPEN Message Error (RFC 4271, section 6.2).
func openError(subcode uint8, format string, args ...any) error {
	return &protocolError{bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, subcode, nil, fmt.Sprintf(format, args...)}
}

// malformedOpen returns the OPEN Message Error for a recognized but malformed parameter, for which
// BGP defines no subcode.
func malformedOpen(format string, args ...any) error {
	return openError(0, "the router's OPEN is malformed: "+format, args...)
}

// parseOpen reads the body of an OPEN, whose minimum length validateHeader has checked. It skips
// the capabilities that we do not use, so an error in them cannot keep the session down. The error
// is a *protocolError.
func parseOpen(body []byte) (peerOpen, error) {
	if body[0] != 4 {
		return peerOpen{}, &protocolError{bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, bgp.BGP_ERROR_SUB_UNSUPPORTED_VERSION_NUMBER, []byte{0, 4}, fmt.Sprintf("the router uses BGP version %d", body[0])}
	}
	o := peerOpen{
		asn:  binary.BigEndian.Uint16(body[1:]),
		hold: time.Duration(binary.BigEndian.Uint16(body[3:])) * time.Second,
		id:   netip.AddrFrom4([4]byte(body[5:9])),
	}
	parameters, width, err := optionalParameters(body[9:])
	if err != nil {
		return peerOpen{}, err
	}
	for len(parameters) > 0 {
		var kind uint8
		var value []byte
		if kind, value, parameters, err = cutTLV(parameters, width); err != nil {
			return peerOpen{}, err
		}
		if kind != bgp.BGP_OPT_CAPABILITY {
			return peerOpen{}, openError(bgp.BGP_ERROR_SUB_UNSUPPORTED_OPTIONAL_PARAMETER, "the router's OPEN has a parameter of unknown type %d", kind)
		}
		if err := o.parseCapabilities(value); err != nil {
			return peerOpen{}, err
		}
	}
	return o, nil
}

// optionalParameters returns the optional parameters of an OPEN, and the width of their length
// fields: 1 byte, or 2 in the extended format (RFC 9072, section 2).
func optionalParameters(b []byte) (parameters []byte, width int, err error) {
	const extended = 255
	size, rest, width := int(b[0]), b[1:], 1
	if size > 0 && len(rest) >= 3 && rest[0] == extended {
		size, rest, width = int(binary.BigEndian.Uint16(rest[1:])), rest[3:], 2
	}
	if size != len(rest) {
		return nil, 0, malformedOpen("it has %d bytes of parameters, not %d", len(rest), size)
	}
	return rest, width, nil
}

// cutTLV splits the first type-length-value off b. Its length field has width bytes.
func cutTLV(b []byte, width int) (kind uint8, value, rest []byte, err error) {
	head := 1 + width
	if len(b) < head {
		return 0, nil, nil, malformedOpen("it ends within a parameter")
	}
	size := int(b[1])
	if width == 2 {
		size = int(binary.BigEndian.Uint16(b[1:]))
	}
	if len(b) < head+size {
		return 0, nil, nil, malformedOpen("a parameter of %d bytes has %d", size, len(b)-head)
	}
	return b[0], b[head : head+size], b[head+size:], nil
}

// parseCapabilities decodes a list of capabilities into o.capabilities. It skips capabilities that
// we do not use.
func (o *peerOpen) parseCapabilities(list []byte) error {
	for len(list) > 0 {
		kind, value, rest, err := cutTLV(list, 1)
		if err != nil {
			return err
		}
		switch bgp.BGPCapabilityCode(kind) {
		case bgp.BGP_CAP_MULTIPROTOCOL, bgp.BGP_CAP_EXTENDED_NEXTHOP, bgp.BGP_CAP_GRACEFUL_RESTART, bgp.BGP_CAP_FOUR_OCTET_AS_NUMBER:
			c, err := bgp.DecodeCapability(list[:2+len(value)])
			if err != nil {
				return malformedOpen("capability %d: %s", kind, err)
			}
			o.capabilities = append(o.capabilities, c)
		}
		list = rest
	}
	return nil
}
