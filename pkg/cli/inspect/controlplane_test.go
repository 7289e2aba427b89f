package inspect

import (
	"fmt"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestPoolsExposeTheAddressOfTheControlPlane(t *testing.T) {
	pod := func(name, app string, args ...string) *v1.Pod {
		return &v1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name, Labels: map[string]string{"app.kubernetes.io/name": app}},
			Spec:       v1.PodSpec{Containers: []v1.Container{{Args: args}}},
		}
	}
	found := FindControlPlane(t.Context(), fake.NewClientset(
		pod("a", "control-plane-address", "--address=192.0.2.100,2001:db8::10"),
		pod("b", "control-plane-address", "--address", "192.0.2.101"),
		pod("c", "other", "--address=192.0.2.102")))
	for more, want := range map[string]string{
		"": "[192.0.2.100 192.0.2.101]",
		"nodes: {excludeAddresses: [192.0.2.100]}": "[192.0.2.101]",
	} {
		c, err := config.Load([]byte(config.Smallest + more))
		if got := fmt.Sprint(found.Exposed(c)); err != nil || got != want {
			t.Errorf("with %q: %s, want %s: %v", more, got, want, err)
		}
	}
}
