package main

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/pflag"
	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// stage is a fake cluster with three nodes and the Service shop/web. Tests add a fault to it.
type stage struct {
	*api
	t       *testing.T
	service *v1.Service
	plan    debugapi.Plan
	answer  func(*debugapi.CheckedLink) // adjusts the result of each probe
	network *network                    // nil if the announcers probe only as clients
	edits   []func(*debugapi.Plan)      // change the page of each announcer
	pages   http.HandlerFunc            // nil to serve the pages from plan
	direct  bool                        // the announcers are reached by --announcer-url

	// fails, if not nil, reports whether a request to the announcer on node fails.
	fails func(node string, r *http.Request) bool
}

const documentHead = "apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\n"

func newStage(t *testing.T) *stage {
	a, service := healthyCluster(t)
	s := &stage{api: a, t: t, service: service, plan: samples.Plan(t), answer: func(*debugapi.CheckedLink) {}, direct: true}
	service.Name = "web"
	a.objects["/api/v1/namespaces/shop/services/web"] = service
	s.plan.Version = "v0.4.0"
	s.plan.World.Nodes[0].Labels = nil
	s.plan.World.Services = s.plan.World.Services[1:2]
	s.plan.World.Services[0].Name = "web"
	s.allocate("192.0.2.101")
	s.configure("pools: [{name: lan, addresses: [192.0.2.100-192.0.2.103]}]\n")
	return s
}

// configure sets the active configuration. keys is its YAML without apiVersion and kind.
func (s *stage) configure(keys string) {
	s.plan.Document = documentHead + keys
	c, err := config.Load([]byte(s.plan.Document))
	if err != nil {
		s.t.Fatal(err)
	}
	for i := range s.plan.World.Members {
		s.plan.World.Members[i].Config = c.Hash
	}
	m := v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: s.plan.Document}}
	s.objects[userPath], s.objects[acceptedPath] = m, m
}

// allocate allocates the given IPs from the pool lan to the Service.
func (s *stage) allocate(addresses ...string) {
	var confirmed []condition.Confirmation
	s.service.Status.LoadBalancer.Ingress, s.plan.World.Services[0].Addresses = nil, nil
	for _, text := range addresses {
		address := netip.MustParseAddr(text)
		confirmed = append(confirmed, condition.Confirmation{Address: address, Pool: "lan"})
		s.service.Status.LoadBalancer.Ingress = append(s.service.Status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: text})
		s.plan.World.Services[0].Addresses = append(s.plan.World.Services[0].Addresses, address)
	}
	s.service.Status.Conditions[0].Message = condition.Allocated(confirmed)
}

func (s *stage) announced(status metav1.ConditionStatus, reason, message string) {
	c := &s.service.Status.Conditions[1]
	c.Status, c.Reason, c.Message = status, reason, message
}

// serve starts the fake announcers, and returns the flags that connect the plugin to the fake
// cluster.
func (s *stage) serve() []string {
	flags := []string{"--kubeconfig", s.api.serve(s.t), "--request-timeout", "30s"}
	if !s.direct {
		return flags
	}
	var handlers []http.HandlerFunc
	for _, m := range s.plan.World.Members {
		if s.pages != nil {
			handlers = append(handlers, s.pages)
			continue
		}
		p := s.plan
		p.World.Node, p.World.Links = m.Name, m.Links
		samples.Redecide(s.t, &p)
		snapshot, _ := p.Snapshot() // Redecide has already reported any error
		for _, w := range plan.Peerings(snapshot) {
			p.BGP = append(p.BGP, debugapi.BGPSession{Peer: w.Peer.Name, State: "Established", Advertised: w.Routes})
		}
		p.Host = []debugapi.HostLink{plainHost(m.Name)}
		for _, edit := range s.edits {
			edit(&p)
		}
		announcer := probing
		if s.network != nil {
			announcer = s.network.announcer
		}
		handler := announcer(p, s.answer)
		handlers = append(handlers, func(w http.ResponseWriter, r *http.Request) {
			if s.fails != nil && s.fails(m.Name, r) {
				http.Error(w, "error dialing backend", http.StatusServiceUnavailable)
				return
			}
			handler(w, r)
		})
	}
	return append(flags, "--announcer-url", samples.ByNode(s.t, handlers...))
}

const onePeer = "advertisements: [{bgp: {}}]\nbgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501, holdTime: 9s}]}\n"

// correctedPool gives the Service an IP outside all pools, as if the user had just fixed a wrong
// pool.
func correctedPool(s *stage) {
	s.allocate("198.51.100.100")
	s.announced(metav1.ConditionTrue, "Layer2", "announcing 198.51.100.100 from n1, eth0"+condition.InNoSubnet)
}

func imagesCannotBePulled(s *stage) {
	var pods v1.PodList
	for i, program := range []string{"ccm-baremetal", "ccm-baremetal", "announcer", "announcer", "announcer"} {
		p := v1.Pod{ObjectMeta: meta("kube-system", fmt.Sprint(program, "-", i)), Status: v1.PodStatus{Phase: v1.PodPending}}
		p.Labels = map[string]string{config.LabelName: program}
		image := program + ":v0.4.0"
		waiting := &v1.ContainerStateWaiting{Reason: "ImagePullBackOff", Message: fmt.Sprintf("Back-off pulling image %q", image)}
		p.Status.ContainerStatuses = []v1.ContainerStatus{{Name: program, Image: image, State: v1.ContainerState{Waiting: waiting}}}
		pods.Items = append(pods.Items, p)
	}
	s.objects["/api/v1/namespaces/kube-system/pods"] = pods
	s.nothingRuns()
}

// nothingRuns resets the cluster to its state before any controller or announcer has started.
func (s *stage) nothingRuns() {
	s.objects["/apis/apps/v1/namespaces/kube-system/daemonsets/announcer"] = appsv1.DaemonSet{Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3}}
	delete(s.objects, acceptedPath)
	delete(s.objects, leasePath)
	s.service.Status = v1.ServiceStatus{}
	s.direct = false
}

// unconfigured sets up a cluster with a leading controller, and announcers that are waiting for a
// configuration.
func (s *stage) unconfigured() {
	leader := s.objects[leasePath]
	s.nothingRuns()
	s.objects[leasePath] = leader
	s.direct = true
	s.pages = samples.PagesOf(debugapi.Plan{World: plan.Snapshot{Node: "n1"}, Error: "waiting for a configuration"}, nil)
}

func portIsRefused(s *stage) {
	s.answer = func(l *debugapi.CheckedLink) { l.Ports[0].State = debugapi.PortClosed }
}

// failRequests makes the announcers on nodes, or on all nodes if there is none, fail each request whose
// path ends with suffix.
func (s *stage) failRequests(suffix string, nodes ...string) {
	s.fails = func(node string, r *http.Request) bool {
		return strings.HasSuffix(r.URL.Path, suffix) && (len(nodes) == 0 || slices.Contains(nodes, node))
	}
}

func onlyUDP(s *stage) {
	s.plan.World.Services[0].Ports = []plan.Port{{Protocol: plan.UDP, Number: 53}}
	s.network = nil
	s.answer = func(l *debugapi.CheckedLink) { l.Ports[0] = l.Ports[0].NotTried("it has no TCP port") }
}

// screen is a change to the fake cluster, and the commands whose output is compared with a golden
// file.
type screen struct {
	make     func(*stage)
	commands string
}

// screens are typical mistakes of new users, with the commands that they would run next.
var screens = map[string]screen{
	"healthy":                 {func(s *stage) { s.compares() }, "status; doctor; explain shop/web; check; check shop/web"},
	"corrected-pool":          {correctedPool, "status --exit-code; doctor; explain shop/web; check"},
	"images-cannot-be-pulled": {imagesCannotBePulled, "status; doctor; explain shop/web; check"},
	"metallb-still-runs": {func(s *stage) {
		s.service.Status.LoadBalancer.Ingress[0].IP = "192.0.2.240"
		s.service.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "controller", FieldsV1: metav1.NewFieldsV1(`{"f:status":{"f:loadBalancer":{"f:ingress":{}}}}`)}}
		s.plan.World.Services[0].Addresses, s.plan.World.Services[0].Allocated = []netip.Addr{netip.MustParseAddr("192.0.2.240")}, false
		s.announced(metav1.ConditionFalse, "NotAllocated", "192.0.2.240: the controller has not confirmed the address")
		s.objects["/api/v1/pods"] = v1.PodList{Items: []v1.Pod{{ObjectMeta: meta("metallb-system", "controller-1"), Spec: v1.PodSpec{Containers: []v1.Container{{Image: "metallb/controller"}}}}}}
	}, "status; doctor; explain shop/web; check"},
	"servicelb-clears-the-status": {func(s *stage) {
		s.service.Status.LoadBalancer.Ingress, s.plan.World.Services[0].Addresses = nil, nil
		s.service.Status.Conditions = s.service.Status.Conditions[:1]
		s.objects["/api/v1/nodes"].(v1.NodeList).Items[0].Annotations = map[string]string{"k3s.io/node-args": `["server"]`}
	}, "status; doctor; explain shop/web"},
	"bgp-pool-in-the-lan": {func(s *stage) {
		s.configure("pools: [{name: lan, addresses: [192.0.2.100-192.0.2.190]}]\n" + onePeer)
		s.announced(metav1.ConditionTrue, "BGP", "advertising 192.0.2.101 from 3 nodes")
	}, "status --exit-code; doctor; explain shop/web; check; check-config --cluster FILE"},
	"one-family-of-two": {func(s *stage) {
		s.configure(`pools: [{name: lan, addresses: [203.0.113.0/28, "2001:db8:100::/120"]}]` + "\n" + onePeer)
		s.allocate("203.0.113.1", "2001:db8:100::1")
		s.announced(metav1.ConditionFalse, "PartlyAnnounced", "advertising 203.0.113.1 from 3 nodes; 2001:db8:100::1: every node is left out")
	}, "status; explain 2001:db8:100::1; check"},
	"wi-fi": {func(s *stage) {
		for _, m := range s.plan.World.Members {
			m.Links[0].Name = "wlan0"
		}
		s.answer = func(l *debugapi.CheckedLink) { l.Name, l.Answers = "wlan0", nil }
	}, "check; status"},
	"configmap-in-another-namespace": {func(s *stage) {
		s.unconfigured()
		delete(s.objects, userPath)
		s.objects["/api/v1/configmaps"] = v1.ConfigMapList{Items: []v1.ConfigMap{{ObjectMeta: meta("default", "ccm-baremetal")}}}
	}, "status; services; members --node n1"},
	"wrong-key": {func(s *stage) {
		s.unconfigured()
		s.objects[userPath] = v1.ConfigMap{Data: map[string]string{"my.yaml": s.plan.Document}}
	}, "services; pools"},
	"announcers-lack-a-permission": {func(s *stage) {
		const denied = `endpointslices.discovery.k8s.io is forbidden: User "system:serviceaccount:kube-system:announcer" ` +
			`cannot list resource "endpointslices" in API group "discovery.k8s.io" at the cluster scope`
		s.edits = append(s.edits, func(p *debugapi.Plan) {
			*p = debugapi.Plan{World: plan.Snapshot{Node: p.World.Node}, Error: "waiting for EndpointSlices (" + denied + ")"}
		})
		s.objects["/apis/apps/v1/namespaces/kube-system/daemonsets/announcer"] = appsv1.DaemonSet{Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3}}
	}, "status; doctor; members"},
	"token-is-refused": {func(s *stage) {
		s.plan.World.Members[1].NoAPI = true
		s.objects["/api/v1/namespaces/kube-system/pods"] = v1.PodList{Items: []v1.Pod{announcerPod("n2")}}
	}, "status"},
}

// Each golden file is the terminal output that a user would see.
func TestScreens(t *testing.T) {
	for name, screen := range screens {
		t.Run(name, func(t *testing.T) { screen.check(t, name) })
	}
}

func (screen screen) check(t *testing.T, name string) {
	s := newStage(t)
	screen.make(s)
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, []byte(s.plan.Document), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := s.serve()
	var seen strings.Builder
	for line := range strings.SplitSeq(screen.commands, "; ") {
		out, err := command(t, append(strings.Fields(strings.Replace(line, "FILE", file, 1)), flags...)...)
		if line == "doctor" && name != "healthy" {
			out = okCount.ReplaceAllString(okRow.ReplaceAllString(out, ""), "N ok.")
			line += " | grep -v ^ok"
		}
		fmt.Fprintf(&seen, "$ kubectl baremetal %s\n%s", line, strings.ReplaceAll(out, file, "FILE"))
		if err != nil {
			fmt.Fprintf(&seen, "kubectl baremetal: %v\n[exit code %d]\n", err, exit.Code(err))
		}
		seen.WriteString("\n")
	}
	text := pluginVersion.ReplaceAllString(seen.String(), "plugin VERSION")
	golden.Check(t, filepath.Join("testdata", "screens", name+".txt"), timeOfRun.ReplaceAllString(text, "$1 TIME"))
}

var (
	timeOfRun     = regexp.MustCompile(`(until|since|differ by) [^;,\n]*\d[:m]\d[^;,\n]*`)
	okRow         = regexp.MustCompile(`(?m)^\n?ok .*\n`)
	okCount       = regexp.MustCompile(`\d+ ok\.`)
	pluginVersion = regexp.MustCompile(`plugin \S.*`)
)

// The annotation that status recommends really makes the controller allocate a new IP.
func TestRemedyForAnAddressInNoPoolWorks(t *testing.T) {
	s := newStage(t)
	correctedPool(s)
	printed := says(t, s.serve(), "status")
	match := regexp.MustCompile(`annotate service web --overwrite (\S+)=(\w+)`).FindStringSubmatch(printed)
	c, err := config.Load([]byte(s.plan.Document))
	if match == nil || err != nil {
		t.Fatalf("%v: %s", err, printed)
	}
	svc := s.service.DeepCopy()
	b := balancer.New(func(string) map[string]string { return nil })
	b.Configure(c, ipam.Cluster{})
	b.Restore([]*v1.Service{svc})
	for _, want := range []string{"[198.51.100.100]", "[192.0.2.100]"} {
		if answer, err := b.Decide(svc, time.Now()); err != nil || fmt.Sprint(answer.Addresses) != want {
			t.Errorf("with the annotations %v: %+v, %v; want %s", svc.Annotations, answer, err, want)
		}
		svc.Annotations = map[string]string{match[1]: match[2]}
	}
}

func TestLongErrorOfTheRuntimeIsWholeOnlyInJSON(t *testing.T) {
	s := newStage(t)
	imagesCannotBePulled(s)
	message := "rpc error: " + strings.Repeat("failed to resolve reference: ", 20) + "no such host"
	for _, p := range s.objects["/api/v1/namespaces/kube-system/pods"].(v1.PodList).Items {
		p.Status.ContainerStatuses[0].State.Waiting.Message = message
	}
	flags := s.serve()
	for _, line := range []string{"status", "doctor", "check"} {
		says(t, flags, line, "ImagePullBackOff: rpc error", " ... ", "no such host ->", "!"+message[:100])
	}
	says(t, flags, "status -o json", message)
}

func TestPageCountsWhatStatusCounts(t *testing.T) {
	s := newStage(t)
	portIsRefused(s)
	flags := s.serve()
	says(t, flags, "status", "1 of ours, 1 not served")
	says(t, flags, "ui --once", "1 of 1 Services is not served", "see whether the pods listen on")
}

// A status page that is left open must not probe at each refresh, and must keep the last probe
// results.
func TestRepeatedReadingTriesAddressesOnlyNowAndThen(t *testing.T) {
	s := newStage(t)
	var probes atomic.Int32
	s.answer = func(*debugapi.CheckedLink) { probes.Add(1) }
	c, flags := cluster.New(t.Output()), pflag.NewFlagSet("", pflag.ContinueOnError)
	c.AddGlobalFlags(flags)
	if err := flags.Parse(s.serve()); err != nil {
		t.Fatal(err)
	}
	r, err := gather.New(c)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		m := r.Read(t.Context(), gather.Scope{Try: gather.Sample, Repeated: true})
		if len(m.Probes.Value) != 1 || probes.Load() != 1 {
			t.Errorf("%d probes were made, and it knows %+v", probes.Load(), m.Probes)
		}
	}
}
