package config

import (
	"net/netip"
	"time"

	"go4.org/netipx"
)

// Nodes describes the cluster's hosts, and how the controller manages their Node objects.
type Nodes struct {
	Source        NodeSource
	Inventory     []Machine        // in file order; the first entry that matches a Node applies
	InternalCIDRs []netip.Prefix   // see ExternalCIDRs
	ExternalCIDRs []netip.Prefix   // if both lists are empty, addresses are not filtered
	Exclude       []netipx.IPRange // addresses that never belong to a Node, such as the control plane's
	DeleteGone    bool             // delete Nodes whose host definitely no longer exists
	GoneAfter     time.Duration    // how long the host must be gone before deletion
	GoneSightings int              // how many consecutive checks must also find the host gone
	OffAfter      time.Duration    // how long a host must be reported as powered off to count as shut down
	DeadAfter     time.Duration    // how long a node must be unreachable before its pods are marked not ready; 0 disables it
	MarkPodsOf    MarkScope        // the Services to which DeadAfter applies without opting in
	Metal3        Metal3           // ignored unless Source is SourceMetal3

	// InitializeForeign treats Nodes with another provider's ID, such as proxmox://,
	// as ours. They keep that ID.
	InitializeForeign bool
}

// MarkScope selects the Services whose pods on a dead node are marked not ready by default.
type MarkScope string

// The scopes. Changing a value is an API change.
const (
	OwnServices MarkScope = "ownServices" // Services with an address from our pools
	AllServices MarkScope = "allServices"
)

// NodeSource selects where host information comes from, in addition to the inventory.
type NodeSource string

// The sources. Changing a value is an API change.
const (
	SourceStatic NodeSource = "static" // the inventory and the Node itself
	SourceMetal3 NodeSource = "metal3" // BareMetalHosts of a management cluster
)

// Machine is an inventory entry. It describes one Node, or all Nodes that match a selector.
type Machine struct {
	Name           string   // the Node's name; empty if Selector is used
	Selector       Selector // matches Node labels
	ProviderID     string
	Addresses      []netip.Addr
	Zone           string
	Region         string
	InstanceType   string
	Labels         map[string]string
	Decommissioned bool // the host is permanently gone, so its Node may be deleted
}

// Metal3 configures how BareMetalHosts are fetched and applied to Nodes.
type Metal3 struct {
	KubeconfigSecret      string // in our namespace; empty if the BareMetalHosts are in this cluster
	Namespace             string // contains the BareMetalHosts
	ZoneLabel             string // the host label that contains the zone
	RegionLabel           string
	InstanceTypeLabel     string
	Labels                []string // host labels to copy to Nodes, as keys or globs (path.Match)
	HostAddresses         bool     // use the addresses found during host inspection
	MatchHostNames        bool     // as a last resort, match hosts to Nodes by name
	InitializeWithoutHost bool     // a Node with a providerID need not wait for its host to be known
	OnMissingHost         OnMissingHost
}

// OnMissingHost determines what happens to a Node whose BareMetalHost does not exist.
type OnMissingHost string

// The values of OnMissingHost. Changing a value is an API change.
const (
	MissingKeep   OnMissingHost = "keep"   // keep the Node, since running hosts can move between management clusters
	MissingDelete OnMissingHost = "delete" // treat the host as gone
)
