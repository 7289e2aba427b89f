package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// The peer need not listen: the guard depends only on the configuration and the Nodes' labels.
func TestRefusalForALeftOverIPEndsWithItsCause(t *testing.T) {
	atRest(t)
	router, err := cluster.Host(lab.Router)
	must(t, err)
	routing := fmt.Sprintf(`advertisements:
- {name: lan, pools: [lan], layer2: {}}
- {name: wide, pools: [wide], bgp: {}}
bgp: {localASN: 64500, peers: [{name: tor, address: %s, asn: 64501}]}
`, router.IPv4)
	excluding := func(ips string) string {
		return strings.Replace(document, "- name: lan\n", "- name: lan\n  exclude: ["+ips+"]\n", 1)
	}
	temporarily(t, document+routing)
	web := create(t, lab.LoadBalancer("left-over", "web", "web"))
	first := address(t, web).String()

	t.Run("ExcludeAndRequestAnother", func(t *testing.T) {
		edit := excluding(first) + routing
		refusesLeftOver(t, edit, first)
		restartCCMs(t, 2)
		address(t, create(t, lab.LoadBalancer("left-over", "probe", "web"))) // a new leader runs
		stale(t, "1")

		annotate(t, web, "addresses", "198.51.100.158")
		has(t, web, "198.51.100.158")
		if out, code := check(t, edit); code != 0 {
			t.Errorf("the preview exits with %d:\n%s", code, out)
		}
		becomesActive(t, edit)
		if got := address(t, create(t, lab.LoadBalancer("left-over", "later", "web"))); got.String() == first {
			t.Errorf("a new Service got the excluded %s", got)
		}
	})

	t.Run("LaterRouter", func(t *testing.T) {
		shrunk := excluding("198.51.100.158")
		enforce(t, document)
		enforce(t, shrunk)
		waitReason(t, web, "AddressOutsidePools")
		newPlugin(t).shows([]string{"explain", "web", "-n", "left-over"}, -1, `198.51.100.158 from pool "lan", kept though it is in no pool`)
		restartCCMs(t, 2) // the last pool must come from the condition
		enforce(t, shrunk+strings.Replace(routing, "layer2: {}", "layer2: {}, bgp: {}", 1))
		enforce(t, shrunk)

		refusesLeftOver(t, shrunk+routing, "198.51.100.158")
		remove(t, web)
		becomesActive(t, shrunk+routing)
	})
}

// refusesLeftOver applies edit, and checks that the preview and the controller refuse it because of
// ip, and that the refusal is not recorded.
func refusesLeftOver(t *testing.T, edit, ip string) {
	t.Helper()
	cause := ip + ` (left-over/web) to peer "tor"`
	if out, code := check(t, edit); code != 3 || !strings.Contains(out, cause) {
		t.Errorf("the preview exits with %d:\n%s", code, out)
	}
	must(t, installed.Configure(bounded(t), edit))
	waitEvent(t, product.Namespace, product.ConfigMap, "ConfigurationRefused", cause)
	stale(t, "1")
	accepted, err := cluster.Client().CoreV1().ConfigMaps(product.Namespace).Get(bounded(t), product.Accepted, metav1.GetOptions{})
	must(t, err)
	if accepted.Data[product.ConfigKey] == edit || accepted.Annotations["ccm-baremetal.io/refused"] != "" {
		t.Errorf("the accepted ConfigMap has %v and\n%s", accepted.Annotations, accepted.Data[product.ConfigKey])
	}
}

// becomesActive waits until the controller accepts edit, which it has refused before.
func becomesActive(t *testing.T, edit string) {
	t.Helper()
	began := time.Now()
	eventuallyWithin(t, 30*time.Second, "the refused edit to be accepted", func(ctx context.Context) error {
		accepted, err := cluster.Client().CoreV1().ConfigMaps(product.Namespace).Get(ctx, product.Accepted, metav1.GetOptions{})
		if err == nil && accepted.Data[product.ConfigKey] != edit {
			err = fmt.Errorf("the events are %q", slices.Compact(events(t, product.Namespace, product.ConfigMap)))
		}
		return err
	})
	t.Logf("accepted after %.1f s", time.Since(began).Seconds())
	inForce(t, edit)
	stale(t, "0")
}
