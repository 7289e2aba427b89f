package deadnode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	announcerPort = 7957
	kubeletPort   = 10250
)

// A cluster simulates nodes, announcers and an API server in a synctest bubble.
type cluster struct {
	t        *testing.T
	api      *fake.Clientset
	events   *record.FakeRecorder
	nodes    []*v1.Node
	config   config.Config
	reporter *nodereport.Server // shared by all announcers
	serve    http.Handler       // the announcers' HTTP handler

	mu     sync.Mutex
	silent map[string]bool // targets that drop packets, as NODE or NODE:PORT
	closed map[string]bool // nodes whose announcer has exited
	dead   map[string]nodereport.Finding
	log    bytes.Buffer
}

// newCluster returns a cluster with size nodes, named n1 and up, and the Service shop/web with a
// pod web-NODE on each.
func newCluster(t *testing.T, size int) *cluster {
	c := &cluster{t: t, api: fake.NewSimpleClientset(), events: record.NewFakeRecorder(10), silent: map[string]bool{}, closed: map[string]bool{}, dead: map[string]nodereport.Finding{}}
	c.config.Nodes.DeadAfter = 1500 * time.Millisecond
	c.reporter = &nodereport.Server{Dead: c.reported, Keys: func() ([][]byte, error) { return gossipKeys(), nil }, Changed: new(nodereport.Signal)}
	c.serve = c.reporter
	var names []string
	for i := 1; i <= size; i++ {
		name := fmt.Sprint("n", i)
		names = append(names, name)
		c.nodes = append(c.nodes, &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: v1.NodeStatus{
			Conditions:      []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
			Addresses:       []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: fmt.Sprint("192.0.2.", i)}},
			DaemonEndpoints: v1.NodeDaemonEndpoints{KubeletEndpoint: v1.DaemonEndpoint{Port: kubeletPort}},
		}})
		c.add(newLease(name, "1"))
	}
	c.addApp("web", "ReplicaSet", nil, names...)
	c.api.PrependReactor("list", "pods", c.listPods)
	c.api.PrependReactor("patch", "pods", c.checkPreconditions)
	return c
}

func gossipKeys() [][]byte { return [][]byte{[]byte("key")} }

func newLease(node, version string) *coordinationv1.Lease {
	return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: v1.NamespaceNodeLease, Name: node, ResourceVersion: version}}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) add(o runtime.Object) { c.must(c.api.Tracker().Add(o)) }

// addApp adds a managed Service, modified by edit, with a ready pod on each of nodes.
func (c *cluster) addApp(app, ownerKind string, edit func(*v1.Service), nodes ...string) {
	selector := map[string]string{"app": app}
	svc := &v1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: app},
		Spec:       v1.ServiceSpec{Type: v1.ServiceTypeLoadBalancer, Selector: selector},
		Status:     v1.ServiceStatus{Conditions: []metav1.Condition{{Type: config.ConditionAllocated, Status: metav1.ConditionTrue}}},
	}
	if edit != nil {
		edit(svc)
	}
	slice := &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: app, Labels: map[string]string{discoveryv1.LabelServiceName: app}}}
	for _, node := range nodes {
		node, unready := strings.CutSuffix(node, " unready")
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{NodeName: &node, Conditions: discoveryv1.EndpointConditions{Ready: new(!unready)}})
		c.add(&v1.Pod{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: "shop", Name: app + "-" + node, Labels: selector, UID: types.UID(app + node), ResourceVersion: "1",
				OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: ownerKind, Controller: new(true)}},
			},
			Spec:   v1.PodSpec{NodeName: node},
			Status: v1.PodStatus{Conditions: []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}},
		})
	}
	c.add(svc)
	c.add(slice)
}

var podResource = v1.SchemeGroupVersion.WithResource("pods")

func (c *cluster) pods() []v1.Pod {
	list, err := c.api.Tracker().List(podResource, v1.SchemeGroupVersion.WithKind("Pod"), "")
	c.must(err)
	return list.(*v1.PodList).Items
}

// listPods is a reactor that applies the spec.nodeName field selector, which the fake client
// ignores.
func (c *cluster) listPods(a clienttesting.Action) (bool, runtime.Object, error) {
	node, _ := a.(clienttesting.ListAction).GetListRestrictions().Fields.RequiresExactMatch("spec.nodeName")
	return true, &v1.PodList{Items: slices.DeleteFunc(c.pods(), func(p v1.Pod) bool { return p.Spec.NodeName != node })}, nil
}

// checkPreconditions is a reactor that rejects a patch unless it has the pod's UID and
// resourceVersion. It also rejects a second mark, because the fake client does not update versions.
func (c *cluster) checkPreconditions(a clienttesting.Action) (bool, runtime.Object, error) {
	action := a.(clienttesting.PatchAction)
	var patch v1.Pod
	c.must(json.Unmarshal(action.GetPatch(), &patch))
	stored, err := c.api.Tracker().Get(podResource, action.GetNamespace(), action.GetName())
	c.must(err)
	if p := stored.(*v1.Pod); patch.UID != p.UID || patch.ResourceVersion != p.ResourceVersion || !serving(p) {
		return true, nil, apierrors.NewConflict(podResource.GroupResource(), p.Name, errors.New("changed"))
	}
	return false, nil, nil
}

// start runs a Marker until the test ends, and waits for its first probes of the nodes.
func (c *cluster) start() *Marker {
	defer time.Sleep(5 * time.Second)
	return c.launch()
}

func (c *cluster) launch() *Marker {
	m := New(Options{
		Client: c.api, CloseIdle: func() {}, Events: c.events, Log: slog.New(slog.NewTextHandler(c, nil)),
		Nodes: func() []*v1.Node { return c.nodes }, Config: func() *config.Config { return &c.config }, Keys: gossipKeys,
		Dial: c.dial, AnnouncerPort: announcerPort,
	})
	done := make(chan struct{})
	go func() { m.Run(c.t.Context()); close(done) }()
	c.t.Cleanup(func() { <-done })
	return m
}

// Write collects the log output.
func (c *cluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

func (c *cluster) logged(text string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Count(c.log.String(), text)
}

func (c *cluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	to := netip.MustParseAddrPort(address)
	node := fmt.Sprint("n", to.Addr().As4()[3])
	c.mu.Lock()
	silent := c.silent[node] || c.silent[fmt.Sprint(node, ":", to.Port())]
	closed := c.closed[node]
	c.mu.Unlock()
	switch {
	case silent:
		<-ctx.Done()
		return nil, ctx.Err()
	case closed, to.Port() != announcerPort:
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go func() { _ = http.Serve(&oneConnection{conn: far}, c.serve) }()
	return near, nil
}

// oneConnection is a listener that accepts once.
type oneConnection struct{ conn net.Conn }

func (c *oneConnection) Accept() (conn net.Conn, err error) {
	if conn, c.conn = c.conn, nil; conn == nil {
		err = net.ErrClosed
	}
	return conn, err
}
func (c *oneConnection) Close() error   { return nil }
func (c *oneConnection) Addr() net.Addr { return &net.TCPAddr{} }

func (c *cluster) reported() (map[string]nodereport.Finding, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.dead), nil
}

// silence sets whether targets, given as NODE or NODE:PORT, drop the controller's packets.
func (c *cluster) silence(silent bool, targets ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, target := range targets {
		c.silent[target] = silent
	}
}

// report makes the announcers report nodes as unreachable, after a detection delay of 250 ms.
func (c *cluster) report(nodes ...string) {
	since := time.Now()
	time.Sleep(250 * time.Millisecond)
	c.mu.Lock()
	for _, node := range nodes {
		c.dead[node] = nodereport.Finding{Since: since, Silent: true}
	}
	c.mu.Unlock()
	c.reporter.Changed.Notify()
}

// reportGone makes the announcers report that no Kubernetes component responds on node. If right is
// set, that is true, and the node's kernel refuses all connections.
func (c *cluster) reportGone(node string, right bool) {
	c.mu.Lock()
	c.closed[node], c.dead[node] = right, nodereport.Finding{Since: time.Now()}
	c.mu.Unlock()
	c.reporter.Changed.Notify()
}

// reportAlone makes an announcer report nodes as dead without confirmation from other announcers.
func (c *cluster) reportAlone(nodes ...string) {
	c.mu.Lock()
	for _, node := range nodes {
		c.dead[node] = nodereport.Finding{Since: time.Now(), Alone: true}
	}
	c.mu.Unlock()
	c.reporter.Changed.Notify()
}

// renew renews the Leases of nodes every 10 s, as their kubelets would, until the test ends.
func (c *cluster) renew(nodes ...string) {
	leases := coordinationv1.SchemeGroupVersion.WithResource("leases")
	go func() {
		for version := 2; sleep(c.t.Context(), 10*time.Second); version++ {
			for _, node := range nodes {
				if err := c.api.Tracker().Update(leases, newLease(node, fmt.Sprint(version)), v1.NamespaceNodeLease); err != nil {
					c.t.Error(err)
				}
			}
		}
	}()
}

func (c *cluster) kill(nodes ...string) {
	c.silence(true, nodes...)
	c.report(nodes...)
}

// wantMarked sleeps for after, and then checks that exactly the pods in want are marked not ready.
func (c *cluster) wantMarked(after time.Duration, want ...string) {
	c.t.Helper()
	time.Sleep(after)
	var got []string
	for _, p := range c.pods() {
		if ready := p.Status.Conditions[0]; ready.Status == v1.ConditionFalse && ready.Reason == config.DeadPodReason {
			got = append(got, p.Name)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		c.t.Errorf("marked are %v, want %v", got, want)
	}
}

// revivePod sets a pod back to Ready, as a live kubelet would.
func (c *cluster) revivePod(name string) {
	stored, err := c.api.Tracker().Get(podResource, "shop", name)
	c.must(err)
	stored.(*v1.Pod).Status.Conditions = []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}
	c.must(c.api.Tracker().Update(podResource, stored, "shop"))
}

// refuse makes matching API requests fail with err for the duration length.
func (c *cluster) refuse(verb, resource string, length time.Duration, err error) {
	until := time.Now().Add(length)
	c.api.PrependReactor(verb, resource, func(clienttesting.Action) (bool, runtime.Object, error) {
		return time.Now().Before(until), nil, err
	})
}
