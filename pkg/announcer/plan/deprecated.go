package plan

import "net/netip"

// Herald is an Advertiser.
//
// Deprecated: Use Advertiser.
type Herald = Advertiser

// Heralds calls Advertisers.
//
// Deprecated: Use Advertisers.
func Heralds(s Snapshot, address netip.Addr) []Advertiser { return Advertisers(s, address) }
