package kube

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// texts is a JSONStore that also records the result of Follow's last request.
type texts struct {
	mu    sync.Mutex
	items map[string][]byte
	err   error
}

func (ts *texts) do(change func()) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	change()
}

func (ts *texts) Replace(items map[string][]byte) { ts.do(func() { ts.items = items }) }
func (ts *texts) Put(name string, text []byte)    { ts.do(func() { ts.items[name] = text }) }
func (ts *texts) Delete(name string)              { ts.do(func() { delete(ts.items, name) }) }
func (ts *texts) recordResult(err error)          { ts.do(func() { ts.err = err }) }

func (ts *texts) waitFor(t *testing.T, part string, names ...string) {
	t.Helper()
	eventually(t, "the objects", func() string {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		has := slices.Sorted(maps.Keys(ts.items))
		if !slices.Equal(has, names) {
			return "are " + strings.Join(has, ", ")
		}
		for name, text := range ts.items {
			if !strings.Contains(string(text), part) {
				return name + " is " + string(text)
			}
		}
		return ""
	})
}

func TestUntypedResourcesAreWatched(t *testing.T) {
	api := fakeapi.New().Start(t)
	api.Put(balancer("web", "a", "192.0.2.1"))
	api.Put(balancer("other", "b", "192.0.2.1"))
	x := &texts{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		clientOf(t, api).Raw().Follow(t.Context(), Selection{Version: "v1", Resource: "services", Namespace: "web"}, x, x.recordResult)
	}()
	t.Cleanup(func() {
		api.Stop()
		<-done
	})
	x.waitFor(t, `"192.0.2.1"`, "a")
	api.Put(balancer("web", "a", "192.0.2.2"))
	api.Put(balancer("web", "c", "192.0.2.2"))
	x.waitFor(t, `"192.0.2.2"`, "a", "c")
	api.Delete(balancer("web", "a"))
	x.waitFor(t, `"192.0.2.2"`, "c")

	forbid(api, "services")
	api.CutWatches()
	eventually(t, "the error is reported", func() string {
		x.mu.Lock()
		defer x.mu.Unlock()
		if !apierrors.IsForbidden(x.err) {
			return "it is not"
		}
		return ""
	})
	x.waitFor(t, `"192.0.2.2"`, "c")
}
