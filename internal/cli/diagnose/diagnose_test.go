package diagnose

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestHealthyClusterPassesEveryCheck(t *testing.T) {
	m := healthy(t).read()
	for _, c := range slices.Concat(Doctor(m), Status(m).Rows()) {
		if c.Verdict != OK {
			t.Errorf("%+v", c)
		}
	}
}

// Each scenario changes a sound cluster. It wants a verdict of a check, or no such check, and a
// part of "SEEN -> DO".
func TestChecks(t *testing.T) {
	type host = debugapi.HostLink
	type sessions = []debugapi.BGPSession
	up := debugapi.BGPSession{Peer: "up", State: "Established"}
	refused := debugapi.BGPSession{Peer: "tor", State: "Idle", Why: "connection refused"}
	conflict := debugapi.Conflict{Address: netip.MustParseAddr("192.0.2.101"), Link: "eth0", MAC: "02:00:00:00:00:99"}
	claim := conflict.Describe
	running := v1.PodStatus{Phase: v1.PodRunning}
	unschedulable := v1.PodStatus{Conditions: []v1.PodCondition{{Type: v1.PodScheduled, Status: v1.ConditionFalse, Message: "0/3 nodes are available"}}}
	for _, tt := range []struct {
		check, name string
		change      func(*scenario)
		verdict     Verdict
		wantText    string
	}{
		{"conflicts", "in a condition", func(s *scenario) { s.service(claim("n1")) }, Fail, "of n1"},
		{"conflicts", "at a new owner", func(s *scenario) {
			s.service(claim("n1"))
			s.pages[1].Layer2.Conflicts = []debugapi.Conflict{conflict}
		}, Fail, "of n2"},
		{"conflicts", "withheld", func(s *scenario) {
			s.service(claim("n1: withheld")).Status.Conditions[0].Message += "; not announced yet: 192.0.2.101"
		}, Fail, "--overwrite ccm-baremetal.io/decline="},
		{"conflicts", "with a node that has the address", func(s *scenario) {
			s.pages[1].Layer2.Conflicts = []debugapi.Conflict{{Address: conflict.Address, Node: "n1", Cause: debugapi.KernelAnswers}}
			s.Uses.Interfaces = map[netip.Addr][]string{conflict.Address: {"n1 (eth0)"}}
		}, Fail, "-> 192.0.2.101 is configured on n1 (eth0)"},
		{"conntrack", "full", func(s *scenario) { s.pages[1].Conntrack = debugapi.Conntrack{Entries: 990, Limit: 1000} }, Warn, "n2: the conntrack table has 990 of 1000"},
		{"conntrack", "busy", func(s *scenario) { s.pages[1].Conntrack = debugapi.Conntrack{Entries: 900, Limit: 1000} }, "", ""},
		{"conflicts", "unseen", func(s *scenario) { s.Services.Why = readError }, Unknown, "no right"},
		{"rp_filter", "no IPv4 address", func(s *scenario) { s.sideLink(plan.Link{Findings: plan.Findings{DropsIPv4: true}}) }, Fail, "all IPv4 is dropped"},
		{"rp_filter", "only a route", func(s *scenario) { s.sideLink(plan.Link{}, host{ReversePath: 2, NoIPv4: true}) }, Warn, "n1 (eth1)"},
		{"rp_filter", "aside", func(s *scenario) { s.sideLink(plan.Link{}) }, Unknown, "n1 (eth1)"},
		{"rp_filter", "strict", func(s *scenario) { s.sideLink(plan.Link{}, host{ReversePath: 1}) }, Warn, "by n1 (eth1)"},
		{"rp_filter", "loose", func(s *scenario) { s.sideLink(plan.Link{}, host{ReversePath: 2}) }, OK, "is not strict: n1 (eth1)"},
		{"rp_filter", "dry run", func(s *scenario) { s.pages[0].ObserveOnly = true }, Unknown, "only observe"},
		{"rp_filter", "not asked", func(s *scenario) { s.unreachable["n1"] = readError }, Unknown, "only 2 of 3"},
		{"replies", "second link", func(s *scenario) { s.sideLink(plan.Link{}) }, Unknown, "leave by the default route"},
		{"replies", "a gateway of the other family", func(s *scenario) {
			s.sideLink(plan.Link{})
			s.configure(gateway(`"2001:db8::1/64"`))
		}, Unknown, "n1 (eth1)"},
		{"replies", "a gateway", func(s *scenario) {
			s.sideLink(plan.Link{})
			s.configure(gateway("192.0.2.1/24"))
		}, "", ""},
		{"clients", "unseen", func(s *scenario) { s.Probes.Why = readError }, Unknown, "no right"},
		{"subnets", "outside", func(s *scenario) { s.configure("- {name: dmz, addresses: [203.0.113.0/29]}\n") }, Warn, "(dmz): has addresses in no node's subnet"},
		{"subnets", "BGP inside", func(s *scenario) { s.configure(routed("")) }, Warn, "has addresses in the nodes' subnet 192.0.2.0/24, and only BGP announces them"},
		{"subnets", "BGP outside", func(s *scenario) {
			s.configure("- {name: dmz, addresses: [203.0.113.0/29]}\n" + peer("") + "advertisements: [{name: dmz, pools: [dmz], bgp: {}}, {pools: [lan], layer2: {}}]\n")
		}, OK, ""},
		{"subnets", "BGP and layer 2 inside", func(s *scenario) { s.configure(peer("") + "advertisements: [{bgp: {}, layer2: {}}]\n") }, OK, ""},
		{"subnets", "links not told", func(s *scenario) { s.pages[0].World.Members[1].Links = nil }, Unknown, "no announcer"},
		{"nodes", "the second with the same trouble differs", func(s *scenario) {
			s.everywhere(func(p *debugapi.Plan) { p.World.Members[1].NoAPI, p.World.Members[2].NoAPI = true, true })
			s.pages[2].Host[0].MTU = 9000
		}, Warn, "n3 (eth0) differs from other nodes"},
		{"internal-ips", "shared", func(s *scenario) { shareInternalIP(s) }, Fail, "n1 and n2 have the same InternalIP, 10.0.2.15"},
		{"internal-ips", "before the installation", func(s *scenario) {
			shareInternalIP(s)
			s.Deployment.Value, s.DaemonSet.Value = nil, nil
		}, Fail, "--node-ip"},
		{"internal-ips", "with a former Node", func(s *scenario) {
			shareInternalIP(s)
			s.Nodes.Value[0].Status.Conditions[0].Status = v1.ConditionUnknown
		}, "", ""},
		{"internal-ips", "gossip has other addresses", func(s *scenario) {
			shareInternalIP(s)
			s.configure("membership: {advertise: 192.0.2.0/24}\n")
		}, "", ""},
		{"initialization", "with a reason", func(s *scenario) {
			joins(s, time.Minute)
			s.NotInitialized = []v1.Event{{InvolvedObject: v1.ObjectReference{Name: "n2"}, Message: "the Node has no address"}}
		}, Warn, "n2: not initialized by a cloud provider, so ordinary pods do not run there: the Node has no address"},
		{"initialization", "load balancers only", func(s *scenario) {
			joins(s, time.Minute)
			s.Deployment.Value.Spec.Template = withFlags("--controllers=service-lb-controller")
		}, Warn, "for load balancers only"},
		{"initialization", "without a reason", func(s *scenario) { joins(s, time.Minute) }, Warn, "kubectl -n lb logs"},
		{"initialization", "just now", func(s *scenario) { joins(s, time.Second) }, "", ""},
		{"installation", "the hook is refused", func(s *scenario) {
			s.Deployment.Value, s.DaemonSet.Value = nil, nil
			s.HookRefused = []v1.Event{{ObjectMeta: metav1.ObjectMeta{Namespace: "lb"}, Message: "violates PodSecurity"}}
		}, Warn, "hook in namespace lb\n  violates PodSecurity"},
		{"pool-addresses", "the API server's", func(s *scenario) {
			s.Uses.APIServer = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.103:6443")}
		}, Warn, "add 192.0.2.103 to nodes.excludeAddresses"},
		{"controller", "nobody", func(s *scenario) { s.Lease.Value = nil }, Fail, "no controller leads"},
		{"controller", "silent", func(s *scenario) { s.Lease.Value.Spec.RenewTime.Time = s.Now.Add(-time.Minute) }, Fail, "has not renewed the Lease for 1m0s"},
		{"controller", "a replica is not ready", func(s *scenario) {
			state := v1.ContainerState{Running: &v1.ContainerStateRunning{StartedAt: metav1.NewTime(s.Now.Add(-time.Minute))}}
			s.pod("ccm-baremetal", "n2", v1.PodStatus{ContainerStatuses: []v1.ContainerStatus{{State: state}}})
		}, Warn, "kubectl -n lb logs ccm-baremetal-n2"},
		{"controller", "dry run", func(s *scenario) { s.dryRun() }, Warn, "the controller only observes: it does not lead or allocate addresses"},
		{"controller", "dry run beside one that leads", func(s *scenario) { s.Deployment.Value.Spec.Template = withFlags("--observe-only") }, OK, "ccm-1 leads"},
		{"controller", "no Deployment is seen", func(s *scenario) {
			s.dryRun()
			s.Deployment = model.Known[*appsv1.Deployment]{Why: readError}
		}, Fail, "no controller leads"},
		{"controller", "unseen", func(s *scenario) { s.Lease.Why = readError }, Unknown, "no right"},
		{"announcers", "none", func(s *scenario) {
			s.DaemonSet.Value.Status.NumberReady = 0
			s.nobodyAnswers()
		}, Fail, "0 of 3 ready"},
		{"announcers", "none that is ready", func(s *scenario) { s.DaemonSet.Value.Status.NumberReady = 0 }, Warn, "0 of 3 ready; addresses are still announced by n"},
		{"announcers", "some", func(s *scenario) { s.DaemonSet.Value.Status.NumberReady = 1 }, Warn, "1 of 3 ready"},
		{"announcers", "unseen", func(s *scenario) { s.DaemonSet = model.Known[*appsv1.DaemonSet]{Why: readError} }, Unknown, "no right"},
		{"announcers", "observers that nobody asks", func(s *scenario) {
			s.dryRun()
			s.nobodyAnswers()
		}, Warn, "they only observe"},
		{"announcers", "observers", func(s *scenario) { s.pages[1].ObserveOnly = true }, Warn, "n2 only observe"},
		{"announcers", "they wait for a configuration", func(s *scenario) {
			s.Accepted.Value = model.Configuration{}
			s.nobodyAnswers()
		}, "", ""},
		{"pods", "one crashes", func(s *scenario) { s.pod("announcer", "n1", waiting("CrashLoopBackOff")) }, Warn, "announcer: 1 pod crashed"},
		{"pods", "all crash", func(s *scenario) {
			s.pod("announcer", "n1", waiting("CrashLoopBackOff"))
			s.nobodyAnswers()
		}, Fail, "kubectl -n lb logs announcer-n1 -c main --previous"},
		{"pods", "one starts", func(s *scenario) {
			s.pod("announcer", "n1", waiting("ContainerCreating"))
			s.pod("announcer", "n2", running)
		}, "", ""},
		{"pods", "a standby without a node", func(s *scenario) {
			s.pod("ccm-baremetal", "", unschedulable)
			s.pod("ccm-baremetal", "n1", running)
		}, "", ""},
		{"pods", "no node for any", func(s *scenario) {
			s.pod("ccm-baremetal", "", unschedulable)
			s.Lease.Value = nil
		}, Fail, "no controller runs: 1 pod cannot be scheduled\n  0/3 nodes are available"},
		{"pods", "the controller runs outside the cluster", func(s *scenario) { s.pod("ccm-baremetal", "", unschedulable) }, "", ""},
		{"pods", "refused", func(s *scenario) {
			s.NotCreated = []v1.Event{{InvolvedObject: v1.ObjectReference{Name: "announcer"}, Message: "violates PodSecurity"}}
			s.nobodyAnswers()
		}, Fail, "its pods cannot be created\n  violates PodSecurity"},
		{"configuration", "none", func(s *scenario) { s.Written.Value, s.Accepted.Value = model.Configuration{}, model.Configuration{} }, Fail, "the ConfigMap lb/ccm-baremetal does not exist"},
		{"configuration", "not accepted yet", func(s *scenario) { s.Accepted.Value = model.Configuration{} }, Fail, "is valid, but no controller has accepted it"},
		{"configuration", "not accepted", func(s *scenario) { s.Written.Value = s.document("# more\n") }, Fail, "is active, but the ConfigMap lb/ccm-baremetal has"},
		{"configuration", "errors", func(s *scenario) { s.Written.Value.Errors = "unknown key" }, Fail, "unknown key"},
		{"configuration", "a file", func(s *scenario) { s.Written.Value = model.Configuration{} }, Warn, "does not exist"},
		{"configuration", "dry run", func(s *scenario) { s.dryRun() }, Warn, "is used for the dry run, and no configuration is active"},
		{"configuration", "dry run of another", func(s *scenario) {
			s.dryRun()
			s.Accepted.Value = s.document("# more\n")
		}, Warn, "is used for the dry run, and hash"},
		{"configuration", "dry run of nothing", func(s *scenario) {
			s.dryRun()
			s.Written.Value = model.Configuration{}
		}, Fail, "no configuration"},
		{"configuration", "dry run of errors", func(s *scenario) {
			s.dryRun()
			s.Written.Value.Errors = "unknown key"
		}, Fail, "unknown key"},
		{"configuration", "unseen", func(s *scenario) { s.Written.Why = readError }, Unknown, "no right"},
		{"exclude-label", "kubeadm's", func(s *scenario) { label(s, "") }, Warn, "n1 (present and empty, as kubeadm sets it)"},
		{"exclude-label", "everywhere", func(s *scenario) { label(s, "", "true", "yes") }, Fail, "no Node is left"},
		{"exclude-label", "false", func(s *scenario) { label(s, "false") }, OK, "does not count"},
		{"exclude-label", "ignored", func(s *scenario) {
			label(s, "")
			s.configure("excludeLabel: ignore\n")
		}, OK, "ignores it"},
		{"exclude-label", "Windows is no way out", func(s *scenario) {
			label(s, "", "")
			s.Nodes.Value[2].Labels[v1.LabelOSStable] = "windows"
		}, Fail, "no Node is left"},
		{"machines", "stand-in", func(s *scenario) { standIn(s, time.Second) }, Warn, "n1 stands in for n3"},
		{"machines", "unheard", func(s *scenario) { s.pages[0].World.Links[0].Unheard = true }, Warn, "get no reply from n1 (eth0)"},
		{"machines", "ARP inspection", func(s *scenario) { s.pages[0].World.Links[0].NoStandIn = true }, Warn, "stand-ins are off"},
		{"machines", "firewall", func(s *scenario) { s.pages[2].World.Members[1].NoEcho = true }, Warn, "no echo replies from n2"},
		{"machines", "none asked", func(s *scenario) { s.nobodyAnswers() }, Unknown, "no announcer could be asked"},
		{"gossip", "one way", func(s *scenario) { s.pages[1].World.Members = s.pages[1].World.Members[1:] }, Fail, "n2 does not see n1"},
		{"gossip", "one not asked", func(s *scenario) { s.unreachable["n2"] = readError }, Unknown, "not asked: n2 (no right)"},
		{"gossip", "none asked", func(s *scenario) { s.nobodyAnswers() }, Unknown, "no announcer could be asked"},
		{"gossip", "on too few Nodes", func(s *scenario) { addNodes(&s.pages[1], "n4", "n5", "n6", "n7") }, Warn, "n2 is in a minority without announcers on n4, n5, n6, n7"},
		{"same-configuration", "not applied", func(s *scenario) { s.pages[1].NeedsRestart = []string{"membership.port 1"} }, Warn, "n2 has not applied membership.port 1"},
		{"same-configuration", "another by its own word", func(s *scenario) { s.pages[1].World.Members[1].Config = "bb" }, Warn, "used by n2 (bb)"},
		{"same-configuration", "another by gossip", func(s *scenario) {
			s.pages[0].World.Members[1].Config = "bb"
			s.unreachable["n2"] = readError
		}, Warn, "used by n2 (bb)"},
		{"same-configuration", "dry run", func(s *scenario) {
			s.dryRun()
			s.Written.Value = s.document("# more\n")
		}, Warn, "used by n1"},
		{"same-configuration", "dry run of the same", func(s *scenario) { s.dryRun() }, OK, "all announcers use"},
		{"same-configuration", "none asked", func(s *scenario) { s.nobodyAnswers() }, Unknown, "no announcer"},
		{"kube-proxy", "ipvs", func(s *scenario) { s.KubeProxy.Value.Mode = "ipvs" }, Fail, "without strictARP"},
		{"kube-proxy", "strict", func(s *scenario) { s.KubeProxy.Value.Mode, s.KubeProxy.Value.IPVS.StrictARP = "ipvs", true }, OK, "with strictARP"},
		{"kube-proxy", "unseen", func(s *scenario) { s.KubeProxy.Why = readError }, Unknown, "no right"},
		{"ports", "clash", func(s *scenario) {
			s.AllPods.Value = []model.Pod{{Namespace: "a", Name: "b", Node: "n1", HostPorts: []int{7957}}}
		}, Fail, "a/b on n1 has 7957 (health and metrics)"},
		{"ports", "ours", func(s *scenario) {
			s.AllPods.Value = []model.Pod{{Namespace: "lb", Program: "announcer", HostPorts: []int{7957}}}
		}, OK, ""},
		{"ports", "unseen", func(s *scenario) { s.AllPods.Why = readError }, Unknown, "no right"},
		{"rights", "missing", func(s *scenario) { s.Denied.Value = model.Permissions(model.Installation{})[:1] }, Fail, "ccm-baremetal may not get services"},
		{"rights", "unseen", func(s *scenario) { s.Denied.Why = readError }, Unknown, "no right"},
		{"bgp", "some down", func(s *scenario) { s.pages[0].BGP, s.pages[1].BGP = sessions{refused, up}, sessions{refused} }, Warn, "tor: connection refused (n1, n2)"},
		{"bgp", "all down", func(s *scenario) { s.pages[0].BGP = sessions{{Peer: "tor", State: "Idle"}} }, Fail, "no address can be advertised: tor: Idle (n1)"},
		{"bgp", "a family is left out", func(s *scenario) {
			s.pages[0].BGP = sessions{{Peer: "tor", State: "Established", Why: "not applied", Mute: map[config.Family]string{config.IPv6: "no next hop"}}}
		}, Warn, "tor: not applied, IPv6: no next hop (n1)"},
		{"bgp", "BFD is down", func(s *scenario) { s.pages[0].BGP = sessions{{Peer: "tor", State: "Established", BFD: "down"}} }, Warn, "tor: BFD is not up (n1)"},
		{"bgp", "all up or left", func(s *scenario) { s.pages[0].BGP = sessions{up, {Peer: "b", State: "Left", Why: "Draining"}} }, OK, "all sessions are up: 2"},
		{"bgp", "not asked", func(s *scenario) { s.unreachable["n1"] = readError }, Unknown, "not asked, or only observing: n1"},
		{"bgp", "all that are known are down", func(s *scenario) { s.unreachable["n1"], s.pages[1].BGP = readError, sessions{refused} }, Warn, "(n2); unknown on n1"},
		{"bgp", "dry run", func(s *scenario) {
			s.everywhere(func(p *debugapi.Plan) { p.ObserveOnly, p.BGP = true, sessions{refused} })
		}, Unknown, "only observing: n1, n2"},
		{"hold-time", "no peers", func(*scenario) {}, OK, "no BGP peers"},
		{"hold-time", "short", func(s *scenario) { s.configure(routed(", holdTime: 30s")) }, OK, "at most 30s"},
		{"hold-time", "BFD", func(s *scenario) { s.configure(routed(", bfdProfile: fast")) }, OK, "at most 30s"},
		{"hold-time", "long", func(s *scenario) { s.configure(routed(", holdTime: 90s")) }, Warn, "hold time: tor (90s)"},
		{"hold-time", "unseen", func(s *scenario) { s.Accepted.Why = readError }, Unknown, "no right"},
		{"other-products", "MetalLB", func(s *scenario) {
			s.AllPods.Value = []model.Pod{{Namespace: "metallb-system", Name: "speaker-x", Images: []string{"quay.example/metallb/speaker:v1"}}}
		}, Warn, "MetalLB (Pod metallb-system/speaker-x)"},
		{"other-products", "servicelb's pod", func(s *scenario) { s.AllPods.Value = []model.Pod{{Name: "svclb-traefik-1"}} }, Warn, "--disable=servicelb"},
		{"other-products", "servicelb without pods", func(s *scenario) { k3s(s, `"server","--disable","traefik"`) }, Warn, "k3s servicelb (the server n1 does not disable it)"},
		{"other-products", "servicelb disabled", func(s *scenario) { k3s(s, `"server","--disable","traefik","--disable","servicelb"`) }, OK, ""},
		{"other-products", "servicelb's pods are left over", leaveServiceLBPods, OK, ""},
		{"servicelb-pods", "left over", leaveServiceLBPods, Warn, "delete them:\nkubectl -n kube-system delete daemonset svclb-shop-0a"},
		{"servicelb-pods", "one server enables it", func(s *scenario) {
			leaveServiceLBPods(s)
			s.Nodes.Value[1].Annotations["k3s.io/node-args"] = `["server"]`
		}, "", ""},
		{"other-products", "servicelb disabled in a list", func(s *scenario) { k3s(s, `"server","--disable","traefik, servicelb"`) }, OK, ""},
		{"other-products", "servicelb disabled with one dash", func(s *scenario) { k3s(s, `"server","-disable=servicelb"`) }, OK, ""},
		{"other-products", "a k3s agent", func(s *scenario) { k3s(s, `"agent"`) }, OK, ""},
		{"other-products", "Cilium", func(s *scenario) { s.Cilium.Value.Settings = map[string]string{"enable-l2-announcements": "true"} }, Warn, "Cilium"},
		{"other-products", "unseen", func(s *scenario) { s.Cilium.Why = readError }, Unknown, "no right"},
		{"clocks", "ahead", func(s *scenario) { s.Heartbeats["n1"] = s.Now.Add(time.Minute) }, Warn, "n1 is 1m0s ahead"},
		{"clocks", "behind", func(s *scenario) { s.Heartbeats["n1"] = s.Now.Add(-time.Minute) }, Warn, "1m0s old"},
		{"clocks", "a dead node is not behind", func(s *scenario) { s.Heartbeats["n1"], s.Nodes.Value[0].Status.Conditions = s.Now.Add(-time.Hour), nil }, OK, ""},
		{"clocks", "ours", func(s *scenario) { s.APIClock.Value.Ahead = time.Minute }, Warn, "differs from the one here by 1m0s"},
		{"clocks", "no Lease", func(s *scenario) { delete(s.Heartbeats, "n1") }, Unknown, "n1"},
		{"mtu", "differs", func(s *scenario) { s.pages[1].Host[0].MTU = 9000 }, Warn, "1500 on n1, n3; 9000 on n2"},
		{"mtu", "differs between subnets", func(s *scenario) {
			s.pages[1].Host[0].MTU = 9000
			s.pages[1].World.Links[0].Prefixes = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}
		}, OK, "9000 on n2"},
		{"conflicts", "one not asked", func(s *scenario) { s.unreachable["n3"] = "no answer" }, Unknown, "not asked: n3"},
		{"controller", "a Lease of the future", func(s *scenario) { s.Lease.Value.Spec.RenewTime.Time = s.Now.Add(time.Hour) }, Unknown, "dated 1h0m0s ahead"},
		{"mtu", "the same", func(*scenario) {}, OK, "1500 on n1, n2, n3"},
		{"mtu", "an old announcer", func(s *scenario) { s.pages[1].Host = nil }, Unknown, "unknown: n2"},
		{"mtu", "nobody asked", func(s *scenario) { s.nobodyAnswers() }, Unknown, "no announcer"},
		{"detection", "default", func(*scenario) {}, OK, "is fast"},
		{"detection", "a bond", func(s *scenario) { s.pages[0].World.Members[0].Silence = 300 * time.Millisecond }, OK, "failover: n1 300ms"},
		{"detection", "a virtual machine", func(s *scenario) { s.pages[0].VirtualMachine = true }, Warn, "connections: n1 -> set membership.detection: vm"},
		{"detection", "vm", func(s *scenario) {
			s.pages[0].VirtualMachine = true
			s.configure("membership: {detection: vm}\n")
		}, OK, "is vm"},
		{"detection", "lan", func(s *scenario) {
			s.pages[0].VirtualMachine = true
			s.configure("membership: {detection: lan}\n")
		}, OK, "is lan"},
		{"detection", "nobody asked", func(s *scenario) { s.nobodyAnswers() }, Unknown, "no announcer"},
		{"stand-ins", "at rest", func(*scenario) {}, "", ""},
		{"stand-ins", "a restart", func(s *scenario) { standIn(s, 5*time.Second) }, "", ""},
		{"stand-ins", "a slow pull", func(s *scenario) { standIn(s, 40*time.Second) }, Warn, "for n3 has lasted over 30s; with EVPN"},
		{"stand-ins", "a dead node", func(s *scenario) {
			s.kill("n3", time.Minute)
			moved(s, plan.CauseStandInEnded, time.Minute)
		}, "", ""},
		{"stand-ins", "it ran out", func(s *scenario) { moved(s, plan.CauseStandInEnded, time.Minute) }, Unknown, "for n3 ended, and may have lasted over 30s"},
		{"stand-ins", "long ago", func(s *scenario) { moved(s, plan.CauseStandInEnded, 2*time.Hour) }, "", ""},
		{"stand-ins", "another cause", func(s *scenario) { moved(s, plan.CauseMachineSilent, time.Minute) }, "", ""},
		{"stand-ins", "it was unheard", func(s *scenario) {
			moved(s, plan.CauseStandInEnded, time.Minute)
			s.pages[0].World.Members[0].Links[0].NoStandIn = true
		}, "", ""},
		{"stand-ins", "the remedy", func(s *scenario) {
			moved(s, plan.CauseStandInEnded, time.Minute)
			s.configure("membership: {standIn: 30s}\n")
		}, "", ""},
		{"dead-nodes", "none", func(*scenario) {}, OK, "no pod is marked"},
		{"dead-nodes", "marked", func(s *scenario) {
			mark(s)
			s.kill("n3", time.Minute)
		}, OK, "n3: pods marked not ready: 1, since 11:59:00"},
		{"dead-nodes", "back", func(s *scenario) { mark(s) }, Warn, "n3: machine is back, pods still marked not ready: 1"},
		{"dead-nodes", "unseen", func(s *scenario) { s.DeniedMarking.Why = readError }, Unknown, "no right"},
		{"dead-nodes", "off", func(s *scenario) { marksOff(s) }, OK, "off by --controllers"},
		{"dead-nodes", "two Nodes", func(s *scenario) { s.Nodes.Value = s.Nodes.Value[:2] }, OK, "With two Nodes"},
		{"dead-nodes", "one Node", func(s *scenario) { s.Nodes.Value = s.Nodes.Value[:1] }, OK, "only one Node"},
		{"dead-nodes", "no right", func(s *scenario) { s.DeniedMarking.Value = model.MarkingPermissions("lb")[1:2] }, Warn, "may not patch pods/status"},
		{"dead-nodes", "one node for all", func(s *scenario) {
			s.pod("ccm-baremetal", "n2", running)
			s.pod("ccm-baremetal", "n2", running)
		}, Warn, "all controllers run on n2"},
		{"dead-node-cost", "all is there", func(s *scenario) { s.enableNFTables() }, OK, "also without a control plane. Some take a second or more for about 3 s"},
		{"dead-node-cost", "all nodes retry SYNs", func(s *scenario) {
			s.everywhere(func(p *debugapi.Plan) { p.Datapath = &debugapi.Datapath{AvoidsDeadNodes: true, RetriesSYNs: true} })
		}, OK, "retried on another pod at once. Other traffic can be delayed for about 3 s"},
		{"dead-node-cost", "unknown proxy", func(s *scenario) {
			s.enableNFTables()
			s.KubeProxy = model.Known[model.KubeProxy]{Why: readError}
		}, OK, "(if kube-proxy runs in nftables or iptables mode)"},
		{"dead-node-cost", "no table", func(*scenario) {}, OK, "fail for about 3 s, and longer if the control plane dies with it. Nothing avoids those pods sooner, because there is no nftables table on n1"},
		{"dead-node-cost", "marks off", func(s *scenario) { marksOff(s) }, OK, "fail for about 50 s (--controllers turns marks off)"},
		{"dead-node-cost", "no rights", func(s *scenario) { s.DeniedMarking.Value = model.MarkingPermissions("lb") }, OK, "fail for about 50 s"},
		{"dead-node-cost", "two Nodes", func(s *scenario) { s.Nodes.Value = s.Nodes.Value[:2] }, OK, "fail for about 15 s"},
		{"dead-node-cost", "IPVS", func(s *scenario) {
			s.enableNFTables()
			s.KubeProxy.Value.Mode = "ipvs"
		}, OK, "because kube-proxy runs in IPVS mode"},
		{"dead-node-cost", "Cilium", func(s *scenario) { withCilium(s, "true") }, OK, "because Cilium replaces kube-proxy"},
		{"dead-node-cost", "turned off", func(s *scenario) {
			s.enableNFTables()
			s.pages[0].Datapath.AvoidsDeadNodes = false
		}, OK, "datapath.avoidDeadNodes is false"},
		{"dead-node-cost", "left out", func(s *scenario) {
			s.enableNFTables()
			leaveOut(s, debugapi.PartDeadNodes, 0)
		}, OK, "does not work on n1"},
		{"dead-node-cost", "only edge", func(s *scenario) { s.DaemonSet.Value.Status.DesiredNumberScheduled = 2 }, Warn, "1 of 3 Nodes run no announcer"},
		{"dead-node-cost", "a Windows Node", func(s *scenario) {
			s.DaemonSet.Value.Status.DesiredNumberScheduled = 2
			s.Nodes.Value[2].Labels[v1.LabelOSStable] = "windows"
		}, OK, ""},
		{"datapath", "not used", func(*scenario) {}, "", ""},
		{"datapath", "Cilium's pod beside kube-proxy", func(s *scenario) {
			s.enableNFTables()
			s.AllPods.Value = []model.Pod{{Images: []string{"cilium/cilium", "kube-proxy"}}}
		}, OK, ""},
		{"datapath", "Cilium's pod alone", func(s *scenario) {
			s.enableNFTables()
			s.AllPods.Value = []model.Pod{{Images: []string{"cilium/cilium"}}}
		}, Warn, "Cilium serves Services in eBPF"},
		{"datapath", "a part is left out", func(s *scenario) {
			s.enableNFTables()
			leaveOut(s, debugapi.PartLingering, 0, 1)
		}, Warn, "n1, n2: the table works without lingering, because it lacks a module -> docs/"},
		{"datapath", "a needed part is left out", func(s *scenario) {
			s.enableNFTables()
			egress(s)
			leaveOut(s, debugapi.PartEgress, 1)
		}, Fail, "n2: the table works without egress"},
		{"datapath", "resets", func(s *scenario) {
			s.enableNFTables()
			cause := debugapi.ResetCause{Cause: "rp_filter is 1; so it drops them", Remedy: "set it to 2"}
			s.pages[0].Datapath.ResetCauses, s.pages[0].Datapath.Resets = []debugapi.ResetCause{cause}, []string{cause.String()}
		}, Warn, "n1: some draining connections end early: rp_filter is 1; so it drops them -> set it to 2"},
		{"datapath", "resets on an announcer of v0.5.0", func(s *scenario) {
			s.enableNFTables()
			s.pages[0].Datapath.Resets = []string{"rp_filter is 1; set it to 2"}
		}, Warn, "n1: some draining connections end early: rp_filter is 1 -> set it to 2"},
		{"datapath", "a rollout", func(s *scenario) {
			s.enableNFTables()
			s.pages[1].Datapath = nil
		}, Warn, "no nftables table on n2"},
		{"datapath", "needed", func(s *scenario) { egress(s) }, Fail, "no nftables table for egress on n1, n2, n3 -> install with manifests/datapath, or with Helm's"},
		{"datapath", "not written", func(s *scenario) {
			s.enableNFTables()
			s.pages[1].Datapath.Error = "not permitted"
		}, Fail, "n2: not permitted"},
		{"datapath", "a gateway's interface", func(s *scenario) {
			s.enableNFTables()
			s.sideLink(plan.Link{}, host{ReversePath: 2})
			s.pages[0].Datapath.Gateways = []debugapi.Gateway{{Address: netip.MustParseAddr("192.0.2.1"), Link: "eth1", Unnumbered: true}}
		}, Fail, "without an address: n1 (eth1)"},
		{"datapath", "Cilium", func(s *scenario) { withCilium(s, "true") }, Warn, "bypasses the nftables table: a move resets connections ->"},
		{"datapath", "Cilium beside kube-proxy", func(s *scenario) { withCilium(s, "false") }, OK, ""},
		{"datapath", "Cilium and egress", func(s *scenario) {
			withCilium(s, "true")
			egress(s)
		}, Fail, "egress cuts a pod off"},
		{"datapath", "Cilium without LB-IPAM, and egress", func(s *scenario) {
			withCilium(s, "true")
			egress(s)
			s.Cilium.Value.Settings["enable-lb-ipam"] = "false"
		}, Warn, "egress may have no effect"},
		{"cilium-links", "a bare link that is used", func(s *scenario) {
			withCilium(s, "true")
			s.sideLink(plan.Link{}, host{NoIPv4: true})
		}, Warn, "neither TCP nor UDP on n1 (eth1)"},
		{"cilium-links", "a bare link that is not", func(s *scenario) {
			withCilium(s, "true")
			s.sideLink(plan.Link{}, host{NoIPv4: true})
			s.pages[0].Answering = nil
		}, "", ""},
		{"nodes", "no API server", func(s *scenario) {
			s.pages[0].World.Members[1].NoAPI = true
			s.pod("announcer", "n2", running)
		}, Warn, "or refuses its requests -> kubectl -n lb logs announcer-n2"},
		{"services", "sound", func(s *scenario) { s.service("") }, "", ""},
		{"services", "an adopted address keeps its writer", func(s *scenario) { writer(s.service("")) }, "", ""},
		{"services", "repaired, and the other product is gone", func(s *scenario) {
			s.service("")
			repaired(s)
		}, "", ""},
		{"services", "repaired, and it still runs", func(s *scenario) {
			s.service("")
			repaired(s)
			s.AllPods.Value = []model.Pod{{Images: []string{"metallb"}}}
		}, Warn, "has changed its address several times in the last minutes; also running: MetalLB"},
		{"services", "in no pool, but in the nodes' subnet", func(s *scenario) {
			s.service("")
			withoutPool(s)
		}, "", ""},
		{"services", "in no subnet, by its condition alone", func(s *scenario) {
			s.service("announcing 192.0.2.101 from n2, eth0" + config.InNoSubnet)
			withoutPool(s)
			s.nobodyAnswers()
		}, Warn, "it still has 192.0.2.101"},
	} {
		t.Run(tt.check+"/"+tt.name, func(t *testing.T) {
			s := healthy(t)
			tt.change(s)
			all := Doctor(s.read())
			wantInHelp(t, all)
			c := find(all, tt.check)
			if c.Verdict != tt.verdict || !strings.Contains(c.Seen+" -> "+c.Do, tt.wantText) {
				t.Errorf("%+v, want %q and %q", c, tt.verdict, tt.wantText)
			}
			if c.Verdict == Fail && c.Do == "" {
				t.Error("it does not say what to do")
			}
		})
	}
}

func peer(keys string) string {
	return "bgp: {localASN: 64500, bfdProfiles: [{name: fast}], peers: [{name: tor, address: 192.0.2.1, asn: 64501" + keys + "}]}\n"
}

func routed(peerKeys string) string { return peer(peerKeys) + "advertisements: [{bgp: {}}]\n" }

func gateway(address string) string {
	return "advertisements: [{layer2: {interfaces: [eth1], gateways: [" + address + "]}}]\n"
}

func waiting(reason string) v1.PodStatus {
	return v1.PodStatus{ContainerStatuses: []v1.ContainerStatus{{Name: "main", State: v1.ContainerState{Waiting: &v1.ContainerStateWaiting{Reason: reason}}}}}
}

// label gives the first Nodes the exclude label with these values.
func label(s *scenario, values ...string) {
	for i, value := range values {
		s.Nodes.Value[i].Labels[config.LabelExclude] = value
	}
}

func k3s(s *scenario, args string) {
	s.Nodes.Value[0].Annotations["k3s.io/node-args"] = "[" + args + "]"
}

func leaveServiceLBPods(s *scenario) {
	k3s(s, `"server","--disable","servicelb","--disable-cloud-controller"`)
	s.AllPods.Value = []model.Pod{
		{Namespace: "kube-system", Name: "svclb-shop-0a-1", DaemonSet: "svclb-shop-0a"},
		{Namespace: "kube-system", Name: "svclb-shop-0a-2", DaemonSet: "svclb-shop-0a"},
	}
}

func addNodes(p *debugapi.Plan, names ...string) {
	for _, name := range names {
		p.World.Nodes = append(p.World.Nodes, plan.Node{Name: name, Ready: true})
	}
}

// standIn makes n1 stand in for n3.
func standIn(s *scenario, since time.Duration) {
	p := &s.pages[0]
	p.Verdicts[0].Owner, p.Verdicts[0].StandIn = "n3", "n1"
	p.Outages = []debugapi.Outage{{Node: "n3", Since: s.Now.Add(-since)}}
}

func moved(s *scenario, why plan.Cause, ago time.Duration) {
	s.pages[0].Moves = []debugapi.Move{{From: "n3", Why: why, Time: s.Now.Add(-ago)}}
}

// mark has the controller mark a pod of n3, a minute ago.
func mark(s *scenario) {
	marked := v1.PodCondition{Type: v1.PodReady, Status: v1.ConditionFalse, Reason: config.DeadPodReason, LastTransitionTime: metav1.NewTime(s.Now.Add(-time.Minute))}
	s.DeclaredDead = map[string][]v1.Pod{"n3": {{}, {Status: v1.PodStatus{Conditions: []v1.PodCondition{marked}}}}}
}

func marksOff(s *scenario) {
	s.Deployment.Value.Spec.Template = withFlags("--controllers=*,-dead-node-controller")
}

func egress(s *scenario) { s.pages[0].World.Services[0].Egress = true }

func leaveOut(s *scenario, part debugapi.Part, pages ...int) {
	for _, i := range pages {
		s.pages[i].Datapath.LeftOut = []debugapi.LeftOut{{Part: part, Cause: "it lacks a module"}}
	}
}

func withCilium(s *scenario, replacesProxy string) {
	s.enableNFTables()
	s.Cilium.Value = model.Cilium{Installed: true, Settings: map[string]string{"kube-proxy-replacement": replacesProxy}}
}

func writer(svc *v1.Service) {
	svc.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "controller", FieldsV1: metav1.NewFieldsV1(`{"f:status":{"f:loadBalancer":{"f:ingress":{}}}}`)}}
}

func repaired(s *scenario) {
	s.Overwritten = []v1.Event{{InvolvedObject: v1.ObjectReference{Name: "s1", UID: "u"}, LastTimestamp: metav1.NewTime(s.Now.Add(-time.Minute))}}
}

// withoutPool takes the addresses of the Services out of the active configuration.
func withoutPool(s *scenario) { s.Accepted.Value.Config.Pools = nil }

// What status has of a check, doctor has too, with the same words.
func TestStatusShowsOnlyWhatDoctorFinds(t *testing.T) {
	s := healthy(t)
	mark(s)
	egress(s)
	label(s, "", "", "")
	s.KubeProxy.Value.Mode = "ipvs"
	s.configure(routed(""))
	s.pages[1].World.Members[1].Config = "bb"
	var shown []string
	for _, c := range Status(s.read()).Checks {
		if all := find(Doctor(s.read()), c.Name); all != c {
			t.Errorf("status has %+v, and doctor %+v", c, all)
		}
		shown = append(shown, c.Name)
	}
	if got, want := strings.Join(shown, " "), "controller announcers configuration exclude-label dead-nodes same-configuration kube-proxy subnets versions datapath"; got != want {
		t.Errorf("status shows %s, want %s", got, want)
	}
}

func TestRemediesAreForTheNamespaceOfTheInstallation(t *testing.T) {
	s := healthy(t)
	s.Lease.Value = nil
	s.DaemonSet.Value.Status.NumberReady = 0
	s.Written.Value.Errors = "unknown key"
	s.nobodyAnswers()
	for _, name := range []string{"controller", "announcers", "configuration"} {
		if c := find(Doctor(s.read()), name); !strings.Contains(c.Do, "kubectl -n lb ") || strings.Contains(c.Seen, "nothing is announced") {
			t.Errorf("%+v", c)
		}
	}
}

func TestStrandedPodsFailRequestsUnlessNFTablesAvoidsThem(t *testing.T) {
	type outcomes = map[string]decide.Outcome
	both := outcomes{"n2": decide.Protected, "n3": decide.Protected}
	for name, c := range map[string]struct {
		table   outcomes
		proxy   string
		verdict Verdict
		end     string
	}{
		"no table":     {nil, "", Fail, "has 2 of the 3 pods"},
		"both avoided": {both, "", Warn, "keeps them away from n2 and n3, whose machine is silent and has 2 of the 3 pods"},
		"one avoided":  {outcomes{"n2": decide.Protected}, "", Fail, "has 2 of the 3 pods"},
		"affinity":     {outcomes{"n2": decide.SessionAffinity}, "", Fail, "because the Service has sessionAffinity"},
		"IPVS":         {both, "ipvs", Fail, "because kube-proxy runs in IPVS mode"},
	} {
		s := healthy(t)
		s.service("")
		s.enableNFTables()
		s.kill("n2", time.Second)
		s.kill("n3", time.Second)
		s.KubeProxy.Value = model.KubeProxy{Kind: "KubeProxyConfiguration", Mode: c.proxy}
		for node, outcome := range c.table {
			table := s.pages[0].Datapath
			table.DeadNodes = append(table.DeadNodes, debugapi.DeadNode{Name: node, Services: outcomes{"shop/s1": outcome}})
		}
		s.EndpointSlices.Value = []discovery.EndpointSlice{{
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Labels: map[string]string{discovery.LabelServiceName: "s1"}},
			Endpoints:  []discovery.Endpoint{{NodeName: new("n1")}, {NodeName: new("n2")}, {NodeName: new("n3")}},
		}}
		services, _ := Services(s.read())
		if got := services[0].Findings; len(got) != 1 || got[0].Verdict != c.verdict || !strings.HasSuffix(got[0].Seen, c.end) {
			t.Errorf("%s: got %+v, want %s and %q", name, got, c.verdict, c.end)
		}
	}
}

func TestWorst(t *testing.T) {
	for want, verdicts := range map[Verdict][]Verdict{
		OK: {OK}, Unknown: {OK, Unknown}, Warn: {Warn, Unknown}, Fail: {Warn, Fail, Unknown},
	} {
		var checks []Check
		for _, v := range verdicts {
			checks = append(checks, Check{Verdict: v})
		}
		if got := Worst(checks); got != want {
			t.Errorf("%v: %s, want %s", verdicts, got, want)
		}
	}
}

func shareInternalIP(s *scenario) {
	for i := range 2 {
		s.Nodes.Value[i].Status.Addresses = []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: "10.0.2.15"}}
	}
}

// joins makes n2 a Node that was created some time ago, and waits for a cloud provider.
func joins(s *scenario, ago time.Duration) {
	s.Nodes.Value[1].CreationTimestamp.Time = s.Now.Add(-ago)
	s.Nodes.Value[1].Spec.Taints = []v1.Taint{{Key: "node.cloudprovider.kubernetes.io/uninitialized"}}
}
