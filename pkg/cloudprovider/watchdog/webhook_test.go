package watchdog

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
)

// A slowClient takes 34 s to patch a Service, as the API server can with webhooks that hang and are then
// ignored. Its other methods panic.
type (
	slowClient   struct{ kubernetes.Interface }
	slowCore     struct{ coreclient.CoreV1Interface }
	slowServices struct{ coreclient.ServiceInterface }
)

func (slowClient) CoreV1() coreclient.CoreV1Interface { return slowCore{} }

func (slowCore) Services(string) coreclient.ServiceInterface { return slowServices{} }

func (slowServices) Patch(ctx context.Context, name string, _ types.PatchType, _ []byte, _ metav1.PatchOptions, _ ...string) (*v1.Service, error) {
	time.Sleep(34 * time.Second)
	return service(name), ctx.Err()
}

func TestWriteOutlastsAnIgnoredWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{Client: slowClient{}, Namespace: namespace, Log: slog.New(slog.DiscardHandler)})
		if err := w.writeCondition(t.Context(), service("s")); err != nil {
			t.Error(err)
		}
	})
}
