package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	servedByN2  = "announcing 192.0.2.101 from n2, eth0"
	n2IsMissing = "the announcer on n2 is down or unreachable, and n1 cannot serve this Service, so the following may no longer be true; " + servedByN2
)

// twoNodes returns n1's view of two Ready nodes, and a Local Service whose only pod is on n2.
func twoNodes(t *testing.T) plan.Snapshot {
	s := testSnapshot(t)
	s.Nodes, s.Members, s.Services = s.Nodes[:2], s.Members[:2], s.Services[:1]
	s.Nodes[0].Ready, s.Nodes[1].Ready = true, true
	s.Services[0].Local, s.Services[0].Endpoints.Ready = true, []string{"n2"}
	return s
}

// alone returns s as seen by the member at index, which has lost all others.
func alone(s plan.Snapshot, index int) plan.Snapshot {
	s.Members = s.Members[index : index+1]
	s.Node, s.Links = s.Members[0].Name, s.Members[0].Links
	return s
}

// observes runs a pass for s every ten seconds for a minute.
func (w *writer) observes(s plan.Snapshot) {
	for range 6 {
		w.passes(s)
		time.Sleep(10 * time.Second)
	}
}

func TestOneOfTwoWritesUnknownOnceUntilItHasAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withConditions(t, newFakeStore(), func(w *writer) {
			served := Condition{metav1.ConditionTrue, AnnouncedByLayer2, servedByN2}
			s := twoNodes(t)
			w.set("web/s101", served)
			for range 2 {
				w.observes(s)
				w.passes(alone(s, 0))
				time.Sleep(failureDelay - time.Millisecond)
				w.wantWritten(t)
				w.observes(alone(s, 0))
				w.wantWritten(t, "web/s101 Unknown NoAnnouncer: "+n2IsMissing)
				w.set("web/s101", served)
				w.observes(alone(s, 0))
				w.wantWritten(t)
			}
			if len(w.warnings) > 0 {
				t.Errorf("sent the events %q", w.warnings)
			}
		})
	})
}

func TestWhichServicesTurnUnknown(t *testing.T) {
	for name, tt := range map[string]struct {
		change   func(*plan.Snapshot)
		observed metav1.ConditionStatus
		want     string
	}{
		"only the other has a pod": {func(*plan.Snapshot) {}, metav1.ConditionTrue, "Unknown"},
		"only the other has a link": {func(s *plan.Snapshot) {
			s.Services[0].Local, s.Links[0].Up = false, false
		}, metav1.ConditionTrue, "Unknown"},
		"a sharer takes the IP": {func(s *plan.Snapshot) {
			sharer := s.Services[0]
			sharer.Name, sharer.Endpoints.Ready = "sharer", []string{"n1"}
			s.Services = append(s.Services, sharer)
		}, metav1.ConditionTrue, "Unknown"},
		"it is False already":  {func(*plan.Snapshot) {}, metav1.ConditionFalse, ""},
		"it has no condition":  {func(*plan.Snapshot) {}, "", ""},
		"this node can serve":  {func(s *plan.Snapshot) { s.Services[0].Local = false }, metav1.ConditionTrue, "True"},
		"the other has exited": {func(s *plan.Snapshot) { s.Left = []string{"n2"} }, metav1.ConditionTrue, "False"},
		"BGP may serve it":     {func(s *plan.Snapshot) { s.Config = routed(t, "{layer2: {}, bgp: {}}") }, metav1.ConditionTrue, ""},
		"two are missing": {func(s *plan.Snapshot) {
			s.Nodes = append(s.Nodes, plan.Node{Name: "n3", Ready: true})
		}, metav1.ConditionTrue, ""},
		// Each node could serve one IP, and neither would restore True.
		"this node serves one of two IPs": {func(s *plan.Snapshot) {
			svc := &s.Services[0]
			svc.Local, svc.Addresses = false, append(svc.Addresses, netip.MustParseAddr("198.51.100.1"))
			s.Departed = []plan.Member{{Name: "n2", Links: []plan.Link{{Name: "eth1", Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}}}}}
		}, metav1.ConditionTrue, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				withConditions(t, newFakeStore(), func(w *writer) {
					s := alone(twoNodes(t), 0)
					tt.change(&s)
					w.set("web/s101", Condition{tt.observed, AnnouncedByLayer2, servedByN2})
					w.observes(s)
					var got []string
					for _, line := range w.lines() {
						if fields := strings.Fields(line); fields[0] == "web/s101" {
							got = append(got, fields[1])
						}
					}
					if !slices.Equal(got, strings.Fields(tt.want)) {
						t.Errorf("wrote %q, want %q", got, tt.want)
					}
				})
			})
		})
	}
}

// Gossip is blocked, and each node has the only pod of 50 Services. Both run a pass every 100 ms, in place
// of the pass that the reason NoAnnouncer triggers.
func TestRunningAnnouncerRestoresEachOfManyServicesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, store := twoNodes(t), newFakeStore()
		svc := s.Services[0]
		s.Services = nil
		for i := range 100 {
			svc.Name, svc.Addresses = fmt.Sprint("s", i), []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})}
			svc.Endpoints.Ready = []string{s.Nodes[i%2].Name}
			s.Services = append(s.Services, svc)
			// The interface is outdated, so that other writes compete for the rate limit.
			store.set("web/"+svc.Name, Condition{metav1.ConditionTrue, AnnouncedByLayer2, fmt.Sprintf("announcing %s from %s, eth9", svc.Addresses[0], svc.Endpoints.Ready[0])})
		}
		withConditions(t, store, func(n1 *writer) {
			withConditions(t, store, func(n2 *writer) {
				for range 800 {
					n1.passes(alone(s, 0))
					n2.passes(alone(s, 1))
					time.Sleep(100 * time.Millisecond)
				}
			})
		})
		since, restored := map[string]time.Time{}, 0
		for i, line := range store.lines() {
			service, rest, _ := strings.Cut(line, " ")
			began, wasUnknown := since[service]
			switch {
			case strings.HasPrefix(rest, "Unknown "+config.NoAnnouncer):
				since[service] = store.at[i]
			case wasUnknown:
				delete(since, service)
				restored++
				if d := store.at[i].Sub(began); d > 2*time.Second {
					t.Errorf("%s was Unknown for %s", service, d)
				}
			}
		}
		if restored != 100 || len(since) > 0 {
			t.Errorf("%d Services were restored, and %v are still Unknown", restored, since)
		}
	})
}
