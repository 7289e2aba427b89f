// Package config parses and validates the configuration of the controller and the announcer. It
// turns YAML into a Config, or reports all errors at once, each with its path in the user's file.
// It also defines the object names, annotations and conditions that the programs share through the
// API server.
//
// Start with config.go, which defines the result. Load has three steps:
//
//   - parse.go parses the YAML.
//   - document.go and the other *document.go files declare each key with a shape (shape.go), which
//     describes the key's valid values. The decoder, the JSON schema and the reference are all
//     derived from the shapes.
//   - assemble.go runs the checks that span several keys, and builds the Config.
//
// names.go has the names of objects, and conditions.go the types of conditions. internal/condition
// writes and parses their messages.
package config

import (
	"strconv"
	"time"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/labels"
)

// The only apiVersion and kind that this release accepts.
const (
	APIVersion = "ccm-baremetal.io/v1alpha1"
	Kind       = "CloudConfig"
)

// Config is a validated configuration with all defaults filled in. It must not be modified, and is
// therefore safe for concurrent use.
type Config struct {
	ClusterName    string
	Services       Services
	Pools          []Pool          // in file order; names are unique, ranges disjoint
	Advertisements []Advertisement // never empty; defaults to one that selects everything
	BGP            BGP
	Membership     Membership
	Placement      Placement
	DrainOnCordon  bool
	ExcludeLabel   ExcludeLabel
	DataPathCheck  DataPathCheck
	SYNCheck       DataPathCheck
	Datapath       Datapath
	Nodes          Nodes

	// Hash identifies the YAML that this Config was loaded from. It is the first 12 hexadecimal
	// digits of the text's SHA-256, after UnquoteNumbers.
	Hash string

	// Origin is nil unless the configuration was produced by Resolve.
	Origin *Origin
}

// Services configures which Services this load balancer manages, and how.
type Services struct {
	LoadBalancerClass string
	HandleUnclassed   bool
	Compatibility     []Dialect
	AllowMassChange   bool
	ReassignInterval  time.Duration // delay between Services that onMismatch: reassign moves; may be 0
}

// Dialect names another product whose Service annotations are understood.
type Dialect string

// The dialects. Changing a value is an API change.
const (
	MetalLB Dialect = "metallb"
	KubeVIP Dialect = "kube-vip"
	Cilium  Dialect = "cilium"
	PureLB  Dialect = "purelb"
)

// Dialects returns all supported dialects.
func Dialects() []Dialect { return []Dialect{MetalLB, KubeVIP, Cilium, PureLB} }

// Pool is a named set of addresses and the rules for allocating them.
type Pool struct {
	Name              string
	Ranges            []netipx.IPRange // addresses minus exclude: disjoint, ascending, IPv4 before IPv6; may be empty
	HostParts         []HostParts      // one entry per family, IPv4 first
	Priority          int              // higher is tried first; ties go by file order
	AutoAssign        bool
	State             PoolState
	Order             Order
	AvoidBuggyIPs     bool
	Namespaces        []string
	NamespaceSelector Selector
	ServiceSelector   Selector
	EnforceNamespaces *bool // nil: enforced, except for Services that have an address from the pool
	MaxPerNamespace   int   // 0 means no limit
	Reservations      []Reservation
	OnMismatch        OnMismatch
	Egress            bool // its addresses may be used to SNAT pods' outgoing traffic
	AnnouncedByOthers bool // another program announces its addresses, and we do not check that
}

// PoolState controls whether a pool allocates addresses.
type PoolState string

// The pool states. Changing a value is an API change.
const (
	Active   PoolState = "active"   // allocates addresses
	Draining PoolState = "draining" // allocates nothing new, even on request; existing allocations stay
	Disabled PoolState = "disabled" // like Draining, but with Reassign its Services move to other pools
)

// Order determines which free address of a pool is allocated next.
type Order string

// The allocation orders. Changing a value is an API change.
const (
	Lowest  Order = "lowest"
	Highest Order = "highest"
	Hashed  Order = "hash" // stable by namespace/name
)

// OnMismatch determines what happens to an allocation that no longer satisfies its pool's rules.
type OnMismatch string

// The values of OnMismatch. Changing a value is an API change.
const (
	Keep     OnMismatch = "keep"
	Reassign OnMismatch = "reassign"
)

// Reservation reserves addresses of a pool for one Service.
type Reservation struct {
	Namespace, Name string
	Ranges          []netipx.IPRange
}

// Advertisement selects pools and Services, and specifies which nodes announce their addresses and
// how.
type Advertisement struct {
	Name            string
	Pools           []string // pool names; empty means all pools
	ServiceSelector Selector
	NodeSelector    Selector
	Layer2          *Layer2           // nil if not announced by layer 2
	BGP             *BGPAdvertisement // nil if not announced by BGP; Layer2 is then set
	Linger          time.Duration     // how long a node drains connections after it gives up an address
}

// Layer2 contains the ARP and NDP settings of an Advertisement.
type Layer2 struct {
	Interfaces        []string // names or globs (path.Match); if empty, chosen as in docs/layer2.md
	GratuitousRefresh time.Duration
	ConflictDetection ConflictDetection
	Prefer            []Preference `json:"-"` // if empty, no node is preferred
	Gateways          []Gateway    `json:"-"` // at most one of each family
}

// ConflictDetection determines what happens if another host responds to ARP or NDP for a Service
// IP.
type ConflictDetection string

// The values of ConflictDetection. Changing a value is an API change.
const (
	ConflictOff    ConflictDetection = "off"
	ConflictWarn   ConflictDetection = "warn"
	ConflictAuto   ConflictDetection = "auto"
	ConflictRefuse ConflictDetection = "refuse"
)

// Membership configures gossip and failure detection among the announcers.
type Membership struct {
	Port      int
	Advertise string // CIDR that selects a multi-homed node's gossip address; default: its first InternalIP
	Detection Detection

	// Settle is the initial hold-down of a returning node, during which other nodes are preferred.
	// Each further departure within six hours quadruples it, up to an hour. Zero disables it.
	Settle time.Duration
	Quorum Quorum

	// StandIn is how long a live node keeps its addresses while its announcer is down and another
	// node does proxy ARP for it. Zero disables stand-ins.
	StandIn time.Duration
}

// Quorum determines whether announcers in a minority partition may announce addresses.
type Quorum string

// The values of Quorum. Changing a value is an API change.
const (
	QuorumOff      Quorum = "off"
	QuorumMajority Quorum = "majority" // a node that sees at most half of the announcers announces nothing
)

// DataPathCheck turns a forwarding check on or off: kube-proxy's health check (dataPathCheck) or
// TCP SYN probes (synCheck).
type DataPathCheck string

// The values of DataPathCheck. Changing a value is an API change.
const (
	DataPathAuto DataPathCheck = "auto" // use the check wherever it gets a response
	DataPathOff  DataPathCheck = "off"
)

// SmallCluster is the largest number of Nodes at which gossip uses the probe interval of its
// Detection preset. Larger clusters probe no more often than with LAN.
const SmallCluster = 32

// Detection names a preset of failure detection timers.
type Detection string

// The presets. Changing a value is an API change.
const (
	Rapid Detection = "rapid" // probe interval 100ms, timeout 50ms, suspicion multiplier 3
	Fast  Detection = "fast"  // 200ms, 100ms, 3
	VM    Detection = "vm"    // 400ms, 200ms, 3
	LAN   Detection = "lan"   // 1s, 500ms, 4
	WAN   Detection = "wan"   // 5s, 3s, 6
)

// ExcludeLabel determines whether node.kubernetes.io/exclude-from-external-load-balancers is
// honoured.
type ExcludeLabel string

// The values of ExcludeLabel. Changing a value is an API change.
const (
	HonourLabel ExcludeLabel = "honour"
	IgnoreLabel ExcludeLabel = "ignore"
)

// LabelExclude is the label that keeps a Node from announcing anything.
const LabelExclude = "node.kubernetes.io/exclude-from-external-load-balancers"

// Excludes reports whether LabelExclude bars a Node with these labels from announcing. Any value
// other than a boolean false does, unless e is IgnoreLabel.
func (e ExcludeLabel) Excludes(labels map[string]string) bool {
	value, present := labels[LabelExclude]
	if !present || e == IgnoreLabel {
		return false
	}
	set, err := strconv.ParseBool(value)
	return err != nil || set
}

// Selector matches a set of labels if any of its members does. The zero
// Selector matches everything.
type Selector []labels.Selector

// Matches reports whether the label set matches any member of s, or s is empty.
func (s Selector) Matches(set map[string]string) bool {
	if len(s) == 0 {
		return true
	}
	for _, one := range s {
		if one.Matches(labels.Set(set)) {
			return true
		}
	}
	return false
}
