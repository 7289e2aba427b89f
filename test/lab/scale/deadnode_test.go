package scale

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

const (
	allServices   = 5000
	deadEndpoints = 100 // each of another Service

	// No advertisement selects the Services, so announcers send no ARP for them.
	crowdedConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools: [{addresses: [198.18.0.0/19]}]
advertisements: [{serviceSelector: announced, layer2: {}}]
`
)

// A real API server has 5,000 Services in one namespace, and a machine with 100 of their
// endpoints dies. The pods are only objects: the kubelets are stopped.
func TestDeadNodeAmongManyServices(t *testing.T) {
	if os.Getenv("CCM_SOAK") == "" {
		t.Skip("writes 5,000 Services to a real API server: set CCM_SOAK=1")
	}
	l := lab.New(t, lab.Options{Nodes: 3})
	p, err := product.Install(t.Context(), l, product.Options{Config: crowdedConfiguration})
	expect.Must(t, err)
	expect.Must(t, p.Ready(expect.Bounded(t)))
	crowd(t, l)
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
	if err := promises.PodsMarked.Check(last); err != nil {
		t.Error(err)
	}
}

// crowd creates the Services, and for the first ones a ready pod on n1 and one on n2.
func crowd(t *testing.T, l *lab.Lab) {
	for _, node := range []string{"n1", "n2"} {
		expect.Must(t, l.PauseKubelet(node))
	}
	config := l.RESTConfig()
	config.QPS = -1
	client, err := corev1client.NewForConfig(config)
	expect.Must(t, err)
	var writers errgroup.Group
	writers.SetLimit(4)
	for i := range allServices {
		writers.Go(func() error {
			name := fmt.Sprint("app-", i)
			s := lab.LoadBalancer(metav1.NamespaceDefault, name, name)
			s.Labels = map[string]string{"service.kubernetes.io/service-proxy-name": "none"} // spares kube-proxy
			s.Annotations = map[string]string{"ccm-baremetal.io/mark-dead-pods": "true"}
			s.Spec.AllocateLoadBalancerNodePorts = new(false)
			if i >= deadEndpoints {
				s.Spec.Selector = nil // spares kube-controller-manager
			}
			_, err := client.Services(s.Namespace).Create(t.Context(), s, metav1.CreateOptions{})
			for node := 1; node <= 2 && i < deadEndpoints && err == nil; node++ {
				err = createReadyPod(t.Context(), client, name, node, i+2)
			}
			return err
		})
	}
	expect.Must(t, writers.Wait())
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

func waitQuiet(t *testing.T, l *lab.Lab) {
	expect.Within(t, 20*time.Minute, "ten seconds without a write", func(context.Context) error {
		begin := time.Now()
		time.Sleep(10 * time.Second)
		if n := len(writes(t, l, begin)); n > 0 {
			return fmt.Errorf("%d writes", n)
		}
		return nil
	})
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
