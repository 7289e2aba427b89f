package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// TestAddressesMoveOnlyForACause checks that 50 addresses move at most once, and only when
// necessary. It observes a client's open connections and the MACs in ARP replies.
func TestAddressesMoveOnlyForACause(t *testing.T) {
	atRest(t)
	t.Cleanup(func() { startMissing(t); enforce(t, document) })
	enforce(t, withHomes(withMembership("settle: 2s"))+"drainOnCordon: true\n")
	t.Run("ReplacedPod", testReplacedPod)
	f := launch(t, "moves")
	t.Run("NetworkUnavailable", func(t *testing.T) { f.unnoticed(t, restartCalico) })
	t.Run("FirstAnnouncers", func(t *testing.T) { f.unnoticed(t, startOneByOne) })
	t.Run("Cordon", f.testCordons)
	t.Run("BriefOutage", f.testBriefOutage)
}

// testReplacedPod runs a scenario in which the pod on the owner is not ready for a moment. A
// connection that was opened meanwhile lives on.
func testReplacedPod(t *testing.T) {
	pods := serve(t, "replaced", "web", "n1", "n2")
	s := lab.LoadBalancer("replaced", "web", "web")
	s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	a := address(t, create(t, s))
	o := watch(t, a)
	time.Sleep(time.Second) // a shorter run of answers would not count as one of an owner
	first := owner(t, o)
	atHome(t, s, first)
	pod, mark := pods[slices.Index([]string{"n1", "n2"}, first)], time.Now()
	must(t, cluster.SetPodReady(bounded(t), pod, false))
	reply, err := o.WaitOther(bounded(t), mark, macOf(first))
	must(t, err)
	atHome(t, s, cluster.HostOf(reply.MAC))
	took := time.Since(reply.Time)
	if t.Logf("the home followed within %s", took); took > 5*time.Second {
		t.Error("want a second")
	}
	echo := dialEcho(t, a)
	must(t, echo())
	must(t, cluster.SetPodReady(bounded(t), pod, true))
	time.Sleep(3 * time.Second)
	if err, moves := echo(), o.Moves(mark, 300*time.Millisecond); err != nil || moves != 1 {
		t.Errorf("%d moves; the connection: %v\n%s", moves, err, o)
	}
}

// atHome waits until a node is the home of a Service's one address.
func atHome(t *testing.T, s *corev1.Service, node string) {
	t.Helper()
	eventually(t, node+" to be the home of "+s.Name, func(context.Context) error {
		if homes := placed(t, s); !strings.HasSuffix(homes, " "+node) {
			return fmt.Errorf("homes: %s", homes)
		}
		return nil
	})
}

// allAtHome waits until each address of a namespace has its owner as its home.
func allAtHome(t *testing.T, namespace string, owners map[netip.Addr]string) {
	t.Helper()
	eventually(t, "the homes to follow", func(ctx context.Context) error {
		out, err := cluster.Kubectl(ctx, "-n", namespace, "get", "services", "-o", "jsonpath={..message} ")
		for a, node := range owners {
			if want := fmt.Sprintf("%s has its home on %s ", a, node); err == nil && !strings.Contains(out, want) {
				return fmt.Errorf("none says %q", want)
			}
		}
		return err
	})
}

// restartCalico sets the condition as Calico does while its pod is replaced: on each
// node in turn, then on all at once.
func restartCalico(t *testing.T, _ string) {
	for _, nodes := range append(slices.Collect(slices.Chunk(names(), 1)), names()) {
		for _, status := range []string{"True", "False"} {
			patch := fmt.Appendf(nil, `{"status":{"conditions":[{"type":"NetworkUnavailable","status":%q}]}}`, status)
			for _, n := range nodes {
				_, err := cluster.Client().CoreV1().Nodes().PatchStatus(bounded(t), n, patch)
				must(t, err)
			}
			if status == "True" {
				time.Sleep(time.Duration(times(2, 20)) * time.Second)
			}
		}
	}
}

// startOneByOne imitates a migration from another product. Its announcers are gone, clients still
// send to its owners, and our announcers start for the first time, one node after another.
func startOneByOne(t *testing.T, _ string) {
	kill(t)(names()...)
	forgetThePast(t)
	services := cluster.Client().CoreV1().Services("moves")
	for name := range allocatedIPs(t, "moves") {
		patch := fmt.Appendf(nil, `{"status":{"conditions":[{"$patch":"delete","type":%q}]}}`, announcedCondition)
		_, err := services.Patch(bounded(t), name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
		must(t, err)
	}
	for i, n := range names() {
		time.Sleep(time.Duration(min(i, 1)) * 3 * time.Second)
		revive(t)(n)
	}
}

// testCordons cordons two nodes in turn, as kured does. The second node's addresses refill the
// first node.
func (f *addressSet) testCordons(t *testing.T) {
	nobodySettles(t)
	for _, node := range names()[:2] {
		cordon := func(on bool) {
			must(t, cluster.EditNode(bounded(t), node, func(n *corev1.Node) { n.Spec.Unschedulable = on }))
		}
		l := loss{owners: f.settled(t, time.Now(), healBound), victims: []string{node}, at: time.Now()}
		f.planned(t, node, func() { cordon(true); f.silentNode(t, node) })
		cordon(false)
		whole(t)
		counts := slices.Sorted(maps.Values(shares(f.settled(t, time.Now(), healBound))))
		f.undisturbed(t, l)
		if moves, want := f.moves(l.at), len(owned(l.owners, node)); moves != want || !slices.Equal(counts, []int{16, 17, 17}) {
			t.Errorf("%s: %d moves, want %d; the others own %v", node, moves, want, counts)
		}
	}
}

// testBriefOutage disconnects a node, and reconnects it long before Kubernetes would notice.
func (f *addressSet) testBriefOutage(t *testing.T) {
	l := f.lose(t, 1, cut(t))
	after := f.settled(t, time.Now(), healBound)
	allAtHome(t, "moves", after)
	f.repair(t, l, plug(t))
	nobodySettles(t)
	if now := f.settled(t, time.Now(), healBound); !maps.Equal(now, after) {
		t.Errorf("with %v back the nodes own %v, and owned %v", l.victims, shares(now), shares(after))
	}
}

func nobodySettles(t *testing.T) {
	t.Helper()
	othersSee(t, "no node", "settling", func(m debugMember) bool { return m.Settling })
}
