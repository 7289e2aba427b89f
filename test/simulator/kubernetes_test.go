package simulator

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/placement"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The objects of the cluster, and the controllers that keep them up to date. All
// functions here run with the network's mutex held.

// nodeMonitorGrace is how long a kubelet may be silent before its Node is not Ready.
const nodeMonitorGrace = 50 * time.Second

// service is a LoadBalancer Service with one address.
type service struct {
	name      string
	address   netip.Addr
	local     bool // externalTrafficPolicy
	affinity  bool // sessionAffinity: ClientIP
	hinted    bool // each endpoint has a topology hint for its node
	udp       bool // it has no TCP port
	endpoints []*node
	notReady  []*node // the endpoints that are marked not ready

	homeVersion, endpointsVersion int // the resourceVersions of their last changes
}

func (s *service) clusterIP() netip.Addr {
	return netip.AddrFrom4([4]byte{10, 96, 0, s.address.As16()[15]})
}

// accepts reports whether n would forward the Service's traffic, given its endpoints and traffic
// policy.
func (s *service) accepts(n *node) bool {
	return len(s.endpoints) > 0 && (!s.local || slices.Contains(s.endpoints, n))
}

// readyOn reports whether the API server lists a ready pod of the Service on n.
func (s *service) readyOn(n *node) bool {
	return slices.Contains(s.endpoints, n) && !slices.Contains(s.notReady, n)
}

// install creates all objects. The last Service has the policy Local.
func (c *cluster) install(services int) {
	c.api.put("configmaps", &corev1.ConfigMap{
		TypeMeta: kinds["configmaps"], ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "ccm-baremetal-accepted"},
		Data: map[string]string{config.ConfigMapKey: c.document()},
	})
	c.api.put("secrets", &corev1.Secret{
		TypeMeta: kinds["secrets"], ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "ccm-baremetal-gossip"},
		Data: map[string][]byte{"key": []byte("simulated")},
	})
	for _, n := range c.nodes {
		c.putNode(n)
	}
	for i := range services {
		s := &service{name: fmt.Sprint("s", i+1), address: c.lanAddress(byte(101 + i)), local: i == services-1}
		s.endpoints = c.nodes[:min(2, c.workers)]
		c.services, c.addresses = append(c.services, s), append(c.addresses, s.address)
		c.putService(s)
		c.putEndpoints(s)
	}
	if os.Getenv("CCM_LARGE") != "" {
		c.addOtherServices()
	}
	c.placeHomes()
}

// addOtherServices creates enough Services of another load balancer for the announcers to let pod changes
// wait, as in a large cluster.
func (c *cluster) addOtherServices() {
	for i := range 100 {
		o := &corev1.Service{TypeMeta: kinds["services"], ObjectMeta: metav1.ObjectMeta{Namespace: "other", Name: fmt.Sprint("other-", i)}}
		o.Spec.Type, o.Spec.LoadBalancerClass = corev1.ServiceTypeLoadBalancer, new("example.org/other")
		c.api.put("services", o)
	}
}

// addService creates a Service with the policy Cluster, and pods on some nodes.
func (c *cluster) addService(name string, address netip.Addr, pods []*node) {
	s := &service{name: name, address: address, endpoints: pods}
	c.services, c.addresses = append(c.services, s), append(c.addresses, address)
	c.putEndpoints(s)
	c.putService(s)
	c.placeHomes()
}

func (c *cluster) putNode(n *node) {
	o := &corev1.Node{TypeMeta: kinds["nodes"], ObjectMeta: metav1.ObjectMeta{Name: n.name, Labels: n.labels()}}
	o.Status.NodeInfo.BootID = fmt.Sprint("boot-", n.boots)
	o.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: n.address.String()}}
	o.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	taint := func(key string) {
		o.Spec.Taints = append(o.Spec.Taints, corev1.Taint{Key: key, Effect: corev1.TaintEffectNoSchedule})
	}
	if n.role == controlPlane {
		taint("node-role.kubernetes.io/control-plane")
	}
	if n.unreachable {
		o.Status.Conditions[0].Status = corev1.ConditionUnknown
		taint(corev1.TaintNodeUnreachable)
	}
	if n.noNetwork {
		o.Status.Conditions = append(o.Status.Conditions, corev1.NodeCondition{Type: corev1.NodeNetworkUnavailable, Status: corev1.ConditionTrue})
	}
	if o.Spec.Unschedulable = n.cordoned; n.cordoned {
		taint(corev1.TaintNodeUnschedulable)
	}
	if n.tainted {
		taint("ToBeDeletedByClusterAutoscaler")
	}
	if n.drained {
		o.Annotations = map[string]string{"ccm-baremetal.io/drain": "true"}
	}
	n.version = c.api.put("nodes", o)
}

func (n *node) labels() map[string]string {
	labels := map[string]string{corev1.LabelOSStable: "linux", corev1.LabelHostname: n.name}
	if n.preferred {
		labels[preferredLabel] = "true"
	}
	switch n.role {
	case worker:
		labels[edgeLabel] = "true"
	case controlPlane:
		labels["node-role.kubernetes.io/control-plane"], labels[corev1.LabelNodeExcludeBalancers] = "", ""
	}
	return labels
}

func (c *cluster) putService(s *service) {
	o := &corev1.Service{TypeMeta: kinds["services"], ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: s.name, UID: types.UID(s.name)}}
	o.Spec.Type, o.Spec.ClusterIP = corev1.ServiceTypeLoadBalancer, s.clusterIP().String()
	if !c.onlyUDP && !s.udp {
		o.Spec.Ports = []corev1.ServicePort{{Port: servicePort}}
		if c.nodePorts {
			o.Spec.Ports[0].NodePort = firstNodePort + int32(s.address.As16()[15])
			o.Spec.ClusterIPs = []string{o.Spec.ClusterIP}
		}
	}
	if c.sourceRange != "" {
		o.Spec.LoadBalancerSourceRanges = []string{c.sourceRange}
	}
	if s.local {
		o.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	}
	if s.affinity {
		o.Spec.SessionAffinity = corev1.ServiceAffinityClientIP
	}
	o.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: s.address.String()}}
	meta.SetStatusCondition(&o.Status.Conditions, metav1.Condition{
		Type: config.ConditionAllocated, Status: metav1.ConditionTrue, Reason: "Allocated",
		Message: condition.Allocated([]condition.Confirmation{{Address: s.address, Pool: "lan"}}),
	})
	c.api.services[s.name] = o
	c.api.put("services", o)
}

func (c *cluster) putEndpoints(s *service) {
	o := &discoveryv1.EndpointSlice{TypeMeta: kinds["endpointslices"], AddressType: discoveryv1.AddressTypeIPv4}
	o.ObjectMeta = metav1.ObjectMeta{Namespace: "shop", Name: s.name, Labels: map[string]string{discoveryv1.LabelServiceName: s.name}}
	pods := "10.244.0."
	if c.ipv6 {
		o.AddressType, pods = discoveryv1.AddressTypeIPv6, "2001:db8:244::"
	}
	for _, n := range s.endpoints {
		e := discoveryv1.Endpoint{
			Addresses: []string{fmt.Sprint(pods, n.address.As4()[3])}, NodeName: &n.name, Conditions: discoveryv1.EndpointConditions{Ready: new(s.readyOn(n))},
		}
		if s.hinted {
			e.Hints = &discoveryv1.EndpointHints{ForNodes: []discoveryv1.ForNode{{Name: n.name}}}
		}
		o.Endpoints = append(o.Endpoints, e)
	}
	c.describePods(o, s)
	s.endpointsVersion = c.api.put("endpointslices", o)
}

// condition returns a condition of a Service, the zero one if it has none.
func (c *cluster) condition(s *service, kind string) metav1.Condition {
	if found := meta.FindStatusCondition(c.api.services[s.name].Status.Conditions, kind); found != nil {
		return *found
	}
	return metav1.Condition{}
}

// monitorNodes simulates kubelet heartbeats and the node lifecycle controller.
func (c *cluster) monitorNodes() {
	for _, n := range c.nodes {
		if c.api.reaches(n.machine) && n.hasKubelet() || c.api.down && !n.unreachable {
			n.heartbeat = time.Now()
		}
		if silent := time.Since(n.heartbeat) > nodeMonitorGrace; silent != n.unreachable {
			n.unreachable = silent
			c.api.log("Node %s is Ready: %t", n.name, !silent)
			c.putNode(n)
		}
	}
}

// markDelay is how long a node must be dead before markPods may mark its pods. The controllers run
// once a second, so the pods are marked within the promised three seconds.
const markDelay = 2 * time.Second

// markPods marks the pods of Services with policy Local as not ready: on a dead node as the controller
// does, and on a Node that is not Ready as Kubernetes does. Only BGP depends on that, because a drained
// node defers to any other node with a ready pod. Layer 2 must fail over without it.
func (c *cluster) markPods() {
	if c.protocols != onlyBGP {
		return
	}
	var dead []*node
	for _, n := range c.nodes {
		if n.hasPods() && n.on(0) {
			n.podsSeen = time.Now()
		}
		if time.Since(n.podsSeen) > markDelay {
			dead = append(dead, n)
		}
	}
	if 2*len(dead) >= len(c.nodes) {
		dead = nil // too few nodes are left to confirm it
	}
	for _, s := range c.services {
		hasLivePod := slices.ContainsFunc(s.endpoints, func(n *node) bool { return !slices.Contains(dead, n) && !n.unreachable })
		staysReady := func(n *node) bool { return !n.unreachable && !(hasLivePod && slices.Contains(dead, n)) }
		if notReady := slices.DeleteFunc(slices.Clone(s.endpoints), staysReady); s.local && !slices.Equal(notReady, s.notReady) {
			s.notReady = notReady
			c.api.log("the pods of %s are not ready on %v", s.name, notReady)
			c.putEndpoints(s)
		}
	}
}

// placeHomes assigns each address its home node, as the controller does.
func (c *cluster) placeHomes() {
	var nodes []placement.Node
	for _, n := range c.nodes {
		nodes = append(nodes, placement.Node{Name: n.name, Labels: n.labels(), Lost: n.unreachable, Drained: n.drained || n.cordoned && c.drainOnCordon, NoNetwork: n.noNetwork})
	}
	c.homes.Configure(c.config, nodes)
	for _, s := range c.services {
		placed := c.condition(s, config.ConditionPlaced).Message
		in := placement.Service{
			Key: s.name, Addresses: []netip.Addr{s.address}, Stored: config.ParseHomes(placed),
			Reports: condition.OwnersIn(c.condition(s, config.ConditionAnnounced).Message),
		}
		if placed != "" {
			in.Ingress = in.Addresses
		}
		if all, _ := c.homes.Place(in); all.String() != placed {
			o := c.api.services[s.name]
			meta.SetStatusCondition(&o.Status.Conditions, metav1.Condition{
				Type: config.ConditionPlaced, Status: metav1.ConditionTrue, Reason: config.HasHome, Message: all.String(),
			})
			c.api.log("%s", all)
			s.homeVersion = c.api.put("services", o)
		}
	}
}
