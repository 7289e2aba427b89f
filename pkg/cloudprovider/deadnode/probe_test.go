package deadnode

import (
	"fmt"
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestMarkerTriesOnlyTheFirstAddressesOfANode(t *testing.T) {
	n := &v1.Node{}
	n.Status.DaemonEndpoints.KubeletEndpoint.Port = 10250
	for i := range 250 {
		n.Status.Addresses = append(n.Status.Addresses, v1.NodeAddress{Type: v1.NodeInternalIP, Address: fmt.Sprintf("192.0.2.%d", i+1)})
	}
	const want = "[192.0.2.1:7957 192.0.2.2:7957 192.0.2.3:7957 192.0.2.4:7957 192.0.2.1:10250 192.0.2.2:10250 192.0.2.3:10250 192.0.2.4:10250]"
	if got := fmt.Sprint((&Marker{o: Options{AnnouncerPort: 7957}}).portsOf(n)); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
