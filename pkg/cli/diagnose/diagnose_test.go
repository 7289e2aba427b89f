package diagnose

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestHealthyClusterPassesEveryCheck(t *testing.T) {
	m := healthy(t).read()
	for _, c := range slices.Concat(Doctor(m), Status(m).Rows()) {
		if c.Verdict != finding.OK {
			t.Errorf("%+v", c)
		}
	}
}

// Each case changes a healthy cluster. It expects a check's verdict, or the check's absence, and a
// substring of "SEEN -> DO".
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
		verdict     finding.Verdict
		wantText    string
	}{
		{"conflicts", "in a condition", func(s *scenario) { s.service(claim("n1")) }, finding.Fail, "of n1"},
		{"conflicts", "at a new owner", func(s *scenario) {
			s.service(claim("n1"))
			s.pages[1].Layer2.Conflicts = []debugapi.Conflict{conflict}
		}, finding.Fail, "of n2"},
		{"conflicts", "withheld", func(s *scenario) {
			s.service(claim("n1: withheld")).Status.Conditions[0].Message += "; not announced yet: 192.0.2.101"
		}, finding.Fail, "--overwrite ccm-baremetal.io/decline="},
		{"conflicts", "with a node that has the address", func(s *scenario) {
			s.pages[1].Layer2.Conflicts = []debugapi.Conflict{{Address: conflict.Address, Node: "n1", Cause: debugapi.KernelAnswers}}
			s.Uses.Interfaces = map[netip.Addr][]string{conflict.Address: {"n1 (eth0)"}}
		}, finding.Fail, "-> 192.0.2.101 is configured on n1 (eth0)"},
		{"conntrack", "full", func(s *scenario) { s.pages[1].Conntrack = debugapi.Conntrack{Entries: 990, Limit: 1000} }, finding.Warn, "n2: the conntrack table has 990 of 1000"},
		{"conntrack", "busy", func(s *scenario) { s.pages[1].Conntrack = debugapi.Conntrack{Entries: 900, Limit: 1000} }, "", ""},
		{"conflicts", "unseen", func(s *scenario) { s.Services.Why = readError }, finding.Unknown, "no right"},
		{"rp_filter", "no IPv4 address", func(s *scenario) { s.sideLink(plan.Link{Findings: plan.Findings{DropsIPv4: true}}) }, finding.Fail, "all IPv4 is dropped"},
		{"rp_filter", "only a route", func(s *scenario) { s.sideLink(plan.Link{}, host{ReversePath: 2, NoIPv4: true}) }, finding.Warn, "n1 (eth1)"},
		{"rp_filter", "aside", func(s *scenario) { s.sideLink(plan.Link{}) }, finding.Unknown, "n1 (eth1)"},
		{"rp_filter", "strict", func(s *scenario) { s.sideLink(plan.Link{}, host{ReversePath: 1}) }, finding.Warn, "by n1 (eth1)"},
		{"rp_filter", "loose", func(s *scenario) { s.sideLink(plan.Link{}, host{ReversePath: 2}) }, finding.OK, "is not strict: n1 (eth1)"},
		{"rp_filter", "dry run", func(s *scenario) { s.pages[0].ObserveOnly = true }, finding.Unknown, "only observe"},
		{"rp_filter", "not asked", func(s *scenario) { s.unreachable["n1"] = readError }, finding.Unknown, "only 2 of 3"},
		{"replies", "second link", func(s *scenario) { s.sideLink(plan.Link{}) }, finding.Unknown, "leave by the default route"},
		{"replies", "a gateway of the other family", func(s *scenario) {
			s.sideLink(plan.Link{})
			s.configure(gateway(`"2001:db8::1/64"`))
		}, finding.Unknown, "n1 (eth1)"},
		{"replies", "a gateway", func(s *scenario) {
			s.sideLink(plan.Link{})
			s.configure(gateway("192.0.2.1/24"))
		}, "", ""},
		{"clients", "unseen", func(s *scenario) { s.Probes.Why = readError }, finding.Unknown, "no right"},
		{"subnets", "outside", func(s *scenario) { s.configure("- {name: dmz, addresses: [203.0.113.0/29]}\n") }, finding.Warn, "(dmz): has addresses in no node's subnet"},
		{"subnets", "BGP inside", func(s *scenario) { s.configure(routed("")) }, finding.Warn, "has addresses in the nodes' subnet 192.0.2.0/24, and only BGP announces them"},
		{"subnets", "BGP outside", func(s *scenario) {
			s.configure("- {name: dmz, addresses: [203.0.113.0/29]}\n" + peer("") + "advertisements: [{name: dmz, pools: [dmz], bgp: {}}, {pools: [lan], layer2: {}}]\n")
		}, finding.OK, ""},
		{"subnets", "BGP and layer 2 inside", func(s *scenario) { s.configure(peer("") + "advertisements: [{bgp: {}, layer2: {}}]\n") }, finding.OK, ""},
		{"subnets", "interfaces not reported", func(s *scenario) { s.pages[0].World.Members[1].Links = nil }, finding.Unknown, "not all announcers"},
		{"nodes", "the second with the same trouble differs", func(s *scenario) {
			s.everywhere(func(p *debugapi.Plan) { p.World.Members[1].NoAPI, p.World.Members[2].NoAPI = true, true })
			s.pages[2].Host[0].MTU = 9000
		}, finding.Warn, "n3 (eth0) differs from other nodes"},
		{"internal-ips", "shared", func(s *scenario) { shareInternalIP(s) }, finding.Fail, "n1 and n2 have the same InternalIP, 10.0.2.15"},
		{"internal-ips", "before the installation", func(s *scenario) {
			shareInternalIP(s)
			s.Deployment.Value, s.DaemonSet.Value = nil, nil
		}, finding.Fail, "--node-ip"},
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
		}, finding.Warn, "n2: not initialized by a cloud provider, so ordinary pods do not run there: the Node has no address"},
		{"initialization", "load balancers only", func(s *scenario) {
			joins(s, time.Minute)
			s.Deployment.Value.Spec.Template = withFlags("--controllers=service-lb-controller")
		}, finding.Warn, "for load balancers only"},
		{"initialization", "without a reason", func(s *scenario) { joins(s, time.Minute) }, finding.Warn, "kubectl -n lb logs"},
		{"initialization", "just now", func(s *scenario) { joins(s, time.Second) }, "", ""},
		{"installation", "the hook is refused", func(s *scenario) {
			s.Deployment.Value, s.DaemonSet.Value = nil, nil
			s.HookRefused = []v1.Event{{ObjectMeta: metav1.ObjectMeta{Namespace: "lb"}, Message: "violates PodSecurity"}}
		}, finding.Warn, "hook in namespace lb\n  violates PodSecurity"},
		{"pool-addresses", "the API server's", func(s *scenario) {
			s.Uses.APIServer = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.103:6443")}
		}, finding.Warn, "add 192.0.2.103 to nodes.excludeAddresses"},
		{"cold-start", "the API server is behind a Service", func(s *scenario) {
			s.service("")
			s.Services.Value[0].Spec.Ports = []v1.ServicePort{{Port: 6443}}
			s.Uses.ClusterInfo = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.101:6443")}
		}, finding.Warn, "if the kubelets or kube-proxy use that address, the cluster cannot start again"},
		{"pool-addresses", "a cluster IP", func(s *scenario) {
			dns := v1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "dns"}, Spec: v1.ServiceSpec{ClusterIP: "192.0.2.103"}}
			s.Services.Value = append(s.Services.Value, dns)
		}, finding.Warn, "overlaps the range of cluster IPs"},
		{"controller", "nobody", func(s *scenario) { s.Lease.Value = nil }, finding.Fail, "no controller leads"},
		{"controller", "silent", func(s *scenario) { s.Lease.Value.Spec.RenewTime.Time = s.Now.Add(-time.Minute) }, finding.Fail, "has not renewed the Lease for 1m0s"},
		{"controller", "a replica is not ready", func(s *scenario) {
			state := v1.ContainerState{Running: &v1.ContainerStateRunning{StartedAt: metav1.NewTime(s.Now.Add(-time.Minute))}}
			s.pod("ccm-baremetal", "n2", v1.PodStatus{ContainerStatuses: []v1.ContainerStatus{{State: state}}})
		}, finding.Warn, "kubectl -n lb logs ccm-baremetal-n2"},
		{"controller", "dry run", func(s *scenario) { s.dryRun() }, finding.Warn, "the controller only observes: it does not lead or allocate addresses"},
		{"controller", "dry run beside one that leads", func(s *scenario) { s.Deployment.Value.Spec.Template = withFlags("--observe-only") }, finding.OK, "ccm-1 leads"},
		{"controller", "no Deployment is seen", func(s *scenario) {
			s.dryRun()
			s.Deployment = model.Known[*appsv1.Deployment]{Why: readError}
		}, finding.Fail, "no controller leads"},
		{"controller", "unseen", func(s *scenario) { s.Lease.Why = readError }, finding.Unknown, "no right"},
		{"announcers", "none", func(s *scenario) {
			s.DaemonSet.Value.Status.NumberReady = 0
			s.nobodyAnswers()
		}, finding.Fail, "0 of 3 ready"},
		{"announcers", "none that is ready", func(s *scenario) { s.DaemonSet.Value.Status.NumberReady = 0 }, finding.Warn, "0 of 3 ready; addresses are still announced by n"},
		{"announcers", "some", func(s *scenario) { s.DaemonSet.Value.Status.NumberReady = 1 }, finding.Warn, "1 of 3 ready"},
		{"announcers", "unseen", func(s *scenario) { s.DaemonSet = model.Known[*appsv1.DaemonSet]{Why: readError} }, finding.Unknown, "no right"},
		{"announcers", "observers that nobody asks", func(s *scenario) {
			s.dryRun()
			s.nobodyAnswers()
		}, finding.Warn, "they only observe"},
		{"announcers", "observers", func(s *scenario) { s.pages[1].ObserveOnly = true }, finding.Warn, "n2 only observe"},
		{"announcers", "they wait for a configuration", func(s *scenario) {
			s.Accepted.Value = model.Configuration{}
			s.nobodyAnswers()
		}, "", ""},
		{"pods", "one crashes", func(s *scenario) { s.pod("announcer", "n1", waiting("CrashLoopBackOff")) }, finding.Warn, "announcer: 1 pod crashed"},
		{"pods", "all crash", func(s *scenario) {
			s.pod("announcer", "n1", waiting("CrashLoopBackOff"))
			s.nobodyAnswers()
		}, finding.Fail, "kubectl -n lb logs announcer-n1 -c main --previous"},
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
		}, finding.Fail, "no controller runs: 1 pod cannot be scheduled\n  0/3 nodes are available"},
		{"pods", "the controller runs outside the cluster", func(s *scenario) { s.pod("ccm-baremetal", "", unschedulable) }, "", ""},
		{"pods", "refused", func(s *scenario) {
			s.PodCreations = []v1.Event{{InvolvedObject: v1.ObjectReference{Name: "announcer"}, Reason: "FailedCreate", Message: "violates PodSecurity"}}
			s.nobodyAnswers()
		}, finding.Fail, "its pods cannot be created\n  violates PodSecurity"},
		{"configuration", "none", func(s *scenario) { s.Written.Value, s.Accepted.Value = model.Configuration{}, model.Configuration{} }, finding.Fail, "the ConfigMap lb/ccm-baremetal does not exist"},
		{"configuration", "not accepted yet", func(s *scenario) { s.Accepted.Value = model.Configuration{} }, finding.Fail, "is valid, but no controller has accepted it"},
		{"configuration", "not accepted", func(s *scenario) { s.Written.Value = s.document("# more\n") }, finding.Fail, "is active, but the ConfigMap lb/ccm-baremetal has"},
		{"configuration", "errors", func(s *scenario) { s.Written.Value.Errors = "unknown key" }, finding.Fail, "unknown key"},
		{"configuration", "a file", func(s *scenario) { s.Written.Value = model.Configuration{} }, finding.Warn, "does not exist"},
		{"configuration", "dry run", func(s *scenario) { s.dryRun() }, finding.Warn, "is used for the dry run, and no configuration is active"},
		{"configuration", "dry run of another", func(s *scenario) {
			s.dryRun()
			s.Accepted.Value = s.document("# more\n")
		}, finding.Warn, "is used for the dry run, and hash"},
		{"configuration", "dry run of nothing", func(s *scenario) {
			s.dryRun()
			s.Written.Value = model.Configuration{}
		}, finding.Fail, "no configuration"},
		{"configuration", "dry run of errors", func(s *scenario) {
			s.dryRun()
			s.Written.Value.Errors = "unknown key"
		}, finding.Fail, "unknown key"},
		{"configuration", "unseen", func(s *scenario) { s.Written.Why = readError }, finding.Unknown, "no right"},
		{"exclude-label", "kubeadm's", func(s *scenario) { label(s, "") }, finding.Warn, "n1 (present and empty, as kubeadm sets it)"},
		{"exclude-label", "everywhere", func(s *scenario) { label(s, "", "true", "yes") }, finding.Fail, "no Node is left"},
		{"exclude-label", "false", func(s *scenario) { label(s, "false") }, finding.OK, "does not count"},
		{"exclude-label", "ignored", func(s *scenario) {
			label(s, "")
			s.configure("excludeLabel: ignore\n")
		}, finding.OK, "ignores it"},
		{"exclude-label", "Windows is no way out", func(s *scenario) {
			label(s, "", "")
			s.Nodes.Value[2].Labels[v1.LabelOSStable] = "windows"
		}, finding.Fail, "no Node is left"},
		{"machines", "stand-in", func(s *scenario) { standIn(s, time.Second) }, finding.Warn, "n1 stands in for n3"},
		{"machines", "unheard", func(s *scenario) { s.pages[0].World.Links[0].Unheard = true }, finding.Warn, "get no reply from n1 (eth0)"},
		{"machines", "ARP inspection", func(s *scenario) { s.pages[0].World.Links[0].NoStandIn = true }, finding.Warn, "stand-ins are off"},
		{"machines", "firewall", func(s *scenario) { s.pages[2].World.Members[1].NoEcho = true }, finding.Warn, "no ping replies from n2"},
		{"machines", "none asked", func(s *scenario) { s.nobodyAnswers() }, finding.Unknown, "no announcer could be queried"},
		{"gossip", "one way", func(s *scenario) { s.pages[1].World.Members = s.pages[1].World.Members[1:] }, finding.Fail, "n2 does not see n1"},
		{"gossip", "one not asked", func(s *scenario) { s.unreachable["n2"] = readError }, finding.Unknown, "not queried: n2 (no right)"},
		{"gossip", "none asked", func(s *scenario) { s.nobodyAnswers() }, finding.Unknown, "no announcer could be queried"},
		{"gossip", "on too few Nodes", func(s *scenario) { addNodes(&s.pages[1], "n4", "n5", "n6", "n7") }, finding.Warn, "n2 is in a minority without announcers on n4, n5, n6, n7"},
		{"same-configuration", "not applied", func(s *scenario) { s.pages[1].NeedsRestart = []string{"membership.port 1"} }, finding.Warn, "n2 has not applied membership.port 1"},
		{"same-configuration", "another by its own word", func(s *scenario) { s.pages[1].World.Members[1].Config = "bb" }, finding.Warn, "used by n2 (bb)"},
		{"same-configuration", "another by gossip", func(s *scenario) {
			s.pages[0].World.Members[1].Config = "bb"
			s.unreachable["n2"] = readError
		}, finding.Warn, "used by n2 (bb)"},
		{"same-configuration", "dry run", func(s *scenario) {
			s.dryRun()
			s.Written.Value = s.document("# more\n")
		}, finding.Warn, "used by n1"},
		{"same-configuration", "dry run of the same", func(s *scenario) { s.dryRun() }, finding.OK, "all announcers use"},
		{"same-configuration", "none asked", func(s *scenario) { s.nobodyAnswers() }, finding.Unknown, "no announcer"},
		{"kube-proxy", "ipvs", func(s *scenario) { s.KubeProxy.Value.Mode = "ipvs" }, finding.Fail, "without strictARP"},
		{"kube-proxy", "strict", func(s *scenario) { s.KubeProxy.Value.Mode, s.KubeProxy.Value.IPVS.StrictARP = "ipvs", true }, finding.OK, "with strictARP"},
		{"kube-proxy", "unseen", func(s *scenario) { s.KubeProxy.Why = readError }, finding.Unknown, "no right"},
		{"ports", "clash", func(s *scenario) {
			s.AllPods.Value = []model.Pod{{Namespace: "a", Name: "b", Node: "n1", HostPorts: []int{7957}}}
		}, finding.Fail, "a/b on n1 has 7957 (health and metrics)"},
		{"ports", "ours", func(s *scenario) {
			s.AllPods.Value = []model.Pod{{Namespace: "lb", Program: "announcer", HostPorts: []int{7957}}}
		}, finding.OK, ""},
		{"ports", "the controller's default", func(s *scenario) {
			s.AllPods.Value = []model.Pod{{Namespace: "a", Name: "b", Node: "n1", HostPorts: []int{7959}}}
		}, finding.Fail, "a/b on n1 has 7959 (the controller)"},
		{"ports", "the controller has moved away", func(s *scenario) {
			s.Deployment.Value.Spec.Template = withFlags("--secure-port=7969")
			s.AllPods.Value = []model.Pod{{Namespace: "a", Name: "b", Node: "n1", HostPorts: []int{7959}}}
		}, finding.OK, "7958 or 7969"},
		{"ports", "the controller has moved to a used port", func(s *scenario) {
			s.Deployment.Value.Spec.Template = withFlags("--secure-port=7969")
			s.AllPods.Value = []model.Pod{{Namespace: "a", Name: "b", Node: "n1", HostPorts: []int{7969}}}
		}, finding.Fail, "a/b on n1 has 7969 (the controller)"},
		{"ports", "unseen", func(s *scenario) { s.AllPods.Why = readError }, finding.Unknown, "no right"},
		{"rights", "missing", func(s *scenario) { s.Denied.Value = model.Permissions(model.Installation{})[:1] }, finding.Fail, "ccm-baremetal may not get services"},
		{"rights", "unseen", func(s *scenario) { s.Denied.Why = readError }, finding.Unknown, "no right"},
		{"bgp", "some down", func(s *scenario) { s.pages[0].BGP, s.pages[1].BGP = sessions{refused, up}, sessions{refused} }, finding.Warn, "tor: connection refused (n1, n2)"},
		{"bgp", "all down", func(s *scenario) { s.pages[0].BGP = sessions{{Peer: "tor", State: "Idle"}} }, finding.Fail, "no address can be advertised: tor: Idle (n1)"},
		{"bgp", "a family is left out", func(s *scenario) {
			s.pages[0].BGP = sessions{{Peer: "tor", State: "Established", Why: "not applied", Mute: map[config.Family]string{config.IPv6: "no next hop"}}}
		}, finding.Warn, "tor: not applied, IPv6: no next hop (n1)"},
		{"bgp", "BFD is down", func(s *scenario) { s.pages[0].BGP = sessions{{Peer: "tor", State: "Established", BFD: "down"}} }, finding.Warn, "tor: BFD is not up (n1)"},
		{"bgp", "all up or left", func(s *scenario) { s.pages[0].BGP = sessions{up, {Peer: "b", State: "Left", Why: "Draining"}} }, finding.OK, "all sessions are up: 2"},
		{"bgp", "not asked", func(s *scenario) { s.unreachable["n1"] = readError }, finding.Unknown, "not queried, or in a dry run: n1"},
		{"bgp", "all that are known are down", func(s *scenario) { s.unreachable["n1"], s.pages[1].BGP = readError, sessions{refused} }, finding.Warn, "(n2); unknown on n1"},
		{"bgp", "dry run", func(s *scenario) {
			s.everywhere(func(p *debugapi.Plan) { p.ObserveOnly, p.BGP = true, sessions{refused} })
		}, finding.Unknown, "in a dry run: n1, n2"},
		{"hold-time", "no peers", func(*scenario) {}, finding.OK, "no BGP peers"},
		{"hold-time", "short", func(s *scenario) { s.configure(routed(", holdTime: 30s")) }, finding.OK, "at most 30s"},
		{"hold-time", "BFD", func(s *scenario) { s.configure(routed(", bfdProfile: fast")) }, finding.OK, "at most 30s"},
		{"hold-time", "long", func(s *scenario) { s.configure(routed(", holdTime: 90s")) }, finding.Warn, "hold time: tor (90s)"},
		{"hold-time", "unseen", func(s *scenario) { s.Accepted.Why = readError }, finding.Unknown, "no right"},
		{"other-products", "MetalLB", func(s *scenario) {
			s.AllPods.Value = []model.Pod{{Namespace: "metallb-system", Name: "speaker-x", Images: []string{"quay.example/metallb/speaker:v1"}}}
		}, finding.Warn, "MetalLB (Pod metallb-system/speaker-x)"},
		{"other-products", "servicelb's pod", func(s *scenario) { s.AllPods.Value = []model.Pod{{Name: "svclb-traefik-1"}} }, finding.Warn, "--disable=servicelb"},
		{"other-products", "servicelb without pods", func(s *scenario) { k3s(s, `"server","--disable","traefik"`) }, finding.Warn, "k3s servicelb (the server n1 does not disable it)"},
		{"other-products", "servicelb disabled", func(s *scenario) { k3s(s, `"server","--disable","traefik","--disable","servicelb"`) }, finding.OK, ""},
		{"other-products", "servicelb's pods are left over", leaveServiceLBPods, finding.OK, ""},
		{"servicelb-pods", "left over", leaveServiceLBPods, finding.Warn, "delete them:\nkubectl -n kube-system delete daemonset svclb-shop-0a"},
		{"servicelb-pods", "one server enables it", func(s *scenario) {
			leaveServiceLBPods(s)
			s.Nodes.Value[1].Annotations["k3s.io/node-args"] = `["server"]`
		}, "", ""},
		{"other-products", "servicelb disabled in a list", func(s *scenario) { k3s(s, `"server","--disable","traefik, servicelb"`) }, finding.OK, ""},
		{"other-products", "servicelb disabled with one dash", func(s *scenario) { k3s(s, `"server","-disable=servicelb"`) }, finding.OK, ""},
		{"other-products", "a k3s agent", func(s *scenario) { k3s(s, `"agent"`) }, finding.OK, ""},
		{"other-products", "Cilium", func(s *scenario) { s.Cilium.Value.Settings = map[string]string{"enable-l2-announcements": "true"} }, finding.Warn, "Cilium"},
		{"other-products", "unseen", func(s *scenario) { s.Cilium.Why = readError }, finding.Unknown, "no right"},
		{"clocks", "ahead", func(s *scenario) { s.Heartbeats["n1"] = s.Now.Add(time.Minute) }, finding.Warn, "n1 is 1m0s ahead"},
		{"clocks", "behind", func(s *scenario) { s.Heartbeats["n1"] = s.Now.Add(-time.Minute) }, finding.Warn, "1m0s old"},
		{"clocks", "a dead node is not behind", func(s *scenario) { s.Heartbeats["n1"], s.Nodes.Value[0].Status.Conditions = s.Now.Add(-time.Hour), nil }, finding.OK, ""},
		{"clocks", "ours", func(s *scenario) { s.APIClock.Value.Ahead = time.Minute }, finding.Warn, "differs from the local clock by 1m0s"},
		{"clocks", "no Lease", func(s *scenario) { delete(s.Heartbeats, "n1") }, finding.Unknown, "n1"},
		{"mtu", "differs", func(s *scenario) { s.pages[1].Host[0].MTU = 9000 }, finding.Warn, "1500 on n1, n3; 9000 on n2"},
		{"mtu", "differs between subnets", func(s *scenario) {
			s.pages[1].Host[0].MTU = 9000
			s.pages[1].World.Links[0].Prefixes = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}
		}, finding.OK, "9000 on n2"},
		{"conflicts", "one not asked", func(s *scenario) { s.unreachable["n3"] = "no answer" }, finding.Unknown, "not queried: n3"},
		{"controller", "a Lease of the future", func(s *scenario) { s.Lease.Value.Spec.RenewTime.Time = s.Now.Add(time.Hour) }, finding.Unknown, "dated 1h0m0s ahead"},
		{"mtu", "the same", func(*scenario) {}, finding.OK, "1500 on n1, n2, n3"},
		{"mtu", "an announcer reports no interface", func(s *scenario) { s.pages[1].Host = nil }, finding.Unknown, "unknown: n2"},
		{"mtu", "nobody asked", func(s *scenario) { s.nobodyAnswers() }, finding.Unknown, "no announcer"},
		{"detection", "default", func(*scenario) {}, finding.OK, "is fast"},
		{"detection", "a bond", func(s *scenario) { s.pages[0].World.Members[0].Silence = 300 * time.Millisecond }, finding.OK, "failover: n1 300ms"},
		{"detection", "a virtual machine", func(s *scenario) { s.pages[0].VirtualMachine = true }, finding.Warn, "connections: n1 -> set membership.detection: vm"},
		{"detection", "vm", func(s *scenario) {
			s.pages[0].VirtualMachine = true
			s.configure("membership: {detection: vm}\n")
		}, finding.OK, "is vm"},
		{"detection", "lan", func(s *scenario) {
			s.pages[0].VirtualMachine = true
			s.configure("membership: {detection: lan}\n")
		}, finding.OK, "is lan"},
		{"detection", "nobody asked", func(s *scenario) { s.nobodyAnswers() }, finding.Unknown, "no announcer"},
		{"stand-ins", "at rest", func(*scenario) {}, "", ""},
		{"stand-ins", "a restart", func(s *scenario) { standIn(s, 5*time.Second) }, "", ""},
		{"stand-ins", "a slow pull", func(s *scenario) { standIn(s, 40*time.Second) }, finding.Warn, "for n3 has lasted over 30s; with EVPN"},
		{"stand-ins", "a dead node", func(s *scenario) {
			s.kill("n3", time.Minute)
			moved(s, plan.CauseStandInEnded, time.Minute)
		}, "", ""},
		{"stand-ins", "it ran out", func(s *scenario) { moved(s, plan.CauseStandInEnded, time.Minute) }, finding.Unknown, "for n3 ended, and may have lasted over 30s"},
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
		{"dead-nodes", "none", func(*scenario) {}, finding.OK, "no pod is marked"},
		{"dead-nodes", "marked", func(s *scenario) {
			mark(s)
			s.kill("n3", time.Minute)
		}, finding.OK, "n3: pods marked not ready: 1, since 11:59:00"},
		{"dead-nodes", "back", func(s *scenario) { mark(s) }, finding.Warn, "n3: node is back, pods still marked not ready: 1"},
		{"dead-nodes", "unseen", func(s *scenario) { s.DeniedMarking.Why = readError }, finding.Unknown, "no right"},
		{"dead-nodes", "off", func(s *scenario) { marksOff(s) }, finding.OK, "off by --controllers"},
		{"dead-nodes", "two Nodes", func(s *scenario) { s.Nodes.Value = s.Nodes.Value[:2] }, finding.OK, "With two Nodes"},
		{"dead-nodes", "one Node", func(s *scenario) { s.Nodes.Value = s.Nodes.Value[:1] }, finding.OK, "only one Node"},
		{"dead-nodes", "no right", func(s *scenario) { s.DeniedMarking.Value = model.MarkingPermissions("lb")[1:2] }, finding.Warn, "may not patch pods/status"},
		{"dead-nodes", "one node for all", func(s *scenario) {
			s.pod("ccm-baremetal", "n2", running)
			s.pod("ccm-baremetal", "n2", running)
		}, finding.Warn, "all controllers run on n2"},
		{"drained", "another node takes over", func(s *scenario) {
			s.Nodes.Value[1].Annotations[config.AnnotationDrain] = "true"
		}, finding.Warn, "n2: drained -> when the work is done: kubectl baremetal undrain n2"},
		{"drained", "no other node", func(s *scenario) {
			s.Nodes.Value[1].Annotations[config.AnnotationDrain] = "true"
			s.kill("n3", time.Minute)
		}, finding.Warn, "n2: drain requested, but no other node can take 192.0.2.101 ->"},
		{"syn-retries", "strict rp_filter", (*scenario).strictLoopback, finding.Warn, "n1 and n3 cannot retry IPv4 SYNs, because rp_filter is 1 on lo"},
		{"syn-retries", "the remedy", (*scenario).strictLoopback, finding.Warn, "-> as root on each such node: echo net.ipv4.conf.lo.rp_filter=2 >/etc/sysctl.d/"},
		{"syn-retries", "a kernel without dup", func(s *scenario) {
			s.strictLoopback()
			s.pages[2].Datapath.LeftOut = []debugapi.LeftOut{{Part: debugapi.PartRetries, Cause: "no dup"}}
		}, finding.Warn, "rp_filter is 1 on lo\nn3 cannot retry SYNs, because no dup"},
		{"syn-retries", "no cause is reported", (*scenario).enableNFTables, finding.Warn, "n1, n2 and n3 cannot retry SYNs, because the nftables rules for that are missing"},
		{"syn-retries", "no table", func(*scenario) {}, "", ""},
		{"syn-retries", "turned off", func(s *scenario) { s.pages[0].Datapath = &debugapi.Datapath{StrictLoopback: true} }, "", ""},
		{"syn-retries", "one Node", func(s *scenario) {
			s.strictLoopback()
			s.Nodes.Value = s.Nodes.Value[:1]
		}, "", ""},
		{"syn-retries", "IPVS", func(s *scenario) {
			s.strictLoopback()
			s.KubeProxy.Value.Mode = "ipvs"
		}, "", ""},
		{"dead-node-cost", "all is there", func(s *scenario) { s.enableNFTables() }, finding.OK, "also without a control plane. Some take a second or more for about 3 s"},
		{"dead-node-cost", "all nodes retry SYNs", func(s *scenario) {
			s.everywhere(func(p *debugapi.Plan) { p.Datapath = &debugapi.Datapath{AvoidsDeadNodes: true, RetriesSYNs: true} })
		}, finding.OK, "retried on another pod at once. Other traffic can be delayed for about 3 s"},
		{"dead-node-cost", "unknown proxy", func(s *scenario) {
			s.enableNFTables()
			s.KubeProxy = model.Known[model.KubeProxy]{Why: readError}
		}, finding.OK, "(if kube-proxy runs in nftables or iptables mode)"},
		{"dead-node-cost", "no table", func(*scenario) {}, finding.OK, "fail for about 3 s, and longer if the control plane dies with it. Nothing avoids those pods sooner, because there is no nftables table on n1"},
		{"dead-node-cost", "marks off", func(s *scenario) { marksOff(s) }, finding.OK, "fail for about 50 s (--controllers disables marking pods not ready)"},
		{"dead-node-cost", "no rights", func(s *scenario) { s.DeniedMarking.Value = model.MarkingPermissions("lb") }, finding.OK, "fail for about 50 s"},
		{"dead-node-cost", "two Nodes", func(s *scenario) { s.Nodes.Value = s.Nodes.Value[:2] }, finding.OK, "fail for about 15 s"},
		{"dead-node-cost", "IPVS", func(s *scenario) {
			s.enableNFTables()
			s.KubeProxy.Value.Mode = "ipvs"
		}, finding.OK, "because kube-proxy runs in IPVS mode"},
		{"dead-node-cost", "Cilium", func(s *scenario) { withCilium(s, "true") }, finding.OK, "because Cilium replaces kube-proxy"},
		{"dead-node-cost", "Cilium retries", func(s *scenario) { withCilium(s, "true") }, finding.OK, "pods wait for about 3 s"},
		{"dead-node-cost", "turned off", func(s *scenario) {
			s.enableNFTables()
			s.pages[0].Datapath.AvoidsDeadNodes = false
		}, finding.OK, "datapath.avoidDeadNodes is false"},
		{"dead-node-cost", "left out", func(s *scenario) {
			s.enableNFTables()
			leaveOut(s, debugapi.PartDeadNodes, 0)
		}, finding.OK, "does not work on n1"},
		{"dead-node-cost", "only edge", func(s *scenario) { s.DaemonSet.Value.Status.DesiredNumberScheduled = 2 }, finding.Warn, "1 of 3 Nodes run no announcer"},
		{"dead-node-cost", "a Windows Node", func(s *scenario) {
			s.DaemonSet.Value.Status.DesiredNumberScheduled = 2
			s.Nodes.Value[2].Labels[v1.LabelOSStable] = "windows"
		}, finding.OK, ""},
		{"datapath", "not used", func(*scenario) {}, "", ""},
		{"datapath", "Cilium's pod beside kube-proxy", func(s *scenario) {
			s.enableNFTables()
			s.AllPods.Value = []model.Pod{{Images: []string{"cilium/cilium", "kube-proxy"}}}
		}, finding.OK, ""},
		{"datapath", "Cilium's pod alone", func(s *scenario) {
			s.enableNFTables()
			s.AllPods.Value = []model.Pod{{Images: []string{"cilium/cilium"}}}
		}, finding.Warn, "Cilium serves Services in eBPF"},
		{"datapath", "a part is left out", func(s *scenario) {
			s.enableNFTables()
			leaveOut(s, debugapi.PartLingering, 0, 1)
		}, finding.Warn, "n1, n2: the nftables table works without lingering, because it lacks a module -> docs/"},
		{"datapath", "a needed part is left out", func(s *scenario) {
			s.enableNFTables()
			egress(s)
			leaveOut(s, debugapi.PartEgress, 1)
		}, finding.Fail, "n2: the nftables table works without egress"},
		{"datapath", "resets", func(s *scenario) {
			s.enableNFTables()
			cause := debugapi.ResetCause{Cause: "rp_filter is 1; so it drops them", Remedy: "set it to 2"}
			s.pages[0].Datapath.ResetCauses = []debugapi.ResetCause{cause}
		}, finding.Warn, "n1: connections may be reset when an IP moves: rp_filter is 1; so it drops them -> set it to 2"},
		{"datapath", "a rollout", func(s *scenario) {
			s.enableNFTables()
			s.pages[1].Datapath = nil
		}, finding.Warn, "no nftables table on n2"},
		{"datapath", "needed", func(s *scenario) { egress(s) }, finding.Fail, "no nftables table for egress on n1, n2, n3 -> set the Helm value datapath=true"},
		{"datapath", "never started", func(s *scenario) {
			s.enableNFTables()
			s.pages[1].Datapath.Starting = true
		}, finding.Fail, "n2: the first write of the nftables table has not finished"},
		{"datapath", "the announcer has just started", func(s *scenario) {
			s.enableNFTables()
			s.pages[1].Datapath.Starting = true
			s.pages[1].World.Members[1].Settling = true
		}, finding.Warn, "not written yet on n2"},
		{"datapath", "not written", func(s *scenario) {
			s.enableNFTables()
			s.pages[1].Datapath.Error = "not permitted"
		}, finding.Fail, "n2: not permitted"},
		{"datapath", "no nf_tables", func(s *scenario) {
			s.enableNFTables()
			s.pages[1].Datapath.Error = "the kernel cannot load the module nf_tables"
		}, finding.Fail, "set the Helm value datapath=false"},
		{"datapath", "a gateway's interface", func(s *scenario) {
			s.enableNFTables()
			s.sideLink(plan.Link{}, host{ReversePath: 2})
			s.pages[0].Datapath.Gateways = []debugapi.Gateway{{Address: netip.MustParseAddr("192.0.2.1"), Link: "eth1", Unnumbered: true}}
		}, finding.Fail, "without an address: n1 (eth1)"},
		{"datapath", "Cilium", func(s *scenario) { withCilium(s, "true") }, finding.Warn, "does not run on n1, n2 and n3: connections may be reset"},
		{"datapath", "Cilium beside kube-proxy", func(s *scenario) { withCilium(s, "false") }, finding.OK, ""},
		{"datapath", "Cilium and egress", func(s *scenario) {
			withCilium(s, "true")
			egress(s)
		}, finding.Fail, "egress cuts a pod off"},
		{"datapath", "Cilium without LB-IPAM, and egress", func(s *scenario) {
			withCilium(s, "true")
			egress(s)
			s.Cilium.Value.Settings["enable-lb-ipam"] = "false"
		}, finding.Warn, "egress may have no effect"},
		{"cilium-links", "a bare link that is used", func(s *scenario) {
			withCilium(s, "true")
			s.sideLink(plan.Link{}, host{NoIPv4: true})
		}, finding.Warn, "neither TCP nor UDP on n1 (eth1)"},
		{"cilium-links", "the advice for a bare link", func(s *scenario) {
			withCilium(s, "true")
			s.sideLink(plan.Link{}, host{NoIPv4: true})
		}, finding.Warn, "From Cilium 1.19, naming an interface in devices is enough"},
		{"cilium-links", "a bare link that is not", func(s *scenario) {
			withCilium(s, "true")
			s.sideLink(plan.Link{}, host{NoIPv4: true})
			s.pages[0].Answering = nil
		}, "", ""},
		{"nodes", "no API server", func(s *scenario) {
			s.pages[0].World.Members[1].NoAPI = true
			s.pod("announcer", "n2", running)
		}, finding.Warn, "or refuses its requests -> kubectl -n lb logs announcer-n2"},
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
		}, finding.Warn, "has changed its address several times in the last minutes; also running: MetalLB"},
		{"services", "in no pool, but in the nodes' subnet", func(s *scenario) {
			s.service("")
			withoutPool(s)
		}, "", ""},
		{"services", "in no subnet, by its condition alone", func(s *scenario) {
			s.service("announcing 192.0.2.101 from n2, eth0" + condition.InNoSubnet)
			withoutPool(s)
			s.nobodyAnswers()
		}, finding.Warn, "it still has 192.0.2.101"},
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
			if c.Verdict == finding.Fail && c.Do == "" {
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

// standIn makes n1 the stand-in (proxy ARP) for n3, whose announcer has been down for the given
// time.
func standIn(s *scenario, since time.Duration) {
	p := &s.pages[0]
	p.Verdicts[0].Owner, p.Verdicts[0].StandIn = "n3", "n1"
	p.Outages = []debugapi.Outage{{Node: "n3", Since: s.Now.Add(-since)}}
}

func moved(s *scenario, why plan.Cause, ago time.Duration) {
	s.pages[0].Moves = []debugapi.Move{{From: "n3", Why: why, Time: s.Now.Add(-ago)}}
}

// mark adds a pod on n3 that the controller marked not ready a minute ago.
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

// withoutPool removes all pools from the active configuration.
func withoutPool(s *scenario) { s.Accepted.Value.Config.Pools = nil }

// Every finding of status also appears in doctor, with the same text.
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
