package frr

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// neighbour returns FRR's name for a peer: its interface, or else its address.
func neighbour(p config.Peer) string {
	if p.Interface != "" {
		return p.Interface
	}
	return p.Address.WithZone("").String()
}

// neighbour writes the "neighbor" lines that configure one session.
func (w *writer) neighbour(session Peering, routerASN uint32, passwords map[string]string) {
	p := session.Peer
	n := neighbour(p)
	if p.Interface != "" {
		w.line(1, "neighbor %s interface v6only remote-as %s", n, remoteAS(p))
	} else {
		w.line(1, "neighbor %s remote-as %s", n, remoteAS(p))
	}
	if p.LocalASN != routerASN {
		w.line(1, "neighbor %s local-as %d no-prepend replace-as", n, p.LocalASN)
	}
	w.line(1, "neighbor %s description %s", n, p.Name)
	if session.Closed {
		w.line(1, "neighbor %s shutdown", n) // sends a Cease, which FRR omits when it removes a router
	}
	if p.BFD != nil {
		w.line(1, "neighbor %s bfd", n) // FRR shows both lines
		w.line(1, "neighbor %s bfd profile %s", n, p.BFD.Name)
	}
	w.transport(n, p)
	if password := passwords[p.PasswordSecret]; p.PasswordSecret != "" {
		w.line(1, "neighbor %s password %s", n, password)
	}
	if p.GracefulRestart > 0 {
		w.line(1, "neighbor %s graceful-restart", n)
	} else {
		// FRR offers graceful restart by default, and the router would then retain the routes of a
		// connection that ends without a NOTIFICATION.
		w.line(1, "neighbor %s graceful-restart-disable", n)
	}
	w.line(1, "neighbor %s timers %d %d", n, int(p.KeepaliveTime.Seconds()), int(p.HoldTime.Seconds()))
	w.line(1, "neighbor %s timers connect %d", n, int(p.ConnectTime.Seconds()))
}

// transport writes the connection options of the neighbour named n, such as its port, TTL and
// source address.
func (w *writer) transport(n string, p config.Peer) {
	if zone := p.Address.Zone(); zone != "" {
		w.line(1, "neighbor %s interface %s", n, zone)
	}
	if p.Passive {
		w.line(1, "neighbor %s passive", n)
	}
	if p.Port != 179 {
		w.line(1, "neighbor %s port %d", n, p.Port)
	}
	if p.Multihop > 1 {
		w.line(1, "neighbor %s ebgp-multihop %d", n, p.Multihop)
	}
	if p.TTLSecurity > 0 {
		w.line(1, "neighbor %s ttl-security hops %d", n, p.TTLSecurity)
	}
	if p.SourceAddress.IsValid() {
		w.line(1, "neighbor %s update-source %s", n, p.SourceAddress)
	}
	if ExtendedNextHop(p) {
		w.line(1, "neighbor %s capability extended-nexthop", n)
	}
}

func remoteAS(p config.Peer) string {
	if p.Kind != config.ByNumber {
		return string(p.Kind)
	}
	return fmt.Sprint(p.ASN)
}

// maxPasswordLength is the kernel's limit for TCP MD5, in bytes.
const maxPasswordLength = 80

// forbiddenCharacters make FRR's tools misread a password, or fail to remove it again.
var forbiddenCharacters = []byte("!#?\"'\\`")

// CheckPassword returns an error if a password cannot be written into the file. The error never
// contains the password.
func CheckPassword(password string) error {
	switch {
	case password == "":
		return errors.New("the password is empty")
	case len(password) > maxPasswordLength:
		return fmt.Errorf("the password has more than %d bytes", maxPasswordLength)
	case slices.ContainsFunc([]byte(password), func(c byte) bool { return c <= ' ' || c > '~' || slices.Contains(forbiddenCharacters, c) }):
		return errors.New("the password has a character that FRR cannot read: spaces, !, #, ?, quotes, backslashes and non-ASCII characters")
	}
	return nil
}
