package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/apiproxy"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// behindProxy puts a proxy in front of the API server until the test is over,
// and returns it with a kubeconfig for an account that goes through it.
func behindProxy(t *testing.T, account string) (*apiproxy.Proxy, string) {
	t.Helper()
	proxy, err := cluster.APIProxy()
	must(t, err)
	t.Cleanup(func() {
		if err := proxy.Close(); err != nil {
			t.Error(err)
		}
	})
	kubeconfig, err := proxy.Kubeconfig(bounded(t), product.Namespace, account)
	must(t, err)
	return proxy.Proxy, kubeconfig
}

// withoutCCMs stops both CCMs until the test ends.
func withoutCCMs(t *testing.T) {
	t.Helper()
	for i := range 2 {
		must(t, installed.CCM(i).Kill())
	}
	t.Cleanup(func() {
		for i := range 2 {
			if err := installed.CCM(i).Kill(); err != nil {
				t.Error(err)
			}
			if _, err := installed.StartCCM(i); err != nil {
				t.Error(err)
			}
		}
	})
}

// At startup, listing Services is slow while watching them works. No Service may get an address
// before all existing allocations are loaded.
func TestSlowListAtStartGivesNoAddressInUse(t *testing.T) {
	atRest(t)
	var old []*corev1.Service
	for i := range 5 {
		old = append(old, create(t, lab.LoadBalancer("slow-list", fmt.Sprintf("old%d", i), "web")))
	}
	for _, s := range old {
		address(t, s)
	}
	before := allocatedIPs(t, "slow-list")
	proxy, kubeconfig := behindProxy(t, product.CCM)
	withoutCCMs(t)
	const slow = 10 * time.Second
	// Current clients get their initial list through a watch, and older clients through a list
	// request.
	proxy.Set(apiproxy.Delay(apiproxy.Match{Verb: "list", Resource: "services"}, slow),
		apiproxy.Delay(apiproxy.Match{Verb: "watch", Resource: "services"}, slow))
	begin := time.Now()
	_, err := installed.StartCCMBy(kubeconfig, 0)
	must(t, err)
	fresh := create(t, lab.LoadBalancer("slow-list", "fresh", "web"))
	address(t, fresh)
	if took := time.Since(begin); took < slow {
		t.Errorf("it was decided after %s, before the list could be complete", took)
	}
	after := allocatedIPs(t, "slow-list")
	distinct(t, after, 6)
	delete(after, "fresh")
	sameAllocations(t, before, after)
}

// A fresh installation starts without a gossip key while the API server is down. It must converge
// by itself, and generate the key only once.
func TestGossipKeyIsMadeOnceWhenTheAPIServerComes(t *testing.T) {
	atRest(t)
	must(t, installed.Stop(t.Context()))
	must(t, cluster.Client().CoreV1().Secrets(product.Namespace).Delete(bounded(t), product.Secret, metav1.DeleteOptions{}))
	must(t, cluster.StopAPI())
	mark := time.Now()
	for _, n := range names() {
		_, err := installed.StartAnnouncer(n)
		must(t, err)
	}
	keepCCMs(t)
	time.Sleep(time.Duration(times(15, 60)) * time.Second)
	for _, n := range names() {
		if !installed.Announcer(n).Running() {
			t.Errorf("the announcer on %s has ended without an API server:\n%s", n, installed.Announcer(n).Log())
		}
	}
	must(t, cluster.StartAPI(bounded(t)))
	eventuallyWithin(t, 2*patience, "every announcer to be ready", func(ctx context.Context) error {
		keepCCMs(t) // a CCM exits if it finds no API server
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return installed.Ready(ctx)
	})
	whole(t)
	log, err := cluster.Audit(mark)
	must(t, err)
	if made := log.User("kube-system/ccm-baremetal").On("secrets").Writes().Succeeded(); len(made) != 1 {
		t.Errorf("the gossip key was written %d times, want once", len(made))
	}
	keepCCMs(t)
}

// keepCCMs starts the CCMs that do not run, as a kubelet would.
func keepCCMs(t *testing.T) {
	t.Helper()
	for i := range 2 {
		if !installed.CCM(i).Running() {
			_, err := installed.StartCCM(i)
			must(t, err)
		}
	}
}

// Watches break every few seconds, and once their resource version has expired. No deletion may be
// missed.
func TestBrokenWatchesMissNoDeletion(t *testing.T) {
	atRest(t)
	serve(t, "broken-watch", "web")
	ccm, ccmKubeconfig := behindProxy(t, product.CCM)
	announcers, announcerKubeconfig := behindProxy(t, product.Announcer)
	withoutCCMs(t)
	_, err := installed.StartCCMBy(ccmKubeconfig, 0)
	must(t, err)
	t.Cleanup(func() {
		replaceAnnouncers(t, func(n string) error { _, err := installed.StartAnnouncer(n); return err })
	})
	replaceAnnouncers(t, func(n string) error {
		_, err := installed.StartAnnouncerBy(announcerKubeconfig, n)
		return err
	})
	whole(t)
	for _, proxy := range []*apiproxy.Proxy{ccm, announcers} {
		proxy.Set(apiproxy.CutWatches("services", 5*time.Second), apiproxy.CutWatches("endpointslices", 5*time.Second), apiproxy.GoneOnce("services"))
	}
	var alive, dead []*corev1.Service
	for i := range 20 {
		s := create(t, lab.LoadBalancer("broken-watch", fmt.Sprintf("s%02d", i), "web"))
		if i%2 == 0 {
			alive = append(alive, s)
		} else {
			dead = append(dead, s)
		}
		time.Sleep(300 * time.Millisecond)
	}
	var gone, there []string
	for _, s := range dead {
		gone = append(gone, address(t, s).String())
		remove(t, s)
		time.Sleep(300 * time.Millisecond)
	}
	for _, s := range alive {
		there = append(there, address(t, s).String())
	}
	time.Sleep(15 * time.Second)
	for _, a := range there {
		answeredBySome(t, a, 1)
	}
	for _, a := range gone {
		answeredBySome(t, a, 0) // its Service is deleted
	}
}

// answeredBySome waits until exactly want hosts reply for address a within one second.
func answeredBySome(t *testing.T, a string, want int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d hosts to answer for %s", want, a), func(context.Context) error {
		if who := answerers(t, a); len(who) != want {
			return fmt.Errorf("%v do", who)
		}
		return nil
	})
}

// replaceAnnouncers kills each announcer, and restarts it by calling start.
func replaceAnnouncers(t *testing.T, start func(node string) error) {
	t.Helper()
	for _, n := range names() {
		must(t, installed.Announcer(n).Kill())
		must(t, start(n))
	}
}

// answerers returns the hosts that answer for an address within a second.
func answerers(t *testing.T, a string) []string {
	t.Helper()
	addr := netip.MustParseAddr(a)
	w, err := cluster.Watch(lab.Client, probeInterval, addr)
	must(t, err)
	begin := time.Now()
	time.Sleep(time.Second)
	must(t, w.Close())
	var hosts []string
	for _, mac := range w.Of(addr).MACs(begin, time.Now()) {
		hosts = append(hosts, cluster.HostOf(mac))
	}
	return hosts
}

// The Service is edited while the controller's first write is on its way, so that write conflicts.
// This is also the one test that surely makes the controller use its permission to get a Service.
func TestWriteThatConflictsIsRepeatedOnTheEditedService(t *testing.T) {
	atRest(t)
	proxy, kubeconfig := behindProxy(t, product.CCM)
	withoutCCMs(t)
	writing, edited := make(chan struct{}), make(chan struct{})
	begins := sync.OnceFunc(func() { close(writing) })
	proxy.Set(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/namespaces/conflict/services/web/status") {
				begins()
				select {
				case <-edited:
				case <-r.Context().Done():
				}
			}
			next.ServeHTTP(w, r)
		})
	})
	begin := time.Now()
	s := create(t, lab.LoadBalancer("conflict", "web", "web"))
	_, err := installed.StartCCMBy(kubeconfig, 0)
	must(t, err)
	select {
	case <-writing:
	case <-bounded(t).Done():
		t.Fatal("the controller does not write the status")
	}
	patch(t, s, `{"metadata":{"labels":{"edited":"yes"}}}`)
	close(edited)

	address(t, s)
	eventually(t, "the audit log to show that the controller has read the edited Service", func(context.Context) error {
		log, err := cluster.Audit(begin)
		if err != nil {
			return err
		}
		get := audit.Right{Resource: "services", Verb: "get"}
		if len(log.User(product.Namespace+"/"+product.CCM).Where(get.Covers)) == 0 {
			return errors.New("it has no such request")
		}
		return nil
	})
}
