package daemon

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
)

// The API server applies a patch with an empty UID to any Service of that name, so a Service that
// is no longer in the cache must not be patched.
func TestConditionOfAnUnknownServiceIsNotWritten(t *testing.T) {
	sink := conditionSink{cluster: &kube.Watcher{}} // without a client: a request would panic
	err := sink.write(t.Context(), "shop/web", status.Condition{}, status.Condition{Status: "True", Reason: status.AnnouncedByLayer2})
	if !apierrors.IsNotFound(err) {
		t.Errorf("it says %v, want that there is no such Service", err)
	}
}

func TestMessagesOfClientGoAreForDebuggingOnly(t *testing.T) {
	for level, want := range map[slog.Level]string{
		slog.LevelInfo:  "",
		slog.LevelDebug: "level=DEBUG msg=\"Failed to watch\" reflector=Nodes\n",
	} {
		var out bytes.Buffer
		drop := func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}
		handler := debugHandler{slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level, ReplaceAttr: drop})}
		slog.New(handler.WithAttrs([]slog.Attr{slog.String("reflector", "Nodes")})).Error("Failed to watch")
		unfiltered := slog.NewRecord(time.Now(), slog.LevelError, "not asked before", 0)
		if err := handler.Handle(context.Background(), unfiltered); err != nil {
			t.Fatal(err)
		}
		if got, _, _ := strings.Cut(out.String(), "level=DEBUG msg=\"not asked before\""); got != want {
			t.Errorf("at %s: %q, want %q", level, got, want)
		}
	}
}
