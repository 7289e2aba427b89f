package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/informers"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/events"
)

func TestServiceChangedRightAfterCreationGetsItsAddress(t *testing.T) {
	api := newAPIServer()
	l := lead(t, api, pool(230))
	var users sync.WaitGroup
	for u := range 4 {
		users.Go(func() {
			for i := range 50 {
				name := fmt.Sprintf("s-%d-%d", u, i)
				api.create(lb(name))
				api.edit(t, "web/"+name, func(svc *v1.Service) { svc.Labels = map[string]string{"a": "b"} })
			}
		})
	}
	users.Wait()
	seen := map[string]bool{}
	for u := range 4 {
		for i := range 50 {
			seen[api.awaitAddress(t, fmt.Sprintf("web/s-%d-%d", u, i))] = true
		}
	}
	l.settle(t)
	state := l.Balancer().State(noon)
	if len(seen) != 200 || state.Usage[0].Held != 200 {
		t.Errorf("%d addresses, %d counted as used; want 200: none twice, none leaked by a first try", len(seen), state.Usage[0].Held)
	}
}

func TestConflictIsTriedAgainWithTheFreshService(t *testing.T) {
	api := newAPIServer()
	var once atomic.Bool
	api.set(func(s *apiserver) {
		s.onPatch = func(key string) error {
			if key == "web/s" && once.CompareAndSwap(false, true) {
				api.edit(t, key, func(svc *v1.Service) {
					svc.Annotations = map[string]string{lbrequest.AnnotationAddresses: "192.0.2.12"}
				})
			}
			return nil
		}
	})
	l := lead(t, api, pool(5))
	api.create(lb("s"))
	if got := api.awaitAddress(t, "web/s"); got != "192.0.2.12" {
		t.Errorf("got %s, not what the changed service asks for", got)
	}
	l.settle(t)
	if n := api.patched("web/s"); n != 2 {
		t.Errorf("%d patches, want the one in conflict and one more", n)
	}
	if got := l.counts.patched(conflict); got != 1 {
		t.Errorf("%d conflicts counted", got)
	}
}

func TestRefusedWriteGivesTheAddressBack(t *testing.T) {
	api := newAPIServer()
	var allowed atomic.Bool
	api.set(func(s *apiserver) {
		s.onPatch = func(key string) error {
			if key == "web/forbidden" && !allowed.Load() {
				return apierrors.NewForbidden(servicesResource, key, errors.New("a policy says no"))
			}
			return nil
		}
	})
	l := lead(t, api, pool(1))
	api.create(lb("forbidden"))
	eventually(t, "the refusal is told", func() bool {
		emitted := l.events.With("Warning StatusNotWritten web/forbidden")
		return len(emitted) > 0 && strings.Contains(emitted[0], "a policy says no")
	})
	eventually(t, "it is tried again", func() bool { return l.counts.patched(refused) >= 3 })
	// The only address is free again, so another Service can get it.
	api.create(lb("other"))
	address := api.awaitAddress(t, "web/other")
	api.remove(t, "web/other")
	allowed.Store(true)
	if got := api.awaitAddress(t, "web/forbidden"); got != address {
		t.Errorf("got %s", got)
	}
	if emitted := l.events.With("Warning StatusNotWritten"); len(emitted) != 1 {
		t.Errorf("told %q", emitted)
	}
}

func TestWriteThatKeepsFailingGetsOneEvent(t *testing.T) {
	webhook := apierrors.NewInternalError(errors.New(`failed calling webhook "policy.example"`))
	for name, tt := range map[string]struct {
		err           error
		times, events int
	}{
		"a webhook is down":      {webhook, 5, 1},
		"a webhook hangs":        {context.DeadlineExceeded, 5, 1},
		"one error":              {webhook, 1, 0},
		"the API server is down": {errors.New("connection refused"), 5, 0},
	} {
		t.Run(name, func(t *testing.T) {
			api := newAPIServer()
			var tries atomic.Int32
			api.set(func(s *apiserver) {
				s.onPatch = func(string) error {
					if int(tries.Add(1)) <= tt.times {
						return tt.err
					}
					return nil
				}
			})
			l := lead(t, api, pool(1))
			api.create(lb("s"))
			api.awaitAddress(t, "web/s")
			l.settle(t)
			emitted := l.events.With("Warning StatusNotWritten web/s")
			if len(emitted) != tt.events || len(emitted) > 0 && !strings.Contains(emitted[0], tt.err.Error()) {
				t.Errorf("told %q", emitted)
			}
		})
	}
}

func TestLostAnswerKeepsTheAddress(t *testing.T) {
	api := newAPIServer()
	var lost atomic.Int32
	api.set(func(s *apiserver) {
		s.after = func(key string) error {
			if key == "web/s" && lost.Add(1) <= 2 {
				return apierrors.NewTimeoutError("no answer", 0)
			}
			return nil
		}
	})
	l := lead(t, api, pool(5))
	api.create(lb("s"))
	address := api.awaitAddress(t, "web/s")
	api.create(lb("next"))
	if got := api.awaitAddress(t, "web/next"); got == address {
		t.Errorf("both have %s", got)
	}
	l.settle(t)
	if got := api.address(t, "web/s"); got != address {
		t.Errorf("moved from %s to %s", address, got)
	}
}

func TestUnreachableAPIServerIsTriedAgain(t *testing.T) {
	api := newAPIServer()
	var tries atomic.Int32
	api.set(func(s *apiserver) {
		s.onPatch = func(key string) error {
			if key == "web/s" && tries.Add(1) <= 3 {
				return errors.New("dial tcp: connection refused")
			}
			return nil
		}
	})
	l := lead(t, api, pool(1))
	api.create(lb("s"))
	api.create(lb("other")) // must not get the address that is still being written for s
	api.awaitAddress(t, "web/s")
	api.awaitReason(t, "web/other", "PoolExhausted")
	if got := l.counts.patched(unreachable); got != 3 {
		t.Errorf("%d failures counted", got)
	}
}

func TestServiceThatIsGoneGivesItsAddressBack(t *testing.T) {
	api := newAPIServer()
	api.set(func(s *apiserver) {
		s.onPatch = func(key string) error {
			if key == "web/brief" {
				if _, err := api.get(key); err == nil {
					api.remove(t, key)
				}
			}
			return nil
		}
	})
	l := lead(t, api, pool(1))
	api.create(lb("brief"))
	eventually(t, "it is found gone", func() bool { return l.counts.patched(gone) > 0 })
	api.create(lb("next"))
	api.awaitAddress(t, "web/next")
	l.settle(t)
	tries := api.patched("web/brief")
	l.settle(t)
	if n := api.patched("web/brief") - tries; n > 0 || l.counts.patched(refused) > 0 {
		t.Errorf("%d more patches of a service that is gone, %d said to be refused", n, l.counts.patched(refused))
	}
}

// An admission webhook may deny a request with 404, and so may a proxy in front of the API server.
func TestNotFoundOnAWriteKeepsTheAddress(t *testing.T) {
	for name, reads := range map[string]bool{"patches": false, "reads as well": true} {
		t.Run(name, func(t *testing.T) {
			api := newAPIServer()
			l := lead(t, api, pool(1))
			api.create(lb("s"))
			address := api.awaitAddress(t, "web/s")
			api.create(lb("waiting"))
			api.awaitReason(t, "web/waiting", "PoolExhausted")
			var denied atomic.Int32
			deny := func(key string) error {
				if key == "web/s" {
					denied.Add(1)
					return apierrors.NewNotFound(servicesResource, "s")
				}
				return nil
			}
			api.set(func(s *apiserver) {
				s.onPatch = deny
				if reads {
					s.onGet = deny
				}
			})
			api.edit(t, "web/s", func(svc *v1.Service) {
				svc.Annotations = map[string]string{lbrequest.AnnotationAddresses: "203.0.113.1"}
			})
			eventually(t, "it is said to be gone, again and again", func() bool { return denied.Load() > 3 })
			l.settle(t)
			if got := api.address(t, "web/waiting"); got != "" {
				t.Fatalf("%s, which a living Service has, was given to another one", got)
			}
			if emitted := len(l.events.With("Warning StatusNotWritten web/s")); !reads && emitted != 1 {
				t.Errorf("told %d times", emitted)
			}

			api.set(func(s *apiserver) { s.onPatch, s.onGet = nil, nil })
			eventually(t, "what was decided is written", func() bool {
				svc, err := api.get("web/s")
				return err == nil && strings.Contains(balancer.Allocated(svc).Message, "203.0.113.1")
			})
			if got := api.address(t, "web/s"); got != address {
				t.Errorf("it has %s, and had %s", got, address)
			}
		})
	}
}

func TestDryRunKeepsItsDecisions(t *testing.T) {
	api := newAPIServer()
	api.set(func(s *apiserver) {
		s.onPatch = func(key string) error {
			if key == "web/first" || key == "web/second" {
				return fmt.Errorf("patch %s: %w", key, dryrun.ErrBlocked)
			}
			return nil
		}
	})
	l := lead(t, api, pool(1))
	api.create(lb("first"))
	eventually(t, "the first is decided about", func() bool { return l.counts.patched(blocked) > 0 })
	api.create(lb("second"))
	eventually(t, "both are decided about", func() bool { return l.counts.patched(blocked) == 2 })
	l.settle(t)
	if n := l.counts.patched(blocked); n != 2 {
		t.Errorf("%d tries: what is withheld is not tried again", n)
	}
	state := l.Balancer().State(noon)
	if state.Usage[0].Held != 1 {
		t.Errorf("%d addresses held: the pool has one, and the first would have it", state.Usage[0].Held)
	}
	if got := l.events.With("Warning " + config.ReasonNotWritten); len(got) != 0 {
		t.Errorf("told as a refusal: %v", got)
	}
}

// The informer lags behind, and the Service's earlier writes have failed for a long time.
func TestRetryAfterEachOutcomeOfAWrite(t *testing.T) {
	const never = 2 * maxRetryDelay
	no := errors.New("no")
	for name, tt := range map[string]struct {
		err       error
		recreated bool
		retry     time.Duration
		cached    bool // the next pass gets the API server's version
		events    int
	}{
		"written":       {retry: never, cached: true},
		"a dry run":     {err: dryrun.ErrBlocked, retry: never},
		"a conflict":    {err: apierrors.NewConflict(servicesResource, "s", no), retry: maxRetryDelay, cached: true},
		"recreated":     {err: apierrors.NewNotFound(servicesResource, "s"), recreated: true, retry: maxRetryDelay},
		"unreachable":   {err: no, retry: maxOutageRetryDelay},
		"a timeout":     {err: apierrors.NewTimeoutError("no", 0), retry: maxOutageRetryDelay, events: 1},
		"invalid":       {err: apierrors.NewInvalid(v1.SchemeGroupVersion.WithKind("Service").GroupKind(), "s", nil), events: 1},
		"a bad request": {err: apierrors.NewBadRequest("no"), events: 1},
		"not supported": {err: apierrors.NewMethodNotSupported(servicesResource, "patch"), events: 1},
		"too large":     {err: apierrors.NewRequestEntityTooLargeError("no"), events: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			api, recorder := newAPIServer(), &events.Recorder{}
			api.onPatch = func(string) error { return tt.err }
			c := New(Options{Client: api, Shared: informers.NewSharedInformerFactory(api, 0), Events: recorder, Log: slog.New(slog.DiscardHandler)})
			api.create(lb("s"))
			stale, _ := api.get("web/s")
			c.serviceInformer.GetIndexer().Add(stale)
			api.edit(t, "web/s", others)
			svc, _ := api.get("web/s")
			if tt.recreated {
				api.remove(t, "web/s")
				api.create(lb("s"))
			}
			for range 20 {
				c.retry.When("web/s")
			}
			w := write{svc: svc, want: grantedStatus(svc, balancer.Answer{Decision: refusedAs("PoolExhausted")}, noon)}
			w.patch, _ = patch(svc, w.want)

			began := time.Now()
			c.waitingSince.start(svc, began)
			c.write(t.Context(), w)
			time.AfterFunc(never, c.queue.ShutDown)
			c.queue.Get()
			c.queue.ShutDown()
			retry, cached, emitted := time.Since(began), c.latest.get("web/s") != stale, recorder.With("Warning")
			if retry != tt.retry || cached != tt.cached || len(emitted) != tt.events {
				t.Errorf("%s: retry after %s, cached %t, events %q; want %s, %t, %d", name, retry, cached, emitted, tt.retry, tt.cached, tt.events)
			}
			if _, waits := c.waitingSince.take("web/s"); !waits {
				t.Errorf("%s: the wait for an IP has ended without an IP", name)
			}
			if reset := c.retry.NumRequeues("web/s") == 0; reset != (tt.retry == never) {
				t.Errorf("%s: the backoff is reset: %t", name, reset)
			}
		})
	}
}

func TestDeletedServiceLeavesNoState(t *testing.T) {
	const key = "web/s"
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, newAPIServer(), pool(1))
		time.Sleep(time.Second)
		l.stop()
		l.repairBackoff.wrote(key, "status", noon)
		l.reassignLimiter.delay(key, time.Second, noon)
		l.waitingSince.start(lb("s"), noon)
		l.writeWarnings.allow(key, "refused", noon)
		l.serviceWarnings.allow(key, "PoolExhausted", noon)
		l.assumptions[key] = assumption{}
		l.refuse(key)
		l.retry.When(key)

		l.processKey(key, noon)
		for what, n := range map[string]int{
			"repairs": len(l.repairBackoff.written), "turns": len(l.reassignLimiter.at), "waits": len(l.waitingSince.since),
			"write warnings": len(l.writeWarnings.last), "Service warnings": len(l.serviceWarnings.last),
			"assumptions": len(l.assumptions), "refusals": len(l.refused), "retries": l.retry.NumRequeues(key),
		} {
			if n > 0 {
				t.Errorf("%d %s are left", n, what)
			}
		}
	})
}
