package configsync

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// resumeFrom starts a Reconciler on the accepted ConfigMap in a file of testdata. The user's
// ConfigMap is invalid and no announcer reports a subnet, so only the stored data can be active.
func resumeFrom(t *testing.T, file string) (*run, *fake.Clientset) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", file))
	if err != nil {
		t.Fatal(err)
	}
	var accepted v1.ConfigMap
	if err := yaml.UnmarshalStrict(text, &accepted); err != nil {
		t.Fatal(err)
	}
	client := newClient(&accepted, configMap(config.UserConfigMap, "invalid"))
	r := lead(t, client, &lan{})
	sleep(time.Minute)
	if got := stored(client); got != accepted.Data[config.ConfigMapKey] {
		t.Errorf("the accepted configuration has become\n%s", got)
	}
	return r, client
}

func TestOldestAcceptedConfigIsReadWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, client := resumeFrom(t, "accepted-d19053b.yaml")
		if got := r.target.last(); got != "public+spare" {
			t.Errorf("the active pools are %q", got)
		}
		// Unlike the accepted copy, a user's document is refused for an unknown key.
		if _, err := config.Load([]byte(stored(client))); err != nil {
			t.Error(err)
		}
	})
}

func TestOldestResolvedSubnetsAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, client := resumeFrom(t, "accepted-v0.4.0.yaml")
		r.uses(t, client, "192.168.2")
		active := r.active()
		if got := active.Config.Pools[0].HostParts[0].Renumbered(netip.MustParseAddr("192.168.1.200")); got.String() != "192.168.2.200" {
			t.Errorf("an address in the former subnet becomes %s", got)
		}
		if voters := active.States[0].Voters; len(voters["n1"]) != 1 || voters["n1"][0] != "eth0" {
			t.Errorf("the subnet was reported by %v, want eth0 of n1", voters)
		}
	})
}
