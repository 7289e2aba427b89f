package balancer

import (
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

const selectsNoNode = "advertisements: [{name: a, nodeSelector: rack=none, layer2: {}}]\n"

func controlPlaneNode() v1.Node {
	return v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{config.LabelExclude: ""}}}
}

func TestNobodyAnnounces(t *testing.T) {
	const leftToOthers = fakeapi.Head + "pools: [{addresses: [192.0.2.0/29], announcedByOthers: true}]\n" +
		`advertisements: [{name: nobody, nodeSelector: "` + config.NoNode + `", layer2: {}}]`
	alone, withWorker := []v1.Node{controlPlaneNode()}, []v1.Node{controlPlaneNode(), {}}
	for name, c := range map[string]struct {
		document string
		nodes    []v1.Node
		want     NoNodeReason
	}{
		"all Nodes have the label": {fakeapi.LAN, alone, ExcludeLabel},
		"the label is ignored":     {fakeapi.LAN + "excludeLabel: ignore\n", alone, ""},
		"a worker is left":         {fakeapi.LAN, withWorker, ""},
		"the label is not why":     {fakeapi.LAN + selectsNoNode, alone, NotSelected},
		"others announce":          {leftToOthers, alone, ""},
		"no Nodes yet":             {fakeapi.LAN, nil, ""},
	} {
		if got := NewSnapshot(nil, c.nodes, nil, nil).NobodyAnnounces(loaded(t, c.document)); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// The address was not announced before either, so it does not count towards a mass change.
func TestImpactNamesTheExcludeLabelAndCountsNoChangeOfReason(t *testing.T) {
	s := NewSnapshot([]v1.Service{*fakeapi.AllocatedService("web", "192.0.2.1")}, []v1.Node{controlPlaneNode()}, nil, nil)
	impact := s.Impact(new(loaded(t, fakeapi.LAN+selectsNoNode)), loaded(t, fakeapi.LAN), time.Now())
	if len(impact.Effects) > 0 || len(impact.NotAnnounced) != 1 || !strings.Contains(impact.NotAnnounced[0].Message, config.LabelExclude) {
		t.Errorf("%+v", impact)
	}
}
