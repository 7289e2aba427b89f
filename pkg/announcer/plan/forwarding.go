package plan

import "net/netip"

// Sysctls has the name of one sysctl for each address family. An empty name stands for none.
type Sysctls struct {
	IPv4 string `json:",omitempty"`
	IPv6 string `json:",omitempty"`
}

// For returns the name for the family of an address.
func (s Sysctls) For(address netip.Addr) string {
	if address.Is4() {
		return s.IPv4
	}
	return s.IPv6
}
