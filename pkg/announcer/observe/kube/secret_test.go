package kube

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func secret(keys ...string) *corev1.Secret {
	o := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "keys"}, Data: map[string][]byte{}}
	for _, key := range keys {
		o.Data[key] = []byte("value of " + key)
	}
	return o
}

// TestSecretIsFollowed checks that a missing Secret is waited for, that each change is signalled
// once, and that the data survives both a deletion and an outage.
func TestSecretIsFollowed(t *testing.T) {
	api := populated(t)
	r := run(t, api, nil)
	var changes atomic.Int64
	s := r.NewSecret("keys", func() { changes.Add(1) })
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	defer func() {
		cancel()
		api.CutWatches()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	wantData := func(want string) {
		t.Helper()
		eventually(t, "the Secret", func() string {
			data, err := s.Data()
			got := strings.Join(slices.Sorted(maps.Keys(data)), " ")
			if err != nil {
				got = err.Error()
			}
			if got != want {
				return fmt.Sprintf("got %q, want %q", got, want)
			}
			return ""
		})
	}
	wantData("there is no Secret kube-system/keys yet")
	api.Put(secret())
	wantData("")
	api.Put(secret("a"))
	wantData("a")
	o := secret("a")
	o.Labels = map[string]string{"changed": "yes"}
	api.Put(o)
	api.Put(secret("a", "b"))
	wantData("a b")
	if n := changes.Load(); n != 3 {
		t.Errorf("%d changes were signalled, want 3", n)
	}
	api.Delete(secret())
	api.Put(balancer("web", "later", "192.0.2.101"))
	wantData("a b")
	api.Stop()
	wantData("a b")
	api.Start(t)
	api.Put(secret("c"))
	wantData("c")
	if got := r.log.count("value of"); got != 0 {
		t.Error("a value is in the log")
	}
}
