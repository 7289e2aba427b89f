package observed

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

func TestPodsAreAttributedByImage(t *testing.T) {
	for image, want := range map[string]string{
		"quay.io/metallb/speaker:v0.16.2":    "MetalLB",
		"quay.io/metallb/controller:v0.16.2": "MetalLB",
		"bitnami/metallb-speaker:0.14.9":     "MetalLB",
		"quay.io/metallb/frr-k8s:v0.0.27":    "",
		"ghcr.io/kube-vip/kube-vip:v1.2.3":   "kube-vip",
	} {
		got := ""
		for _, p := range Products {
			if p.Owns(model.Pod{Images: []string{image}}) {
				got += p.Name
			}
		}
		if got != want {
			t.Errorf("%s belongs to %q, want %q", image, got, want)
		}
	}
}
