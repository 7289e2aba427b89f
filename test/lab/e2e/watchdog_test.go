package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// If no announcer is running, the CCM reports that after a minute, once on each Service, including
// a Service that gets its address later. The first announcer to return overwrites the condition.
// That minute makes the test slow.
func TestServicesSayThatNoAnnouncerIsLeft(t *testing.T) {
	atRest(t)
	serve(t, "watchdog", "web")
	svc := create(t, lab.LoadBalancer("watchdog", "web", "web"))
	vip := address(t, svc)
	saysAnnounced(t, svc, metav1.ConditionTrue, "Layer2", vip.String())
	unmarked(t, svc)
	readyAnnouncers(t, nodes)

	t.Cleanup(func() { keepAnnouncers(t) })
	began := time.Now()
	for _, n := range names() {
		must(t, installed.Announcer(n).Kill())
	}
	readyAnnouncers(t, 0)
	late := create(t, asking("watchdog", "late", "addresses", "198.51.100.159"))
	address(t, late)
	saysAnnounced(t, svc, metav1.ConditionUnknown, "NoAnnouncer", "describe daemonset announcer")
	if took := time.Since(began); took < time.Minute {
		t.Errorf("said after %s", took)
	}
	saysAnnounced(t, late, metav1.ConditionUnknown, "NoAnnouncer", "describe daemonset announcer")
	time.Sleep(5 * time.Second)

	back := names()[0]
	_, err := installed.StartAnnouncer(back)
	must(t, err)
	saysAnnounced(t, svc, metav1.ConditionTrue, "Layer2", fmt.Sprintf("announcing %s from %s", vip, back))
	saysAnnounced(t, late, metav1.ConditionTrue, "Layer2", "from "+back)
	log, err := cluster.Audit(began)
	must(t, err)
	// The CCM writes the late Service's address, and both conditions.
	writes := log.User(product.Namespace + "/" + product.CCM).Writes().On("services/status").Succeeded()
	if len(writes) != 3 {
		t.Errorf("the CCM wrote\n%s", writes)
	}
	keepAnnouncers(t)
	whole(t)
	readyAnnouncers(t, nodes)
}

// keepAnnouncers starts the announcers that do not run, as kubelets would.
func keepAnnouncers(t *testing.T) {
	t.Helper()
	for _, n := range names() {
		if !installed.Announcer(n).Running() {
			_, err := installed.StartAnnouncer(n)
			must(t, err)
		}
	}
}

// readyAnnouncers waits until exactly want announcer pods are ready.
func readyAnnouncers(t *testing.T, want int32) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d announcers are ready", want), func(ctx context.Context) error { return countReady(ctx, want) })
}

// countReady returns an error unless exactly want announcer pods are ready.
func countReady(ctx context.Context, want int32) error {
	set, err := cluster.Client().AppsV1().DaemonSets(product.Namespace).Get(ctx, product.Announcer, metav1.GetOptions{})
	if err == nil && (set.Status.NumberReady != want || set.Status.DesiredNumberScheduled != nodes) {
		err = fmt.Errorf("of %d announcers %d are ready, not %d", set.Status.DesiredNumberScheduled, set.Status.NumberReady, want)
	}
	return err
}
