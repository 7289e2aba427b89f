package diagnose

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/test/netmodel"
)

// This file turns a netmodel cluster into the model.Cluster that package gather would read from it.

const (
	generatedService = "shop/s1"

	// An announcer makes this many attempts on each path.
	attemptsThroughNode = 9
	attemptsAtPod       = 5
)

// coverage selects the probes that the announcers send.
type coverage string

const (
	allProbes  coverage = "all probes"
	someProbes coverage = "a quarter of the probes is not sent"
	onlyIP     coverage = "no pod is probed"
)

// generated is a cluster of the model, with one run of the probes.
type generated struct {
	netmodel.Cluster
	coverage coverage
	random   *rand.Rand
	probe    model.Probe
}

// healthyCluster returns a cluster in which shop/s1 is announced, and nothing was probed.
func healthyCluster(t *testing.T) *model.Cluster {
	s := healthy(t)
	s.service("")
	s.pages[0].Answering = []plan.Announcement{{Address: s.pages[0].Verdicts[0].Address}}
	s.everywhere(func(p *debugapi.Plan) { p.Answering = s.pages[0].Answering })
	return s.read()
}

func generate(cluster func(*rand.Rand) netmodel.Cluster, seed uint64, address netip.Addr) *generated {
	r := rand.New(rand.NewPCG(seed, 0))
	g := &generated{Cluster: cluster(r), random: r}
	g.coverage = []coverage{allProbes, allProbes, allProbes, someProbes, onlyIP}[r.IntN(5)]
	g.probe = model.Probe{
		Verdict:  plan.Verdict{Address: address, Owner: g.Owner, Services: []string{generatedService}},
		Entries:  g.entries(),
		Compared: map[string]debugapi.Check{},
	}
	if g.Owner == "" {
		g.probe.Verdict.Routed = map[string]int{"tor": len(g.Serving())}
	}
	g.probeThroughEntries()
	g.probePods()
	g.probe.Check.Value = g.probe.Compared[g.probe.ClientNode]
	return g
}

func podName(pod int) string { return fmt.Sprint("p", pod) }

func podIP(pod int) netip.Addr { return netip.AddrFrom4([4]byte{10, 244, 0, byte(10 + pod)}) }

// entries returns the serving nodes, and for layer 2 up to two standby nodes.
func (g *generated) entries() (entries []model.Entry) {
	for _, node := range g.Serving() {
		entries = append(entries, model.Entry{Node: node})
	}
	for _, node := range g.Candidates() {
		if g.Owner != "" && node != g.Owner && len(entries) < 3 {
			entries = append(entries, model.Entry{Node: node, Standby: true})
		}
	}
	return entries
}

func (g *generated) entryNodes() (nodes []string) {
	for _, e := range g.probe.Entries {
		nodes = append(nodes, e.Node)
	}
	return nodes
}

func (g *generated) skips() bool { return g.coverage == someProbes && g.random.IntN(4) == 0 }

// probeThroughEntries has two other nodes probe the IP through each entry.
func (g *generated) probeThroughEntries() {
	entries := g.entryNodes()
	for i, node := range entries {
		var sources []string
		for _, from := range slices.Concat(entries[i+1:], entries[:i], g.Nodes) {
			if from != node && !slices.Contains(sources, from) && len(sources) < 2 {
				sources = append(sources, from)
			}
		}
		for _, from := range sources {
			answer, ports := g.probe.Compared[from], []debugapi.CheckedPort{g.probeThrough(from, node)}
			if node == g.Owner && g.probe.ClientNode == "" {
				g.probe.ClientNode, answer.Owner = from, node
				answer.Links = []debugapi.CheckedLink{{Name: "eth0", OwnerMAC: "own", Answers: []debugapi.Responder{{MAC: "own"}}, Ports: ports}}
			} else {
				answer.Through = append(answer.Through, debugapi.CheckedNode{Node: node, Heard: true, Ports: ports})
			}
			g.probe.Compared[from] = answer
		}
	}
}

func (g *generated) probeThrough(from, node string) debugapi.CheckedPort {
	p := debugapi.CheckedPort{Service: generatedService, Port: netmodel.ServicePort}
	if g.skips() {
		p.State, p.Why = debugapi.PortNotTried, "the announcer was too slow"
		return p
	}
	p.Sent = attemptsThroughNode
	if g.Restricted {
		return g.probeNodePort(p, from, node)
	}
	p.Opened, p.Refused = g.Sample(g.random, p.Sent, g.Through(from, node)...)
	p.State = portStateOf(p.Opened, p.Refused)
	return p
}

// probePods has each entry probe the pods behind it, and each pod probed by its own node.
func (g *generated) probePods() {
	for _, from := range g.Nodes {
		answer := g.probe.Compared[from]
		isEntry := slices.Contains(g.entryNodes(), from)
		for _, pod := range g.PodsBehind(from) {
			assigned := isEntry || !g.Local && g.Pods[pod] == from
			if !assigned {
				continue
			}
			p := debugapi.CheckedPod{Service: generatedService, Port: netmodel.ServicePort, Target: netip.AddrPortFrom(podIP(pod), netmodel.PodPort), Node: g.Pods[pod]}
			if g.coverage != onlyIP && !g.skips() {
				p.Sent = attemptsAtPod
				p.Opened, p.Refused = g.Sample(g.random, p.Sent, g.Direct(from, pod))
			}
			answer.Pods = append(answer.Pods, p)
			answer.ReadyPods = map[string]int{generatedService: len(g.Pods)}
		}
		g.probe.Compared[from] = answer
	}
}

// read returns a copy of healthy with the generated Service, pods, policies and probes.
func (g *generated) read(healthy *model.Cluster) *model.Cluster {
	m := *healthy
	m.Probes.Value = []model.Probe{g.probe}

	planned := m.Reports.Plan.World.Services[0]
	planned.Local, planned.Affinity, planned.Endpoints.Ready = g.Local, g.Affinity, finding.Distinct(g.Pods)
	planned.Restricted = g.Restricted
	planned.Ports = []plan.Port{{Protocol: plan.TCP, Number: netmodel.ServicePort}}
	m.Reports.Plan.World.Services = []plan.Service{planned}

	svc := m.Services.Value[0]
	svc.Spec.Selector = map[string]string{"app": "web"}
	svc.Spec.Ports = []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: netmodel.ServicePort, TargetPort: intstr.FromInt32(netmodel.PodPort)}}
	if g.Affinity {
		svc.Spec.SessionAffinity = v1.ServiceAffinityClientIP
	}
	if g.Local {
		svc.Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal
	}
	m.Services.Value = []v1.Service{svc}
	if g.Off != "" {
		g.addNodeThatIsOff(&m)
	}

	m.Pods = map[string][]v1.Pod{}
	for pod, node := range g.Pods {
		m.Pods["shop"] = append(m.Pods["shop"], v1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: podName(pod), Labels: map[string]string{"app": "web", netmodel.FirstPodLabel: fmt.Sprint(pod == 0)}},
			Spec:       v1.PodSpec{NodeName: node},
			Status: v1.PodStatus{
				PodIPs:     []v1.PodIP{{IP: podIP(pod).String()}},
				Conditions: []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}},
			},
		})
	}
	m.NetworkPolicies = map[string][]networking.NetworkPolicy{"shop": g.Policy.Objects(map[netmodel.Source][]netip.Prefix{
		netmodel.Client:   {netip.MustParsePrefix("203.0.113.0/24")},
		netmodel.NodeLAN:  {netip.MustParsePrefix("192.0.2.0/24")},
		netmodel.PodRange: {netip.MustParsePrefix("10.244.0.0/16")},
	})}
	switch {
	case g.Cilium != "":
		g.addCilium(&m)
	case g.Policy.OtherAPI:
		m.OtherPolicies.Value = []model.PolicyList{{Group: "crd.projectcalico.org", Namespaces: map[string]bool{"shop": true}}}
	}
	return &m
}

// addNodeThatIsOff adds the Node, its outage, and the endpoints that gather reads during an outage.
func (g *generated) addNodeThatIsOff(m *model.Cluster) {
	p := &m.Reports.Plan
	p.World.Nodes = append(slices.Clone(p.World.Nodes), plan.Node{Name: g.Off})
	p.Outages = []debugapi.Outage{{Node: g.Off, Cause: plan.CauseMachineSilent, Since: m.Now}}

	slice := discovery.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: "shop", Labels: map[string]string{discovery.LabelServiceName: "s1"}},
		AddressType: discovery.AddressTypeIPv4,
	}
	for _, node := range g.Pods {
		slice.Endpoints = append(slice.Endpoints, discovery.Endpoint{NodeName: &node})
	}
	m.EndpointSlices.Value = []discovery.EndpointSlice{slice}
}

// asStatusReads returns m without the probes if status would not request them.
func (g *generated) asStatusReads(m model.Cluster) *model.Cluster {
	if len(gather.SampleUnaffected(m.Reports, []plan.Verdict{g.probe.Verdict})) == 0 {
		m.Probes.Value = nil
	}
	return &m
}

func portStateOf(opened, refused int) debugapi.PortState {
	switch {
	case opened > 0:
		return debugapi.PortOpen
	case refused > 0:
		return debugapi.PortClosed
	}
	return debugapi.PortSilent
}
