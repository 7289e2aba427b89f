package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// logBuffer captures log output for tests to inspect.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *logBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *logBuffer) count(part string) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Count(j.text.String(), part)
}

func (j *logBuffer) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{Level: slog.LevelInfo}))
}

// fixedLinks implements Links with interfaces that never change.
type fixedLinks struct{ table *links.Table }

func (f fixedLinks) Table() (*links.Table, error) { return f.table, nil }

// members implements Members with this node as the only member.
type members struct{}

func (members) View() (detector.View, error) {
	return detector.View{Members: []plan.Member{{Name: "n1"}}, Returns: 7, Arrival: plan.Arrival{Deaths: 1}}, nil
}

// unstartedMembers implements Members for a gossip that has not started.
type unstartedMembers struct{}

func (unstartedMembers) View() (detector.View, error) {
	return detector.View{}, errors.New("the gossip key")
}

// running is a running Watcher with its fake API server, its log and its notification count.
type running struct {
	*Watcher
	api           *fakeapi.Server
	log           *logBuffer
	notifications atomic.Int64
}

// run runs a Watcher against api until the test ends. If change is not nil, it adjusts the options
// first.
func run(t *testing.T, api *fakeapi.Server, change func(*Options)) *running {
	t.Helper()
	r := &running{api: api, log: &logBuffer{}}
	o := Options{
		Node: "n1", API: clientOf(t, api), Namespace: "kube-system",
		Links:  fixedLinks{&links.Table{Links: []links.Link{{Link: plan.Link{Name: "eth0", Index: 2, Up: true}, MTU: 1450, Addresses: addrs("192.0.2.11")}}}},
		Notify: func() { r.notifications.Add(1) },
		Log:    r.log.logger(),
	}
	if change != nil {
		change(&o)
	}
	r.Watcher = New(o)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		api.CutWatches()
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("Run: %v", err)
			}
		case <-time.After(30 * time.Second):
			t.Error("Run did not end with its context")
		}
	})
	return r
}

func (r *running) known(t *testing.T) *running {
	t.Helper()
	eventually(t, "the caches sync", func() string {
		if _, err := r.Watcher.snapshot(); err != nil {
			return err.Error()
		}
		return ""
	})
	return r
}

func snapshotOf(s *Source) (plan.Snapshot, error) {
	f, err := s.Inputs()
	return f.Cluster, err
}

// has waits until show returns want for the current snapshot.
func (r *running) has(t *testing.T, want string, show func(plan.Snapshot) string) {
	t.Helper()
	eventually(t, "the snapshot", func() string {
		s, err := snapshotOf(r.With(members{}))
		if err != nil {
			t.Fatalf("the snapshot failed after it had been known: %v", err)
		}
		if got := show(s); got != want {
			return fmt.Sprintf("shows %q, want %q", got, want)
		}
		return ""
	})
}

func services(s plan.Snapshot) string {
	var out []string
	for _, svc := range s.Services {
		out = append(out, fmt.Sprintf("%s/%s%v%v", svc.Namespace, svc.Name, svc.Addresses, svc.Endpoints.Ready))
	}
	return strings.Join(out, " ")
}

// populated returns a fake API server with a configuration, two Nodes, and the Services web/shop
// and default/kubernetes with their endpoints.
func populated(t *testing.T) *fakeapi.Server {
	api := fakeapi.New().Start(t)
	api.Put(accepted(configFor("192.0.2.0/24")))
	api.Put(newNode("n1", "192.0.2.11"))
	api.Put(newNode("n2", "192.0.2.12"))
	api.Put(balancer("web", "shop", "192.0.2.100"))
	api.Put(endpointSlice("web", "shop", "shop-1", endpoint("n2", isReady)))
	kubernetes := balancer("default", "kubernetes")
	kubernetes.Spec = corev1.ServiceSpec{Type: corev1.ServiceTypeClusterIP, ClusterIPs: []string{"10.96.0.1", "fd00:96::1"}}
	api.Put(kubernetes)
	api.Put(endpointSlice("default", "kubernetes", "kubernetes", discoveryAPI("192.0.2.1")))
	return api
}

func TestSnapshot(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	got, err := snapshotOf(r.With(members{}))
	if err != nil {
		t.Fatal(err)
	}
	shop := balancer("web", "shop", "192.0.2.100")
	want := plan.Snapshot{
		Node:   "n1",
		Config: got.Config,
		Services: []plan.Service{{
			Namespace: "web", Name: "shop", Created: created, Addresses: addrs("192.0.2.100"), Allocated: true,
			Endpoints: plan.Endpoints{Ready: []string{"n2"}},
		}},
		Nodes: []plan.Node{
			{Name: "n1", Labels: map[string]string{corev1.LabelOSStable: "linux"}, Addresses: addrs("192.0.2.11")},
			{Name: "n2", Labels: map[string]string{corev1.LabelOSStable: "linux"}, Addresses: addrs("192.0.2.12")},
		},
		Members:  []plan.Member{{Name: "n1"}},
		Links:    []plan.Link{{Name: "eth0", Index: 2, Up: true, NodeIP: true, Address: addrs("192.0.2.11")[0]}},
		Reserved: addrs("10.96.0.1", "192.0.2.1", "fd00:96::1"),
		Returns:  7,
		Arrival:  plan.Arrival{Deaths: 1},
	}
	if diff := cmp.Diff(want.Services, got.Services, compareNet); diff != "" {
		t.Error(diff)
	}
	got.Config, want.Config = plan.Snapshot{}.Config, plan.Snapshot{}.Config
	if diff := cmp.Diff(want, got, compareNet); diff != "" {
		t.Error(diff)
	}
	if text := r.ConfigText(); text != configFor("192.0.2.0/24") {
		t.Errorf("document %q", text)
	}
	if _, err := snapshotOf(r.With(unstartedMembers{})); err == nil || err.Error() != "waiting for the gossip key" {
		t.Errorf("without members: %v", err)
	}
	if uid := r.UID("web/shop"); uid != string(shop.UID) {
		t.Errorf("UID %q", uid)
	}
	for _, request := range []string{
		"GET /api/v1/services?spec.type=LoadBalancer",
		"GET /api/v1/namespaces/default/services?metadata.name=kubernetes",
		"GET /api/v1/namespaces/kube-system/configmaps?metadata.name=ccm-baremetal-accepted",
	} {
		if !received(r.api, request) {
			t.Errorf("%s was never asked", request)
		}
	}
}

func TestSnapshotNamesWhatIsMissing(t *testing.T) {
	api := fakeapi.New().Start(t)
	api.Stop()
	r := run(t, api, func(o *Options) { o.Links = links.NewWatcher(o.Notify, o.Log) })
	const want = "waiting for EndpointSlices, Nodes, Service default/kubernetes, Services, a configuration in ConfigMap kube-system/ccm-baremetal-accepted, interfaces"
	if _, err := r.Watcher.snapshot(); err == nil || err.Error() != want {
		t.Errorf("got %v\nwant %s", err, want)
	}
	if _, err := r.Contacts(); err == nil {
		t.Error("contacts are known without Nodes")
	}
	if _, err := r.GossipAddress(); err == nil {
		t.Error("the own address is known without a Node")
	}
}

func TestUnchangedSnapshotCostsNothing(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	source := r.With(members{})
	first, _ := snapshotOf(source)
	allocations := testing.AllocsPerRun(100, func() { snapshotOf(source) })
	second, _ := snapshotOf(source)
	if &first.Services[0] != &second.Services[0] || &first.Nodes[0] != &second.Nodes[0] {
		t.Error("an unchanged part was built again")
	}
	if allocations > 20 {
		t.Errorf("%v allocations per snapshot", allocations)
	}
}

func TestSnapshotsAreImmutable(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	before, _ := snapshotOf(r.With(members{}))
	r.api.Put(balancer("web", "shop", "192.0.2.101"))
	r.api.Put(endpointSlice("web", "shop", "shop-1", endpoint("n1", isReady)))
	r.has(t, "web/shop[192.0.2.101][n1]", services)
	if got := services(before); got != "web/shop[192.0.2.100][n2]" {
		t.Errorf("the old snapshot has become %s", got)
	}
}

func TestServicesThatAreNotOursAreLeftOut(t *testing.T) {
	api := populated(t)
	class := "example.org/other"
	other := balancer("web", "other", "192.0.2.101")
	other.Spec.LoadBalancerClass = &class
	ignore := balancer("web", "ignore", "192.0.2.102")
	ignore.Annotations = map[string]string{config.AnnotationIgnore: "true"}
	api.Put(other)
	api.Put(ignore)
	r := run(t, api, nil).known(t)
	r.has(t, "web/shop[192.0.2.100][n2]", services)

	ignore.Annotations = nil
	api.Put(ignore)
	r.has(t, "web/ignore[192.0.2.102][] web/shop[192.0.2.100][n2]", services)

	// A new configuration re-evaluates which Services are ours.
	api.Put(accepted(configFor("192.0.2.0/24") + "services: {loadBalancerClass: example.org/other, handleUnclassed: false}\n"))
	r.has(t, "web/other[192.0.2.101][]", services)
}

func TestServiceThatStopsBeingALoadBalancerIsForgotten(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	o := balancer("web", "shop", "192.0.2.100")
	o.Spec.Type = corev1.ServiceTypeClusterIP
	r.api.Put(o)
	r.has(t, "", services)
}

func TestEndpointsOfSeveralSlicesFollow(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	second := endpointSlice("web", "shop", "shop-2", endpoint("n3", isReady), endpoint("n2", isReady))
	r.api.Put(second)
	r.has(t, "web/shop[192.0.2.100][n2 n3]", services)
	moved := endpointSlice("web", "elsewhere", "shop-2", endpoint("n3", isReady))
	r.api.Put(moved)
	r.has(t, "web/shop[192.0.2.100][n2]", services)
	r.api.Put(second)
	r.has(t, "web/shop[192.0.2.100][n2 n3]", services)
	r.api.Delete(second)
	r.has(t, "web/shop[192.0.2.100][n2]", services)
}

func TestOnlyRelevantChangesNotify(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	marker := func(name string) { // once this Node appears, all earlier changes have been seen
		r.api.Put(newNode(name))
		r.has(t, "true", func(s plan.Snapshot) string {
			return fmt.Sprint(s.Nodes[len(s.Nodes)-1].Name == name)
		})
		r.api.Put(balancer("z", name))
		r.has(t, "z/"+name+"[][]", func(s plan.Snapshot) string { return services(plan.Snapshot{Services: s.Services[len(s.Services)-1:]}) })
		r.api.Put(endpointSlice("z", name, name, endpoint(name, isReady)))
		r.has(t, "z/"+name+"[]["+name+"]", func(s plan.Snapshot) string { return services(plan.Snapshot{Services: s.Services[len(s.Services)-1:]}) })
	}
	marker("x1")
	before := r.notifications.Load()
	for i := range 20 {
		beat := newNode("n2", "192.0.2.12")
		beat.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, LastHeartbeatTime: metav1.NewTime(created.Add(time.Duration(i) * time.Second))}}
		r.api.Put(beat)
		rewritten := endpointSlice("web", "shop", "shop-1", endpoint("n2", isReady))
		rewritten.Annotations = map[string]string{"example.org/rewritten": fmt.Sprint(i)}
		r.api.Put(rewritten)
		r.api.Put(endpointSlice("web", "cluster-ip", "other", endpoint(fmt.Sprint("n", i), isReady)))
		noted := balancer("web", "shop", "192.0.2.100")
		noted.Annotations = map[string]string{"example.org/note": fmt.Sprint(i)}
		r.api.Put(noted)
		r.api.Put(accepted(configFor("192.0.2.0/24")))
	}
	marker("x2")
	if got := r.notifications.Load() - before; got != 3 {
		t.Errorf("%d notifications, want the 3 of the markers", got)
	}
}

func TestVirtualLinksAreLeftOutUnlessTheyAreMeant(t *testing.T) {
	api := populated(t)
	r := run(t, api, func(o *Options) {
		o.Links = fixedLinks{&links.Table{
			Links:   []links.Link{{Link: plan.Link{Name: "cali1", Index: 3}}, {Link: plan.Link{Name: "eth0", Index: 2}}},
			LeftOut: map[string]links.Cause{"lo": links.Loopback},
		}}
	}).known(t)
	shown := func(s plan.Snapshot) string {
		var names []string
		for _, l := range s.Links {
			names = append(names, l.Name)
		}
		return strings.Join(names, " ")
	}
	r.has(t, "eth0", shown)
	if diff := cmp.Diff(map[string]links.Cause{"lo": links.Loopback, "cali1": links.Virtual}, r.UnusableLinks()); diff != "" {
		t.Error(diff)
	}
	api.Put(accepted(configFor("192.0.2.0/24") + "advertisements: [{name: lan, layer2: {interfaces: [cali1]}}]\n"))
	r.has(t, "cali1 eth0", shown)
	if diff := cmp.Diff(map[string]links.Cause{"lo": links.Loopback}, r.UnusableLinks()); diff != "" {
		t.Error(diff)
	}
}

func TestPeersAreAllNodesOnWhichAnAnnouncerCanRun(t *testing.T) {
	api := populated(t)
	windows := newNode("win", "192.0.2.13")
	windows.Labels[corev1.LabelOSStable] = "windows"
	api.Put(windows)
	api.Put(newNode("new"))
	r := run(t, api, nil).known(t)
	got, err := r.Contacts()
	want := map[string]netip.Addr{"n1": netip.MustParseAddr("192.0.2.11"), "n2": netip.MustParseAddr("192.0.2.12")}
	if diff := cmp.Diff(want, got, compareNet); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	own, err := r.GossipAddress()
	if err != nil || own != want["n1"] {
		t.Errorf("own address %v, %v", own, err)
	}
}

func TestPeersKeepToTheFamilyThatIsBound(t *testing.T) {
	api := populated(t)
	api.Put(newNode("n1", "192.0.2.11", "2001:db8::11"))
	api.Put(newNode("n2", "192.0.2.12", "2001:db8::12"))
	got, err := run(t, api, nil).known(t).ContactsOf(netip.MustParseAddr("2001:db8::11"))
	if want := netip.MustParseAddr("2001:db8::12"); err != nil || got["n2"] != want {
		t.Errorf("contacts are %v, %v; want n2 at %s", got, err, want)
	}
}

// The Announced condition is cached, but does not change the snapshot's Services. Otherwise each of
// our own writes would make the next reconcile pass recompute everything.
func TestOwnConditionChangesNoSnapshot(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	before, _ := snapshotOf(r.With(members{}))
	if got := r.Announced("web/shop"); got != (Announced{}) {
		t.Errorf("there is a condition already: %v", got)
	}
	announced := balancer("web", "shop", "192.0.2.100")
	announced.Status.Conditions = append(announced.Status.Conditions, metav1.Condition{
		Type: "ccm-baremetal.io/Announced", Status: metav1.ConditionTrue, Reason: "Layer2", Message: "from n1",
	})
	r.api.Put(announced)
	eventually(t, "the condition", func() string {
		if got, want := r.Announced("web/shop"), (Announced{Status: "True", Reason: "Layer2", Message: "from n1"}); got != want {
			return fmt.Sprintf("is %v", got)
		}
		return ""
	})
	after, _ := snapshotOf(r.With(members{}))
	if &before.Services[0] != &after.Services[0] {
		t.Error("the Services were built again")
	}
}
