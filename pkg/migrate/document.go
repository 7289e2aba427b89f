package migrate

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// document is the generated configuration. Its fields are in output order.
type document struct {
	APIVersion     string          `yaml:"apiVersion"`
	Kind           string          `yaml:"kind"`
	ExcludeLabel   string          `yaml:"excludeLabel,omitempty"`
	Services       *services       `yaml:"services,omitempty"`
	Nodes          *nodes          `yaml:"nodes,omitempty"`
	Pools          []pool          `yaml:"pools"`
	Advertisements []advertisement `yaml:"advertisements,omitempty"`
	BGP            *bgp            `yaml:"bgp,omitempty"`
}

type services struct {
	Class           string `yaml:"loadBalancerClass"`
	HandleUnclassed bool   `yaml:"handleUnclassed"`
}

type nodes struct {
	Exclude []string `yaml:"excludeAddresses,flow"`
}

type pool struct {
	Name              string   `yaml:"name"`
	Addresses         []string `yaml:"addresses,flow"`
	Exclude           []string `yaml:"exclude,omitempty,flow"`
	Priority          int      `yaml:"priority,omitempty"`
	AutoAssign        *bool    `yaml:"autoAssign,omitempty"`
	State             string   `yaml:"state,omitempty"`
	Order             string   `yaml:"order,omitempty"`
	AvoidBuggyIPs     bool     `yaml:"avoidBuggyIPs,omitempty"`
	Namespaces        []string `yaml:"namespaces,omitempty,flow"`
	NamespaceSelector []string `yaml:"namespaceSelector,omitempty,flow"`
	ServiceSelector   []string `yaml:"serviceSelector,omitempty,flow"`
	EnforceNamespaces *bool    `yaml:"enforceNamespaces,omitempty"`
	Egress            bool     `yaml:"egress,omitempty"`
	AnnouncedByOthers bool     `yaml:"announcedByOthers,omitempty"`

	product    config.Dialect    // the product that it was imported from
	sourceName string            // its name in that product
	labels     map[string]string // the source object's labels
	from       *object
}

// setEnforceNamespaces sets whether the namespace limits of p, if it has any, apply to requests. It
// is always explicit, because no product behaves like the default.
func (p *pool) setEnforceNamespaces(enforced bool) {
	if len(p.Namespaces)+len(p.NamespaceSelector) > 0 {
		p.EnforceNamespaces = &enforced
	}
}

type advertisement struct {
	Name            string   `yaml:"name"`
	Pools           []string `yaml:"pools,omitempty,flow"`
	ServiceSelector []string `yaml:"serviceSelector,omitempty,flow"`
	NodeSelector    []string `yaml:"nodeSelector,omitempty,flow"`
	Layer2          *layer2  `yaml:"layer2,omitempty"`
	BGP             *bgpRule `yaml:"bgp,omitempty"`

	product  config.Dialect
	allPools bool // applies to all pools imported from product
	from     *object
}

type layer2 struct {
	Interfaces []string     `yaml:"interfaces,omitempty,flow"`
	Prefer     []preference `yaml:"prefer,omitempty"`
}

type preference struct {
	Weight       uint64 `yaml:"weight"`
	NodeSelector string `yaml:"nodeSelector"`
}

type bgpRule struct {
	Peers               []string `yaml:"peers,omitempty,flow"`
	Communities         []string `yaml:"communities,omitempty,flow"`
	LocalPref           uint64   `yaml:"localPref,omitempty"`
	ASPathPrepend       uint64   `yaml:"asPathPrepend,omitempty"`
	AggregationLength   uint64   `yaml:"aggregationLength,omitempty"`
	AggregationLengthV6 uint64   `yaml:"aggregationLengthV6,omitempty"`
}

type bgp struct {
	Backend     config.Backend `yaml:"backend,omitempty"`
	LocalASN    uint64         `yaml:"localASN,omitempty"`
	BFDProfiles []bfdProfile   `yaml:"bfdProfiles,omitempty"`
	Peers       []peer         `yaml:"peers,omitempty"`
}

type peer struct {
	Name            string   `yaml:"name"`
	Address         string   `yaml:"address,omitempty"`
	Interface       string   `yaml:"interface,omitempty"`
	VRF             string   `yaml:"vrf,omitempty"`
	ASN             any      `yaml:"asn"`
	Port            uint64   `yaml:"port,omitempty"`
	LocalASN        uint64   `yaml:"localASN,omitempty"`
	RouterID        string   `yaml:"routerID,omitempty"`
	SourceAddress   string   `yaml:"sourceAddress,omitempty"`
	HoldTime        string   `yaml:"holdTime,omitempty"`
	KeepaliveTime   string   `yaml:"keepaliveTime,omitempty"`
	ConnectTime     string   `yaml:"connectTime,omitempty"`
	Multihop        uint64   `yaml:"multihop,omitempty"`
	PasswordSecret  string   `yaml:"passwordSecret,omitempty"`
	GracefulRestart string   `yaml:"gracefulRestart,omitempty"`
	NoRestart       bool     `yaml:"disableGracefulRestart,omitempty"`
	BFDProfile      string   `yaml:"bfdProfile,omitempty"`
	Families        []string `yaml:"families,omitempty,flow"`
	NodeSelector    []string `yaml:"nodeSelector,omitempty,flow"`

	sourceName    string // its name in the source
	password      Remark // position of the password or Secret reference; Message is filled in later
	plainPassword bool   // the source contains the password inline
	from          *object

	mayCarryBoth bool // the sources do not show whether the session carries one address family or both
}

// perNodePeers is the advice for BGP settings that differ between Nodes.
const perNodePeers = "for per-Node settings, add a peer for each Node, with a nodeSelector and that Node's localASN, routerID or sourceAddress"

// internal reports whether the peer is in the local AS (iBGP).
func (p peer) internal() bool {
	return p.ASN == p.LocalASN || p.ASN == string(config.Internal)
}

// isOnLink reports whether the session is unnumbered, or the peer has an IPv6 link-local address.
func (p peer) isOnLink() bool {
	address, _ := netip.ParseAddr(p.Address) // an invalid address fails the import later
	return p.Interface != "" || address.Is6() && address.IsLinkLocalUnicast()
}
