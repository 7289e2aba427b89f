package peerset

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// SameSession reports whether a session can stay up when its settings change from a to b. It can if
// a and b agree in every setting that is negotiated or fixed when a session comes up.
func SameSession(a, b config.Peer) bool {
	return slices.Equal(a.Families, b.Families) && a.Address == b.Address && a.Port == b.Port &&
		a.ASN == b.ASN && a.Kind == b.Kind && a.LocalASN == b.LocalASN && a.RouterID == b.RouterID && a.SourceAddress == b.SourceAddress &&
		a.HoldTime == b.HoldTime && a.KeepaliveTime == b.KeepaliveTime && a.GracefulRestart == b.GracefulRestart &&
		a.Multihop == b.Multihop && a.TTLSecurity == b.TTLSecurity && a.PasswordSecret == b.PasswordSecret
}

// mayEvict reports whether b is the peer a at another address, and a has an explicit graceful
// restart. If both addresses belong to one router, the router would take each connection for a
// restart of the other session, and close that session (RFC 4724, section 4.2).
//
// Peers with BFD are left out, because they must not wait: once the old BFD session has ended, an
// FRR 10 router refuses BGP until BFD is up, and may keep sending BFD from the old address.
func mayEvict(a, b config.Peer) bool {
	moved := a.Name == b.Name && a.VRF == b.VRF && a.Address != b.Address
	sameFamily := a.Address.BitLen() == b.Address.BitLen()
	return moved && sameFamily && a.GracefulRestart > 0 && a.BFD == nil
}
