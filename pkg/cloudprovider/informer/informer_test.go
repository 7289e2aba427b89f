package informer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// A server is a fake API server for ConfigMaps that can be stopped. After a restart it has only the
// latest state, and no watch history.
type server struct {
	mu      sync.Mutex
	objects map[string]v1.ConfigMap
	version int
	down    error
	watches []*watch.RaceFreeFakeWatcher
}

func (s *server) List(context.Context, metav1.ListOptions) (*v1.ConfigMapList, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &v1.ConfigMapList{ListMeta: metav1.ListMeta{ResourceVersion: fmt.Sprint(s.version)}}
	for _, m := range s.objects {
		out.Items = append(out.Items, m)
	}
	return out, s.down
}

func (s *server) Watch(_ context.Context, o metav1.ListOptions) (watch.Interface, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down != nil {
		return nil, s.down
	}
	if o.ResourceVersion != fmt.Sprint(s.version) {
		return nil, apierrors.NewResourceExpired("too old")
	}
	w := watch.NewRaceFreeFake()
	s.watches = append(s.watches, w)
	return w, nil
}

// IsWatchListSemanticsUnSupported disables streaming lists.
func (s *server) IsWatchListSemanticsUnSupported() bool { return true }

func (s *server) put(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version++
	_, had := s.objects[name]
	m := v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: name, ResourceVersion: fmt.Sprint(s.version)}}
	s.objects[name] = m
	for _, w := range s.watches {
		if had {
			w.Modify(&m)
		} else {
			w.Add(&m)
		}
	}
}

func (s *server) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version++
	m := s.objects[name]
	delete(s.objects, name)
	for _, w := range s.watches {
		w.Delete(&m)
	}
}

// fail stops all watches and makes requests fail with err. A nil err brings the server back.
func (s *server) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = err
	for _, w := range s.watches {
		w.Stop()
	}
	s.watches = nil
}

// eventLog records the events that an informer's handler receives.
type eventLog struct {
	mu    sync.Mutex
	lines []string
}

func (td *eventLog) note(what string, obj any) {
	td.mu.Lock()
	defer td.mu.Unlock()
	td.lines = append(td.lines, what+" "+obj.(*v1.ConfigMap).Name)
}

// take returns the events received since the last call.
func (td *eventLog) take() string {
	td.mu.Lock()
	defer td.mu.Unlock()
	out := strings.Join(td.lines, ", ")
	td.lines = nil
	return out
}

// follow starts an informer on s and returns the record of its events.
func follow(t *testing.T, s *server, log *slog.Logger) *eventLog {
	h := &eventLog{}
	informer := New(s, &v1.ConfigMap{}, Options{Client: s, Log: log})
	if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { h.note("added", o) },
		UpdateFunc: func(_, o any) { h.note("changed", o) },
		DeleteFunc: func(o any) { h.note("deleted", o) },
	}); err != nil {
		t.Fatal(err)
	}
	go informer.RunWithContext(t.Context())
	return h
}

func TestInformerCatchesUpWithinTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{objects: map[string]v1.ConfigMap{}}
		s.put("a")
		s.put("b")
		var log strings.Builder
		h := follow(t, s, slog.New(slog.NewTextHandler(&log, nil)))
		after := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := h.take(); got != want {
				t.Fatalf("heard %q, want %q", got, want)
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
		h.take()
		for _, err := range []error{syscall.ECONNREFUSED, errors.New("EOF"), apierrors.NewInternalError(errors.New("etcd")), syscall.ECONNREFUSED, syscall.ECONNRESET} {
			s.put("a")
			after(time.Second, "changed a")
			s.fail(err)
			after(10*time.Second, "")
			s.put("new")
			s.fail(nil)
			after(2*time.Second, "added new")
			s.remove("new")
			after(time.Second, "deleted new")
		}
		s.fail(syscall.ECONNREFUSED)
		s.remove("b")
		after(time.Hour, "")
		s.fail(nil)
		after(2*time.Second, "deleted b")
		if n := strings.Count(log.String(), "cannot read"); n > 6 {
			t.Errorf("%d lines about 6 outages:\n%s", n, log.String())
		}
	})
}

func TestMissingPermissionIsLoggedOnceAndRetriedSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{objects: map[string]v1.ConfigMap{}}
		s.put("a")
		s.fail(apierrors.NewForbidden(v1.Resource("configmaps"), "", errors.New("no right")))
		var log strings.Builder
		h := follow(t, s, slog.New(slog.NewTextHandler(&log, nil)))
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := strings.Count(log.String(), "no right"); n != 1 {
			t.Errorf("told %d times:\n%s", n, log.String())
		}
		s.fail(nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := h.take(); got != "added a" {
			t.Errorf("heard %q", got)
		}
	})
}

func TestRelistKeepsNoSecondCopyAndResendsNoCachedObject(t *testing.T) {
	stays := &v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "stays", ResourceVersion: "1"}}
	goes := &v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "goes", ResourceVersion: "2"}}
	r := &forwardingStore{objects: map[string]runtime.Object{"stays": stays, "goes": goes}, known: true, next: newStream(t.Context())}
	r.next.events = make(chan watch.Event, 2)
	if err := r.Replace([]any{stays.DeepCopy()}, "3"); err != nil || len(r.next.events) != 1 {
		t.Fatalf("%d events, %v", len(r.next.events), err)
	}
	if r.objects["stays"] != stays {
		t.Error("an unchanged object is in memory twice")
	}
	if e := <-r.next.events; e.Type != watch.Deleted || e.Object == goes {
		t.Errorf("%s with the cached object: %t", e.Type, e.Object == goes)
	}
}
