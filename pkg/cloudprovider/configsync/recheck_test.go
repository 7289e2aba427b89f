package configsync

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/kubernetes/fake"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// promisedRecheck is the longest time for which a refusal may outlast its cause.
const promisedRecheck = 30 * time.Second

// set replaces the IPs in use, and the pool whose removal would leak an IP.
func (tgt *target) set(inUse map[string]int, leaking string) {
	tgt.mu.Lock()
	defer tgt.mu.Unlock()
	tgt.inUse, tgt.leaking = inUse, leaking
}

// refuseRemoval starts a Reconciler with the pools a and b, and has it refuse the removal of b.
func refuseRemoval(t *testing.T, tgt *target) (*run, *fake.Clientset) {
	t.Helper()
	c := newClient(configMap(config.UserConfigMap, doc("a")), configMap(config.AcceptedConfigMap, doc("a", "b")))
	r := start(t, c, tgt)
	sleep(5 * time.Minute)
	r.wantState(t, "a+b", true, 1)
	return r, c
}

func (r *run) wantState(t *testing.T, active string, stale bool, warnings int) {
	t.Helper()
	if got := r.events.With("Warning"); r.target.last() != active || r.isStale() != stale || len(got) != warnings {
		t.Fatalf("active %q, stale %t, warnings %q; want %q, %t and %d", r.target.last(), r.isStale(), got, active, stale, warnings)
	}
}

// wantNoRequests fails the test if the Reconciler still sends requests.
func wantNoRequests(t *testing.T, c *fake.Clientset) {
	t.Helper()
	before := len(c.Actions())
	sleep(2 * promisedRecheck)
	if more := c.Actions()[before:]; len(more) > 0 {
		t.Errorf("requests at rest: %v", more)
	}
}

func TestRefusalForALeftOverIPEndsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := refuseRemoval(t, &target{leaking: "b"})
		if storedWrites(c) != 0 {
			t.Errorf("%d writes, and the refusal is recorded as %q", storedWrites(c), refusedHash(c))
		}
		r.target.set(nil, "")
		sleep(promisedRecheck)
		r.wantState(t, "a", false, 1)
		if got := r.events.With("Normal ConfigurationAccepted"); len(got) != 1 || stored(c) != doc("a") {
			t.Errorf("events %q, stored:\n%s", got, stored(c))
		}
		wantNoRequests(t, c)
	})
}

func TestNewLeaderChecksARefusalForALeftOverIPAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := refuseRemoval(t, &target{leaking: "b"})
		r.stop()
		r = start(t, c, &target{leaking: "b"})
		sleep(time.Minute)
		r.wantState(t, "a+b", true, 1)
		r.stop()
		r = start(t, c, &target{})
		sleep(time.Second)
		r.wantState(t, "a", false, 0)
	})
}

func TestUndoEndsTheChecksOfARefusedEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := refuseRemoval(t, &target{leaking: "b"})
		write(t, c, configMap(config.UserConfigMap, doc("a", "b")))
		sleep(time.Second)
		r.target.set(nil, "")
		wantNoRequests(t, c)
		r.wantState(t, "a+b", false, 1)
	})
}

func TestMassChangeWithALeftOverIPStaysRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := refuseRemoval(t, &target{leaking: "b", inUse: map[string]int{"b": 6}})
		r.target.set(nil, "")
		wantNoRequests(t, c)
		r.wantState(t, "a+b", true, 1)
		if refusedHash(c) != hash(doc("a")) {
			t.Errorf("the refusal is recorded as %q", refusedHash(c))
		}
	})
}

func TestRefusedEditThatBecomesAMassChangeStaysRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := refuseRemoval(t, &target{leaking: "b"})
		r.target.set(map[string]int{"b": 6}, "")
		sleep(promisedRecheck)
		r.target.set(nil, "")
		wantNoRequests(t, c)
		r.wantState(t, "a+b", true, 2)
		if refusedHash(c) != hash(doc("a")) {
			t.Errorf("the refusal is recorded as %q", refusedHash(c))
		}
	})
}

// v0.15.0 recorded both kinds of refusal alike, so an upgrade must not activate either.
func TestRecordedRefusalForALeftOverIPLastsUntilAnEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accepted := configMap(config.AcceptedConfigMap, doc("a", "b"))
		accepted.Annotations = map[string]string{config.AnnotationRefused: hash(doc("a"))}
		c := newClient(configMap(config.UserConfigMap, doc("a")), accepted)
		r := start(t, c, &target{leaking: "b"})
		sleep(time.Minute)
		r.wantState(t, "a+b", true, 0)

		write(t, c, configMap(config.UserConfigMap, doc("a")+"# again\n"))
		sleep(time.Second)
		if refusedHash(c) != "" {
			t.Errorf("the refusal is still recorded as %q", refusedHash(c))
		}
		r.target.set(nil, "")
		sleep(promisedRecheck)
		r.wantState(t, "a", false, 1)
	})
}

func TestFileIsCheckedAgainOnlyAfterARefusalForALeftOverIP(t *testing.T) {
	for want, tgt := range map[string]*target{
		"a":   {leaking: "b"},
		"a+b": {leaking: "b", inUse: map[string]int{"b": 6}},
	} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "config.yaml")
			var log logged
			follow(t, NewReconciler(&File{Path: path}, tgt, slog.New(slog.NewTextHandler(&log, nil))))
			for _, document := range []string{doc("a", "b"), doc("a")} {
				synctest.Wait()
				if err := os.WriteFile(path, []byte(document), 0o600); err != nil {
					t.Fatal(err)
				}
				sleep(time.Minute)
			}
			if tgt.last() != "a+b" || strings.Count(log.String(), "shop/web") != 1 {
				t.Errorf("%q is active, and the log is\n%s", tgt.last(), log.String())
			}
			tgt.set(nil, "")
			sleep(promisedRecheck)
			if tgt.last() != want {
				t.Errorf("%q is active once the IP is free, want %q", tgt.last(), want)
			}
		})
	}
}
