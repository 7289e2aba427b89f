package healthcheck

// The header fields by which the nftables rules recognize a SYN probe that a node has routed on to
// another node. Other releases rely on both values.
const (
	// SYNWindow is the TCP window of a probe. No TCP stack or port scanner uses this value.
	SYNWindow = 1079

	// SYNHopLimit is the TTL with which a probe is sent. It is also Linux's default.
	SYNHopLimit = 64
)
