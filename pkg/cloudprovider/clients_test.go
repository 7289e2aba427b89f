package cloudprovider

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"sync"
	"testing"

	coordination "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	appconfig "k8s.io/cloud-provider/app/config"
	"k8s.io/cloud-provider/options"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/fence"
)

// A writeRecorder is an API server that accepts every request, and issues the token "issued".
type writeRecorder struct {
	mu     sync.Mutex
	writes []string // the last element of the path, and the credentials
}

func (s *writeRecorder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := path.Base(r.URL.Path)
	if r.Method != http.MethodGet {
		s.mu.Lock()
		s.writes = append(s.writes, name+":"+r.Header.Get("Authorization"))
		s.mu.Unlock()
	}
	w.Header().Set("Content-Type", "application/json")
	if name == "token" {
		fmt.Fprint(w, `{"spec": {"expirationSeconds": 3600}, "status": {"token": "issued", "expirationTimestamp": "2100-01-01T00:00:00Z"}}`)
		return
	}
	fmt.Fprint(w, "{}")
}

func (s *writeRecorder) expect(t *testing.T, want ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.writes, want) {
		t.Errorf("the API server received the writes %q, want %q", s.writes, want)
	}
}

// frameworkConfig returns the configuration that the framework builds for the API server api.
func frameworkConfig(t *testing.T, api http.Handler, useServiceAccount bool) *appconfig.CompletedConfig {
	t.Helper()
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	o, err := options.NewCloudControllerManagerOptions()
	if err != nil {
		t.Fatal(err)
	}
	o.Master = server.URL
	o.SecureServing.BindPort = 0
	o.WebhookServing = nil
	o.Generic.LeaderElection.ResourceName = "lease"
	o.KubeCloudShared.UseServiceAccountCredentials = useServiceAccount
	var c appconfig.Config
	if err := o.ApplyTo(&c, nil, nil, nil, component); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.EventBroadcaster.Shutdown)
	return c.Complete()
}

func deleteNode(t *testing.T, client kubernetes.Interface) error {
	return client.CoreV1().Nodes().Delete(t.Context(), "n1", metav1.DeleteOptions{})
}

func TestDryRunWritesNothingWithAnyCredentials(t *testing.T) {
	for _, useServiceAccount := range []bool{false, true} {
		var api writeRecorder
		c := frameworkConfig(t, &api, useServiceAccount)
		enableDryRun(c, slog.New(slog.DiscardHandler))
		for _, client := range []kubernetes.Interface{c.Client, c.ClientBuilder.ClientOrDie(component), kubernetes.NewForConfigOrDie(c.Kubeconfig)} {
			if err := deleteNode(t, client); !errors.Is(err, dryrun.ErrBlocked) {
				t.Errorf("with a ServiceAccount: %t: got %v, want a blocked write", useServiceAccount, err)
			}
		}
		api.expect(t)
	}
}

func TestFenceHoldsWithAnyCredentials(t *testing.T) {
	for useServiceAccount, want := range map[bool][]string{
		false: {"lease:", "n1:"},
		true:  {"lease:", "token:", "n1:Bearer issued"},
	} {
		var api writeRecorder
		c := frameworkConfig(t, &api, useServiceAccount)
		fenceWrites(c, rest.CopyConfig(c.Kubeconfig))
		controller, elector := c.ClientBuilder.ClientOrDie(component), kubernetes.NewForConfigOrDie(c.Kubeconfig)
		for _, client := range []kubernetes.Interface{controller, elector} {
			if err := deleteNode(t, client); !errors.Is(err, fence.ErrNotLeading) {
				t.Errorf("with a ServiceAccount: %t: got %v without the Lease, want a blocked write", useServiceAccount, err)
			}
		}

		lease := &coordination.Lease{ObjectMeta: metav1.ObjectMeta{Name: "lease"}}
		if _, err := elector.CoordinationV1().Leases(metav1.NamespaceSystem).Update(t.Context(), lease, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := deleteNode(t, controller); err != nil {
			t.Errorf("with a ServiceAccount: %t: the leader's write: %v", useServiceAccount, err)
		}
		api.expect(t, want...)
	}
}
