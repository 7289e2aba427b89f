package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// A beginner's pool begins at the router, which the configuration does not name.
func TestRouterInAPoolKeepsItsAddress(t *testing.T) {
	atRest(t)
	router, err := cluster.Host(lab.Router)
	must(t, err)
	temporarily(t, document+"- {name: subnet, autoAssign: false, addresses: [198.51.100.0-198.51.100.3]}\n")
	serve(t, "router", "web")
	neighbour, mark := watch(t, router.IPv4), time.Now()

	first := create(t, asking("router", "first", "addresses", "198.51.100.0"))
	has(t, first, "198.51.100.0")
	second := create(t, asking("router", "second", "pool", "subnet"))
	waitEvent(t, "router", "second", "Warning NextHop", "198.51.100.1")
	has(t, second, "198.51.100.2")
	reachable(t, netip.MustParseAddr("198.51.100.2"))
	has(t, create(t, asking("router", "third", "pool", "subnet")), "198.51.100.3")

	insists := create(t, asking("router", "insists", "addresses", "198.51.100.1"))
	saysAnnounced(t, insists, metav1.ConditionFalse, "NextHop", "exclude it from its pool")
	has(t, insists, "198.51.100.1")
	waitEvent(t, "router", "first", "Warning SubnetBoundary", "198.51.100.0 is the network address of 198.51.100.0/24")

	if macs, claims := neighbour.MACs(mark, time.Now()), neighbour.Announcements(mark, time.Now()); len(macs) != 1 || macs[0] != router.MAC || len(claims) > 0 {
		t.Errorf("the router has %s, but %v have answered for it, with %d announcements\n%s", router.MAC, macs, len(claims), neighbour)
	}
}

// sharingPair creates two Services on the ports 80 and 81 of one address, and waits until both serve.
func sharingPair(t *testing.T, namespace string) (pair []*corev1.Service, a netip.Addr) {
	t.Helper()
	serve(t, namespace, "web")
	for _, port := range []int32{80, 81} {
		s := asking(namespace, fmt.Sprintf("port%d", port), "sharing-key", namespace)
		s.Spec.Ports = []corev1.ServicePort{{Port: port, TargetPort: intstr.FromInt32(lab.PodHTTPPort)}}
		pair = append(pair, create(t, s))
		a = address(t, s)
		eventually(t, "a request to "+s.Name, func(ctx context.Context) error {
			_, err := cluster.Get(ctx, lab.Client, fmt.Sprintf("http://%s:%d/", a, port))
			return err
		})
	}
	has(t, pair[0], a.String())
	return pair, a
}

const toLocal = `{"spec":{"externalTrafficPolicy":"Local"}}`

func TestServicesThatShareAreServedWhileTheyAreEdited(t *testing.T) {
	atRest(t)
	pair, a := sharingPair(t, "edited")
	first := cluster.Connects(lab.Client, fmt.Sprintf("http://%s:80/", a), 100*time.Millisecond, 5*time.Second)
	second := cluster.Connects(lab.Client, fmt.Sprintf("http://%s:81/", a), 100*time.Millisecond, 5*time.Second)

	patch(t, pair[0], toLocal)
	waitEvent(t, "edited", "port80", "Warning SharingRefused", "sharing ends at")
	time.Sleep(time.Duration(times(3, 25)) * time.Second)
	patch(t, pair[1], toLocal)
	eventually(t, "the Services to match again", func(context.Context) error {
		if c := condition(get(t, pair[0])); strings.Contains(c.Message, "sharing ends") {
			return fmt.Errorf("the condition is %+v", c)
		}
		return nil
	})
	time.Sleep(time.Duration(times(2, 35)) * time.Second)

	for i, attempts := range []observe.Attempts{first.Stop(), second.Stop()} {
		has(t, pair[i], a.String())
		t.Logf("%s: %s", pair[i].Name, attempts)
		if len(attempts) == 0 || len(attempts.Failed()) > 0 {
			t.Errorf("%s was not served throughout", pair[i].Name)
		}
	}
}

func TestEditedServicePartsUnderANewLeader(t *testing.T) {
	suite.Slow(t, "takes a minute")
	atRest(t)
	pair, a := sharingPair(t, "parted")
	edited := time.Now()
	patch(t, pair[0], toLocal)
	waitEvent(t, "parted", "port80", "Warning SharingRefused", "sharing ends at")
	restartCCMs(t, 2)
	time.Sleep(time.Until(edited.Add(25 * time.Second)))
	has(t, pair[0], a.String())
	waitEvent(t, "parted", "port80", "Warning SharingEnded", "parted/port81")
	has(t, pair[1], a.String())
	if moved := address(t, pair[0]); moved == a {
		t.Errorf("the edited Service still has %s", a)
	} else {
		reachable(t, moved)
	}
}

// A static route on the router replaces the route that Calico or kube-router would advertise.
func TestPoolThatOthersAnnounce(t *testing.T) {
	atRest(t)
	p := newPlugin(t)
	const pool = "- {name: calico, autoAssign: false, addresses: [192.0.2.64]"
	temporarily(t, document+pool+"}\n")
	serve(t, "others", "web")
	s := create(t, asking("others", "web", "pool", "calico"))
	a := address(t, s)
	neighbour := watch(t, a)

	enforce(t, document+pool+", announcedByOthers: true}\nadvertisements: [{pools: [lan, wide], layer2: {}}]\n")
	saysAnnounced(t, s, metav1.ConditionUnknown, "AnnouncedByOthers", "others announce 192.0.2.64 (not checked)")
	ipOn(t, lab.Router, "route add 192.0.2.64 via "+cluster.Nodes()[0].IPv4.String())
	t.Cleanup(func() { ipOn(t, lab.Router, "route delete 192.0.2.64") })
	reachable(t, a)
	mark := time.Now()
	time.Sleep(5 * time.Second) // an announcer would have reported a problem by now
	silent(t, neighbour, mark)
	saysAnnounced(t, s, metav1.ConditionUnknown, "AnnouncedByOthers", "not checked")
	for _, e := range events(t, "others", "web") {
		if strings.HasPrefix(e, "Warning") {
			t.Errorf("the Service has the event %s", e)
		}
	}
	p.says([]string{"status"}, "1 announced by others and not checked")
	p.says([]string{"check", "others/web"}, "another program announces it")

	enforce(t, document+pool+"}\n")
	saysAnnounced(t, s, metav1.ConditionTrue, "Layer2", "announcing 192.0.2.64")
}
