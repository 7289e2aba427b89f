package cloudprovider

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
)

func key(t *testing.T, client *fake.Clientset) []byte {
	t.Helper()
	s, err := client.CoreV1().Secrets("kube-system").Get(context.Background(), GossipSecret, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return s.Data[GossipSecretKey]
}

// keepKey runs the gossip key controller for d, without permission to read the Secret.
func keepKey(t *testing.T, client *fake.Clientset, log slog.Handler, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	(&gossipKey{client: client, namespace: "kube-system", log: slog.New(log), exists: (&replica{}).hasGossipKey}).Run(ctx)
}

func TestGossipKeyIsMadeAgainAfterItsDeletion(t *testing.T) {
	for name, watched := range map[string]bool{"watched": true, "not watched": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, r, log := fake.NewClientset(), &replica{}, slog.New(slog.DiscardHandler)
				if watched {
					r.keys = r.watchKeys(client, "kube-system", log)
					go r.tasks[0](t.Context())
					synctest.Wait()
				}
				go (&gossipKey{client: client, namespace: "kube-system", log: log, exists: r.hasGossipKey}).Run(t.Context())
				time.Sleep(time.Second)
				for range 2 {
					key(t, client)
					if err := client.CoreV1().Secrets("kube-system").Delete(t.Context(), GossipSecret, metav1.DeleteOptions{}); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Minute)
				}
				last := key(t, client)

				client.ClearActions()
				time.Sleep(time.Hour)
				if requests := len(client.Actions()); watched && requests > 0 {
					t.Errorf("%d requests at rest", requests)
				}
				if !bytes.Equal(key(t, client), last) {
					t.Error("the key has changed at rest")
				}
			})
		})
	}
}

func TestGossipKeyIsMadeOnceWhenTheAPIServerComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewClientset()
		began := time.Now()
		client.PrependReactor("create", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
			if time.Since(began) < time.Minute {
				return true, nil, errors.New("connection refused")
			}
			return false, nil, nil
		})
		var log bytes.Buffer
		keepKey(t, client, slog.NewTextHandler(&log, nil), 2*time.Minute)
		first := key(t, client)
		if len(first) != 32 || bytes.Equal(first, make([]byte, 32)) {
			t.Errorf("key of %d bytes", len(first))
		}
		if n := strings.Count(log.String(), "connection refused"); n != 1 {
			t.Errorf("the same trouble is told %d times", n)
		}

		keepKey(t, client, slog.DiscardHandler, time.Minute) // the next leader
		if !bytes.Equal(key(t, client), first) {
			t.Error("written again")
		}
		for _, a := range client.Actions() {
			if verb := a.GetVerb(); verb != "create" && verb != "get" || a.GetResource().Resource != "secrets" {
				t.Errorf("more than a secret created: %s %s", verb, a.GetResource().Resource)
			}
		}
	})
}

func TestGossipKeyOfTheUserIsLeftAlone(t *testing.T) {
	own := &v1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: GossipSecret}, Data: map[string][]byte{GossipSecretKey: []byte("mine")}}
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewClientset(own)
		keepKey(t, client, slog.DiscardHandler, time.Hour)
		if got := string(key(t, client)); got != "mine" {
			t.Errorf("key is %q", got)
		}
	})
}

// A dry run does not retry the blocked write, so it is counted once.
func TestGossipKeyIsTriedOnceInADryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewClientset()
		client.PrependReactor("create", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, fmt.Errorf("create a secret: %w", dryrun.ErrBlocked)
		})
		keepKey(t, client, slog.DiscardHandler, time.Hour)
		if n := len(client.Actions()); n != 1 {
			t.Errorf("tried %d times", n)
		}
	})
}

func TestGossipKeyGivesUpWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewClientset()
		client.PrependReactor("create", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, errors.New("forbidden")
		})
		keepKey(t, client, slog.DiscardHandler, 10*time.Minute)
	})
}
