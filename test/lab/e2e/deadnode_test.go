package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// markable runs a pod on each node, behind a Service that lets the controller mark them.
func markable(t *testing.T, namespace string) []lab.Pod {
	t.Helper()
	pods, s := serve(t, namespace, "web"), lab.LoadBalancer(namespace, "web", "web")
	s.Annotations = map[string]string{"ccm-baremetal.io/mark-dead-pods": "true"}
	reachable(t, address(t, create(t, s)))
	return pods
}

// marks returns the controller's attempts to write a pod's status since a time.
func marks(t *testing.T, since time.Time) audit.Log {
	t.Helper()
	log, err := cluster.Audit(since)
	must(t, err)
	return log.User(product.Namespace + "/" + product.CCM).On("pods/status")
}

// A cutLog has the times at which each node was unplugged.
type cutLog map[string][]struct{ from, to time.Time }

func (c cutLog) begin(node string) {
	c[node] = append(c[node], struct{ from, to time.Time }{from: time.Now()})
}
func (c cutLog) end(node string) { c[node][len(c[node])-1].to = time.Now() }

// markLag is how long after a node's return its pods may still be marked: 1 s until the next ARP
// request, 1 s while a missed probe counts and, on a shared machine, 3 s for the write.
var markLag = suite.Bound(5*time.Second, 2*time.Second)

// checkMarks fails the test for each mark of a pod whose machine was reachable. A mark
// may come up to markLag after its return.
func (c cutLog) checkMarks(t *testing.T, since time.Time, pods []lab.Pod) {
	t.Helper()
	all := marks(t, since)
	for _, e := range all {
		i := slices.IndexFunc(pods, func(p lab.Pod) bool { return p.Namespace == e.Namespace && p.Name == e.Name })
		if i < 0 || !slices.ContainsFunc(c[pods[i].Node], func(cut struct{ from, to time.Time }) bool {
			return e.Time.After(cut.from) && e.Time.Before(cut.to.Add(markLag))
		}) {
			t.Errorf("%s/%s was marked at %s, on a reachable machine", e.Namespace, e.Name, e.Time.Local().Format("15:04:05.000"))
		}
	}
	t.Logf("%d pods were marked", len(all.Succeeded()))
}

func TestOnlyThePodsOfADeadMachineAreMarked(t *testing.T) {
	atRest(t)
	p := newPlugin(t)
	const namespace, node = "dead-node", "n2"
	pod, begin := markable(t, namespace)[1], time.Now()
	t.Cleanup(func() { startMissing(t); heal(t, node) })
	for _, f := range []fault{
		{name: "a killed announcer", begin: kill(t), repair: revive(t)},
		{name: "no API server", begin: func(h ...string) { must(t, cluster.CutAPI(t.Context(), h...)) }, repair: plug(t)},
		{name: "no other nodes", begin: func(h ...string) { must(t, cluster.CutPeers(t.Context(), h...)) }, repair: plug(t)},
	} {
		f.begin(node)
		time.Sleep(3 * time.Second)
		f.repair(node)
		whole(t)
		if tried := marks(t, begin); len(tried) > 0 {
			t.Fatalf("after %s:\n%s", f.name, tried)
		}
	}

	cut(t)(node)
	waitEvent(t, metav1.NamespaceDefault, node, "Warning NodeDead", pod.Name)
	eventually(t, "one mark of "+pod.Name+" in the audit log", func(context.Context) error {
		if done := marks(t, begin).Succeeded(); len(done) != 1 || done[0].Name != pod.Name {
			return fmt.Errorf("it has:\n%s", done)
		}
		return nil
	})
	p.says([]string{"status"}, node+": pods marked not ready: 1")
	p.says([]string{"explain", namespace + "/web", "--node", "n1"}, "marked not ready: "+pod.Name+" on "+node)

	heal(t, node)
	_, err := cluster.WaitPodReady(bounded(t), namespace, "web", node, true)
	must(t, err)
	if said := p.says([]string{"status"}); strings.Contains(said, "dead-nodes") {
		t.Errorf("status still says:\n%s", said)
	}
}

// asController returns a client with the controller's account, in a pod of that name.
// Its requests in these tests are dry runs.
func asController(t *testing.T, pod string) kubernetes.Interface {
	c := cluster.RESTConfig()
	c.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:" + product.Namespace + ":" + product.CCM,
		Extra:    map[string][]string{"authentication.kubernetes.io/pod-name": {pod}},
	}
	client, err := kubernetes.NewForConfig(c)
	must(t, err)
	return client
}

var dryRun = []string{metav1.DryRunAll}

// wantDenied checks that err is a denial with the admission policy's own message, rather than an
// error in one of its expressions.
func wantDenied(t *testing.T, what string, err error, message string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), "denied request: ") || !strings.Contains(err.Error(), message) {
		t.Errorf("%s: %v, want a denial with %q", what, err, message)
	}
}

func TestPolicyConfinesTheRightToMarkPods(t *testing.T) {
	atRest(t)
	pod := serve(t, "marks", "web", "n1")[0]
	pods := asController(t, "").CoreV1().Pods(pod.Namespace)
	try := func(metadata, status, conditions string) error {
		patch := fmt.Sprintf(`{"metadata": {%s}, "status": {%s "conditions": [%s]}}`, metadata, status, conditions)
		_, err := pods.Patch(bounded(t), pod.Name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{DryRun: dryRun}, "status")
		return err
	}
	const mark = `{"type": "Ready", "status": "False", "reason": "` + product.DeadPodReason + `"}`
	must(t, try("", "", mark))
	for what, c := range map[string]struct{ metadata, status, conditions, message string }{
		"another reason":    {"", "", `{"type": "Ready", "status": "False", "reason": "Other"}`, "from True to False"},
		"no Ready":          {"", "", `{"type": "Ready", "$patch": "delete"}`, "from True to False"},
		"another condition": {"", "", mark + `, {"type": "ContainersReady", "status": "False"}`, "no other condition"},
		"the phase":         {"", `"phase": "Failed",`, mark, "nothing else in the status"},
		"a new field":       {"", `"reason": "Evicted",`, mark, "nothing else in the status"},
		"no address":        {"", `"podIP": null, "podIPs": null,`, mark, "nothing else in the status"},
		"a label":           {`"labels": {"app": "other"}`, "", mark, "metadata"},
		"an annotation":     {`"annotations": {"a": "b"}`, "", mark, "metadata"},
		"a finalizer":       {`"finalizers": ["example.org/a"]`, "", mark, "metadata"},
	} {
		wantDenied(t, what, try(c.metadata, c.status, c.conditions), c.message)
	}
	must(t, cluster.SetPodReady(bounded(t), pod, false))
	_, err := cluster.WaitPodReady(bounded(t), pod.Namespace, "web", pod.Node, false)
	must(t, err)
	wantDenied(t, "Ready to True", try("", "", `{"type": "Ready", "status": "True"}`), "from True to False")
}

func TestPolicyLetsAControllerEvictOnlyItself(t *testing.T) {
	replicas, err := cluster.Client().CoreV1().Pods(product.Namespace).List(bounded(t), metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + product.CCM})
	must(t, err)
	self, other := replicas.Items[0].Name, replicas.Items[1].Name
	client := asController(t, self).CoreV1()
	evict := func(name string) error {
		return client.Pods(product.Namespace).EvictV1(bounded(t), &policyv1.Eviction{
			ObjectMeta: metav1.ObjectMeta{Name: name}, DeleteOptions: &metav1.DeleteOptions{DryRun: dryRun},
		})
	}
	must(t, evict(self))
	wantDenied(t, "another pod", evict(other), "only its own pod")
	_, err = client.Secrets(product.Namespace).Create(bounded(t), &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: "typed"}, Type: "example.org/other",
	}, metav1.CreateOptions{DryRun: dryRun})
	wantDenied(t, "a Secret of another type", err, "only Opaque")
}
