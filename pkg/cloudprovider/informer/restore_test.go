package informer

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// restoredServer has one ConfigMap, named after its version. It mimics client-go's behaviour for
// requests that time out or have a future resourceVersion.
type restoredServer struct {
	mu      sync.Mutex
	version int
	away    bool
	watch   *watch.RaceFreeFakeWatcher
}

func (s *restoredServer) state() (version int, away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version, s.away
}

func (s *restoredServer) set(version int, away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version, s.away = version, away
	s.watch.Stop()
}

func (s *restoredServer) List(_ context.Context, o metav1.ListOptions) (*v1.ConfigMapList, error) {
	version, away := s.state()
	if requested, _ := strconv.Atoi(o.ResourceVersion); away || requested > version {
		time.Sleep(time.Second)
		return nil, context.DeadlineExceeded
	}
	return &v1.ConfigMapList{
		ListMeta: metav1.ListMeta{ResourceVersion: fmt.Sprint(version)},
		Items:    []v1.ConfigMap{{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("v", version)}}},
	}, nil
}

func (s *restoredServer) Watch(context.Context, metav1.ListOptions) (watch.Interface, error) {
	if _, away := s.state(); away {
		time.Sleep(2 * time.Second)
		return watch.NewEmptyWatch(), nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watch = watch.NewRaceFreeFake()
	return s.watch, nil
}

func (s *restoredServer) IsWatchListSemanticsUnSupported() bool { return true }

func TestInformerRecoversFromARestoreOfEtcd(t *testing.T) {
	for name, outage := range map[string]time.Duration{"requests time out": time.Minute, "no request fails": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &restoredServer{version: 100}
				informer := New(s, &v1.ConfigMap{}, Options{Client: s, Log: slog.New(slog.DiscardHandler)})
				go informer.RunWithContext(t.Context())
				time.Sleep(time.Minute)
				s.set(50, outage > 0)
				if outage > 0 {
					time.Sleep(outage)
					s.set(50, false)
				}
				time.Sleep(2 * time.Second)
				if names := fmt.Sprint(informer.GetStore().ListKeys()); names != "[v50]" {
					t.Errorf("the informer has %s", names)
				}
			})
		})
	}
}

// countingServer counts its lists.
type countingServer struct {
	restoredServer
	lists atomic.Int32
}

func (s *countingServer) List(ctx context.Context, o metav1.ListOptions) (*v1.ConfigMapList, error) {
	s.lists.Add(1)
	return s.restoredServer.List(ctx, o)
}

// throttlingServer refuses every watch because it is overloaded.
type throttlingServer struct{ countingServer }

func (s *throttlingServer) Watch(context.Context, metav1.ListOptions) (watch.Interface, error) {
	return nil, apierrors.NewTooManyRequests("overloaded", 1)
}

func TestThrottledWatchCausesNoList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &throttlingServer{}
		informer := New(s, &v1.ConfigMap{}, Options{Client: s, Log: slog.New(slog.DiscardHandler)})
		go informer.RunWithContext(t.Context())
		time.Sleep(time.Minute)
		if n := s.lists.Load(); n != 1 {
			t.Errorf("it has listed %d times, want once", n)
		}
	})
}

// idleServer has a clock that runs fast, so its watches end just before their timeout.
type idleServer struct {
	countingServer
	oldEtcd bool // a streaming list fails with an error event
}

func (s *idleServer) Watch(_ context.Context, o metav1.ListOptions) (watch.Interface, error) {
	w := watch.NewRaceFreeFake()
	time.AfterFunc(time.Duration(*o.TimeoutSeconds)*time.Second-300*time.Millisecond, w.Stop)
	switch {
	case o.SendInitialEvents == nil:
	case s.oldEtcd:
		w.Error(&metav1.Status{Status: metav1.StatusFailure, Reason: metav1.StatusReasonInternalError})
	default:
		s.lists.Add(1)
		end := metav1.ObjectMeta{ResourceVersion: "1", Annotations: map[string]string{metav1.InitialEventsAnnotationKey: "true"}}
		w.Action(watch.Bookmark, &v1.ConfigMap{ObjectMeta: end})
	}
	return w, nil
}

func TestInformerListsNothingAtRest(t *testing.T) {
	for name, s := range map[string]*idleServer{"old etcd": {oldEtcd: true}, "new etcd": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				informer := New(s, &v1.ConfigMap{}, Options{Log: slog.New(slog.DiscardHandler)})
				go informer.RunWithContext(t.Context())
				time.Sleep(time.Hour)
				if n := s.lists.Load(); n != 1 {
					t.Errorf("it has listed %d times, want once", n)
				}
			})
		})
	}
}
