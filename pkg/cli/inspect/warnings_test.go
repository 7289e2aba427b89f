package inspect

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestClusterWarnings(t *testing.T) {
	node := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}, Status: v1.NodeStatus{Addresses: []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: "198.51.100.3"}, {Type: v1.NodeExternalIP, Address: "192.0.2.250"}}}}
	client := fake.NewClientset(node, fakeapi.AllocatedService("web", "192.0.2.1"), fakeapi.AllocatedService("db", "192.0.2.2"))
	surveyed, err := inventory.Read(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	before, err := config.Load([]byte(fakeapi.LAN))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ pools, want string }{
		"nothing": {"- {name: lan, addresses: [192.0.2.0/29]}\n", ""},
		"a Node's address, and everything in use is outside": {"- {name: new, addresses: [198.51.100.0/29]}\n", `pools[0] (new): contains addresses of the cluster itself, which no Service gets: 198.51.100.3 (Node n1)
pools: 2 addresses in use are in no pool: 192.0.2.1 (shop/web), 192.0.2.2 (shop/db); a Service keeps such an address until it is deleted`},
		"they move": {"- {name: lan, addresses: [192.0.2.128/29], onMismatch: reassign}\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := checkedFile{}
			if f.config, err = config.Load([]byte(fakeapi.Head + "pools:\n" + c.pools)); err != nil {
				t.Fatal(err)
			}
			impactChecker{survey: surveyed, activeConfig: &before}.check(&f)
			var got []string
			for _, w := range f.Warnings {
				got = append(got, w.Error())
			}
			if diff := cmp.Diff(c.want, strings.Join(got, "\n")); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

func TestPreviewWarnsOnceOfEachPoolWithClusterIPs(t *testing.T) {
	c := newRunningCluster(t, twoProtocols)
	for _, ips := range [][]string{{"None"}, {"10.96.0.10"}, {"10.96.0.11", "fd00:96::b"}} {
		c.services = append(c.services, v1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: "tenant", Name: fmt.Sprint("s", len(c.services))},
			Spec:       v1.ServiceSpec{ClusterIP: ips[0], ClusterIPs: ips},
		})
	}
	warning := regexp.MustCompile(`warning: (.*): overlaps the range of cluster IPs`)
	for pools, want := range map[string][]string{
		"[{addresses: [10.96.0.0/16]}]": {"pools[0] (default)"},
		"[{name: a, addresses: [10.96.0.11]}, {name: b, addresses: ['fd00:96::/112']}]": {"pools[0] (a)", "pools[1] (b)"},
		"[{name: a, addresses: [10.97.0.0/16]}, {name: b, addresses: [10.96.0.10]}]":    {"pools[1] (b)"},
		"[{addresses: [10.96.0.2-10.96.0.9, 10.96.0.12-10.96.0.20]}]":                   nil,
		"[{addresses: [10.96.0.0/15], exclude: [10.96.0.0/16]}]":                        nil,
	} {
		out, code := c.preview(t, "pools: "+pools+"\n")
		var got []string
		for _, match := range warning.FindAllStringSubmatch(out, -1) {
			got = append(got, match[1])
		}
		if code != 0 || !slices.Equal(got, want) || strings.Contains(out, "tenant") {
			t.Errorf("%s: exit code %d, want 0 and warnings about %q that name no Service:\n%s", pools, code, want, out)
		}
	}
}

func TestLongListsAreShortened(t *testing.T) {
	long := strings.Split(strings.Repeat("a", 12), "")
	if got := firstOf(long); got != strings.Repeat("a, ", 10)+"and 2 more" {
		t.Error(got)
	}
}
