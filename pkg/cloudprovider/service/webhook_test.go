package service

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// longestAdmission is how long the API server can spend on webhooks.
const longestAdmission = 34 * time.Second

// hangWebhook makes each patch of a Service named slow* wait for longestAdmission, and then fail with
// err. A nil err stands for failurePolicy: Ignore.
func (api *apiserver) hangWebhook(err error) {
	api.set(func(s *apiserver) {
		s.webhook = func(ctx context.Context, key string) error {
			if !strings.HasPrefix(key, "web/slow") {
				return nil
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(longestAdmission):
				return err
			}
		}
	})
}

func TestWriteOutlastsAnIgnoredWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.hangWebhook(nil)
		api.create(lb("slow"))
		l := lead(t, api, pool(1))
		time.Sleep(longestAdmission + time.Second)
		api.wantAddress(t, "web/slow", "192.0.2.10")
		time.Sleep(time.Hour)
		if emitted := l.events.With("Warning"); len(emitted) > 0 || api.patched() != 1 {
			t.Errorf("%d patches, and the warnings %q", api.patched(), emitted)
		}
	})
}

func TestHangingWritesFreeTheirWorkers(t *testing.T) {
	for policy, err := range map[string]error{"Ignore": nil, "Fail": apierrors.NewInternalError(errors.New("failed calling webhook"))} {
		t.Run(policy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPIServer()
				api.hangWebhook(err)
				l := lead(t, api, pool(20))
				for i := range l.workers {
					api.create(lb(fmt.Sprint("slow", i)))
				}
				time.Sleep(time.Second)
				api.create(lb("other"))
				time.Sleep(10 * time.Second)
				api.wantAddress(t, "web/other", fmt.Sprint("192.0.2.", 10+l.workers))
			})
		})
	}
}

// The Lease is released only after the writes have ended.
func TestShutdownCancelsAHangingWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.hangWebhook(nil)
		api.create(lb("slow"))
		l := lead(t, api, pool(1))
		time.Sleep(2 * maxWorkerWait)
		began := time.Now()
		l.stop()
		if took := time.Since(began); took > 0 {
			t.Errorf("the shutdown took %s", took)
		}
		time.Sleep(time.Minute)
		if n := api.patched(); n > 0 {
			t.Errorf("%d patches were applied after the shutdown", n)
		}
	})
}
