package service

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
)

// Two edits of pool(n) that move one Service per minute, from 192.0.2.i to 198.51.100.i.
const (
	eachMinute = "services: {reassignInterval: 60s}\npools:\n"
	toNewRange = eachMinute + "- {name: public, addresses: [198.51.100.10-198.51.100.19], onMismatch: reassign}\n"
	toNewPool  = eachMinute + "- {name: public, addresses: [192.0.2.10-192.0.2.19], state: disabled, onMismatch: reassign}\n" +
		"- {name: new, addresses: [198.51.100.10-198.51.100.19]}\n"
)

// fullPool starts a leader with pool(10), and Services from s10 on 192.0.2.10 to s19 on 192.0.2.19.
func fullPool(t *testing.T) (*apiserver, *leader) {
	api := newAPIServer()
	for i := 10; i < 20; i++ {
		api.create(lb(fmt.Sprint("s", i)))
	}
	l := lead(t, api, pool(10))
	time.Sleep(time.Minute)
	return api, l
}

// edit activates a configuration, and waits for a second.
func (l *leader) edit(t *testing.T, document string) {
	l.Apply(load(t, document))
	time.Sleep(time.Second)
}

// wantUnmoved checks that the Services of fullPool, from the given number on, have their first IPs.
func (api *apiserver) wantUnmoved(t *testing.T, first int) {
	t.Helper()
	for i := first; i < 20; i++ {
		api.wantAddress(t, fmt.Sprint("web/s", i), fmt.Sprint("192.0.2.", i))
	}
}

// delayPatches makes each patch take d.
func (api *apiserver) delayPatches(d time.Duration) {
	api.set(func(s *apiserver) {
		s.onPatch = func(string) error {
			time.Sleep(d)
			return nil
		}
	})
}

func TestUndoStopsARenumbering(t *testing.T) {
	for name, edit := range map[string]string{"pool": toNewPool, "range": toNewRange} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api, l := fullPool(t)
				l.edit(t, edit)
				api.wantAddress(t, "web/s10", "198.51.100.10")
				l.edit(t, pool(10)+"  onMismatch: reassign\n")
				time.Sleep(time.Hour)
				api.wantUnmoved(t, 11)
				if n := api.patched("web/s11"); n != 1 {
					t.Errorf("%d patches of an unmoved Service, want only its first", n)
				}
			})
		})
	}
}

func TestUndoOvertakesQueuedMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, l := fullPool(t)
		api.delayPatches(5 * time.Second)
		l.edit(t, movers("0s"))
		l.edit(t, pool(10))
		time.Sleep(time.Hour)
		api.wantUnmoved(t, 10+l.workers)
	})
}

func TestUndoKeepsBothIPsOfAWriteThatMayBeApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, l := fullPool(t)
		api.set(func(s *apiserver) { s.onPatch = func(string) error { return context.DeadlineExceeded } })
		l.edit(t, toNewPool)
		l.edit(t, pool(10)+"- {name: new, addresses: [198.51.100.10-198.51.100.19]}\n")
		api.create(lb("new"))
		time.Sleep(time.Second)
		api.delayPatches(0)
		time.Sleep(time.Hour)
		api.wantAddress(t, "web/new", "198.51.100.11")
		api.wantUnmoved(t, 11)
	})
}

func TestUnrelatedEditKeepsTheTurnsAndTargetsOfMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, l := fullPool(t)
		l.edit(t, toNewPool)
		api.remove(t, "web/s10") // frees a lower IP than any target
		for i := 11; i < 20; i++ {
			if i == 15 {
				api.create(lb("greedy", withCount("5")))
			}
			time.Sleep(49 * time.Second)
			l.edit(t, toNewPool+fmt.Sprintf("- {name: other, addresses: [203.0.113.%d], autoAssign: false}\n", i))
			api.wantUnmoved(t, i)
			time.Sleep(10 * time.Second)
			api.wantAddress(t, fmt.Sprint("web/s", i), fmt.Sprint("198.51.100.", i))
		}
	})
}

func TestMoveSkipsATargetThatAnUnmanagedServiceHasTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, l := fullPool(t)
		l.edit(t, movers("60s"))
		api.create(lb("theirs", ofOtherClass, showing("198.51.100.9")))
		time.Sleep(time.Hour)
		api.wantAddress(t, "web/s19", "198.51.100.10")
	})
}

func TestResyncMovesTheServiceWhosePortWasEdited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		api.create(lb("older", given(time.Hour, "192.0.2.10"), sharingBy(lbrequest.AnnotationSharingKey, "k", 80)))
		api.create(lb("edited", given(time.Hour, "192.0.2.10"), sharingBy(lbrequest.AnnotationSharingKey, "k", 81)))
		l := lead(t, api, "")
		l.Resume(load(t, pool(2)))
		time.Sleep(time.Second)
		api.edit(t, "web/edited", func(svc *v1.Service) { svc.Spec.Ports[0].Port = 80 })
		synctest.Wait()
		l.edit(t, pool(2))
		api.wantAddress(t, "web/older", "192.0.2.10")
		api.wantAddress(t, "web/edited", "192.0.2.11")
	})
}

func TestLostTargetChangesNoOtherMove(t *testing.T) {
	for name, rival := range map[string]*v1.Service{
		"unmanaged": lb("rival", ofOtherClass, showing("198.51.100.1")),
		"requested": lb("rival", requesting("198.51.100.1")),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api, l := fullPool(t)
				l.edit(t, movers("60s"))
				api.create(rival)
				synctest.Wait()
				l.enqueueResync()
				time.Sleep(time.Hour)
				api.wantAddress(t, "web/s11", "198.51.100.10")
				for i := 12; i < 20; i++ {
					api.wantAddress(t, fmt.Sprint("web/s", i), fmt.Sprint("198.51.100.", i-10))
				}
			})
		})
	}
}

func TestUndoReturnsASharedIPToTheUneditedService(t *testing.T) {
	for name, edit := range map[string]func(*v1.Service){
		"port": sharingBy(lbrequest.AnnotationSharingKey, "k", 81),
		"key":  sharingBy(lbrequest.AnnotationSharingKey, "other", 80),
	} {
		for _, undoAfter := range []time.Duration{time.Second, 40 * time.Second} { // the grace period is 30 s
			t.Run(fmt.Sprint(name, "/", undoAfter), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					api := newAPIServer()
					api.create(lb("first"))
					api.create(lb("edited", sharingBy(lbrequest.AnnotationSharingKey, "k", 80)))
					api.create(lb("unedited", sharingBy(lbrequest.AnnotationSharingKey, "k", 81)))
					l := lead(t, api, pool(10))
					time.Sleep(time.Minute)
					l.edit(t, toNewPool)
					api.edit(t, "web/edited", edit)
					time.Sleep(undoAfter)
					l.edit(t, pool(10))
					time.Sleep(time.Hour)
					api.wantAddress(t, "web/unedited", "192.0.2.11")
					if api.address(t, "web/edited") == "192.0.2.11" {
						t.Error("the edited Service still shares the IP")
					}
				})
			})
		}
	}
}
