package plan

// Reason is a stable identifier that explains a decision. Verdicts, events, conditions, logs and
// the debug page use the same values. Changing one is an API change.
type Reason string

// Reasons for an address.
const (
	Owner             Reason = "Owner"             // this node announces the address
	NotOwner          Reason = "NotOwner"          // another candidate outranks this node
	NotCandidate      Reason = "NotCandidate"      // another node announces the address, and this node is not eligible: see Excluded
	NotAllocated      Reason = "NotAllocated"      // the controller has not confirmed the address
	Deleting          Reason = "Deleting"          // the Service is being deleted
	NodeAddress       Reason = "NodeAddress"       // the address belongs to a Node or to the API server
	SpecialPurpose    Reason = "SpecialPurpose"    // the address is loopback, multicast, link-local or similar
	NextHop           Reason = "NextHop"           // this node uses the address as a next hop
	AnnouncedByOthers Reason = "AnnouncedByOthers" // another program announces the address's pool
	NoEndpoints       Reason = "NoEndpoints"       // the Service has no ready endpoint
	NoAdvertisement   Reason = "NoAdvertisement"   // no advertisement selects the address's pool and Services
	OnlyBGP           Reason = "OnlyBGP"           // only BGP advertisements select the address, so there is no election
	NoEligibleNode    Reason = "NoEligibleNode"    // every node is excluded: see Excluded
	NoQuorum          Reason = "NoQuorum"          // this node is in a minority, and the configuration requires a majority
)

// Reasons for one of the Services on an address, in addition to NotAllocated, Deleting,
// NodeAddress, SpecialPurpose, NextHop, AnnouncedByOthers, NoEndpoints, NoAdvertisement and
// OnlyBGP.
const (
	Honoured  Reason = "Honoured"  // every candidate can serve this Service
	Overruled Reason = "Overruled" // no node can serve all Services on the address, so another Service takes precedence
)

// Reasons for a Change, in addition to the reasons for an address and for a node.
const (
	Released     Reason = "Released"     // the address is no longer allocated to any Service
	LinksChanged Reason = "LinksChanged" // the same node announces the address on different interfaces
)

// Reasons why a node is not a candidate for an address, in the order in which they are checked.
// NextHop is checked after NotSelected. From NodeNotReady on, and with the cluster autoscaler's
// taint, the node is still a candidate if no other node could serve.
const (
	NoAnnouncer        Reason = "NoAnnouncer"        // no announcer is running on the node
	Passive            Reason = "Passive"            // the node's announcer has not synced yet
	NodeMissing        Reason = "NodeMissing"        // there is no such Node object
	ExcludeLabel       Reason = "ExcludeLabel"       // the Node has the label node.kubernetes.io/exclude-from-external-load-balancers
	Tainted            Reason = "Tainted"            // the Node is tainted as out of service, shut down or about to be removed
	Windows            Reason = "Windows"            // the announcer does not run on Windows nodes
	NotSelected        Reason = "NotSelected"        // no advertisement's node selector matches the Node
	NoInterface        Reason = "NoInterface"        // the node has no usable interface for the address
	NotInSubnet        Reason = "NotInSubnet"        // the node has no interface in the address's subnet, and another candidate does
	NoLocalEndpoint    Reason = "NoLocalEndpoint"    // externalTrafficPolicy is Local, and the node has no ready endpoint
	NoPeer             Reason = "NoPeer"             // the advertisement applies to none of the node's BGP peers
	NoBGPSession       Reason = "NoBGPSession"       // the node should advertise the address, but has no BGP session
	Booted             Reason = "Booted"             // the node has just booted or is new, and leaves the BGP route to healthy nodes
	NodeNotReady       Reason = "NodeNotReady"       // the Node has been NotReady for a minute
	NetworkUnavailable Reason = "NetworkUnavailable" // the Node's pod network is down; a node that owns addresses gets a minute to recover
	DataPathDown       Reason = "DataPathDown"       // the node's kube-proxy is unhealthy or has exited
	ForwardingOff      Reason = "ForwardingOff"      // a sysctl disables IP forwarding on the node
	NotForwarding      Reason = "NotForwarding"      // Services did not respond through the node, but did through another node
	NodeDeleting       Reason = "NodeDeleting"       // the Node object is being deleted
	Draining           Reason = "Draining"           // the node is giving up its addresses, and there is another candidate
)

// Reasons why a candidate ranks below other candidates, mildest first. Draining is also such a
// reason if no other node could serve.
const (
	Settling Reason = "Settling" // the node returned recently, and is in hold-down
	Stale    Reason = "Stale"    // the node cannot reach the API server while other nodes can, so its data may be outdated
	Unheard  Reason = "Unheard"  // other nodes get no reply on the node's interface for the address
	LinkDown Reason = "LinkDown" // the node's interface for the address is down
)

// Meaning returns a short explanation of r for users, or "" if this release does not define r. Some
// of these texts are stored in the message of the Announced condition.
func (r Reason) Meaning() string {
	switch r {
	case Owner:
		return "this node announces it"
	case NotOwner:
		return "another candidate ranks before this node"
	case NotCandidate:
		return "this node is not a candidate"
	case NotAllocated:
		return "ccm-baremetal has not confirmed the address, see the condition ccm-baremetal.io/Allocated"
	case Deleting:
		return "the Service is being deleted"
	case NodeAddress:
		return "it is an address of a Node or of the API server"
	case SpecialPurpose:
		return "loopback, multicast, link-local and the like are never announced"
	case NextHop:
		return "this node uses it as a next hop"
	case AnnouncedByOthers:
		return "its pool has announcedByOthers, so another program announces it"
	case NoEndpoints:
		return "no pod behind it is ready"
	case NoAdvertisement:
		return "no advertisement selects its pool and its Services"
	case OnlyBGP:
		return "it is advertised to routers, see announcer bgp"
	case NoEligibleNode:
		return "every node is left out"
	case NoQuorum:
		return "this node sees half of the announcers or fewer, and membership.quorum requires a majority"
	case Honoured:
		return "every candidate can serve this Service"
	case Overruled:
		return "no node can serve all Services on the address, so another Service decides"
	case Released:
		return "the address is no longer allocated to any Service"
	case LinksChanged:
		return "the same node announces it on other interfaces"
	default:
		return r.ofNode()
	}
}

// ofNode returns the explanation for users of a reason that excludes or demotes a node, or "" for
// any other reason.
func (r Reason) ofNode() string {
	switch r {
	case NoAnnouncer:
		return "no live announcer"
	case Passive:
		return "its announcer has not synced yet"
	case Draining:
		return "it is leaving"
	case Settling:
		return "it returned recently, so other nodes are preferred"
	case Stale:
		return "it cannot reach the API server while other nodes can, so its data may be old"
	case Unheard:
		return "other nodes get no reply on its interface for the address"
	case LinkDown:
		return "its interface for the address is down"
	case NodeNotReady:
		return "its Node has been NotReady for a minute"
	case DataPathDown:
		return "its kube-proxy is unhealthy or has exited"
	case ForwardingOff:
		return "a sysctl turns its IP forwarding off"
	case NotForwarding:
		return "Services did not respond through it, but did through another node"
	case NodeMissing:
		return "there is no such Node"
	case NodeDeleting:
		return "its Node is being deleted"
	case NetworkUnavailable:
		return "its Node has the condition NetworkUnavailable, or Cilium's taint agent-not-ready"
	case ExcludeLabel:
		return "label node.kubernetes.io/exclude-from-external-load-balancers"
	case Tainted:
		return "tainted as out of service, shut down or about to be removed"
	case Windows:
		return "no announcer runs on Windows"
	case NotSelected:
		return "no advertisement's nodeSelector matches"
	case NoInterface:
		return "no usable link for the address"
	case NotInSubnet:
		return "it has no interface in the address's subnet, and another candidate has one"
	case NoLocalEndpoint:
		return "externalTrafficPolicy is Local and it has no ready endpoint"
	case NoPeer:
		return "no BGP peer of this node gets this advertisement"
	case Booted:
		return "it has just booted or is new, and leaves the route to other nodes while its pod network starts"
	case NoBGPSession:
		return "it has no session with any of its BGP peers"
	default:
		return ""
	}
}
