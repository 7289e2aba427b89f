package e2e

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// TestDetectionForVirtualMachines measures the preset vm by the requests of a client.
func TestDetectionForVirtualMachines(t *testing.T) {
	suite.Slow(t, "takes minutes, and checks timing")
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t); plug(t)(names()...); restarted(t, document) })
	restarted(t, withMembership("settle: 0s, detection: vm"))
	serve(t, "vm", "web")
	s := lab.LoadBalancer("vm", "web", "web")
	s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal // no request goes to the pod of a dead node
	a := address(t, create(t, s))
	o := watch(t, a)
	reachable(t, a)

	t.Run("LiveMigration", func(t *testing.T) { testLiveMigrations(t, a, o) })
	t.Run("PowerCut", func(t *testing.T) {
		checkTimes(t, "requests failed after a power cut", cutOwners(t, a, o, func() {}), takeover{1500 * time.Millisecond, 2200 * time.Millisecond})
	})
	t.Run("PowerCutWithoutEcho", func(t *testing.T) {
		outages := cutOwners(t, a, o, func() {
			node := owner(t, o)
			must(t, cluster.Drop(t.Context(), "icmp type echo-request", node))
			othersSee(t, node, "without echo", func(m debugMember) bool { return m.NoEcho })
		})
		checkTimes(t, "requests failed after a power cut that only gossip finds", outages, takeover{3 * time.Second, 5 * time.Second})
	})
}

// testLiveMigrations imitates live migrations. The owner pauses for QEMU's default downtime, plus
// the time needed to stop and resume it.
func testLiveMigrations(t *testing.T, a netip.Addr, o *observe.Observation) {
	node, echo, mark := owner(t, o), dialEcho(t, a), time.Now()
	must(t, echo())
	requests := cluster.Connects(lab.Client, pageOf(a), 50*time.Millisecond, 3*time.Second)
	for range 10 {
		resume, err := cluster.PauseNode(t.Context(), node)
		must(t, err)
		time.Sleep(300 * time.Millisecond)
		must(t, resume())
		time.Sleep(2 * time.Second)
	}
	attempts := requests.Stop()
	var silences []time.Duration
	for _, gap := range o.Gaps(300 * time.Millisecond) {
		if gap.To.After(mark) {
			silences = append(silences, gap.Length())
		}
	}
	t.Logf("%s was silent for %v; requests: %s", node, rounded(silences), attempts)
	if err, macs := echo(), o.MACs(mark, time.Now()); err != nil || len(attempts.Failed()) > 0 || !slices.Equal(macs, []string{macOf(node)}) {
		t.Errorf("want no move and no failure; %v answered, and the connection says: %v", macs, err)
	}
	if len(silences) < 10 {
		t.Errorf("want ten silences\n%s", o)
	}
}

// cutOwners repeatedly disconnects the owner, which looks like a power cut to the other nodes. It
// returns the length of each outage.
func cutOwners(t *testing.T, a netip.Addr, o *observe.Observation, prepare func()) (outages []time.Duration) {
	for range 7 {
		prepare()
		node := owner(t, o)
		requests := cluster.Connects(lab.Client, pageOf(a), 20*time.Millisecond, 900*time.Millisecond) // too short for a second SYN
		must(t, cluster.CutSilently(t.Context(), node))
		mark := time.Now()
		_, err := o.WaitOther(bounded(t), mark, macOf(node))
		time.Sleep(time.Second)
		outages = append(outages, requests.Stop().Outage(mark).Last)
		must(t, err)
		heal(t, node)
		time.Sleep(2 * time.Second) // its machine is watched again
	}
	return outages
}
