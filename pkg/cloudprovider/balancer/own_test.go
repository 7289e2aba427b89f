package balancer

import (
	"net/netip"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestPreviewMovesNoServiceToAClusterIP(t *testing.T) {
	dns := v1.Service{Spec: v1.ServiceSpec{ClusterIP: "192.0.2.10"}}
	s := NewSnapshot([]v1.Service{dns, *fakeapi.AllocatedService("web", "192.0.2.1")}, nil, nil, nil)
	moved := loaded(t, fakeapi.Head+"pools: [{name: lan, addresses: [192.0.2.10-192.0.2.11], onMismatch: reassign}]\n")
	effects := s.Impact(nil, moved, time.Now()).Effects
	if want := netip.MustParseAddr("192.0.2.11"); len(effects) != 1 || effects[0].To != want {
		t.Errorf("got %+v, want a move to %s", effects, want)
	}
}
