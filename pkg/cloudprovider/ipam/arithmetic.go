package ipam

import (
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"

	"go4.org/netipx"
)

// maxCount is the value at which address counts saturate. An IPv6 pool can be too large for 64
// bits.
const maxCount = math.MaxInt64

// halves returns the high and low 64 bits of addr's 16-byte form.
func halves(addr netip.Addr) (high, low uint64) {
	b := addr.As16()
	return binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])
}

// size returns the number of addresses in r, capped at maxCount.
func size(r netipx.IPRange) uint64 {
	fromHigh, fromLow := halves(r.From())
	toHigh, toLow := halves(r.To())
	low, borrow := bits.Sub64(toLow, fromLow, 0)
	high, _ := bits.Sub64(toHigh, fromHigh, borrow)
	if high > 0 || low >= maxCount {
		return maxCount
	}
	return low + 1
}

// saturatingAdd adds two sizes, up to maxCount.
func saturatingAdd(a, b uint64) uint64 {
	return min(a+b, maxCount) // neither exceeds maxCount, so the sum cannot wrap
}

// sizes returns the total number of addresses in ranges, capped at maxCount.
func sizes(ranges []netipx.IPRange) uint64 {
	var sum uint64
	for _, r := range ranges {
		sum = saturatingAdd(sum, size(r))
	}
	return sum
}

// offset returns addr plus n. The sum must not overflow the address family.
func offset(addr netip.Addr, n uint64) netip.Addr {
	high, low := halves(addr)
	low, carry := bits.Add64(low, n, 0)
	high += carry
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], high)
	binary.BigEndian.PutUint64(b[8:], low)
	out := netip.AddrFrom16(b)
	if addr.Is4() {
		return out.Unmap()
	}
	return out
}

// isBuggyIP reports whether addr is an IPv4 address ending in .0 or .255, which some old software
// mistakes for a network or broadcast address.
func isBuggyIP(addr netip.Addr) bool {
	if !addr.Is4() {
		return false
	}
	last := addr.As4()[3]
	return last == 0 || last == 255
}

// countBuggyIPs returns how many addresses of a range end in .0 or .255.
func countBuggyIPs(r netipx.IPRange) uint64 {
	if !r.From().Is4() {
		return 0
	}
	_, from := halves(r.From())
	_, to := halves(r.To())
	below := func(n uint64) uint64 { return (n+255)/256 + n/256 } // counts such addresses below n
	return below(to+1) - below(from)
}
