package config

import (
	"net/netip"
	"time"
)

// BGP configures the routers to which Service IPs are advertised.
type BGP struct {
	Backend    Backend
	LocalASN   uint32     // default for peers without their own localASN; 0 if unset
	RouterID   netip.Addr // IPv4; if invalid, each node derives an ID from its name
	LeavePause time.Duration
	Peers      []Peer // in file order; names are unique
}

// Backend selects the BGP implementation.
type Backend string

// The backends. Changing a value is an API change.
const (
	Embedded Backend = "embedded" // built into the announcer
	FRR      Backend = "frr"      // a dedicated FRR, controlled through its configuration file
	FRRK8s   Backend = "frr-k8s"  // the cluster's frr-k8s, controlled through one FRRConfiguration per node
)

// Peer describes a BGP router and the session that the selected nodes have with it.
type Peer struct {
	Name            string
	Address         netip.Addr // has a zone if and only if in fe80::/10; invalid for an unnumbered session
	Interface       string     // set only for an unnumbered session
	VRF             string     // empty for the default VRF
	Port            int
	ASN             uint32   // the router's AS number; 0 if Kind is used instead
	Kind            PeerKind // whether the peer is internal or external, if ASN is 0
	LocalASN        uint32   // the node's AS number on this session; never 0
	RouterID        netip.Addr
	SourceAddress   netip.Addr // if invalid, the kernel chooses
	HoldTime        time.Duration
	KeepaliveTime   time.Duration
	ConnectTime     time.Duration // maximum delay between connection attempts
	Multihop        int           // maximum hops to an external peer; 1 if directly connected
	TTLSecurity     int           // maximum hops of accepted packets (RFC 5082); 0 disables the check
	PasswordSecret  string        // name of a Secret; empty if there is no password
	GracefulRestart time.Duration // how long the peer keeps routes during a restart; 0 if unset
	Passive         bool          // wait for the peer to connect
	BFD             *BFDProfile   // nil without BFD; shared between peers, so read-only
	Families        []Family      // sorted, never empty
	NodeSelector    Selector

	HoldTimeWritten        bool // holdTime or keepaliveTime is set explicitly
	DisableGracefulRestart bool // turns off the default in Implied.GracefulRestart
	Implied                ImpliedTimes
}

// PeerKind classifies a peer without an explicit ASN as internal (iBGP) or external (eBGP).
type PeerKind string

// The peer kinds. Changing a value is an API change.
const (
	ByNumber PeerKind = ""         // determined by Peer.ASN
	Internal PeerKind = "internal" // in the local AS
	External PeerKind = "external" // in any other AS
)

// Internal reports whether the peer is in the local AS (iBGP).
func (p Peer) Internal() bool {
	return p.Kind == Internal || p.Kind == ByNumber && p.ASN == p.LocalASN
}

// Router identifies the peer in messages. It returns the peer's address, or the interface name for
// an unnumbered session.
func (p Peer) Router() string {
	if p.Interface != "" {
		return p.Interface
	}
	return p.Address.String()
}

// BFDProfile contains the BFD settings (RFC 5880) that determine how quickly a dead peer is
// detected.
type BFDProfile struct {
	Name             string
	ReceiveInterval  time.Duration // all intervals are whole milliseconds
	TransmitInterval time.Duration
	DetectMultiplier int // consecutive missed packets after which the peer is down
	EchoMode         bool
	EchoInterval     time.Duration
	PassiveMode      bool // wait for the peer's packets before sending any
	MinimumTTL       int  // lowest TTL accepted from a multihop peer
}

// BGPAdvertisement contains the BGP settings of an Advertisement.
type BGPAdvertisement struct {
	Peers               []string    // peer names; empty means all peers
	Communities         []Community // sorted, without duplicates
	LocalPref           *uint32     // sent to internal peers only; nil if unset
	ASPathPrepend       int         // extra copies of the local ASN in the AS path, for external peers
	AggregationLength   int         // IPv4 prefix length; 32 means no aggregation
	AggregationLengthV6 int         // IPv6 prefix length; 128 means no aggregation
}

// Length returns the prefix length of the advertised routes of family f.
func (a BGPAdvertisement) Length(f Family) int {
	if f == IPv4 {
		return a.AggregationLength
	}
	return a.AggregationLengthV6
}
