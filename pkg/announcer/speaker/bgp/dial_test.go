package bgp

import (
	"net/netip"
	"testing"
)

// Any other router would send the traffic to itself.
func TestNextHopIsLoopbackOnlyForARouterOnTheNode(t *testing.T) {
	ip, prefix := netip.MustParseAddr, netip.MustParsePrefix
	links := []link{
		{"lo", []netip.Prefix{prefix("127.0.0.1/8"), prefix("::1/128")}},
		{"eth0", []netip.Prefix{prefix("192.0.2.11/24")}},
	}
	for _, tt := range []struct {
		local, router string
		want          Transport
	}{
		{"127.0.0.1", "127.0.0.1", Transport{IPv4: ip("127.0.0.1"), IPv6: ip("::1")}},
		{"::1", "::1", Transport{IPv4: ip("127.0.0.1"), IPv6: ip("::1")}},
		{"192.0.2.11", "127.0.0.1", Transport{IPv4: ip("192.0.2.11"), IPv6: ip("::1")}},
		{"192.0.2.11", "192.0.2.1", Transport{IPv4: ip("192.0.2.11")}},
	} {
		if got := nextHops(Transport{}, ip(tt.local), ip(tt.router), links); got != tt.want {
			t.Errorf("from %s to %s: got %+v, want %+v", tt.local, tt.router, got, tt.want)
		}
	}
}
