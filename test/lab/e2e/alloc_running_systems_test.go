package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// The control plane's host plays the old machine, which the Service is to replace.
func TestServiceWaitsForTheOnlyIPOfItsPool(t *testing.T) {
	atRest(t)
	ip := netip.MustParseAddr("198.51.100.72")
	temporarily(t, document+"- {name: ingress, priority: 10, namespaces: [only-ip], addresses: ["+ip.String()+"]}\n"+
		"advertisements: [{layer2: {gratuitousRefresh: 5s}}]\n")
	switchOff := answerFor(t, lab.ControlPlane, ip.String()+"/32")
	pods := serve(t, "only-ip", "web")
	s := create(t, lab.LoadBalancer("only-ip", "web", "web"))
	waitEvent(t, "only-ip", "web", "Warning PoolExhausted", "another machine uses it")

	switchOff()
	answeredBy(t, ip, pods)
	has(t, s, ip.String())
}

func TestControllerChoosesNoIPOfTheClusterItself(t *testing.T) {
	atRest(t)
	const ordinary = "198.51.100.61"
	pods := serve(t, "own-ips", "web")
	internal := lab.LoadBalancer("own-ips", "internal", "web")
	internal.Spec.Type = corev1.ServiceTypeClusterIP
	clusterIP := create(t, internal).Spec.ClusterIP
	temporarily(t, document+fmt.Sprintf("- {name: own, autoAssign: false, addresses: [%s, %s, %s]}\n", clusterIP, lab.CertifiedIP, ordinary))

	has(t, create(t, asking("own-ips", "first", "pool", "own")), ordinary)
	second := create(t, asking("own-ips", "second", "pool", "own"))
	waitEvent(t, "own-ips", "second", "Warning PoolExhausted", clusterIP+" is the cluster IP of own-ips/internal")

	annotate(t, second, "addresses", lab.CertifiedIP)
	answeredBy(t, netip.MustParseAddr(lab.CertifiedIP), pods)
}

// This follows the manual's steps for Velero, in a cluster that has given one of the saved IPs away.
func TestRestoredServiceTakesNoIPOfALiveOne(t *testing.T) {
	atRest(t)
	temporarily(t, document+"- {name: three, autoAssign: false, addresses: [198.51.100.74-198.51.100.76]}\n")
	restoredPods, livePods := serve(t, "backed-up", "web"), serve(t, "live", "web")
	taken, free := create(t, asking("backed-up", "taken", "pool", "three")), create(t, asking("backed-up", "free", "pool", "three"))
	takenIP, freeIP := address(t, taken), address(t, free)
	unmarked(t, taken, free)
	backup := []*corev1.Service{get(t, taken), get(t, free)}
	remove(t, taken)
	remove(t, free)
	time.Sleep(time.Second) // timestamps have whole seconds
	live := create(t, asking("live", "web", "addresses", takenIP.String()))
	answeredBy(t, takenIP, livePods)

	withoutCCMs(t)
	for _, saved := range backup {
		restoreLikeVelero(t, saved)
	}
	keepCCMs(t)
	waitEvent(t, "backed-up", "taken", "Warning DuplicateAddress", "live/web")
	has(t, live, takenIP.String())
	answeredBy(t, takenIP, livePods)
	answeredBy(t, freeIP, restoredPods)
	answeredBy(t, address(t, taken), restoredPods)
}

// restoreLikeVelero creates a Service without its status and cluster IP, and then writes the saved
// status.
func restoreLikeVelero(t *testing.T, saved *corev1.Service) {
	t.Helper()
	s := lab.LoadBalancer(saved.Namespace, saved.Name, "web")
	s.Annotations = saved.Annotations
	create(t, s)
	status, err := json.Marshal(map[string]any{"status": saved.Status})
	must(t, err)
	_, err = cluster.Client().CoreV1().Services(s.Namespace).Patch(bounded(t), s.Name, types.MergePatchType, status, metav1.PatchOptions{}, "status")
	must(t, err)
}

// answeredBy waits until these pods answer ten requests in a row to an IP.
func answeredBy(t *testing.T, ip netip.Addr, pods []lab.Pod) {
	t.Helper()
	eventually(t, "namespace "+pods[0].Namespace+" to answer at "+ip.String(), func(ctx context.Context) error {
		for range 10 {
			body, err := cluster.Get(ctx, lab.Client, "http://"+netip.AddrPortFrom(ip, 80).String()+"/")
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(pods, func(p lab.Pod) bool { return strings.Contains(body, p.Name) }) {
				return fmt.Errorf("the answer is %q", body)
			}
		}
		return nil
	})
}

func TestFinalizerOfAnotherControllerStaysUntilTheUserRemovesIt(t *testing.T) {
	atRest(t)
	s := asking("other-cloud", "cloud", "ignore", "true") // until the other controller has served it
	s.Finalizers = []string{upstreamFinalizer}
	s = create(t, s)
	must(t, cluster.SetIngress(bounded(t), s, netip.MustParseAddr("192.0.2.78")))
	annotate(t, s, "ignore", "false")
	waitReason(t, s, "ForeignAddress")
	remove(t, s)

	out, _ := newPlugin(t).run("status")
	if !slices.Contains(get(t, s).Finalizers, upstreamFinalizer) {
		t.Fatal("the finalizer is gone")
	}
	_, arguments, found := strings.Cut(out, "and run: kubectl ")
	if !found {
		t.Fatalf("status prints no command that removes the finalizer:\n%s", out)
	}
	arguments, _, _ = strings.Cut(arguments, "\n")
	_, err := cluster.Run(bounded(t), lab.ControlPlane, "sh", "-c", cluster.KubectlPath()+" "+arguments)
	must(t, err)
	if _, err := cluster.Client().CoreV1().Services(s.Namespace).Get(bounded(t), s.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("the Service is still there: %v", err)
	}
}
