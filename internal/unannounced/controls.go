package unannounced

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// An ARP proxy responds for every IP in a range, whereas an ordinary host responds only for its own
// IPs. An announcer distinguishes the two by also probing other IPs of the pool, the control
// addresses.

// maxControls limits the number of control addresses, and so the probes.
const maxControls = 8

// ControlAddresses returns other IPs of pool to probe in order to detect whether a response for
// address came from an ARP proxy. It also returns the pool range for which the result is valid. It
// returns no IPs if the pool has no other IP of that family.
//
// It prefers free IPs, and then IPs in the same range, because a proxy may cover only one range. A
// full pool yields IPs that are in use; otherwise its last Service could take a router's IP.
func ControlAddresses(pool config.Pool, address netip.Addr, inUse map[netip.Addr]bool) ([]netip.Addr, netipx.IPRange) {
	own := netipx.IPRangeFrom(address, address)
	var family []netipx.IPRange
	for _, r := range pool.Ranges {
		if r.Contains(address) {
			own = r
		}
		if r.From().Is4() == address.Is4() {
			family = append(family, r)
		}
	}

	isOther := func(a netip.Addr) bool { return a != address }
	isHost := func(a netip.Addr) bool { return isOther(a) && !mayBeNetworkOrBroadcast(family, a) }
	isFreeHost := func(a netip.Addr) bool { return !inUse[a] && isHost(a) }
	for _, fits := range []func(netip.Addr) bool{isFreeHost, isHost, isOther} {
		for _, ranges := range [][]netipx.IPRange{{own}, family} {
			if found := fromBothEnds(ranges, fits); len(found) > 0 {
				return found, own
			}
		}
	}
	return nil, own
}

// Adjacent returns a neighbour of address in the same /30, never that subnet's network or broadcast
// address. It is the IP to probe for an ARP proxy if the pool has only one IP.
func Adjacent(address netip.Addr) netip.Addr {
	if address.As16()[15]&2 == 0 {
		return address.Next()
	}
	return address.Prev()
}

// mayBeNetworkOrBroadcast reports whether an IP is at the end of a range, and is aligned like the
// first or last address of a subnet. A proxy may ignore such an IP.
func mayBeNetworkOrBroadcast(ranges []netipx.IPRange, a netip.Addr) bool {
	lowBits := a.As16()[15] & 3
	return slices.ContainsFunc(ranges, func(r netipx.IPRange) bool {
		if r.From() == r.To() {
			return false
		}
		return (a == r.From() && lowBits == 0) || (a == r.To() && lowBits == 3)
	})
}

// fromBothEnds returns up to maxControls of the lowest and highest IPs in ranges that satisfy fits,
// sorted. Another cluster with the same pool fills it from one end, so the other end is likely to
// be unused.
func fromBothEnds(ranges []netipx.IPRange, fits func(netip.Addr) bool) []netip.Addr {
	var found []netip.Addr
	for _, r := range ranges {
		for a := r.From(); r.Contains(a) && len(found) < maxControls/2; a = a.Next() {
			if fits(a) {
				found = append(found, a)
			}
		}
	}
	for _, r := range slices.Backward(ranges) {
		for a := r.To(); r.Contains(a) && len(found) < maxControls; a = a.Prev() {
			if fits(a) && !slices.Contains(found, a) {
				found = append(found, a)
			}
		}
	}
	slices.SortFunc(found, netip.Addr.Compare)
	return found
}
