package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// The resource limits for a command in a cluster of largeNodes. The budget is 200 MiB, of which the
// program's code takes up to 50.
const (
	largeNodes = 1000
	maxMemory  = 150 << 20
	maxFetched = 50_000_000
)

// measuredArguments names the environment variable that makes the test binary run one plugin
// command and print its memory use. The value has one argument per line.
const measuredArguments = "CCM_TEST_PLUGIN_ARGUMENTS"

func largeName(i int) string { return fmt.Sprintf("worker-%04d.rack-%02d.example.com", i, i/40) }

// largeCluster has an announcer on each node, and has been through one rollout. The dissenter's
// announcer cannot reach another, and recently took over an IP while it was partitioned.
type largeCluster struct {
	plan    debugapi.Plan
	whole   []byte // the plan as JSON, with a placeholder for the node's name
	journal []debugapi.Entry
	fetched atomic.Int64

	dissenter string
}

func newLargeCluster(t *testing.T, nodeCount, servicesPerNode int) (*largeCluster, *api) {
	return newLargeClusterWith(t, nodeCount, servicesPerNode, "")
}

// newLargeClusterWith is like newLargeCluster, and adds the given keys to the configuration.
func newLargeClusterWith(t *testing.T, nodeCount, servicesPerNode int, keys string) (*largeCluster, *api) {
	a, service := healthyCluster(t)
	l := &largeCluster{plan: samples.Plan(t), dissenter: largeName(nodeCount * 7 / 10)}
	l.plan.Document = documentHead + "pools: [{name: lan, addresses: [10.1.0.0/19]}]\n" + keys
	c, err := config.Load([]byte(l.plan.Document))
	if err != nil {
		t.Fatal(err)
	}
	a.objects[userPath] = v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: l.plan.Document}}
	a.objects[acceptedPath] = a.objects[userPath]

	w, member := &l.plan.World, l.plan.World.Members[0]
	member.Config = c.Hash
	member.Links[0].Prefixes = []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}
	*w = plan.Snapshot{Node: "NODE", Links: member.Links}
	l.plan.Host = []debugapi.HostLink{{Name: "eth0", MTU: 1500}}
	var nodes v1.NodeList
	var pods v1.PodList
	var services v1.ServiceList
	bulk := map[string]string{"example.com/bulk": strings.Repeat("x", 5000)} // as large as a real object
	address, began := netip.MustParseAddr("10.1.0.1"), time.Now().Add(-3*time.Hour)
	for i := range nodeCount {
		name := largeName(i)
		member.Name = name
		w.Members = append(w.Members, member)
		w.Nodes = append(w.Nodes, plan.Node{Name: name, Ready: true, Labels: map[string]string{v1.LabelHostname: name, v1.LabelOSStable: "linux"}})
		pod := announcerPod(name)
		pod.Annotations = bulk
		pods.Items = append(pods.Items, pod)
		nodes.Items = append(nodes.Items, v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: bulk}})
	}
	held := make([][]debugapi.ServiceAddress, nodeCount)
	for i := range nodeCount * servicesPerNode {
		home := i % nodeCount
		name, serviceName := largeName(home), fmt.Sprintf("s%04d", i)
		w.Services = append(w.Services, plan.Service{
			Namespace: "shop", Name: serviceName, Allocated: true, Addresses: []netip.Addr{address},
			Endpoints: plan.Endpoints{Ready: []string{name}}, Homes: config.Homes{{Address: address, Node: name}},
		})
		svc := service.DeepCopy()
		svc.Name = serviceName
		svc.Status.LoadBalancer.Ingress[0].IP = address.String()
		svc.Status.Conditions[0].Message = condition.Allocated([]condition.Confirmation{{Address: address, Pool: "lan"}})
		services.Items = append(services.Items, *svc)
		held[home] = append(held[home], debugapi.ServiceAddress{Address: address, Services: []string{"shop/" + serviceName}})
		address = address.Next()
	}
	for i := range nodeCount {
		name, at := largeName(i), began.Add(time.Duration(i)*5*time.Second)
		l.journal = append(l.journal,
			debugapi.Entry{Time: at, Kind: debugapi.Down, Node: name, Cause: plan.CauseAnnouncerStopped},
			debugapi.Entry{Time: at, Kind: debugapi.StandIn, Node: name, To: largeName((i + nodeCount/2) % nodeCount), Addresses: held[i]},
			debugapi.Entry{Time: at.Add(3 * time.Second), Kind: debugapi.Up, Node: name},
		)
	}
	a.objects["/api/v1/nodes"], a.objects["/api/v1/services"] = nodes, services
	a.objects["/api/v1/pods"], a.objects["/api/v1/namespaces/kube-system/pods"] = pods, pods
	samples.Redecide(t, &l.plan)
	if l.whole, err = json.Marshal(l.plan); err != nil {
		t.Fatal(err)
	}
	return l, a
}

// ServeHTTP serves each announcer's debug pages at /NODE/debug/.... It uses the real announcer code
// to build the summaries.
func (l *largeCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	node, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	short, dissents := debugapi.HasNodeScope(r.URL.RawQuery), node == l.dissenter
	p := l.plan
	p.World.Node = node
	switch "/" + path {
	case debugapi.HistoryPath:
		h := debugapi.History{Node: node, Now: time.Now(), Entries: l.journal}
		if dissents {
			taken := debugapi.Entry{Time: time.Now().Add(-time.Minute), Kind: debugapi.Moved, From: largeName(3), To: node, Cause: plan.CauseAnnouncerStopped}
			taken.Addresses = l.journal[3*3+1].Addresses
			h.Entries = append(slices.Clone(h.Entries), debugapi.Entry{Time: taken.Time, Kind: debugapi.CutOff, Node: node}, taken)
		}
		if short {
			h = h.OwnEntries()
		}
		samples.Serving(h)(w, r)
	case debugapi.PlanPath:
		if dissents {
			p.World.Members = slices.Delete(slices.Clone(p.World.Members), 3, 4)
		}
		if short {
			samples.Serving(debugapi.ShortPlan{Summary: new(p.Summary())})(w, r)
		} else {
			_, _ = w.Write(bytes.Replace(l.whole, []byte(`"NODE"`), []byte(strconv.Quote(node)), 1)) // the plugin has disconnected
		}
	default:
		probing(p, func(*debugapi.CheckedLink) {})(w, r)
	}
}

// counted starts a server for h and returns its URL. It adds the size of each response to
// l.fetched.
func (l *largeCluster) counted(t *testing.T, h http.Handler) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(countingWriter{w, &l.fetched}, r) }))
	t.Cleanup(server.Close)
	return server.URL
}

type countingWriter struct {
	http.ResponseWriter
	count *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.count.Add(int64(len(p)))
	return w.ResponseWriter.Write(p)
}

// flags starts the servers of l and a, and returns the plugin's flags for them.
func (l *largeCluster) flags(t *testing.T, a *api) []string {
	return []string{"--kubeconfig", os.DevNull, "--server", l.counted(t, a), "--announcer-url", l.counted(t, l) + "/{node}", "--request-timeout", "50s"}
}

// runMeasured runs a command of the plugin in a process of its own, so that the fakes' memory and CPU
// time do not count. The output ends with the command's error and memory.
func runMeasured(t *testing.T, args []string) (output string, cpu time.Duration) {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLargeClusterIsReadWithLittleAndOneDissenterIsFound$")
	child.Env = append(os.Environ(), "GOGC=100", measuredArguments+"="+strings.Join(args, "\n"))
	out, err := child.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", args[0], err, out)
	}
	return string(out), child.ProcessState.UserTime()
}

// The test is also the child process of runMeasured.
func TestLargeClusterIsReadWithLittleAndOneDissenterIsFound(t *testing.T) {
	if line := os.Getenv(measuredArguments); line != "" {
		out, err := command(t, strings.Split(line, "\n")...)
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		fmt.Printf("%s\nerror: %v\nmemory: %d\n", out, err, memory.Sys) // Sys never shrinks
		return
	}
	l, a := newLargeCluster(t, largeNodes, 1)
	flags := l.flags(t, a)
	gap := l.dissenter + " does not see " + largeName(3) + "\n"
	for name, want := range map[string][]string{
		"status":  {gap, "1000 of ours, 0 not served"},
		"doctor":  {gap, "1500 on " + largeName(0), "and 990 more"},
		"history": {largeName(3) + " -> " + l.dissenter, l.dissenter + ": lost contact with the majority", largeName(499) + " stands in for " + largeName(999)},
	} {
		l.fetched.Store(0)
		out, cpu := runMeasured(t, append([]string{name}, flags...))
		printed, measured, _ := strings.Cut(out, "\nmemory: ")
		var memory int64
		if _, err := fmt.Sscan(measured, &memory); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		t.Logf("%s took %d MiB and %s of CPU, and fetched %.1f MB; one whole plan has %.1f MB",
			name, memory>>20, cpu.Round(100*time.Millisecond), float64(l.fetched.Load())/1e6, float64(len(l.whole))/1e6)
		if memory > maxMemory || l.fetched.Load() > maxFetched {
			t.Errorf("%s needs too much", name)
		}
		for _, part := range want {
			if !strings.Contains(printed, part) {
				t.Errorf("%s does not say %q:\n%.3000s", name, part, printed)
			}
		}
	}
}
