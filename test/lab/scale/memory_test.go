package scale

import (
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// One real announcer with the nftables rules joins 499 imitated members, and sees two of them die.
func TestMemoryAmongFiveHundredMembers(t *testing.T) {
	suite.Slow(t, "needs several big clusters")
	for _, policy := range []corev1.ServiceExternalTrafficPolicy{"Cluster", "Local"} {
		for _, c := range []struct {
			name string
			workload
			promise promises.Promise[int]
		}{
			{"500", workload{services: 500, members: nodes, policy: policy}, promises.Memory},
			{"5000", workload{services: services, members: nodes, policy: policy}, promises.MemoryWithManyServices},
			// BGP has no promise of its own, and must stay within the layer 2 bound.
			{"BGP", workload{services: services, members: nodes, policy: policy, bgp: true}, promises.MemoryWithManyServices},
		} {
			t.Run(fmt.Sprint(policy, "-", c.name), func(t *testing.T) {
				m := c.measure(t)
				t.Log(m)
				if bound := c.promise.Bound(); m.peak > bound<<20 {
					t.Errorf("want at most %d MiB", bound)
				}
			})
		}
	}
}

// A workload describes a cluster of one real announcer and imitated members.
type workload struct {
	services int
	members  int
	policy   corev1.ServiceExternalTrafficPolicy
	bgp      bool
	linger   time.Duration // zero for the default
	ranges   int           // source ranges of each Service, at most ten
	noRules  bool          // the announcer runs without the nftables rules
}

// home returns the node on which a Service's IP starts in layer 2 mode.
func (w workload) home(service int) int { return endpointNode(service, 0, w.members) }

// start starts the cluster with r's announcer, and waits until the announcer is at rest.
func (w workload) start(t *testing.T, r release) (announcer, *fakeapi.Server, *peers) {
	here, there := crowdedNetwork(t)
	document := allHere + "membership: {settle: 0s}\n"
	advertisement := "layer2: {}"
	if w.bgp {
		advertisement = "bgp: {}"
		document += startRouter(t, there)
	}
	if w.linger > 0 {
		advertisement += ", linger: " + w.linger.String()
	}
	document += "advertisements: [{" + advertisement + "}]\n"
	loaded, err := config.Load([]byte(document))
	must(t, err)
	api, others := w.cluster(document), startPeers(t, there, loaded.Hash, w)
	a := r.start(t, here, api, 0, fmt.Sprint("--datapath=", !w.noRules), "--insecure-membership")
	w.waitServed(t, a, 0)
	time.Sleep(firstAnnouncements)
	return a, api, others
}

// measure runs the announcer through its start and the deaths, and returns its memory use.
func (w workload) measure(t *testing.T) memory {
	a, api, others := w.start(t, current)
	var costs []time.Duration
	for deaths := 1; deaths <= 2; deaths++ {
		victim := w.members - deaths*endpointStride // its IPs also have an endpoint on node 0
		before := a.cpu(t)
		others.kill(t, victim)
		time.Sleep(2 * time.Second)
		costs = append(costs, (a.cpu(t) - before).Round(time.Millisecond))
		for _, i := range w.ownedBy(victim) {
			api.Put(w.service(i, 0))
		}
		w.waitServed(t, a, deaths)
		time.Sleep(3 * time.Second)
	}
	t.Logf("CPU time within 3 s of each death: %v", costs)
	return a.memory(t)
}

// waitServed waits until the announcer has noticed the deaths, and announces all its IPs.
func (w workload) waitServed(t *testing.T, a announcer, deaths int) {
	t.Helper()
	a.reports(t, fmt.Sprint("announcer_members ", w.members-deaths))
	if !w.noRules {
		a.reports(t, "announcer_datapath_ok 1")
	}
	if !w.bgp {
		a.owns(t, (1+deaths)*w.services/w.members)
		return
	}
	routes := 0
	for i := range w.services {
		isHere := func(e discoveryv1.Endpoint) bool { return *e.NodeName == nodeName(0) }
		if w.policy != corev1.ServiceExternalTrafficPolicyLocal || slices.ContainsFunc(slice(i, w.members).Endpoints, isHere) {
			routes++
		}
	}
	a.reports(t, fmt.Sprint(`announcer_bgp_advertised_prefixes{family="IPv4",peer="tor"} `, routes))
}

// ownedBy returns the Services whose IP starts on the given node.
func (w workload) ownedBy(node int) (owned []int) {
	for i := range w.services {
		if !w.bgp && w.home(i) == node {
			owned = append(owned, i)
		}
	}
	return owned
}

func (w workload) digest(node int) plan.Digest {
	digest := plan.DigestOf(nil)
	for _, i := range w.ownedBy(node) {
		digest = digest.With(netip.MustParseAddr(addressOf(i)))
	}
	return digest
}

func (w workload) cluster(document string) *fakeapi.Server {
	api := cluster(document, 0, 0)
	for i := range w.services {
		api.Put(w.service(i, w.home(i)), slice(i, w.members))
	}
	for i := range w.members {
		n := node(i)
		n.Status.Addresses[0].Address = memberAddress(i).Addr().String()
		api.Put(n)
	}
	return api
}

// service returns a Service with the conditions that it has once it is announced.
func (w workload) service(i, home int) *corev1.Service {
	s, address := service(i), netip.MustParseAddr(addressOf(i))
	s.Spec.ExternalTrafficPolicy = w.policy
	for n := range w.ranges { // each has its own prefix length
		s.Spec.LoadBalancerSourceRanges = append(s.Spec.LoadBalancerSourceRanges, fmt.Sprintf("%d.%d.%d.0/%d", 100+n, i>>7, i&127<<1, 32-n))
	}
	add := func(kind, reason, message string) {
		s.Status.Conditions = append(s.Status.Conditions, metav1.Condition{
			Type: kind, Status: metav1.ConditionTrue, Reason: reason, Message: message, LastTransitionTime: s.CreationTimestamp,
		})
	}
	if w.bgp {
		add(config.ConditionAnnounced, "Announced", condition.Advertised(address, w.members))
		return s
	}
	add(config.ConditionPlaced, config.HasHome, config.Homes{{Address: address, Node: nodeName(home)}}.String())
	add(config.ConditionAnnounced, "Announced", condition.Ownership{Address: address, Owner: nodeName(home), Links: []string{"eth0"}}.String())
	return s
}

// crowdedNetwork returns the network namespaces of the real announcer and of its peers. All share a
// subnet with the Service IPs, but packets take one next hop, because the kernel's limit on neighbour
// entries covers all namespaces together.
func crowdedNetwork(t *testing.T) (here, there string) {
	here, there = namespace(t, nodeName(0)), namespace(t, "peers")
	ip(t, there, "link add wire type veth peer name eth0 netns "+here, "link set lo up", "link set wire up",
		"address add 10.1.255.254/15 dev wire", "route add local 10.1.0.0/23 dev lo")
	ip(t, here, "link set lo up", "link set eth0 up", "address add 10.1.255.1/15 dev eth0",
		"route add default via 10.1.255.254", "route add 10.1.0.0/23 via 10.1.255.254", "route add 10.0.0.0/16 via 10.1.255.254")
	run(t, exec.Command("ip", "netns", "exec", here, "sysctl", "net.ipv4.ip_forward=1"))
	return here, there
}

// startRouter starts BIRD in the peers' namespace, and returns the configuration that peers with it.
func startRouter(t *testing.T, namespace string) string {
	file := fakeapi.File(t, "bird.conf", `router id 10.1.255.254;
protocol device {}
protocol bgp { local as 64501; neighbor 10.1.255.1 as 64500; passive; ipv4 { import all; export none; }; }
`)
	spawn(t, exec.Command("ip", "netns", "exec", namespace, "bird", "-f", "-c", file, "-s", file+".ctl"))
	return "bgp: {localASN: 64500, peers: [{name: tor, address: 10.1.255.254, asn: 64501}]}\n"
}
