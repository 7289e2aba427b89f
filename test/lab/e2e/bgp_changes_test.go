package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// waitCeases waits until the router has received want Cease notifications with the subcode Peer
// De-configured (RFC 4486) from node.
func (f *frr) waitCeases(node string, want int) {
	f.t.Helper()
	host, err := cluster.Host(node)
	must(f.t, err)
	word := fmt.Sprintf("received from neighbor %s 6/3 ", host.IPv4)
	eventually(f.t, fmt.Sprintf("%s to say %d times that it leaves", node, want), func(context.Context) error {
		if n := strings.Count(f.BGPD.Log(), word); n != want {
			return fmt.Errorf("it has %d times", n)
		}
		return nil
	})
}

// dualStack creates a dual-stack Service that is advertised by BGP, and returns it with its
// addresses.
func dualStack(t *testing.T) (*corev1.Service, []netip.Addr) {
	t.Helper()
	s := routedService("both")
	s.Annotations["ccm-baremetal.io/pool"] = "wide,wide6"
	policy := corev1.IPFamilyPolicyRequireDualStack
	s.Spec.IPFamilyPolicy = &policy
	s = create(t, s)
	var addrs []netip.Addr
	eventually(t, "an address of each family", func(ctx context.Context) (err error) {
		if addrs, err = cluster.WaitIngress(ctx, s); err == nil && len(addrs) != 2 {
			err = fmt.Errorf("it has %v", addrs)
		}
		return err
	})
	return s, addrs
}

// routesFollowALabel tests a peer's node selector. Labelling a node opens a session and advertises
// all routes, removing the label closes the session, and adding it again restores the routes. The
// one session carries both IP families, and clients reach both.
func routesFollowALabel(t *testing.T, router *frr, vip netip.Addr) {
	const node = "n4"
	label := func(value string) {
		must(t, cluster.EditNode(context.Background(), node, func(n *corev1.Node) {
			delete(n.Labels, routedLabel)
			if value != "" {
				n.Labels[routedLabel] = value
			}
		}))
	}
	defer func() {
		label("")
		router.waitNeighbours(routed...)
	}()
	both, addrs := dualStack(t)
	router.WaitNextHops(t, len(routed), addrs...)
	for _, a := range addrs {
		reachable(t, a)
	}
	before := router.waitNeighbours(routed...)
	everybody := append(slices.Clone(routed), node)
	for round := range 2 {
		label("true")
		router.waitNeighbours(everybody...)
		router.waitForwards(vip, everybody...)
		router.WaitNextHops(t, len(everybody), addrs...)
		label("")
		router.waitNeighbours(routed...)
		router.waitForwards(vip, routed...)
		router.WaitNextHops(t, len(routed), addrs...)
		router.waitCeases(node, 1+round)
	}
	remove(t, both)
	router.WaitNextHops(t, 0, addrs...)
	sameSessions(t, before, router.waitNeighbours(routed...))
}

// layer2ComesAndGoes adds and removes a layer 2 advertisement for an address that is advertised by
// BGP. The router must receive no update.
func layer2ComesAndGoes(t *testing.T, router *frr, vip netip.Addr) {
	sessions := router.waitNeighbours(routed...)
	before := router.updates()
	defer configureRoutes(t, "")
	beside := strings.Replace(routedDocument(""), "{name: lan, pools: [lan], layer2: {}}", "{name: lan, layer2: {}}", 1)
	must(t, installed.Configure(bounded(t), beside))
	inForce(t, beside)
	o := watch(t, vip)
	configureRoutes(t, "")
	eventually(t, "nobody to answer for "+vip.String(), func(context.Context) error {
		if r := o.Replies(time.Now().Add(-300*time.Millisecond), time.Now()); len(r) > 0 {
			return fmt.Errorf("%s does", cluster.HostOf(r[0].MAC))
		}
		return nil
	})
	if after := router.updates(); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("UPDATEs while layer 2 came and went: %v, now %v", before, after)
	}
	sameSessions(t, sessions, router.waitNeighbours(routed...))
	reachable(t, vip)
}
