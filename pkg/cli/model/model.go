// Package model defines the observed state of a cluster that all of the plugin's commands share:
// Kubernetes objects, and the announcers' debug pages. Package gather fills it in, and package
// diagnose evaluates it. The package is pure. Start with Cluster.
package model

import (
	"net/netip"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/poolcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// Known is a value that was read from the cluster, or the reason why it could not be read.
type Known[T any] struct {
	Value T
	Why   string // the error; empty if the read succeeded
}

// KnownIf returns a Known that contains value or, if err is not nil, only the error's text.
func KnownIf[T any](value T, err error) Known[T] {
	if err != nil {
		return Known[T]{Why: err.Error()}
	}
	return Known[T]{Value: value}
}

// IsMissing reports whether an object is known not to exist.
func IsMissing[T any](object Known[*T]) bool { return object.Why == "" && object.Value == nil }

// Cluster is the state of a cluster at one moment. A pointer to an object is nil if the object does
// not exist. Fields that the command's gather.Scope does not select are zero.
type Cluster struct {
	Now       time.Time
	Plugin    string // the version of this program
	Namespace string // of the installation

	// Our own objects.
	Deployment Known[*appsv1.Deployment]
	DaemonSet  Known[*appsv1.DaemonSet]
	OwnPods    Known[[]v1.Pod] // the controller's and the announcer's
	Lease      Known[*coordination.Lease]
	Written    Known[Configuration] // the user's ConfigMap
	Accepted   Known[Configuration] // the controller's copy of the active configuration

	// LeaseRenewed is true if the Lease looked expired or was released, but a controller then renewed
	// or acquired it.
	LeaseRenewed bool

	Renamed      Known[[]string] // the Deployments with the controller's labels, if the namespace has neither workload
	InstalledIn  Known[[]string] // the other namespaces with an installation, if this one has no DaemonSet
	ConfiguredIn []string        // the other namespaces with the user's ConfigMap, if this one has none
	HookRefused  []v1.Event      // why the pod of the chart's hook is refused, in any namespace, if this one has no DaemonSet
	PodCreations []v1.Event      // the events FailedCreate and SuccessfulCreate of DaemonSets, if LacksAnnouncerPod

	// The announcers.
	Reports reports.Set
	History []debugapi.Entry // merged from a few announcers' journals
	Probes  Known[[]Probe]
	Sampled bool                        // the Probes leave out some announced addresses, because there are many
	Traffic map[string]debugapi.Traffic // by node, for the queried nodes that responded

	// Services and their backends. The maps by namespace contain only the namespaces in which a
	// Service needs an explanation, and that could be read.
	Services        Known[[]v1.Service]          // sorted by namespace and name
	NoSuchService   []string                     // requested by name, but not found
	ExternalIPs     map[netip.Addr][]*v1.Service // Services of all namespaces, by spec.externalIPs
	Allocations     Known[balancer.Allocations]
	Overwritten     []v1.Event // events: another controller overwrites a Service's status
	NotWritten      []v1.Event // events: our controller cannot write a Service's status
	EndpointSlices  Known[[]discovery.EndpointSlice]
	Pods            map[string][]v1.Pod
	Workloads       map[string][]Workload
	UnreadBackends  map[string]UnreadLists
	NetworkPolicies map[string][]networking.NetworkPolicy
	OtherPolicies   Known[[]PolicyList] // of the namespaces for which NetworkPolicies are listed

	// Nodes.
	Nodes          Known[[]v1.Node]     // sorted by name
	Heartbeats     map[string]time.Time // when each kubelet has last renewed its Lease, by its own clock
	APIClock       Known[Clock]         // when the Heartbeats were read
	DeclaredDead   map[string][]v1.Pod  // the pods of the nodes that the controller has lately declared dead
	NotInitialized []v1.Event           // why Nodes keep the taint of the cloud provider
	ControlPlane   ControlPlane
	Uses           poolcheck.Uses // the addresses of interfaces and of the API server

	// Other programs in the cluster, and our service accounts' permissions.
	KubeProxy     Known[KubeProxy]
	Cilium        Known[Cilium]
	AllPods       Known[[]Pod]
	Denied        Known[[]Permission] // the missing subset of Permissions
	DeniedMarking Known[[]Permission] // the missing subset of MarkingPermissions
	Policies      Known[[]Policy]     // for the permissions that are granted
}

// UnreadLists contains the errors of a namespace's lists. A field is empty if its list succeeded, or was
// not needed.
type UnreadLists struct {
	Pods, Workloads, NetworkPolicies string
}

// PolicyList shows where network policies of one kind exist, such as Calico's GlobalNetworkPolicy. Their
// rules are not read. An API group whose kinds are unknown is assumed to have a cluster-wide policy.
type PolicyList struct {
	Group      string
	Namespaces map[string]bool // the namespaces that have a policy, with "" for a cluster-wide policy
	Why        string          // the error; empty if the list succeeded
}

// Configuration is the user's or the accepted ConfigMap, with its parsed configuration.
type Configuration struct {
	ConfigMap *v1.ConfigMap
	Config    config.Config // zero if there is none, or if it has Errors
	Errors    string
	Ignored   []string // keys of a later release in the accepted configuration
}

// Text returns the unparsed configuration, and whether the ConfigMap exists and has the key
// config.yaml.
func (d Configuration) Text() (text string, found bool) {
	if d.ConfigMap == nil {
		return "", false
	}
	text, found = d.ConfigMap.Data[config.ConfigMapKey]
	return text, found
}

// Annotation returns the value of an annotation on the ConfigMap, or "" if either does not exist.
func (d Configuration) Annotation(name string) string {
	if d.ConfigMap == nil {
		return ""
	}
	return d.ConfigMap.Annotations[name]
}

// Config returns the active configuration. If no controller has accepted one, as in a dry run, it
// returns the configuration in the user's ConfigMap. Hash is empty if there is neither.
func (c *Cluster) Config() config.Config {
	if c.Accepted.Value.ConfigMap != nil || c.Accepted.Why != "" {
		return c.Accepted.Value.Config
	}
	return c.Written.Value.Config
}

// Clock is the API server's time, with a resolution of one second.
type Clock struct {
	Time  time.Time
	Ahead time.Duration // relative to the local clock
}

// KubeletRunsSince reports whether a kubelet's last heartbeat is later than since, and less than a
// minute old.
func KubeletRunsSince(heartbeat, since, now time.Time) bool {
	return heartbeat.After(since) && now.Sub(heartbeat) < time.Minute
}

// Pod contains the few fields that are kept for every pod in the cluster.
type Pod struct {
	Namespace, Name string
	Program         string // its label config.LabelName
	Node            string
	DaemonSet       string // the owning DaemonSet, if any
	HostPorts       []int
	Images          []string

	OnlyControlPlane bool // it is a kube-vip that holds the control plane's IP, and serves no Services
}

// Key returns NAMESPACE/NAME.
func (p Pod) Key() string { return p.Namespace + "/" + p.Name }

// KubeProxy is the part of a KubeProxyConfiguration that matters here.
type KubeProxy struct {
	Kind string
	Mode string
	IPVS struct{ StrictARP bool }

	ClusterCIDR     string // one for each family, separated by a comma
	DetectLocalMode string
}

// PodRanges returns the CIDRs by which kube-proxy distinguishes pods from external clients, or nil
// if its detectLocalMode uses another method.
func (p KubeProxy) PodRanges() (ranges []netip.Prefix) {
	if p.DetectLocalMode != "" && p.DetectLocalMode != "ClusterCIDR" {
		return nil
	}
	for text := range strings.SplitSeq(p.ClusterCIDR, ",") {
		if prefix, err := netip.ParsePrefix(strings.TrimSpace(text)); err == nil {
			ranges = append(ranges, prefix)
		}
	}
	return ranges
}

// ControlPlane describes the API server's virtual IP, and the static pods that announce it.
type ControlPlane struct {
	Addresses []netip.Addr                    // empty if no such pod was found
	Exposed   []netip.Addr                    // the Addresses that are in a pool, and not excluded
	Pods      []v1.Pod                        // the static pods' mirror pods
	Reports   map[string]Known[report.Report] // of the pods, by node
	ByNode    map[string][]netip.Addr         // the Addresses in the arguments of each node's pod; sorted
}

// Probe contains the results of probing one Service IP as a client would, and of probing its pods
// directly.
type Probe struct {
	Verdict    plan.Verdict // as plan.Decide returns it
	ClientNode string       // the node that acted as the client; empty if none could
	Check      Known[debugapi.Check]
	Time       time.Time // earlier than Cluster.Now if the results come from a previous read

	// Incomplete is true if results are missing for a reason that may soon pass: an announcer did
	// not respond or was too slow, or the IP was moving or not announced yet.
	Incomplete bool

	// MissingAnnouncers are the sorted nodes whose announcer was down, had exited or did not respond.
	MissingAnnouncers []string

	FailedRequests map[string]string // the error of each node whose announcer has failed a request for probes

	// Entries are the nodes through which the IP is probed, the owner first. Compared contains the
	// results, by probing node.
	Entries  []Entry
	Compared map[string]debugapi.Check

	// Speakers are some of the nodes that should advertise the IP by BGP. NotQueried counts the
	// remaining nodes, except those that report no session.
	Speakers   []Speaker
	NotQueried int
}

// DuringOutage reports whether an announcer was missing, or no node that could be queried attracted the
// IP's traffic, as without a BGP session. That may have kept the nodes from probing the IP.
func (p *Probe) DuringOutage() bool { return len(p.MissingAnnouncers) > 0 || len(p.Entries) == 0 }

// Entry is a node at which requests for an address enter the cluster.
type Entry struct {
	Node    string
	Standby bool // it is a candidate for layer 2, and gets requests only after a failover
}

// Speaker is the BGP state that one node reports.
type Speaker struct {
	Node      string
	Why       string // why the node could not be queried; empty on success
	Peerings  []plan.Peering
	Sessions  []debugapi.BGPSession
	NoSession bool // it reports that it has no BGP session
}
