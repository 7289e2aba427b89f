package e2e

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// The lab's pool lan is open, and counts as public.
func TestPrivateServiceGetsNoPublicIPByAccident(t *testing.T) {
	atRest(t)
	const typo = "metallb.universe.io/address-pool"
	text := strings.Replace(document, "198.51.100.159]", `198.51.100.159, "2001:db8:51::1:70-2001:db8:51::1:73"]`, 1) +
		"- {name: internal, addresses: [10.1.0.10-10.1.0.50], autoAssign: false}\n" +
		"- {name: shop, addresses: [10.3.0.10], namespaces: [private-shop], priority: 10}\n"
	temporarily(t, text)

	old := create(t, lab.LoadBalancer("private", "old", "web"))
	a := address(t, old)
	patch(t, old, `{"metadata":{"annotations":{"`+typo+`":"internal"}}}`)
	waitEvent(t, "private", "old", "Warning", "UnknownAnnotation", typo)
	has(t, old, a.String())
	misspelt := lab.LoadBalancer("private", "typo", "web")
	misspelt.Annotations = map[string]string{typo: "internal"}
	if c := condition(waitReason(t, create(t, misspelt), "InvalidRequest")); !strings.Contains(c.Message, `remove it to get an address of pool "lan"`) {
		t.Errorf("the message is %q", c.Message)
	}

	pinned := create(t, preferringDualStack(asking("private", "pinned", "addresses", "10.1.0.20")))
	waitReason(t, pinned, "PartialFamilies")
	has(t, pinned, "10.1.0.20")
	has(t, create(t, lab.LoadBalancer("private-shop", "first", "web")), "10.3.0.10")
	second := create(t, lab.LoadBalancer("private-shop", "second", "web"))
	waitReason(t, second, "PoolExhausted")

	p := newPlugin(t)
	p.shows([]string{"doctor"}, -1, `private/old.*`+typo+` \(did you mean metallb.universe.tf/address-pool`, `private/typo.*`+typo)
	waitsFor := map[string][]string{}
	for _, w := range allocations(t).Waiting { // replays the controller's decisions, as the preview does
		waitsFor[w.Service] = w.Pools
	}
	if got, want := fmt.Sprint(waitsFor), "map[private-shop/second:[shop] private/pinned:[] private/typo:[]]"; got != want {
		t.Errorf("the waiting Services and their pools are %s, want %s", got, want)
	}

	annotate(t, second, "pool", "shop,lan")
	if got := address(t, second); !strings.HasPrefix(got.String(), "198.51.100.") {
		t.Errorf("the fallback is %s", got)
	}
}

func TestUndoneRequestRestoresBothFamilies(t *testing.T) {
	atRest(t)
	temporarily(t, document+
		`- {name: home, autoAssign: false, addresses: [198.51.100.210-198.51.100.213, "2001:db8:51::1:70-2001:db8:51::1:73"]}`+"\n"+
		`- {name: away, autoAssign: false, addresses: [198.51.100.220-198.51.100.223, "2001:db8:51::1:80-2001:db8:51::1:83"]}`+"\n"+
		`- {name: six, addresses: ["2001:db8:51::1:90"]}`+"\n")
	s := create(t, preferringDualStack(asking("undone", "s", "addresses", "198.51.100.212")))
	has(t, s, "198.51.100.212", "2001:db8:51::1:70")
	annotate(t, s, "addresses", "198.51.100.222")
	has(t, s, "198.51.100.222", "2001:db8:51::1:80")
	annotate(t, s, "addresses", "198.51.100.212")
	has(t, s, "198.51.100.212", "2001:db8:51::1:70")
}

func preferringDualStack(s *corev1.Service) *corev1.Service {
	s.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyPreferDualStack)
	s.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol, corev1.IPv6Protocol}
	return s
}
