package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/scrapeauth"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// userAgent identifies the announcer's requests in audit logs. Changing it is an API change.
const userAgent = "announcer"

// http2Timeouts contains settings that client-go reads only from the environment. They make it ping
// an idle connection after five seconds, and close it after another five without a reply. A node
// thus notices a lost API server long before it counts as stale.
var http2Timeouts = map[string]string{
	"HTTP2_READ_IDLE_TIMEOUT_SECONDS": "5",
	"HTTP2_PING_TIMEOUT_SECONDS":      "5",
}

// newClients returns the announcer's own API client and the reviewer of scrapers' tokens, without
// connecting. If observeOnly is true, the client blocks all writes. newClients also sets the
// environment variables in http2Timeouts, unless they are already set.
func newClients(kubeconfig string, observeOnly bool, log *slog.Logger) (*kube.API, scrapeauth.Reviewer, error) {
	for name, value := range http2Timeouts {
		if _, given := os.LookupEnv(name); given {
			continue
		}
		if err := os.Setenv(name, value); err != nil {
			return nil, nil, fmt.Errorf("set %s: %w", name, err)
		}
	}
	c, err := restConfig(kubeconfig)
	if err != nil {
		return nil, nil, fmt.Errorf("find the API server: %w", err)
	}
	c = withLimits(c)
	review, err := scrapeauth.NewReviewer(c)
	if err != nil {
		return nil, nil, err
	}
	if observeOnly {
		c.Wrap(dryrun.New(log).Wrap)
	}
	api, err := kube.NewAPI(c)
	return api, review, err
}

// restConfig returns the client configuration from the file kubeconfig, or the in-cluster
// configuration if kubeconfig is empty.
func restConfig(kubeconfig string) (*rest.Config, error) {
	if kubeconfig == "" {
		if c, err := rest.InClusterConfig(); !errors.Is(err, rest.ErrNotInCluster) {
			return c, err
		}
	}
	return clientcmd.BuildConfigFromFlags("", kubeconfig)
}

// withLimits sets the user agent, a low rate limit and protobuf encoding on c, and returns c.
// Thousands of these clients may run in one cluster.
func withLimits(c *rest.Config) *rest.Config {
	c.UserAgent = userAgent
	c.QPS, c.Burst = 5, 20
	c.ContentType = runtime.ContentTypeProtobuf
	c.AcceptContentTypes = runtime.ContentTypeProtobuf + "," + runtime.ContentTypeJSON
	return c
}

// eventSink writes events for client-go's recorder.
type eventSink struct{ api *kube.API }

var _ record.EventSink = eventSink{}

// Create writes a new event.
func (s eventSink) Create(e *corev1.Event) (*corev1.Event, error) {
	return s.api.CreateEvent(context.Background(), e)
}

// Update creates e as a new event. The recorder never calls it, and RBAC does not allow updating
// events.
func (s eventSink) Update(e *corev1.Event) (*corev1.Event, error) { return s.Create(e) }

// Patch applies patch to an existing event, which is how the recorder increments its count.
func (s eventSink) Patch(e *corev1.Event, patch []byte) (*corev1.Event, error) {
	return s.api.PatchEvent(context.Background(), e, patch)
}

// conditionSink reads and writes the Announced condition of Services.
type conditionSink struct {
	api     *kube.API
	cluster *kube.Watcher
}

func (s conditionSink) observed(service string) status.Condition {
	c := s.cluster.Announced(service)
	return status.Condition{Status: metav1.ConditionStatus(c.Status), Reason: c.Reason, Message: c.Message}
}

// write patches the Announced condition of service (namespace/name) from was to want. It returns
// NotFound if the Service no longer exists or is no longer a LoadBalancer.
func (s conditionSink) write(ctx context.Context, service string, was, want status.Condition) error {
	uid := s.cluster.UID(service)
	if uid == "" {
		return apierrors.NewNotFound(corev1.Resource("services"), service)
	}
	patch, err := status.ConditionPatch(uid, was, want, time.Now())
	if err != nil {
		return fmt.Errorf("condition of service %s: %w", service, err)
	}
	namespace, name, _ := strings.Cut(service, "/")
	if err := s.api.PatchServiceStatus(ctx, namespace, name, config.AnnouncerManager, patch); err != nil {
		return fmt.Errorf("patch the condition Announced of service %s: %w", service, err)
	}
	return nil
}

// BridgeKlog redirects client-go's klog output to log, at Debug level. client-go logs every
// attempt, whereas the announcer logs only changes.
func BridgeKlog(log *slog.Logger) {
	klog.SetSlogLogger(slog.New(debugHandler{log.Handler()}))
}

// debugHandler is a slog.Handler that lowers every record to Debug level.
type debugHandler struct{ slog.Handler }

func (d debugHandler) Enabled(ctx context.Context, _ slog.Level) bool {
	return d.Handler.Enabled(ctx, slog.LevelDebug)
}

func (d debugHandler) Handle(ctx context.Context, r slog.Record) error {
	if !d.Enabled(ctx, r.Level) { // klog does not call Enabled for errors
		return nil
	}
	r.Level = slog.LevelDebug
	return d.Handler.Handle(ctx, r)
}

func (d debugHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return debugHandler{d.Handler.WithAttrs(attrs)}
}

func (d debugHandler) WithGroup(name string) slog.Handler {
	return debugHandler{d.Handler.WithGroup(name)}
}
