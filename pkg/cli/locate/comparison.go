package locate

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Comparison contains all probes of one port of an IP. Changing a JSON key is an API change. Lists
// are never null.
type Comparison struct {
	Service string   `json:"service"`
	Port    uint16   `json:"port"`
	Serving []string `json:"serving"` // the probed nodes that receive the clients' requests
	Standby []string `json:"standby"` // the probed nodes that would receive them after a failover

	// NodePort is set if the probes in Through went there, because the Service has source ranges.
	NodePort uint16 `json:"nodePort,omitempty"`

	// A path that was not probed has no probe.
	Through   Probes `json:"through"`   // to the IP, through a node
	Pods      Probes `json:"pods"`      // directly to a pod, sorted by the pod's node
	ReadyPods int    `json:"readyPods"` // including the pods that were not probed

	Fault Fault `json:"fault,omitzero"`

	Setup `json:"-"`
}

// Setup is the configuration that decides which path a connection takes, and who is admitted.
type Setup struct {
	Plan plan.Service

	// Masquerades reports whether a request that is forwarded to a remote pod gets the forwarding
	// node's source address. The request then looks like a direct probe from that node.
	Masquerades bool

	// Cilium reports whether Cilium is, or may be, the service proxy. Masquerades is then false.
	Cilium bool

	// ResetsNodePort lists the nodes that may themselves have reset probes of the node port, as a kernel
	// does without kube-proxy's rules. Such probes count as timeouts.
	ResetsNodePort []string

	// Backends are the Service's ready pods. The list is empty if they could not be read.
	Backends []Backend

	// OtherPolicyAPI is an API group, such as cilium.io, that has or may have a network policy for the pods.
	// OnlyNetworkPolicies reports whether it is known that there is no such group.
	OtherPolicyAPI      string
	OnlyNetworkPolicies bool

	// PoliciesRead reports whether the NetworkPolicies and the list of API groups could be read.
	PoliciesRead bool

	// Unread is the error of a list that would show whether a network policy applies to the pods. It is
	// empty if none has failed, and does not affect the Fault.
	Unread string
}

// Backend is a ready pod of the Service.
type Backend struct {
	Pod, Node   string
	Restriction Restriction // zero: no NetworkPolicy is known to restrict the port
}

// Restriction is a NetworkPolicy that limits who may connect to a port of a pod.
type Restriction struct {
	Policy string
	Port   int32 // the pod's port
	Closed bool  // no NetworkPolicy admits any address outside the cluster to the port
}

// Probe is the result of one node's connection attempts, either to the IP through another node, or
// directly to a pod.
type Probe struct {
	From   string         `json:"from"`
	Node   string         `json:"node"`            // the forwarding node, or the pod's node
	Pod    string         `json:"pod,omitempty"`   // the pod's name, or its IP if the pods were not read
	Target netip.AddrPort `json:"target,omitzero"` // the pod's IP and port
	Tally
}

// OnOwnNode reports whether a pod was probed from its own node.
func (p Probe) OnOwnNode() bool { return p.From == p.Node }

func (p Probe) crossesNodes() bool { return p.From != p.Node }

func (p Probe) touches(node string) bool { return p.From == node || p.Node == node }

// Tally counts connection attempts.
type Tally struct {
	Sent    int `json:"sent"`
	Opened  int `json:"opened"`
	Refused int `json:"refused"`
}

// Failures returns the number of attempts that were refused or timed out.
func (t Tally) Failures() int { return t.Sent - t.Opened }

// Clean reports whether there were attempts, and all succeeded.
func (t Tally) Clean() bool { return t.Sent > 0 && t.Opened == t.Sent }

// Failed reports whether more than one attempt failed, or the only attempt did. One lost packet
// among several does not count.
func (t Tally) Failed() bool { return t.Failures() > 1 || t.Sent > 0 && t.Opened == 0 }

// AllRefused reports whether there were attempts, and all were refused.
func (t Tally) AllRefused() bool { return t.Sent > 0 && t.Refused == t.Sent }

// AllTimedOut reports whether there were attempts, and none got a reply.
func (t Tally) AllTimedOut() bool { return t.Sent > 0 && t.Opened+t.Refused == 0 }

// Probes is a list of probes.
type Probes []Probe

// Where returns the probes that pass a test.
func (ps Probes) Where(test func(Probe) bool) Probes {
	return slices.DeleteFunc(slices.Clone(ps), func(p Probe) bool { return !test(p) })
}

// From returns the probes that were sent by one of the nodes.
func (ps Probes) From(nodes ...string) Probes {
	return ps.Where(func(p Probe) bool { return slices.Contains(nodes, p.From) })
}

// To returns the probes that went through one of the nodes, or to a pod on one of them.
func (ps Probes) To(nodes ...string) Probes {
	return ps.Where(func(p Probe) bool { return slices.Contains(nodes, p.Node) })
}

func (ps Probes) without(others Probes) Probes {
	return ps.Where(func(p Probe) bool { return !slices.Contains(others, p) })
}

// Sum returns the total counts of connection attempts over all probes.
func (ps Probes) Sum() (sum Tally) {
	for _, p := range ps {
		sum.Sent += p.Sent
		sum.Opened += p.Opened
		sum.Refused += p.Refused
	}
	return sum
}

// ByPod groups consecutive probes of the same pod.
func (ps Probes) ByPod() (pods []Probes) {
	for _, p := range ps {
		if last := len(pods) - 1; last >= 0 && pods[last][0].Target == p.Target {
			pods[last] = append(pods[last], p)
		} else {
			pods = append(pods, Probes{p})
		}
	}
	return pods
}

func (ps Probes) anyClean() bool { return slices.ContainsFunc(ps, Probe.Clean) }

// Nodes returns the sorted names of the nodes that the probes went to.
func (ps Probes) Nodes() []string { return ps.names(func(p Probe) string { return p.Node }) }

func (ps Probes) sources() []string { return ps.names(func(p Probe) string { return p.From }) }

func (ps Probes) pods() []string { return ps.names(func(p Probe) string { return p.Pod }) }

func (ps Probes) names(name func(Probe) string) []string {
	var names []string
	for _, p := range ps {
		names = append(names, name(p))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Served returns the probes to the IP that took the path of the clients' requests.
func (c Comparison) Served() Probes { return c.Through.To(c.Serving...) }

// PodsAnswer reports whether every probed pod has accepted a connection, and no serving node has
// failed to reach one.
func (c Comparison) PodsAnswer() bool {
	neverAnswered := func(pod Probes) bool { return pod.Sum().Opened == 0 }
	return len(c.Pods) > 0 && !slices.ContainsFunc(c.Pods.ByPod(), neverAnswered) && !slices.ContainsFunc(c.Pods.From(c.Serving...), Probe.Failed)
}

// PodsRefuse reports whether the direct probes alone show that the port is closed: the IP was not
// probed on the clients' path, and the pods refuse even their own node, which no policy blocks.
func (c Comparison) PodsRefuse() bool {
	f := c.Fault
	refusesOwnNode := f.Kind == PodFails && f.Probes.Where(Probe.OnOwnNode).Sum().AllRefused()
	nothingOpens := c.Pods.Sum().Opened+c.Through.Sum().Opened == 0
	return len(c.Served()) == 0 && f.affectsClients() && refusesOwnNode && nothingOpens
}

// OnlyPeer returns the other node if node and one other node have probed the IP through each other,
// and no third node took part. Otherwise it returns "".
func (c Comparison) OnlyPeer(node string) string {
	nodes := c.Through.Nodes()
	i := slices.Index(nodes, node)
	if len(nodes) != 2 || i < 0 || !slices.Equal(nodes, c.Through.sources()) {
		return ""
	}
	return nodes[1-i]
}

// behind returns the backends to which a node forwards requests.
func (c Comparison) behind(node string) []Backend {
	return slices.DeleteFunc(slices.Clone(c.Backends), func(b Backend) bool { return c.Plan.Local && b.Node != node })
}

// pinsPods reports whether the service proxy may send all attempts of a probe to the same pod.
func (c Comparison) pinsPods() bool { return c.Plan.Affinity || c.Plan.Endpoints.Hinted }
