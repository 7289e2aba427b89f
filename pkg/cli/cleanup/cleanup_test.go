package cleanup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// leftovers returns a fake cluster after an uninstall, with two Services and three objects to clean
// up.
func leftovers(lease *coordination.Lease) *fake.Clientset {
	foreign := fakeapi.AllocatedService("foreign", "192.0.2.5")
	foreign.Status.Conditions[0].Type = "example.org/Ready"
	return fake.NewClientset(
		fakeapi.Accepted(fakeapi.LAN), &v1.Secret{ObjectMeta: fakeapi.Ours("ccm-baremetal-gossip")}, lease,
		&v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "ccm-baremetal"}},
		fakeapi.AllocatedService("a", "192.0.2.1"), fakeapi.AllocatedService("b", "192.0.2.2"), foreign,
	)
}

// leaseOf returns a controller Lease that was last renewed age ago.
func leaseOf(age time.Duration) *coordination.Lease {
	who, seconds, at := "cp_1", int32(15), metav1.NewMicroTime(time.Now().Add(-age))
	return &coordination.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "ccm-baremetal", UID: "u"},
		Spec: coordination.LeaseSpec{HolderIdentity: &who, LeaseDurationSeconds: &seconds, RenewTime: &at}}
}

// clean runs cleanup without waiting long between its writes.
func clean(client *fake.Clientset, o options) (report, error) {
	o.namespace = "kube-system"
	if o.pace == 0 {
		o.pace = 1000
	}
	c := &cleaner{client: client, options: o}
	return c.run(context.Background())
}

func writesTo(client *fake.Clientset) []string {
	var out []string
	for _, a := range client.Actions() {
		if verb := a.GetVerb(); verb != "get" && verb != "list" {
			out = append(out, verb+" "+a.GetResource().Resource)
		}
	}
	return out
}

func TestCleanupChangesNothingUnlessToldTo(t *testing.T) {
	client := leftovers(leaseOf(time.Hour))
	result, err := clean(client, options{release: true})
	if err != nil || result.Done || len(result.Services) != 2 || len(result.Objects) != 3 || len(writesTo(client)) != 0 {
		t.Errorf("%+v, %v, wrote %v", result, err, writesTo(client))
	}
	if diff := cmp.Diff([]string{"192.0.2.1"}, result.Services[0].Released); diff != "" {
		t.Error(diff)
	}
}

func TestCleanupLeavesNothingOfOurs(t *testing.T) {
	for _, release := range []bool{false, true} {
		t.Run(fmt.Sprintf("release %v", release), func(t *testing.T) {
			client := leftovers(leaseOf(time.Hour))
			result, err := clean(client, options{release: release, yes: true})
			if err != nil || !result.Done {
				t.Fatalf("%+v, %v", result, err)
			}
			want := []string{"patch services", "patch services", "delete configmaps", "delete secrets", "delete leases"}
			if diff := cmp.Diff(want, writesTo(client)); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
			for name, addresses := range map[string]int{"a": 1, "b": 1, "foreign": 1} {
				svc, err := client.CoreV1().Services("shop").Get(context.Background(), name, metav1.GetOptions{})
				if err != nil {
					t.Fatal(err)
				}
				conditions := 0
				if name == "foreign" {
					conditions = 1
				} else if release {
					addresses = 0
				}
				if len(svc.Status.LoadBalancer.Ingress) != addresses || len(svc.Status.Conditions) != conditions {
					t.Errorf("%s: %+v", name, svc.Status)
				}
			}
			if result, err = clean(client, options{}); err != nil || len(result.Services)+len(result.Objects) != 0 {
				t.Errorf("left: %+v, %v", result, err)
			}
		})
	}
}

func runningAnnouncer() *v1.Pod {
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "announcer-x", Labels: map[string]string{"app.kubernetes.io/name": "announcer"}}}
	pod.Status.Phase = v1.PodRunning
	return pod
}

func TestCleanupChangesNothingWhileTheProgramsRun(t *testing.T) {
	pod, elsewhere := runningAnnouncer(), runningAnnouncer()
	elsewhere.Namespace = "lb"
	for name, c := range map[string]struct {
		age  time.Duration
		pod  *v1.Pod
		want string
	}{
		"a controller":                    {time.Second, nil, "cp_1"},
		"an announcer":                    {time.Hour, pod, "announcer-x"},
		"one that is installed elsewhere": {time.Hour, elsewhere, "lb/announcer-x"},
	} {
		t.Run(name, func(t *testing.T) {
			client := leftovers(leaseOf(c.age))
			if c.pod != nil {
				if err := client.Tracker().Add(c.pod); err != nil {
					t.Fatal(err)
				}
			}
			result, err := clean(client, options{yes: true})
			if err == nil || result.Done || len(writesTo(client)) != 0 || len(result.Running) != 1 || !strings.Contains(result.Running[0], c.want) {
				t.Errorf("%+v, %v, wrote %v", result, err, writesTo(client))
			}
		})
	}
}

func TestCleanupIgnoresOnlyPodsThatCannotBeOurs(t *testing.T) {
	for name, c := range map[string]struct {
		namespace, label string
		hostNetwork      bool
		blocks           bool
	}{
		"a tenant's announcer":                          {"shop", "announcer", false, false},
		"an announcer in another namespace":             {"lb", "announcer", true, true},
		"any announcer in the installation's namespace": {"kube-system", "announcer", false, true},
		"a controller on the pod network":               {"lb", "ccm-baremetal", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			pod, client := runningAnnouncer(), leftovers(leaseOf(time.Hour))
			pod.Namespace = c.namespace
			pod.Labels["app.kubernetes.io/name"] = c.label
			pod.Spec = v1.PodSpec{HostNetwork: c.hostNetwork, ServiceAccountName: c.label, Containers: []v1.Container{{Name: c.label}}}
			if err := client.Tracker().Add(pod); err != nil {
				t.Fatal(err)
			}
			result, err := clean(client, options{yes: true})
			if result.Done == c.blocks || (len(result.Running) > 0) != c.blocks {
				t.Errorf("got %+v, %v", result, err)
			}
		})
	}
}

func TestCleanupWaitsUntilTheLastAnnouncerExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod, client := runningAnnouncer(), leftovers(leaseOf(time.Hour))
		if err := client.Tracker().Add(pod); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(9500*time.Millisecond, func() {
			if writes := writesTo(client); len(writes) != 0 {
				t.Errorf("wrote %v while the announcer was running", writes)
			}
			if err := client.Tracker().Delete(v1.SchemeGroupVersion.WithResource("pods"), pod.Namespace, pod.Name); err != nil {
				t.Error(err)
			}
		})
		result, err := clean(client, options{yes: true, wait: time.Minute})
		if err != nil || !result.Done || result.waited != 10*time.Second {
			t.Errorf("got %+v, %v, want a cleanup after 10s", result, err)
		}
	})
}

func TestCleanupGoesOnPastAFailureAndKeepsTheObjects(t *testing.T) {
	client := leftovers(leaseOf(time.Hour))
	client.PrependReactor("patch", "services", func(a clienttesting.Action) (bool, runtime.Object, error) {
		return a.(clienttesting.PatchAction).GetName() == "a", nil, apierrors.NewForbidden(v1.Resource("services"), "a", errors.New("no right"))
	})
	result, err := clean(client, options{yes: true})
	if err == nil || !strings.Contains(err.Error(), "1 of 2") || !strings.Contains(result.Services[0].Error, "no right") || result.Services[1].Error != "" {
		t.Errorf("%+v, %v", result, err)
	}
	if diff := cmp.Diff([]string{"patch services", "patch services"}, writesTo(client)); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestCleanupTriesAgainAfterAConflict(t *testing.T) {
	client := leftovers(leaseOf(time.Hour))
	conflicts := 2
	client.PrependReactor("patch", "services", func(clienttesting.Action) (bool, runtime.Object, error) {
		if conflicts == 0 {
			return false, nil, nil
		}
		conflicts--
		return true, nil, apierrors.NewConflict(v1.Resource("services"), "a", errors.New("changed"))
	})
	if result, err := clean(client, options{yes: true}); err != nil || result.Services[0].Error != "" {
		t.Errorf("%+v, %v", result, err)
	}
}

func TestCleanupAcceptsAVeryHighPace(t *testing.T) {
	client := leftovers(leaseOf(time.Hour))
	if _, err := clean(client, options{yes: true, pace: 2_000_000_000}); err != nil || len(writesTo(client)) == 0 {
		t.Errorf("%v, wrote %v", err, writesTo(client))
	}
}

func TestCleanupKeepsItsPaceAndStopsWhenTold(t *testing.T) {
	client := leftovers(leaseOf(time.Hour))
	begin := time.Now()
	if _, err := clean(client, options{yes: true, pace: 20}); err != nil || time.Since(begin) < 200*time.Millisecond {
		t.Errorf("five writes took %s, %v", time.Since(begin), err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	client = leftovers(leaseOf(time.Hour))
	c := &cleaner{client: client, options: options{namespace: "kube-system", yes: true, pace: 1}}
	if _, err := c.run(ctx); err == nil || len(writesTo(client)) != 0 {
		t.Errorf("%v, wrote %v", err, writesTo(client))
	}
}

func TestCleanupLeavesASecretOfTheUser(t *testing.T) {
	client := leftovers(leaseOf(time.Hour))
	secret := &v1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "ccm-baremetal-gossip"}}
	if _, err := client.CoreV1().Secrets("kube-system").Update(context.Background(), secret, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	result, err := clean(client, options{})
	if err != nil || len(result.Objects) != 2 {
		t.Errorf("%+v, %v", result, err)
	}
}

func TestCleanupIsPrinted(t *testing.T) {
	for _, c := range []struct {
		result report
		want   string
	}{
		{report{namespace: "lb"}, "Nothing of ours is left on Services or in namespace lb.\n"},
		{report{namespace: "lb", Services: []cleanedService{{Service: "shop/web", Conditions: []string{"c"}, Finalizer: true, Kept: []string{"192.0.2.1"}}}},
			"SERVICE   REMOVED           KEPT\nshop/web  c, the finalizer  192.0.2.1\n" +
				"No object of ours is in namespace lb. If you installed into another, name it; see --help.\n" +
				"Nothing has been changed. With --yes all of this is removed; the addresses stay in the status, but are not announced.\n"},
		{report{Done: true, Services: []cleanedService{{Service: "shop/web", Conditions: []string{"c"}, Released: []string{"192.0.2.1"}, Error: "no right"}},
			Objects: []cleanedObject{{Kind: "Lease", Name: "kube-system/x"}}},
			"SERVICE   REMOVED       KEPT  RESULT\nshop/web  c, 192.0.2.1  -     FAILED: no right\nLease kube-system/x: done\nProcessed: 1 Service, 1 object.\n"},
		{report{Running: []string{"pod x"}, Objects: []cleanedObject{{Kind: "Lease", Name: "kube-system/x"}}},
			"Lease kube-system/x\nstill runs: pod x\nNothing has been changed. Stop what still runs (helm uninstall, or kubectl delete -k), or it would restore what is removed. If you just have, add --wait 2m.\n"},
	} {
		var b bytes.Buffer
		if err := output.Write(&b, output.Text, c.result); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, b.String()); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	}
}

func TestCleanupWaitsForTheLeaseToRunOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := leftovers(leaseOf(0))
		if result, err := clean(client, options{yes: true, wait: 5 * time.Second}); err == nil || result.Done {
			t.Errorf("after 5 s: %+v, %v", result, err)
		}
		if result, err := clean(client, options{yes: true, wait: time.Minute}); err != nil || !result.Done {
			t.Errorf("after a minute: %+v, %v", result, err)
		}
	})
}

// nodeWith returns a Node whose Ready condition has the given status.
func nodeWith(name string, ready v1.ConditionStatus) *v1.Node {
	node := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	node.Status.Conditions = []v1.NodeCondition{{Type: v1.NodeReady, Status: ready}}
	return node
}

// announcerOn returns a running announcer pod on node, which is terminating if deleted is true.
func announcerOn(node string, deleted bool) *v1.Pod {
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "announcer-" + node, Labels: map[string]string{"app.kubernetes.io/name": "announcer"}}}
	pod.Spec.NodeName, pod.Status.Phase = node, v1.PodRunning
	if deleted {
		pod.DeletionTimestamp = new(metav1.Now())
	}
	return pod
}

func TestCleanupDoesNotWaitForAnUnreachableNode(t *testing.T) {
	for name, c := range map[string]struct {
		ready              v1.ConditionStatus
		deleted, forbidden bool
		done               bool
		want               string
	}{
		"unreachable":         {ready: v1.ConditionUnknown, deleted: true, done: true, want: "stays: pod kube-system/announcer-n3, until the unreachable Node n3"},
		"still installed":     {ready: v1.ConditionUnknown, want: "helm uninstall"},
		"not yet unreachable": {ready: v1.ConditionTrue, deleted: true, want: "still terminating on n3"},
		"only not Ready":      {ready: v1.ConditionFalse, deleted: true, want: "still terminating on n3"},
		"Nodes are forbidden": {ready: v1.ConditionUnknown, deleted: true, forbidden: true, want: "still terminating on n3"},
	} {
		t.Run(name, func(t *testing.T) {
			node := nodeWith("n3", c.ready)
			pod := announcerOn(node.Name, c.deleted)
			client := leftovers(leaseOf(time.Hour))
			if err := errors.Join(client.Tracker().Add(node), client.Tracker().Add(pod)); err != nil {
				t.Fatal(err)
			}
			client.PrependReactor("list", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) {
				return c.forbidden, nil, apierrors.NewForbidden(v1.Resource("nodes"), "", errors.New("no"))
			})
			result, err := clean(client, options{yes: true})
			var printed bytes.Buffer
			if err := output.Write(&printed, output.Text, result); err != nil {
				t.Fatal(err)
			}
			if result.Done != c.done || (err == nil) != c.done || !strings.Contains(printed.String(), c.want) {
				t.Errorf("done: %t, %v, and it says:\n%s", result.Done, err, &printed)
			}
		})
	}
}

// failedCleanup runs cleanup, which must fail, and returns its output.
func failedCleanup(t *testing.T, client *fake.Clientset, o options) string {
	t.Helper()
	result, err := clean(client, o)
	if err == nil {
		t.Error("cleanup has succeeded")
	}
	var b strings.Builder
	if err := output.Write(&b, output.Text, result); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestCleanupClaimsNothingOfWhatItCouldNotRead(t *testing.T) {
	for _, resource := range []string{"pods", "services", "secrets"} {
		client := leftovers(leaseOf(time.Hour))
		client.PrependReactor("*", resource, func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewForbidden(v1.Resource(resource), "", errors.New("no"))
		})
		if got := failedCleanup(t, client, options{yes: true}); got != "Nothing has been changed.\n" {
			t.Errorf("without the permission for %s it says: %s", resource, got)
		}
	}
}

func TestCleanupAdvisesWaitingOnlyIfThatCanHelp(t *testing.T) {
	for name, c := range map[string]struct {
		wait      time.Duration
		installed bool
		want      string
	}{
		"just uninstalled":    {want: "Run this again with --yes --wait 2m"},
		"a short wait":        {wait: 10 * time.Second, want: "Run this again with --yes --wait 2m"},
		"a pod that is stuck": {wait: 2 * time.Minute, want: "Check the kubelet"},
		"during a rollout":    {installed: true, want: "helm uninstall"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := leftovers(leaseOf(time.Hour))
				objects := []runtime.Object{announcerOn("n3", true)}
				if c.installed {
					// A pod that is not deleted counts even on an unreachable Node.
					objects = append(objects, announcerOn("n1", false), nodeWith("n1", v1.ConditionUnknown))
				}
				for _, o := range objects {
					if err := client.Tracker().Add(o); err != nil {
						t.Fatal(err)
					}
				}
				if got := failedCleanup(t, client, options{yes: true, wait: c.wait}); !strings.Contains(got, c.want) {
					t.Errorf("it says:\n%s", got)
				}
			})
		})
	}
}
