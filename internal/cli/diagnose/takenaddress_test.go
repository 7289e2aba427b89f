package diagnose

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestPoolOfNodeAddressesGoesByThePoolAndNotByTheMessage(t *testing.T) {
	for pool, want := range map[string]Verdict{
		"addresses: [203.0.113.1/32]":                    Fail,
		"addresses: [203.0.113.1-203.0.113.2]":           OK,
		"addresses: [203.0.113.1/32], autoAssign: false": OK,
		"addresses: ['2001:db8::1/128']":                 OK,
	} {
		s := healthy(t)
		s.configure("- {name: own, " + pool + "}\n")
		s.Nodes.Value[0].Status.Addresses = []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: "203.0.113.1"}, {Type: v1.NodeInternalIP, Address: "2001:db8::1"}}
		svc := s.service("")
		svc.Status.Conditions = []metav1.Condition{{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: "FamilyUnavailable"}}
		if found := poolOfNodeAddresses(factsOf(s.read()), svc); Worst(found) != want {
			t.Errorf("%s: got %+v, want %s", pool, found, want)
		}
	}
}
