package kube

import (
	"errors"
	"log/slog"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestMain(m *testing.M) {
	klog.SetSlogLogger(slog.New(slog.DiscardHandler)) // client-go would log every injected fault
	utilruntime.ErrorHandlers = nil                   // their rate limit remembers a time from outside a synctest bubble
	os.Exit(m.Run())
}

func clientOf(t testing.TB, server *fakeapi.Server) *API {
	t.Helper()
	c, err := NewAPI(&rest.Config{Host: server.URL, QPS: -1})
	must(t, err)
	return c
}

// received reports whether the server has received a request whose "METHOD PATH?FIELDSELECTOR"
// contains part.
func received(server *fakeapi.Server, part string) bool {
	return slices.ContainsFunc(server.Requests(), func(r fakeapi.Request) bool {
		return strings.Contains(r.Method+" "+r.Path+"?"+r.FieldSelector, part)
	})
}

// forbid makes the server deny new lists and watches of resource.
func forbid(server *fakeapi.Server, resource string) {
	server.SetFault(func(r fakeapi.Request) *apierrors.StatusError {
		if path.Base(r.Path) != resource {
			return nil
		}
		return apierrors.NewForbidden(schema.GroupResource{Resource: resource}, "", errors.New("no such right"))
	})
}

// eventually waits until probe returns "". On timeout it fails the test with probe's last result.
func eventually(t *testing.T, what string, probe func() string) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for {
		last := probe()
		if last == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %s", what, last)
		}
		time.Sleep(5 * time.Millisecond)
	}
}
