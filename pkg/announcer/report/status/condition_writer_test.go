package status

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// fakeStore is an in-memory store for the Announced conditions of Services.
type fakeStore struct {
	mu         sync.Mutex
	err        error
	refuses    string // the Service whose writes are rejected
	refusals   int
	conditions map[string]Condition
	writes     []string
	at         []time.Time

	webhook func(ctx context.Context, service string) error // if set, runs before each write
}

func (b *fakeStore) observed(service string) Condition {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.conditions[service]
}

func (b *fakeStore) write(ctx context.Context, service string, _, want Condition) error {
	if b.webhook != nil {
		if err := b.webhook(ctx, service); err != nil {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return b.err
	}
	if service == b.refuses {
		b.refusals++
		return fmt.Errorf("patch: %w", apierrors.NewForbidden(corev1.Resource("services"), service, errors.New("a policy says no")))
	}
	b.conditions[service] = want
	b.writes = append(b.writes, fmt.Sprintf("%s %s %s: %s", service, want.Status, want.Reason, want.Message))
	b.at = append(b.at, time.Now())
	return nil
}

func (b *fakeStore) set(service string, c Condition) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conditions[service] = c
}

// refuse makes writes for service fail from now on, and returns the number of writes rejected so
// far.
func (b *fakeStore) refuse(service string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuses = service
	return b.refusals
}

func (b *fakeStore) fails(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
}

// lines returns the condition writes since its previous call.
func (b *fakeStore) lines() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := b.writes
	b.writes = nil
	return out
}

// writer is one node's Conditions with fake dependencies.
type writer struct {
	*Conditions
	*fakeStore
	log       bytes.Buffer
	warnings  []string
	conflicts []Conflict
}

// withConditions calls test with a running condition writer that writes to b.
func withConditions(t *testing.T, b *fakeStore, test func(w *writer)) {
	w := &writer{fakeStore: b}
	w.Conditions = NewConditions(ConditionOptions{
		Observed: b.observed, Write: b.write, Log: slog.New(slog.NewTextHandler(&w.log, nil)),
		Warn: func(service, reason, _ string) { w.warnings = append(w.warnings, service+" "+reason) },
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	test(w)
	cancel()
	if err := <-done; err != nil {
		t.Errorf("Run: %v", err)
	}
}

func newFakeStore() *fakeStore { return &fakeStore{conditions: map[string]Condition{}} }

// passes feeds the writer a reconcile pass for s, with a speaker that announces every elected
// address whose interface is up.
func (w *writer) passes(s plan.Snapshot) {
	p := pass(s, nil)
	deaf := func(a plan.Announcement) bool { return !a.Links[0].Up }
	w.Observe(p, slices.DeleteFunc(samples.Announcements(p.Verdicts, s), deaf), w.conflicts)
}

func (w *writer) wantWritten(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	if diff := cmp.Diff(want, w.lines()); diff != "" {
		t.Errorf("written (-want +got):\n%s", diff)
	}
}

// asSeenBy returns s with node as the local node.
func asSeenBy(s plan.Snapshot, node string) plan.Snapshot {
	s.Node = node
	return s
}

func TestEachServiceHasOneConditionWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := map[string]string{
			"web/s101": "True Layer2: announcing 192.0.2.101 from n1, eth0",
			"web/s102": "False NotAllocated: not announcing 192.0.2.102: ccm-baremetal has not confirmed the address, see the condition ccm-baremetal.io/Allocated",
			"web/s103": "True Layer2: announcing 192.0.2.103 from n2, eth0",
		}
		got := map[string]string{}
		for _, node := range []string{"n1", "n2", "n3"} {
			withConditions(t, newFakeStore(), func(w *writer) {
				w.passes(asSeenBy(testSnapshot(t), node))
				time.Sleep(time.Minute)
				for _, line := range w.lines() {
					service, text, _ := strings.Cut(line, " ")
					if got[service] != "" {
						t.Errorf("a second writer of %s: %s", service, node)
					}
					got[service] = text
				}
			})
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
}

func TestUnchangedClusterAndRestartWriteNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		for round := range 3 {
			for _, node := range []string{"n1", "n2", "n3"} {
				withConditions(t, b, func(w *writer) {
					for range 20 {
						w.passes(asSeenBy(testSnapshot(t), node))
						time.Sleep(7 * time.Second)
					}
					if got := w.lines(); round > 0 && len(got) > 0 {
						t.Errorf("%s in round %d wrote %v", node, round, got)
					}
				})
			}
		}
	})
}

func TestConditionIsWrittenAfterThePackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			p := pass(s, nil)
			w.Observe(p, nil, nil) // elected, but not announced
			time.Sleep(44 * time.Second)
			w.wantWritten(t)
			w.passes(s)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
		})
	})
}

// A failure, such as a socket that cannot be opened, must not stay hidden behind the condition that
// a former owner wrote.
func TestOwnerThatDoesNotRespondReportsNotAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			p := pass(s, nil)
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
			for range 4 { // further passes do not restart the delay
				w.Observe(p, nil, nil)
				time.Sleep(11 * time.Second)
			}
			w.wantWritten(t)
			time.Sleep(2 * time.Second)
			w.wantWritten(t, "web/s101 False NotAnswered: n1 does not answer for 192.0.2.101, which it should announce: its log says why")
		})
	})
}

// unannouncedSnapshot returns a snapshot with one Service that no node can announce.
func unannouncedSnapshot(t *testing.T) plan.Snapshot {
	s := testSnapshot(t)
	s.Services = slices.Clone(s.Services[:1])
	s.Services[0].Local = true
	s.Services[0].Endpoints = plan.Endpoints{Ready: []string{"elsewhere"}}
	return s
}

func TestUnannouncedAddressIsReportedAfterThreeSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, node := range []string{"n1", "n2"} {
			withConditions(t, newFakeStore(), func(w *writer) {
				s := asSeenBy(unannouncedSnapshot(t), node)
				if plan.Reporter(plan.Decide(s)[0], s.Members) != node {
					return
				}
				good := asSeenBy(testSnapshot(t), node)
				good.Services = nil
				w.passes(good)
				time.Sleep(time.Minute)
				w.passes(s)
				time.Sleep(2900 * time.Millisecond)
				w.wantWritten(t)
				w.passes(s) // another pass does not restart the delay
				time.Sleep(200 * time.Millisecond)
				w.wantWritten(t, "web/s101 False NoEligibleNode: not announcing 192.0.2.101: every node is left out: 3 NoLocalEndpoint")
				if diff := cmp.Diff([]string{"web/s101 NoEligibleNode"}, w.warnings); diff != "" {
					t.Error(diff)
				}
			})
		}
	})
}

func TestDeletedServiceGetsNoCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		b.err = apierrors.NewNotFound(corev1.Resource("services"), "s101")
		for _, node := range []string{"n1", "n2"} {
			withConditions(t, b, func(w *writer) {
				w.passes(asSeenBy(unannouncedSnapshot(t), node))
				time.Sleep(time.Minute)
				if len(w.warnings) > 0 || w.log.Len() > 0 {
					t.Errorf("%s said %q, and logged %s", node, w.warnings, w.log.String())
				}
			})
		}
	})
}

func TestShortOutageWritesNoCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			good := testSnapshot(t)
			good.Services = good.Services[:1]
			w.passes(good)
			time.Sleep(time.Minute)
			w.lines()
			bad := good
			bad.Services = slices.Clone(good.Services)
			bad.Services[0].Endpoints = plan.Endpoints{}
			for range 5 {
				w.passes(bad)
				time.Sleep(2 * time.Second)
				w.passes(good)
				time.Sleep(time.Second)
			}
			w.wantWritten(t)
		})
	})
}

func TestMoveThereAndBackEndsWithTheOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		withConditions(t, b, func(one *writer) {
			withConditions(t, b, func(two *writer) {
				s := testSnapshot(t)
				s.Services = s.Services[:1]
				moved := s
				moved.Members = slices.Clone(s.Members)
				moved.Members[0].Draining = true
				see := func(s plan.Snapshot) { one.passes(asSeenBy(s, "n1")); two.passes(asSeenBy(s, "n2")) }
				see(s)
				time.Sleep(time.Minute)
				for _, pause := range []time.Duration{0, time.Millisecond, time.Second, time.Minute} {
					see(moved)
					time.Sleep(pause)
					see(s)
					time.Sleep(time.Second)
					see(s) // both nodes see the writes made in between
					time.Sleep(time.Minute)
					want := Condition{metav1.ConditionTrue, "Layer2", "announcing 192.0.2.101 from n1, eth0"}
					if got := b.observed("web/s101"); got != want {
						t.Errorf("after %s away: %+v", pause, got)
					}
				}
			})
		})
	})
}

// crowd returns a snapshot with 500 extra Services on an address that n1 owns. It sets their
// conditions in b to name n2, so that all of them need an update.
func crowd(t *testing.T, b *fakeStore) plan.Snapshot {
	t.Helper()
	s := testSnapshot(t)
	for i := range 500 {
		svc := s.Services[0]
		svc.Name = fmt.Sprintf("many%03d", i)
		s.Services = append(s.Services, svc)
		b.set("web/"+svc.Name, Condition{metav1.ConditionTrue, AnnouncedByLayer2, "announcing 192.0.2.101 from n2, eth0"})
	}
	return s
}

// A node with thousands of addresses dies, and then a Service has no endpoints.
func TestFailuresAreWrittenBeforeMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		withConditions(t, b, func(w *writer) {
			s := crowd(t, b)
			w.passes(s)
			time.Sleep(startupDelay + moveDelay + 20*time.Second)
			if written := len(w.lines()); written < 50 || written > 100 {
				t.Errorf("%d moves were told", written)
			}
			s.Services = slices.Clone(s.Services)
			s.Services[0].Endpoints = plan.Endpoints{}
			w.passes(s)
			time.Sleep(failureDelay + time.Second)
			if got := w.lines(); !slices.ContainsFunc(got, func(line string) bool { return strings.HasPrefix(line, "web/s101 False NoEndpoints") }) {
				t.Errorf("not among %v", got)
			}
		})
	})
}

func TestRestartOfAnAnnouncerWritesNoCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			b.set("web/s103", Condition{metav1.ConditionTrue, AnnouncedByLayer2, "announcing 192.0.2.103 from n2, eth0"})
			w.passes(s)
			time.Sleep(time.Minute)
			w.lines()
			for range 3 {
				away := s // n2 has stopped, and n1 has its addresses
				away.Members = slices.Delete(slices.Clone(s.Members), 1, 2)
				w.passes(away)
				time.Sleep(moveDelay - time.Second)
				w.passes(s)
				time.Sleep(time.Second)
			}
			w.wantWritten(t)
		})
	})
}

func TestWritesArePacedAndKeepOnlyTheLastState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := testSnapshot(t)
			s.Members = s.Members[:1]
			s.Nodes = s.Nodes[:1]
			template := s.Services[0]
			s.Services = nil
			for i := range 60 {
				svc := template
				svc.Name = fmt.Sprintf("s%02d", i)
				svc.Addresses = []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})}
				s.Services = append(s.Services, svc)
			}
			w.passes(s)
			time.Sleep(startupDelay + time.Second)
			synctest.Wait()
			if got := len(w.lines()); got < conditionsBurst || got > conditionsBurst+3*conditionsPerSecond {
				t.Errorf("%d written at once", got)
			}
			s.Links = slices.Clone(s.Links)
			s.Links[0].Name = "bond0"
			w.passes(s)
			time.Sleep(time.Minute)
			perService := map[string]int{}
			for _, line := range w.lines() {
				service, text, _ := strings.Cut(line, " ")
				perService[service]++
				if !strings.Contains(text, "bond0") {
					t.Errorf("an old state was written: %s", line)
				}
			}
			if len(perService) != 60 || slices.Max(slices.Collect(maps.Values(perService))) != 1 {
				t.Errorf("written: %v", perService)
			}
		})
	})
}

func TestForeignWriterIsCorrectedWithBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			w.passes(s)
			time.Sleep(time.Minute)
			for range 600 {
				b.set("web/s101", Condition{metav1.ConditionTrue, "Mine", "now"})
				w.passes(s)
				time.Sleep(time.Second)
			}
			at := b.at
			if len(at) > 7 {
				t.Errorf("%d writes in ten minutes", len(at))
			}
			for i := 1; i < len(at); i++ {
				if between := at[i].Sub(at[i-1]); between < minRewriteBackoff {
					t.Errorf("written again after %s", between)
				}
			}
			if !strings.Contains(w.log.String(), "another writer changes the condition Announced") {
				t.Errorf("not said:\n%s", &w.log)
			}
		})
	})
}

// The controller writes NoAnnouncer when no announcer is Ready. An announcer that is running anyway
// overwrites it each time, without backoff.
func TestNoAnnouncerIsOverwrittenWithoutBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		missed := Condition{metav1.ConditionUnknown, "NoAnnouncer", "no announcer has been ready for a minute"}
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			b.set("web/s101", missed)
			w.passes(s)
			time.Sleep(startupDelay)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
			for range 10 {
				time.Sleep(time.Minute)
				b.set("web/s101", missed)
				w.passes(s)
				w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
			}
			if w.log.Len() > 0 {
				t.Errorf("logged:\n%s", w.log.String())
			}
		})
	})
}

func TestConditionWaitsForTheAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		b.fails(errors.New("no route"))
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			for range 60 {
				w.passes(s)
				time.Sleep(time.Second)
			}
			b.fails(nil)
			time.Sleep(10 * time.Second)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
			want := `level=WARN msg="cannot write conditions, will retry" err="no route"`
			if log := w.log.String(); strings.Count(log, "level=") != 2 || !strings.Contains(log, want) {
				t.Errorf("logged:\n%s", log)
			}
		})
	})
}

func TestRefusedConditionKeepsNoOtherWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		b.refuse("web/s101")
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			w.passes(s)
			time.Sleep(10 * time.Second)
			w.wantWritten(t)
			s = unannouncedSnapshot(t)
			s.Services = append(s.Services, s.Services[0])
			s.Services[1].Name = "other"
			for range 30 * 60 {
				w.passes(s)
				time.Sleep(time.Second)
			}
			const silence = " False NoEligibleNode: not announcing 192.0.2.101: every node is left out: 3 NoLocalEndpoint"
			w.wantWritten(t, "web/other"+silence)
			if tries := b.refuse(""); tries < 8 || tries > 15 {
				t.Errorf("the refused one was tried %d times in half an hour", tries)
			}
			time.Sleep(maxRefusalBackoff)
			w.wantWritten(t, "web/s101"+silence)
			if log := w.log.String(); strings.Count(log, "level=") != 1 || !strings.Contains(log, "service=web/s101") {
				t.Errorf("logged:\n%s", log)
			}
		})
	})
}

// The API server spends up to 34 s on webhooks that hang and are then ignored.
func TestConditionOutlastsAHangingWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		b.webhook = func(ctx context.Context, _ string) error {
			select {
			case <-ctx.Done():
			case <-time.After(34 * time.Second):
			}
			return ctx.Err()
		}
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
		})
	})
}

func TestFailingWebhookOfOneServiceKeepsNoOtherWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, repaired := newFakeStore(), time.Now().Add(time.Hour)
		b.webhook = func(_ context.Context, service string) error {
			if service == "web/s101" && time.Now().Before(repaired) {
				return apierrors.NewInternalError(errors.New("failed calling webhook"))
			}
			return nil
		}
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			s.Services = append(s.Services[:1], s.Services[0])
			s.Services[1].Name = "selected-by-none"
			w.passes(s)
			time.Sleep(startupDelay + 2*retryInterval)
			const announced = " True Layer2: announcing 192.0.2.101 from n1, eth0"
			w.wantWritten(t, "web/selected-by-none"+announced)
			time.Sleep(time.Until(repaired) + 2*retryInterval)
			w.wantWritten(t, "web/s101"+announced)
		})
	})
}

func TestMinorityWritesNoUncertainCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := unannouncedSnapshot(t)
			s.Nodes = slices.Clone(s.Nodes)
			for i := range s.Nodes {
				s.Nodes[i].Ready = true
			}
			s.Members, s.Departed = s.Members[:1], s.Members[1:2]
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t)
		})
	})
}

// The DaemonSet runs on fewer Nodes than the advertisement selects.
func TestMinorityReportsNoEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := unannouncedSnapshot(t)
			s.Services[0].Endpoints = plan.Endpoints{}
			s.Nodes, s.Members = slices.Clone(s.Nodes), s.Members[:1]
			for i := range s.Nodes {
				s.Nodes[i].Ready = true
			}
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t, "web/s101 False NoEndpoints: not announcing 192.0.2.101: "+plan.NoEndpoints.Meaning())
		})
	})
}

func TestConditionIsWrittenSoonAfterAFailedWriteBecameNeedless(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		b.fails(errors.New("no route"))
		withConditions(t, b, func(w *writer) {
			s := testSnapshot(t)
			s.Services = s.Services[:1]
			w.passes(s)
			time.Sleep(10 * time.Second)
			none := s
			none.Services = nil
			w.passes(none)
			time.Sleep(10 * time.Second)
			b.fails(nil)
			w.passes(s)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
		})
	})
}

// The controller acts on the report of an unsuitable home, and must not find an outdated report
// after a rebalance.
func TestPassedOverHomeIsWrittenAndTakenBackAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeStore()
		s := crowd(t, b) // these pending moves must not delay the report
		s.Services[2].Endpoints.Ready, s.Services[2].Local = []string{"n1"}, true
		b.set("web/s103", Condition{metav1.ConditionTrue, AnnouncedByLayer2, "announcing 192.0.2.103 from n2, eth0"})
		withConditions(t, b, func(w *writer) {
			w.passes(s)
			time.Sleep(moveDelay + time.Second)
			for _, step := range [][2]string{{"n3", " (not from its home n3: NoLocalEndpoint)"}, {"n1", ""}} {
				s.Services = slices.Clone(s.Services)
				s.Services[2].Homes = config.Homes{{Address: s.Services[2].Addresses[0], Node: step[0]}}
				w.passes(s)
				time.Sleep(2 * time.Second)
				if got, want := b.observed("web/s103").Message, "announcing 192.0.2.103 from n1, eth0"+step[1]; got != want {
					t.Errorf("with the home on %s it says %q, want %q", step[0], got, want)
				}
			}
		})
	})
}

func TestAwaitedOwnerIsNotReportedAsServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := testSnapshot(t)
			s.Services, s.Awaited, s.Members = s.Services[2:], s.Members[1:2], s.Members[:1]
			w.passes(s)
			time.Sleep(time.Minute)
			w.wantWritten(t)
		})
	})
}

func TestDelayedRouteIsNotReportedAsAdvertised(t *testing.T) {
	s := testSnapshot(t)
	c, err := config.Load([]byte(config.Smallest + `advertisements: [{bgp: {}}]
bgp: {localASN: 64500, peers: [{name: r1, address: 203.0.113.1, asn: 64501}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	s.Config = c
	svc, p := &s.Services[0], pass(s, nil)
	for _, waits := range []bool{false, true} {
		p.Waiting = map[netip.Addr]bool{svc.Addresses[0]: waits}
		f := newConditionInputs(p, nil, nil)
		if state, known := f.addressState(f.verdict(svc.Addresses[0]), svc, ""); known == waits || state.routers == waits {
			t.Errorf("waits %t: known %t, %+v", waits, known, state)
		}
	}
}

// restsAt returns s with only its first Service, whose address is assigned to and announced by
// home. It lets the writer observe that state for a minute.
func (w *writer) restsAt(home string, s plan.Snapshot) plan.Snapshot {
	s.Services = s.Services[:1]
	s.Services[0].Homes = config.Homes{{Address: s.Services[0].Addresses[0], Node: home}}
	w.set("web/s101", Condition{metav1.ConditionTrue, AnnouncedByLayer2, "announcing 192.0.2.101 from " + home + ", eth0"})
	w.passes(s)
	time.Sleep(time.Minute)
	return s
}

func TestAbsentHomeIsReportedOnceTheMembersAreSteady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := w.restsAt("n2", testSnapshot(t))
			for _, lost := range []string{"n2", "n3"} {
				s = plan.Lose(s, lost)
				w.passes(s)
				time.Sleep(membersStablePeriod - time.Millisecond)
				w.wantWritten(t)
			}
			time.Sleep(time.Millisecond)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0 (not from its home n2: NoAnnouncer)")
		})
	})
}

// The majority has taken over an address of this node, which loses the other members one by one.
func TestNodeThatIsCutOffLeavesTheMajoritysReportToTheController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := testSnapshot(t)
			for i := range s.Nodes {
				s.Nodes[i].Ready = true
			}
			s = w.restsAt("n1", s)
			w.set("web/s101", Condition{metav1.ConditionTrue, AnnouncedByLayer2, "announcing 192.0.2.101 from n2, eth0 (not from its home n1: NoAnnouncer)"})
			for _, lost := range []string{"n2", "n3"} {
				s.Members = slices.DeleteFunc(slices.Clone(s.Members), func(m plan.Member) bool { return m.Name == lost })
				w.passes(s)
				time.Sleep(time.Second)
			}
			time.Sleep(moveDelay - 2*time.Second - time.Millisecond)
			w.wantWritten(t)
			time.Sleep(time.Millisecond)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0")
		})
	})
}

// This node may be about to find that it is in the same minority.
func TestHomeWithoutQuorumIsReportedOnceTheMembersAreSteady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			s := w.restsAt("n2", testSnapshot(t))
			s = plan.Lose(s, "n3")
			s.Members[1].Unfit = plan.NoQuorum
			w.passes(s)
			time.Sleep(membersStablePeriod - time.Millisecond)
			w.wantWritten(t)
			time.Sleep(time.Millisecond)
			w.wantWritten(t, "web/s101 True Layer2: announcing 192.0.2.101 from n1, eth0 (not from its home n2: NoQuorum)")
		})
	})
}

// With two such Services, one is due again after each pause, and would always precede a move.
func TestServiceWhoseWriteHasFailedComesAfterAMove(t *testing.T) {
	c := &Conditions{
		pending: map[string]pendingChange{"web/failing": {}, "web/moved": {moved: true}},
		refused: map[string]refusal{"web/failing": {until: time.Now().Add(-time.Second)}},
	}
	if key, _, _ := c.next(); key != "web/moved" {
		t.Errorf("%s is written next, want web/moved", key)
	}
}
