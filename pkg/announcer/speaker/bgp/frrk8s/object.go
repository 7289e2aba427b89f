// Package frrk8s translates to and from the API of frr-k8s. It renders a node's peerings as an
// FRRConfiguration, and parses the state that frr-k8s reports. It is pure, and covers only the
// needed part of API v1beta1. Read render.go first.
package frrk8s

import "github.com/ccm-baremetal/ccm-baremetal/pkg/config"

// Names of frr-k8s's API.
const (
	Group      = "frrk8s.metallb.io"
	Version    = "v1beta1"
	kind       = "FRRConfiguration"
	filtered   = "filtered" // the mode that allows only listed prefixes
	secretType = "kubernetes.io/basic-auth"
)

// Manager is the field manager of an FRRConfiguration, and the value of its label ManagedBy.
// Changing it is an API change: the old manager would keep its fields.
const Manager = config.AnnouncerManager

// Labels of an FRRConfiguration.
const (
	ManagedBy = config.LabelManagedBy
	partOf    = "app.kubernetes.io/part-of"
	hostname  = "kubernetes.io/hostname"
)

// Object is an FRRConfiguration.
type Object struct {
	APIVersion string   `json:"apiVersion"`
	Kind       string   `json:"kind"`
	Metadata   Metadata `json:"metadata"`
	Spec       Spec     `json:"spec"`
}

// Metadata is the subset of ObjectMeta that the announcer sets.
type Metadata struct {
	Name            string            `json:"name"`
	Namespace       string            `json:"namespace"`
	Labels          map[string]string `json:"labels"`
	OwnerReferences []Owner           `json:"ownerReferences"`
}

// Owner is an owner reference.
type Owner struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	UID        string `json:"uid"`
}

// Spec is the FRR configuration for the selected Nodes.
type Spec struct {
	BGP          BGP      `json:"bgp"`
	NodeSelector Selector `json:"nodeSelector"`
}

// Selector selects objects by their labels.
type Selector struct {
	MatchLabels map[string]string `json:"matchLabels"`
}

// BGP contains the sessions, grouped by VRF, and their BFD profiles.
type BGP struct {
	Routers     []Router     `json:"routers"`
	BFDProfiles []BFDProfile `json:"bfdProfiles,omitempty"`
}

// Router is the local BGP instance of one VRF.
type Router struct {
	ASN       uint32     `json:"asn"`
	ID        string     `json:"id,omitempty"`
	VRF       string     `json:"vrf,omitempty"`
	Neighbors []Neighbor `json:"neighbors"`
	Prefixes  []string   `json:"prefixes,omitempty"`
}

// Neighbor configures the session with one router. Times are Go duration strings.
type Neighbor struct {
	ASN             uint32    `json:"asn,omitempty"`
	DynamicASN      string    `json:"dynamicASN,omitempty"`
	SourceAddress   string    `json:"sourceaddress,omitempty"`
	Address         string    `json:"address,omitempty"`
	Interface       string    `json:"interface,omitempty"`
	Port            int       `json:"port"`
	PasswordSecret  *Secret   `json:"passwordSecret,omitempty"`
	HoldTime        string    `json:"holdTime"`
	KeepaliveTime   string    `json:"keepaliveTime"`
	ConnectTime     string    `json:"connectTime"`
	EBGPMultiHop    bool      `json:"ebgpMultiHop,omitempty"`
	BFDProfile      string    `json:"bfdProfile,omitempty"`
	GracefulRestart bool      `json:"enableGracefulRestart,omitempty"`
	ToAdvertise     Advertise `json:"toAdvertise"`
	ToReceive       Receive   `json:"toReceive"`
	DualStack       bool      `json:"dualStackAddressFamily,omitempty"`
}

// Secret is a reference to a Secret.
type Secret struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
}

// Advertise lists the prefixes to advertise to a router, and their attributes.
type Advertise struct {
	Allowed       Allowed             `json:"allowed"`
	WithLocalPref []LocalPrefPrefixes `json:"withLocalPref,omitempty"`
	WithCommunity []CommunityPrefixes `json:"withCommunity,omitempty"`
}

// Receive lists the prefixes to accept from a router.
type Receive struct {
	Allowed Allowed `json:"allowed"`
}

// Allowed is a prefix filter.
type Allowed struct {
	Mode     string   `json:"mode"`
	Prefixes []string `json:"prefixes,omitempty"`
}

// LocalPrefPrefixes are the prefixes with a local preference.
type LocalPrefPrefixes struct {
	LocalPref uint32   `json:"localPref"`
	Prefixes  []string `json:"prefixes"`
}

// CommunityPrefixes are the prefixes with a community.
type CommunityPrefixes struct {
	Community string   `json:"community"`
	Prefixes  []string `json:"prefixes"`
}

// BFDProfile is a named set of BFD settings. Times are in milliseconds.
type BFDProfile struct {
	Name             string `json:"name"`
	ReceiveInterval  int64  `json:"receiveInterval"`
	TransmitInterval int64  `json:"transmitInterval"`
	DetectMultiplier int    `json:"detectMultiplier"`
	EchoInterval     int64  `json:"echoInterval"`
	EchoMode         bool   `json:"echoMode,omitempty"`
	PassiveMode      bool   `json:"passiveMode,omitempty"`
	MinimumTTL       int    `json:"minimumTtl"`
}
