package main

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// plainHost returns the default interface settings of a node in the fake cluster.
func plainHost(node string) debugapi.HostLink {
	return debugapi.HostLink{
		Name: "eth0", Kind: "device", MTU: 1500,
		Addresses:     []netip.Addr{netip.MustParseAddr("192.0.2.1" + node[1:])},
		DefaultRoutes: []config.Family{config.IPv4, config.IPv6},
		Sysctls:       map[debugapi.Sysctl]int{debugapi.AcceptRA: 1},
	}
}

// on registers a change to the reports of the announcers on nodes. It is applied after the
// election.
func (s *stage) on(change func(*debugapi.Plan), nodes ...string) {
	s.edits = append(s.edits, func(p *debugapi.Plan) {
		if slices.Contains(nodes, p.World.Node) {
			change(p)
		}
	})
}

// opens makes n of the nine TCP probes succeed.
func (s *stage) opens(n int) {
	s.answer = func(l *debugapi.CheckedLink) {
		l.Ports[0].Sent, l.Ports[0].Opened = 9, n
		if n == 0 {
			l.Ports[0].State = debugapi.PortSilent
		}
	}
}

// backend gives the Service port 80 with the given targetPort, and ready pods on all nodes. The
// pods' port 8080 is named web.
func (s *stage) backend(target string) {
	s.service.Spec.Ports = []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: 80, TargetPort: intstr.Parse(target)}}
	s.plan.World.Services[0].Endpoints.Ready = []string{"n1", "n2", "n3"}
	pod := &s.objects["/api/v1/namespaces/shop/pods"].(v1.PodList).Items[0]
	pod.Spec.Containers = []v1.Container{{Ports: []v1.ContainerPort{{Name: "web", Protocol: v1.ProtocolTCP, ContainerPort: 8080}}}}
}

// proxyInterface gives all nodes the nftables rules, and the named interface, which identifies a
// service proxy. It also drains n2, whose conntrack table shows no connections.
func (s *stage) proxyInterface(name string) {
	s.opens(9)
	s.plan.World.Members[1].Draining = true
	s.on(func(p *debugapi.Plan) { p.Answering = nil }, "n2")
	s.plan.LeftOut = map[string]string{name: "Virtual"}
	s.plan.Datapath = &debugapi.Datapath{AvoidsDeadNodes: true, RetriesSYNs: true, Lingering: []debugapi.Lingering{
		{Address: netip.MustParseAddr("192.0.2.101"), Node: "n2", Until: time.Now(), Connections: new(0)},
	}}
}

// onlyIPv6 moves the Service into an IPv6 subnet, where n1 alone may announce it.
func (s *stage) onlyIPv6(subnet string) {
	for _, m := range s.plan.World.Members {
		m.Links[0].Prefixes = append(m.Links[0].Prefixes, netip.MustParsePrefix(subnet+"/64"))
	}
	s.configure(`pools: [{name: lan, addresses: ["` + subnet + `100/126"]}]` + "\n")
	s.allocate(subnet + "101")
	s.announced(metav1.ConditionTrue, "Layer2", "announcing "+subnet+"101 from n1, eth0")
	s.plan.World.Services[0].Local = true
	s.plan.World.Services[0].Endpoints.Ready = []string{"n1"}
}

func withoutIPv6Route(p *debugapi.Plan) { p.Host[0].DefaultRoutes = []config.Family{config.IPv4} }

func onABridge(p *debugapi.Plan) {
	p.Host[0].Kind = "bridge"
	p.Host[0].Sysctls[debugapi.BridgeFilter4] = 1
}

// externalIP adds a Service in another namespace that lists the test Service's IP in externalIPs,
// with the given port.
func (s *stage) externalIP(port int32) {
	other := v1.Service{ObjectMeta: meta("games", "chess"), Spec: v1.ServiceSpec{
		ExternalIPs: []string{s.service.Status.LoadBalancer.Ingress[0].IP}, Ports: []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: port}},
	}}
	s.objects["/api/v1/services"] = v1.ServiceList{Items: []v1.Service{*s.service, other}}
}

const allCommands = "status --exit-code; doctor; explain shop/web; check"

// faultScreens are faults whose cause is easy to guess wrongly. n1 owns the address.
var faultScreens = map[string]screen{
	"target-port-has-no-such-name": {func(s *stage) {
		s.backend("http")
		s.opens(0)
	}, allCommands},
	"udp-target-port-has-no-such-name": {func(s *stage) {
		s.backend("web")
		s.service.Spec.Ports = append(s.service.Spec.Ports, v1.ServicePort{Protocol: v1.ProtocolUDP, Port: 53, TargetPort: intstr.Parse("dns")})
	}, "check; doctor"},
	"explain-ports-and-source-ranges": {func(s *stage) {
		s.backend("web")
		s.service.Spec.Ports = append(s.service.Spec.Ports, v1.ServicePort{Protocol: v1.ProtocolUDP, Port: 53, TargetPort: intstr.Parse("5353")})
		s.service.Spec.LoadBalancerSourceRanges = []string{"198.51.100.0/24", "203.0.113.0/24"}
	}, "explain shop/web"},
	"explain-a-manual-endpointslice": {func(s *stage) {
		s.plan.World.Services[0].Endpoints.Ready = nil
		s.plan.World.Services[0].Endpoints.Nodeless = true
	}, "explain shop/web"},
	"target-port-has-another-number": {func(s *stage) {
		s.compares().podReplies(reset, func(string, string) bool { return true })
		s.backend("3000")
		s.network.target = 3000
	}, "check"},
	"no-reply-and-no-evidence": {func(s *stage) {
		s.backend("web")
		s.opens(0)
	}, "check"},
	"forwarding-is-off": {func(s *stage) {
		s.opens(0)
		s.plan.World.Members[0].ForwardingFault = "net.ipv4.ip_forward is 0"
		s.on(func(p *debugapi.Plan) { p.World.Links[0].ForwardingOff.IPv4 = "net.ipv4.ip_forward" }, "n1")
	}, "check"},
	"calico-ebpf": {func(s *stage) {
		s.proxyInterface("bpfin.cali")
		s.plan.World.Services[0].Egress = true
	}, "drain n2 --wait-connections 3s; check; doctor; explain shop/web"},
	"ovn-kubernetes":              {func(s *stage) { s.proxyInterface("ovn-k8s-mp0") }, "drain n2 --wait-connections 1m; doctor"},
	"cilium-with-unread-settings": {func(s *stage) { s.proxyInterface("cilium_host") }, "drain n2"},
	"owner-without-default-route": {func(s *stage) {
		s.onlyIPv6("2001:db8::")
		s.on(withoutIPv6Route, "n1")
	}, allCommands},
	"speaker-without-default-route": {func(s *stage) {
		s.configure("pools: [{name: lan, addresses: [203.0.113.0/28]}]\n" + onePeer)
		s.allocate("203.0.113.1")
		s.on(func(p *debugapi.Plan) {
			p.Host[0].DefaultRoutes = nil
			p.BGP[0].Families = []config.Family{config.IPv4}
		}, "n2")
	}, "status"},
	"address-on-a-bridge": {func(s *stage) {
		s.compares().forwards = func(node string) bool { return node != "n1" }
		s.on(onABridge, "n1")
	}, "check; status"},
	"two-nodes-one-mac": {func(s *stage) {
		members := s.plan.World.Members
		members[1].Links[0].MAC = members[0].Links[0].MAC
		members[1].Links[0].Unheard = true
	}, "status; doctor; check"},
	"node-gets-another-lease": {func(s *stage) {
		snapshot := &s.plan.World
		snapshot.Members, snapshot.Departed = snapshot.Members[:2], snapshot.Members[2:]
		snapshot.Departed[0].Links[0].NodeIP = false
		s.plan.Outages = []debugapi.Outage{{Node: "n3", Cause: plan.CauseStandInEnded, Since: time.Now()}}
	}, "status"},
	"source-ranges": {func(s *stage) {
		s.answer = func(l *debugapi.CheckedLink) {
			l.Ports[0] = debugapi.CheckedPort{Service: "shop/web", State: debugapi.PortNotTried, Why: "it has source ranges, and no node port"}
		}
	}, "status; doctor"},
	"pool-is-a-nodes-address": {func(s *stage) {
		s.configure("pools: [{name: own, addresses: [192.0.2.11/32]}]\n")
		s.allocate()
		s.service.Status.Conditions = []metav1.Condition{{
			Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: "FamilyUnavailable", Message: `no IPv4 address: pool "own" has no IPv4 addresses`,
		}}
	}, allCommands},
	"leader-with-a-slow-clock": {func(s *stage) {
		s.objects[leasePath] = changingLease(func() (string, time.Time) { return "n3_1", time.Now().Add(-10 * time.Minute) })
	}, "status --exit-code"},
	"owner-still-waits": {func(s *stage) {
		s.answer = func(l *debugapi.CheckedLink) { l.Answers, l.Ports[0].State = nil, debugapi.PortSilent }
		s.on(func(p *debugapi.Plan) {
			p.Orders = []debugapi.Order{{Address: p.Answering[0].Address, Action: plan.Wait, Row: "KubeProxyPending", Why: "the address is new, and kube-proxy may not have its rules yet (5 s at most)"}}
			p.Answering = nil
		}, "n1")
	}, "check"},
	"external-ip-of-another-service": {func(s *stage) {
		s.backend("web")
		s.externalIP(80)
	}, allCommands + " -n shop"},
}

func TestScreensOfFaults(t *testing.T) {
	for name, screen := range faultScreens {
		t.Run(name, func(t *testing.T) { screen.check(t, name) })
	}
}

// None of these deserves a warning: a private LAN without a router, a working bridge, a named port,
// and an IP that is shared on different ports.
func TestDoctorAcceptsIntentionalSetups(t *testing.T) {
	s := newStage(t)
	s.backend("web")
	s.onlyIPv6("fd00::")
	s.on(withoutIPv6Route, "n1", "n2", "n3")
	s.on(onABridge, "n1")
	s.externalIP(443)
	says(t, s.serve(), "doctor", "ok hosts the nodes differ, which may be intended: kind is bridge on n1, device on n2 and n3", "!warn ", "!unknown ", "error: <nil>")
}

func TestDoctorIsOKOnAHealthyBGPCluster(t *testing.T) {
	for _, table := range []*debugapi.Datapath{nil, {AvoidsDeadNodes: true, RetriesSYNs: true}} {
		s := newStage(t)
		s.configure("pools: [{name: lan, addresses: [203.0.113.0/28]}]\n" + onePeer)
		s.allocate("203.0.113.1")
		s.plan.Datapath = table
		says(t, s.serve(), "doctor -o json", `"verdict": "ok", "checks"`, `"name": "bgp-paths", "verdict": "unknown"`)
	}
}

func TestHoldTimeIsUnknownIfNoAnnouncerAnswers(t *testing.T) {
	s := newStage(t)
	s.configure("pools: [{name: lan, addresses: [203.0.113.0/28]}]\nbgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501}]}\n")
	s.direct = false
	says(t, s.serve(), "doctor -o json", `"name": "hold-time", "verdict": "unknown", "seen": "no announcer could be queried"`)
}

func TestPageCountsANodeWithTwoFindingsOnce(t *testing.T) {
	s := newStage(t)
	faultScreens["node-gets-another-lease"].make(s)
	says(t, s.serve(), "ui --once", "but 1 node needs attention")
}

func TestMetal3AcceptsALeaderWithASlowClock(t *testing.T) {
	s := newStage(t)
	s.configure("pools: [{name: lan, addresses: [192.0.2.100-192.0.2.103]}]\nnodes: {source: metal3, metal3: {namespace: hosts}}\n")
	faultScreens["leader-with-a-slow-clock"].make(s)
	says(t, s.serve(), "doctor", "metal3 the controller has not reported", "!no leading controller")
}
