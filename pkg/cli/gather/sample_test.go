package gather

import (
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

func TestSampleBeginsWithTheLastChangeAndCoversEachOwner(t *testing.T) {
	var services []v1.Service
	var all []plan.Verdict
	for i := range 20 {
		name := strconv.Itoa(i)
		services = append(services, v1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, CreationTimestamp: metav1.Unix(int64(i), 0)}})
		all = append(all, plan.Verdict{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Owner: "n1", Services: []string{"shop/" + name}})
	}
	services[0].ManagedFields = []metav1.ManagedFieldsEntry{{Time: &metav1.Time{Time: time.Unix(100, 0)}}}
	all[1].Owner = "n2"
	all[19].Owner = ""

	versions := newServiceVersions()
	versions.set(services)
	versions.sortNewestFirst(all)
	var got []byte
	for _, v := range Sample(reports.Set{}, all) {
		got = append(got, v.Address.As4()[3])
	}
	if want := []byte{0, 18, 17, 16, 15, 14, 13, 12, 11, 10, 9, 8, 7, 6, 5, 4, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
