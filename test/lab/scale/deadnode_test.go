package scale

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/metadata"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	allServices    = 5000
	deadEndpoints  = 100 // each of another Service
	parallelWrites = 16  // as in the controller

	// No advertisement selects the Services, so announcers send no ARP for them.
	crowdedConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools: [{name: default, addresses: [198.18.0.0/19]}]
advertisements: [{serviceSelector: announced, layer2: {}}]
`
)

// A real API server has 5,000 Services in one namespace, and a machine with 100 of their
// endpoints dies. The pods are only objects: the kubelets are stopped.
func TestDeadNodeAmongManyServices(t *testing.T) {
	suite.Slow(t, "writes 5,000 Services to a real API server")
	l := lab.New(t, lab.Options{Nodes: 3})
	client := unlimitedClient(t, l)
	createServices(t, client)
	p, err := product.Install(t.Context(), l, product.Options{Config: crowdedConfiguration, WithoutRules: true})
	expect.Must(t, err)
	expect.Must(t, p.Ready(expect.Bounded(t)))
	createPods(t, l, client)
	waitQuiet(t, l)

	without := memoryAtRest(t, p, "--controllers=*,-dead-node-controller")
	with := memoryAtRest(t, p)
	if t.Logf("the leader has %d MiB, and %d MiB without marking", with>>20, without>>20); 5*with > 6*without {
		t.Error("want a fifth more at most")
	}

	fault := time.Now()
	expect.Must(t, l.KillNode(expect.Bounded(t), "n1"))
	time.Sleep(10 * time.Second)
	marks := writes(t, l, fault).On("pods/status").Succeeded()
	if len(marks) != deadEndpoints {
		t.Fatalf("%d pods are marked, want %d", len(marks), deadEndpoints)
	}
	first, last := marks[0].Time.Sub(fault), marks[len(marks)-1].Time.Sub(fault)
	t.Logf("marked from %.2f s to %.2f s after the fault", first.Seconds(), last.Seconds())

	// Other work would slow these updates down, and so excuse slow marks.
	waitQuiet(t, l)
	updates := timeToUpdate(t, client, marks)
	t.Logf("the API server needs %.2f s to update these pods for the test itself", updates.Seconds())

	// The first mark follows all of the controller's probes and reads. The others wait only for the
	// API server, which shares this machine's cores with the whole cluster.
	expect.Must(t, promises.PodsMarked.Check(first))
	if err := promises.PodsMarked.Check(last); err != nil && last-first > 2*updates {
		t.Errorf("the API server's speed does not explain the last mark: %v", err)
	}
}

// timeToUpdate makes the marked pods ready again, by writing the same fields as a mark. It returns
// how long that took.
func timeToUpdate(t *testing.T, client corev1client.PodsGetter, marks audit.Log) time.Duration {
	began := time.Now()
	patch, err := json.Marshal(map[string]corev1.PodStatus{"status": {Conditions: []corev1.PodCondition{{
		Type: corev1.PodReady, Status: corev1.ConditionTrue, Reason: "Test", Message: "ready again", LastTransitionTime: metav1.Now(),
	}}}})
	expect.Must(t, err)
	writeAll(t, len(marks), func(i int) error {
		_, err := client.Pods(marks[i].Namespace).Patch(t.Context(), marks[i].Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
		return err
	})
	return time.Since(began)
}

func unlimitedClient(t *testing.T, l *lab.Lab) *corev1client.CoreV1Client {
	c := l.RESTConfig()
	c.QPS = -1
	client, err := corev1client.NewForConfig(c)
	expect.Must(t, err)
	return client
}

// writeAll calls write concurrently for each index below count.
func writeAll(t *testing.T, count int, write func(i int) error) {
	t.Helper()
	var writers errgroup.Group
	writers.SetLimit(parallelWrites)
	for i := range count {
		writers.Go(func() error { return write(i) })
	}
	expect.Must(t, writers.Wait())
}

func appName(i int) string { return fmt.Sprint("app-", i) }

// createServices creates the Services with the status that the product would give them. At their
// rate limit, three announcers would need 14 minutes to write it.
func createServices(t *testing.T, client corev1client.ServicesGetter) {
	api := client.Services(metav1.NamespaceDefault)
	writeAll(t, allServices, func(i int) error {
		s := lab.LoadBalancer(metav1.NamespaceDefault, appName(i), appName(i))
		s.Labels = map[string]string{"service.kubernetes.io/service-proxy-name": "none"} // spares kube-proxy
		s.Annotations = map[string]string{"ccm-baremetal.io/mark-dead-pods": "true"}
		s.Spec.AllocateLoadBalancerNodePorts = new(false)
		if i >= deadEndpoints {
			s.Spec.Selector = nil // spares kube-controller-manager
		}
		s, err := api.Create(t.Context(), s, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		s.Status = unannouncedStatus(fmt.Sprintf("198.18.%d.%d", i/250, 1+i%250))
		_, err = api.UpdateStatus(t.Context(), s, metav1.UpdateOptions{})
		return err
	})
}

func unannouncedStatus(address string) corev1.ServiceStatus {
	const why = plan.NoEndpoints
	return corev1.ServiceStatus{
		LoadBalancer: corev1.LoadBalancerStatus{Ingress: []corev1.LoadBalancerIngress{{IP: address}}},
		Conditions: []metav1.Condition{{
			Type: config.ConditionAllocated, Status: metav1.ConditionTrue, LastTransitionTime: metav1.Now(),
			Reason: "Allocated", Message: address + ` from pool "default"`,
		}, {
			Type: config.ConditionAnnounced, Status: metav1.ConditionFalse, LastTransitionTime: metav1.Now(),
			Reason: string(why), Message: fmt.Sprintf("not announcing %s: %s", address, why.Meaning()),
		}},
	}
}

// createPods gives each of the first Services a ready pod on n1, and another on n2.
func createPods(t *testing.T, l *lab.Lab, client corev1client.PodsGetter) {
	for node := 1; node <= 2; node++ {
		expect.Must(t, l.PauseKubelet(fmt.Sprint("n", node)))
		writeAll(t, deadEndpoints, func(i int) error { return createReadyPod(t.Context(), client, appName(i), node, i+2) })
	}
}

func createReadyPod(ctx context.Context, client corev1client.PodsGetter, app string, node, host int) error {
	pods := client.Pods(metav1.NamespaceDefault)
	pod, err := pods.Create(ctx, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{GenerateName: app + "-", Labels: map[string]string{lab.AppLabel: app}},
		Spec:       corev1.PodSpec{NodeName: fmt.Sprint("n", node), Containers: []corev1.Container{{Name: "lab", Image: lab.PodImage}}},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	pod.Status.Phase, pod.Status.PodIP = corev1.PodRunning, fmt.Sprintf("10.244.%d.%d", node, host)
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	_, err = pods.UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	return err
}

// writes returns both programs' API writes after since, except for Lease renewals.
func writes(t *testing.T, l *lab.Lab, since time.Time) audit.Log {
	log, err := l.Audit(since)
	expect.Must(t, err)
	return log.Writes().Where(func(e audit.Event) bool {
		const accounts = "system:serviceaccount:" + product.Namespace + ":"
		return (e.User == accounts+product.CCM || e.User == accounts+product.Announcer) && e.Resource != "leases"
	})
}

// waitQuiet waits for ten seconds in which our programs write nothing, and no pod or endpoint
// changes. The audit log omits kube-controller-manager, which updates the endpoints after the pods.
func waitQuiet(t *testing.T, l *lab.Lab) {
	client, err := metadata.NewForConfig(l.RESTConfig())
	expect.Must(t, err)
	expect.Within(t, 5*time.Minute, "ten seconds without a write", func(ctx context.Context) error {
		begin := time.Now()
		before, err := endpointVersions(ctx, client)
		if err != nil {
			return err
		}
		time.Sleep(10 * time.Second)
		after, err := endpointVersions(ctx, client)
		if err != nil {
			return err
		}
		if !slices.Equal(before, after) {
			return errors.New("pods or endpoints are still changing")
		}
		if w := writes(t, l, begin); len(w) > 0 {
			return fmt.Errorf("written:\n%s", w)
		}
		return nil
	})
}

// endpointVersions returns the resource version of each pod, Endpoints object and EndpointSlice.
func endpointVersions(ctx context.Context, client metadata.Interface) (versions []string, err error) {
	for _, resource := range []schema.GroupVersionResource{
		corev1.SchemeGroupVersion.WithResource("pods"),
		corev1.SchemeGroupVersion.WithResource("endpoints"),
		discoveryv1.SchemeGroupVersion.WithResource("endpointslices"),
	} {
		list, err := client.Resource(resource).Namespace(metav1.NamespaceDefault).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", resource.Resource, err)
		}
		for _, item := range list.Items {
			versions = append(versions, item.ResourceVersion)
		}
	}
	return versions, nil
}

// memoryAtRest starts a new controller, and returns its resident bytes after half a minute.
func memoryAtRest(t *testing.T, p *product.Product, flags ...string) uint64 {
	expect.Must(t, p.CCM(0).Stop(expect.Bounded(t)))
	begin := time.Now()
	ccm, err := p.StartCCM(0, flags...)
	expect.Must(t, err)
	time.Sleep(30 * time.Second)
	if w := writes(t, p.Lab, begin).On("pods/status"); len(w) > 0 {
		t.Errorf("written at rest:\n%s", w)
	}
	usage, err := ccm.Usage()
	expect.Must(t, err)
	return usage.Memory
}
