package e2e

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const (
	// restTimeout limits the wait for the previous test's effects to end. After a timeout the
	// cluster will probably never become idle, so the next test waits only for restBriefly.
	restTimeout = 3 * time.Minute
	restBriefly = 5 * time.Second

	// still is how long both programs must have made no writes. aLeader is the maximum age of the
	// leader's last Lease renewal.
	still   = time.Second
	aLeader = 6 * time.Second
)

// former is the test that has run before.
var former struct {
	name     string
	failed   bool
	restless bool // the cluster was not idle when it began
}

// atRest must be called first by every test that uses the shared installation. It repairs leftover
// faults, and waits until earlier tests have left no trace: all programs run with the shared
// configuration, one CCM leads, all announcers see each other as healthy, there are no extra
// Services or Nodes, and nothing is being written. If that times out, atRest logs the reason and
// the test continues. Read that message before the test's own failures.
func atRest(t *testing.T) {
	t.Helper()
	r := resting{t: t, after: cmp.Or(former.name, "the installation"), failed: former.failed, began: time.Now()}
	limit := restTimeout
	if former.restless {
		limit = restBriefly
	}
	former.name, former.failed, former.restless = t.Name(), true, false
	t.Cleanup(func() { former.failed = t.Failed() })
	if r.failed {
		repair(t)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if first, last := r.wait(ctx); last != nil {
		former.restless = true
		t.Logf("after %s it does not come to rest within %s: %v", r.after, limit, last)
	} else if took := time.Since(r.began); took > 2*still {
		t.Logf("at rest %.1f s after %s; at first: %v", took.Seconds(), r.after, first)
	}
}

// resting contains the state of one call to atRest.
type resting struct {
	t      *testing.T
	after  string // the test before
	failed bool   // the previous test failed
	began  time.Time
}

// wait waits until the cluster is idle. first is the initial reason why it was not. last is the
// remaining reason when ctx ends, or nil on success.
func (r resting) wait(ctx context.Context) (first, last error) {
	r.t.Helper()
	for {
		err := r.look(ctx)
		if err == nil {
			return first, nil
		}
		if ctx.Err() == nil || last == nil {
			last = err // keep the real reason, not the context's error
		}
		if first == nil {
			first = err
		}
		select {
		case <-ctx.Done():
			return first, last
		case <-time.After(expect.Pause(r.began)):
		}
	}
}

// look returns nil if the cluster is idle, and otherwise the reason why it is not.
func (r resting) look(ctx context.Context) error {
	r.t.Helper()
	r.startEnded()
	for _, look := range []func(context.Context) error{
		nothingLeft, r.sharedDocument, oneLeads, podsAreReady, announcersAgree,
		func(context.Context) error { return written(time.Now().Add(-still)) },
	} {
		if err := look(ctx); err != nil {
			return err
		}
	}
	return nil
}

// startEnded restarts programs that have exited, as a kubelet would. A CCM exits when it loses its
// Lease. An unexplained exit fails the test, unless an earlier failed test may have caused it.
func (r resting) startEnded() {
	r.t.Helper()
	for i := range 2 {
		if p := installed.CCM(i); !p.Running() {
			if crashed(p) {
				r.t.Errorf("%s has crashed after %s:\n%s", p.Name, r.after, lastWords(p, 100))
			}
			_, err := installed.StartCCM(i)
			r.t.Logf("the CCM number %d did not run after %s, and is started: %v", i, r.after, err)
		}
	}
	for _, n := range names() {
		if p := installed.Announcer(n); !p.Running() {
			if !r.failed || crashed(p) {
				r.t.Errorf("the announcer on %s has ended after %s:\n%s", n, r.after, lastWords(p, 100))
			}
			_, err := installed.StartAnnouncer(n)
			r.t.Logf("the announcer on %s is started: %v", n, err)
		}
	}
}

// crashed reports whether an exited program's log ends with a panic or a fatal error.
func crashed(p *lab.Process) bool {
	words := lastWords(p, 300)
	return strings.Contains(words, "\npanic: ") || strings.Contains(words, "\nfatal error: ")
}

// lastWords returns the last n lines of p's log.
func lastWords(p *lab.Process, n int) string {
	lines := strings.Split(strings.TrimSpace(p.Log()), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// nothingLeft returns an error if a test has left Services, extra Nodes, or changes to the lab's
// Nodes behind.
func nothingLeft(ctx context.Context) error {
	services, err := cluster.Client().CoreV1().Services("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, s := range services.Items {
		if s.Spec.Type == corev1.ServiceTypeLoadBalancer || len(s.Status.LoadBalancer.Ingress) > 0 || condition(&s) != nil {
			return fmt.Errorf("there is Service %s/%s: %+v", s.Namespace, s.Name, s.Status)
		}
	}
	list, err := cluster.Client().CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	var found []string
	for _, n := range list.Items {
		found = append(found, n.Name)
		if n.Annotations[drainAnnotation] == "true" || len(n.Spec.Taints) > 0 || n.Labels[corev1.LabelNodeExcludeBalancers] != "" {
			return fmt.Errorf("node %s has the annotations %v, labels %v and taints %v", n.Name, n.Annotations, n.Labels, n.Spec.Taints)
		}
	}
	if !sameNames(found, names()) {
		return fmt.Errorf("there are the Nodes %v", found)
	}
	return nil
}

func sameNames(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// lenient is the shared configuration with allowMassChange. Without it, a CCM that has not yet seen
// the deletion of some Services would refuse to remove their pool, until the configuration changes
// again.
var lenient = strings.Replace(document, "pools:\n", "services: {allowMassChange: true}\npools:\n", 1)

// sharedDocument returns an error unless the shared configuration is active. After two seconds, it
// applies that configuration again.
func (r resting) sharedDocument(ctx context.Context) error {
	late := time.Since(r.began) > 2*time.Second
	var text [2]string
	for i, name := range []string{product.ConfigMap, product.Accepted} {
		m, err := cluster.Client().CoreV1().ConfigMaps(product.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		text[i] = m.Data[product.ConfigKey]
	}
	switch wanted, accepted := text[0], text[1]; {
	case wanted == document && accepted == document:
		return nil
	case wanted != lenient && accepted != lenient && late:
		if err := installed.Configure(ctx, lenient); err != nil {
			return err
		}
	case wanted == lenient && accepted == lenient:
		if err := installed.Configure(ctx, document); err != nil {
			return err
		}
	}
	return fmt.Errorf("wanted is\n%s\nand in force is\n%s", text[0], text[1])
}

// oneLeads returns an error unless a CCM is the leader.
func oneLeads(ctx context.Context) error {
	lease, err := cluster.Client().CoordinationV1().Leases(product.Namespace).Get(ctx, product.Lease, metav1.GetOptions{})
	switch {
	case err != nil:
		return err
	case leader() == nil:
		return fmt.Errorf("no CCM leads")
	case lease.Spec.RenewTime == nil || time.Since(lease.Spec.RenewTime.Time) > aLeader:
		return fmt.Errorf("the Lease of the CCMs was renewed at %v", lease.Spec.RenewTime)
	}
	return nil
}

// podsAreReady returns an error unless all announcer pods are ready.
func podsAreReady(ctx context.Context) error { return countReady(ctx, nodes) }

// announcersAgree returns an error if any announcer's view of the cluster is not the expected idle
// state.
func announcersAgree(ctx context.Context) error {
	configs := map[string][]string{} // members by configuration
	for _, n := range names() {
		page, err := debug(ctx, n)
		if err != nil {
			return fmt.Errorf("%s: %w", n, err)
		}
		if err := page.idle(configs); err != nil {
			return fmt.Errorf("%s: %w", n, err)
		}
	}
	if len(configs) != 1 {
		return fmt.Errorf("the announcers act on different configurations: %v", configs)
	}
	return nil
}

// repair cleans up after a failed test: disconnected hosts, paused or stopped programs, drained
// nodes, and Services. It only logs errors.
func repair(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	try := func(what string, err error) {
		if err != nil {
			t.Logf("after a failed test: %s: %v", what, err)
		}
	}
	try("heal", cluster.Heal(ctx, names()...))
	try("start etcd and the API server", startControlPlane(ctx))
	for _, p := range cluster.Processes() {
		if p.Running() {
			try("resume", p.Signal(syscall.SIGCONT))
		}
	}
	for _, n := range names() {
		try("undrain", cluster.EditNode(ctx, n, func(n *corev1.Node) { delete(n.Annotations, drainAnnotation) }))
	}
	services, err := cluster.Client().CoreV1().Services("").List(ctx, metav1.ListOptions{})
	if try("list Services", err); err != nil {
		return
	}
	for _, s := range services.Items {
		if s.Spec.Type == corev1.ServiceTypeLoadBalancer && s.Namespace != metav1.NamespaceDefault {
			try("delete a Service", cluster.Client().CoreV1().Services(s.Namespace).Delete(ctx, s.Name, metav1.DeleteOptions{}))
		}
	}
}

// startControlPlane starts etcd and the API server, unless they are running.
func startControlPlane(ctx context.Context) error {
	for _, part := range []struct {
		name  string
		start func(context.Context) error
	}{{"etcd", cluster.StartEtcd}, {"kube-apiserver", cluster.StartAPI}} {
		if p, ok := cluster.Process(lab.ControlPlane, part.name); ok && p.Running() {
			continue
		}
		if err := part.start(ctx); err != nil {
			return err
		}
	}
	return nil
}
