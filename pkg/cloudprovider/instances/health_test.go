package instances

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"
	cloudapi "k8s.io/cloud-provider/api"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// running runs Instances against a management cluster that is down at first.
func running(t *testing.T, test func(*testing.T, *fixture, *management, *fake.Clientset)) {
	synctest.Test(t, func(t *testing.T) {
		w, m := loadScenario(t, "row-unavailable"), newManagement(t)
		m.down.Store(true)
		w.hosts.configure(config.Nodes{})
		w.hosts.configure(w.config.Nodes) // the wait for the first read begins again
		client := fake.NewClientset(&v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: config.AcceptedConfigMap}})
		w.client, w.hosts.connect = client, m.connect
		ctx, cancel := context.WithCancel(t.Context())
		var tasks sync.WaitGroup
		tasks.Go(func() { w.Run(ctx) })
		defer func() {
			cancel()
			tasks.Wait()
			time.Sleep(time.Minute) // let the informers exit
		}()
		test(t, w, m, client)
	})
}

func TestSourceStateIsPublishedOncePerChange(t *testing.T) {
	running(t, func(t *testing.T, w *fixture, m *management, client *fake.Clientset) {
		expect := func(state decide.SourceState, event string) {
			t.Helper()
			client.ClearActions()
			time.Sleep(time.Hour)
			writes := slices.DeleteFunc(client.Actions(), func(a clienttesting.Action) bool { return a.GetVerb() == "get" })
			stored, err := client.CoreV1().ConfigMaps("kube-system").Get(t.Context(), config.AcceptedConfigMap, metav1.GetOptions{})
			if err != nil || stored.Annotations[decide.AnnotationSource] != string(state) || len(writes) != 1 {
				t.Errorf("want %s by one write: annotations %v, %d writes, %v", state, stored.Annotations, len(writes), err)
			}
			if emitted := w.emitted(); len(emitted) != 1 || !strings.HasPrefix(emitted[0], event) {
				t.Errorf("events %q, want %q", emitted, event)
			}
		}
		expect(decide.SourceUnreachable, "Warning Metal3Unavailable the controller cannot get")
		m.down.Store(false)
		expect(decide.SourceAvailable, "Normal Metal3Available")
		// clusterctl move deletes the hosts from a management cluster that stays up.
		if err := m.client.Resource(hostResource).Namespace("hosts").Delete(t.Context(), "host-1", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		expect(decide.SourceEmpty, "Warning Metal3Unavailable the management cluster has no BareMetalHosts")
		if _, advice := decide.SourceEmpty.Explain(); !strings.Contains(advice, "restart the controller") {
			t.Errorf("the watch still works, so a new kubeconfig is not read, but the advice is: %s", advice)
		}
	})
}

func TestNewNodeWaitsBrieflyForTheFirstRead(t *testing.T) {
	for name, c := range map[string]struct{ downFor, least, most time.Duration }{
		"the hosts come late":  {2 * time.Second, 2 * time.Second, 4 * time.Second},
		"the hosts never come": {time.Hour, firstReadTimeout, firstReadTimeout},
	} {
		running(t, func(t *testing.T, w *fixture, m *management, _ *fake.Clientset) {
			node := w.nodes[0].DeepCopy()
			node.Spec.Taints = []v1.Taint{{Key: cloudapi.TaintExternalCloudProvider}}
			var waited atomic.Int64
			check := func() {
				if _, err := w.InstanceMetadata(t.Context(), node); err == nil {
					waited.CompareAndSwap(0, int64(time.Since(w.began))+1)
				}
			}
			w.OnChange(check)
			check()
			time.Sleep(c.downFor)
			m.down.Store(false)
			time.Sleep(time.Minute)
			if got := time.Duration(waited.Load() - 1); got < c.least || got > c.most {
				t.Errorf("%s: the Node waited %v, want %v to %v", name, got, c.least, c.most)
			}
			if emitted := strings.Join(w.emitted(), "\n"); strings.Contains(emitted, config.ReasonNotInitialized) {
				t.Errorf("%s: events %s", name, emitted)
			}
		})
	}
}

// This test uses the real client, because its informers wrap the server's errors.
func TestFailedSessionsAreClassified(t *testing.T) {
	for status, want := range map[int]decide.SourceState{
		http.StatusUnauthorized: decide.SourceUnauthorized,
		http.StatusForbidden:    decide.SourceForbidden,
		http.StatusNotFound:     decide.SourceUnreachable,
		0:                       decide.SourceNoKubeconfig,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(server.Close)
		m := newMetal3(func(context.Context, config.Metal3) (dynamic.Interface, error) {
			if status == 0 {
				return nil, errors.New("no such Secret")
			}
			return dynamic.NewForConfig(&rest.Config{Host: server.URL})
		}, func() {}, slog.New(slog.DiscardHandler))
		if err := m.session(t.Context(), inHosts.Metal3, nil); m.failure != want {
			t.Errorf("status %d: state %q after %v, want %s", status, m.failure, err, want)
		}
	}
}
