package gather

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// sampler takes one sample after another from numbered Services. A higher number was changed later.
// No announcer responds, so each probe is inconclusive.
type sampler struct {
	t          *testing.T
	reader     Reader
	scope      Scope
	announcers *cluster.Announcers
	services   []plan.Service
	objects    []v1.Service
	changes    int64  // the clock of the API server
	listError  string // why the Services cannot be listed
}

func newSampler(t *testing.T, services int) *sampler {
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	s := &sampler{t: t, scope: Scope{Try: SampleUnaffected, Repeated: true}, announcers: cluster.AnnouncerAt(server.URL, time.Minute)}
	s.add(services)
	return s
}

// add creates Services whose IPs are on n2.
func (s *sampler) add(count int) {
	for range count {
		number := len(s.services)
		s.services = append(s.services, plan.Service{
			Namespace: "shop", Name: fmt.Sprintf("s%03d", number), Allocated: true, Local: true,
			Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 1, 0, byte(number)})}, Endpoints: plan.Endpoints{Ready: []string{"n2"}},
		})
		s.objects = append(s.objects, v1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: s.services[number].Name}})
		s.edit(number)
	}
}

// edit makes the numbered Services the most recently changed.
func (s *sampler) edit(numbers ...int) {
	for _, number := range numbers {
		s.changes++
		s.objects[number].ManagedFields = []metav1.ManagedFieldsEntry{{Time: new(metav1.Unix(s.changes, 0))}}
	}
}

// skip takes that many samples.
func (s *sampler) skip(count int) {
	for range count {
		s.next()
	}
}

// next returns the numbers of the Services in the next sample, in ascending order.
func (s *sampler) next() (numbers []int) {
	p := samples.Plan(s.t)
	p.Document = "apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\n" +
		"pools: [{name: lan, addresses: [10.1.0.0/24]}]\nadvertisements: [{layer2: {interfaces: [eth0]}}]\n"
	p.World.Services = s.services
	samples.Redecide(s.t, &p)
	versions := newServiceVersions()
	m := &model.Cluster{Now: time.Now(), Reports: reports.FromPlan(p)}
	if m.Services.Why = s.listError; s.listError == "" {
		m.Services.Value = s.objects
	}
	versions.set(m.Services.Value)

	s.reader.sampledAt = s.reader.sampledAt.Add(-probeInterval)
	rd := reading{Reader: &s.reader, scope: s.scope, m: m, versions: versions}
	probes, err := rd.probe(s.t.Context(), s.announcers)
	if err != nil && err.Error() != s.listError {
		s.t.Fatal(err)
	}
	for _, probe := range probes {
		numbers = append(numbers, int(probe.Verdict.Address.As4()[3]))
	}
	return numbers
}

// expect fails the test unless the next sample consists of the given parts.
func (s *sampler) expect(parts ...[]int) {
	s.t.Helper()
	if got, want := s.next(), slices.Concat(parts...); !slices.Equal(got, want) {
		s.t.Fatalf("got %v, want %v", got, want)
	}
}

// span returns the numbers from first to last.
func span(first, last int) (numbers []int) {
	for n := first; n <= last; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

func TestRepeatedSampleReachesEveryIP(t *testing.T) {
	s := newSampler(t, 48)
	for _, first := range []int{32, 16, 0} {
		s.expect(span(first, first+15))
	}
	for range 2 {
		for _, first := range []int{32, 24, 16, 8, 0} {
			s.expect(span(first, first+7), span(40, 47))
		}
	}
}

func TestRepeatedSampleTakesNewServicesFirst(t *testing.T) {
	s := newSampler(t, 80)
	s.skip(5)
	s.add(2)
	s.edit(span(0, 9)...)
	s.expect(span(2, 9), span(74, 81))
}

func TestRepeatedSampleCountsARecreatedServiceAsNew(t *testing.T) {
	s := newSampler(t, 48)
	s.skip(3)
	s.objects[0].UID = "another"
	s.expect([]int{0}, span(33, 47))
}

func TestRepeatedSampleTakesAnEditWhileOthersWaitForTheirFirstProbe(t *testing.T) {
	s := newSampler(t, 80)
	s.expect(span(64, 79))
	s.edit(70)
	s.expect(span(49, 63), []int{70})
}

// A failover changes the conditions of many Services at once.
func TestRepeatedSampleKeepsRotatingAfterManyEdits(t *testing.T) {
	s := newSampler(t, 80)
	s.skip(5)
	s.edit(span(0, 31)...)
	s.expect(span(24, 31), span(72, 79))
	s.expect(span(16, 23), span(64, 71))
	s.expect(span(8, 15), span(56, 63))
}

func TestRepeatedSampleContinuesAfterAFailedListOfServices(t *testing.T) {
	s := newSampler(t, 48)
	for number := range s.objects {
		s.objects[number].UID = "known"
	}
	s.expect(span(32, 47))
	s.listError = "list Services: timeout"
	s.skip(1)
	s.listError = ""
	s.expect(span(16, 31))
}

func TestSingleSampleHasOnlyTheLatestChanges(t *testing.T) {
	s := newSampler(t, 40)
	s.scope.Repeated = false
	for range 2 {
		s.expect(span(24, 39))
	}
}

func TestRepeatedSampleKeepsAnIPOfEachOwner(t *testing.T) {
	s := newSampler(t, 41)
	s.services[0].Endpoints.Ready = []string{"n3"}
	s.expect([]int{0}, span(25, 40))
	s.expect([]int{0}, span(9, 24))
	s.expect(span(0, 8), span(33, 40))
}

func TestRepeatedSampleReachesOldIPsWhileServicesAreCreated(t *testing.T) {
	s := newSampler(t, 32)
	s.expect(span(16, 31))
	s.add(20)
	s.expect(span(8, 15), span(44, 51))
	s.add(20)
	s.expect(span(0, 7), span(64, 71))
}

func TestRepeatedSampleHasNoPlaceForUnannouncedIPs(t *testing.T) {
	s := newSampler(t, 40)
	for _, number := range slices.Concat(span(16, 19), span(36, 39)) {
		s.services[number].Endpoints.Ready = nil
	}
	s.expect(span(20, 35))
	s.expect(span(0, 15))
}
