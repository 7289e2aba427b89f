package balancer

import (
	"net/netip"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestInUseHasOnlyWithheldAddressesThatNoClientKnows(t *testing.T) {
	const refuses = "advertisements: [{layer2: {conflictDetection: refuse}}]\n"
	address := netip.MustParseAddr("192.0.2.1")
	for name, c := range map[string]struct {
		document               string
		marked, withheld, want bool
	}{
		"new and withheld":          {"", true, true, true},
		"announced before":          {"", false, true, false},
		"announced beside a proxy":  {"", true, false, false},
		"conflictDetection: refuse": {refuses, true, true, false},
	} {
		svc := fakeapi.AllocatedService("web", address.String())
		if c.marked {
			allocated := &svc.Status.Conditions[0]
			allocated.Message = condition.MarkUnannounced(allocated.Message, []netip.Addr{address})
		}
		conflict := condition.Conflict{Address: address, Owner: "n1", Link: "eth0", MAC: "02:00:00:00:00:99", Withheld: c.withheld}
		svc.Status.Conditions = append(svc.Status.Conditions, metav1.Condition{Type: config.ConditionAnnounced, Message: conflict.String()})
		if got := inUse(svc, loaded(t, fakeapi.LAN+c.document)); (len(got) > 0) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
