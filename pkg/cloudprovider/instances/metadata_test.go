package instances

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
)

func TestOnlyALostAddressIsReportedAsReplaced(t *testing.T) {
	given := v1.NodeAddress{Type: v1.NodeInternalIP, Address: "192.0.2.1"}
	other := v1.NodeAddress{Type: v1.NodeExternalIP, Address: "203.0.113.1"}
	for name, c := range map[string]struct {
		after    []v1.NodeAddress
		warnings int
	}{
		"a kubelet replaces the address":        {[]v1.NodeAddress{other}, 1},
		"k3s adds an ExternalIP to the address": {[]v1.NodeAddress{given, other}, 0},
	} {
		w := loadScenario(t, "steady")
		events := record.NewFakeRecorder(1)
		w.Instances.events = events
		was, is := w.nodes[0].DeepCopy(), w.nodes[0].DeepCopy()
		was.Status.Addresses = []v1.NodeAddress{given}
		is.Status.Addresses = c.after
		w.stateOf(was).given = ipsOf(was.Status.Addresses)

		w.compareAddresses(was, is)
		if len(events.Events) != c.warnings {
			t.Errorf("%s: %d warnings, want %d", name, len(events.Events), c.warnings)
		}
	}
}
