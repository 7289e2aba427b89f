package installed

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// keepAliveTime is how long a pod leaves a connection idle before it sends a keepalive.
const keepAliveTime = 15 * time.Second

// connectMany opens enough connections to reach the pods of all nodes.
func (c cniCluster) connectMany(t *testing.T, ips []netip.Addr) []connection {
	t.Helper()
	return c.connect(t, slices.Repeat(ips, 4)...)
}

// drainOwner drains a node until the test ends. The plugin's output must match the pattern want.
func (c cniCluster) drainOwner(t *testing.T, owner, want string) {
	t.Helper()
	t.Cleanup(func() { c.waitPluginPasses(t, "undrain", owner) })
	c.baremetal(t, want, "drain", owner)
}

// serveOn returns the IPs of a new Service with the policy. The other nodes are drained while it is
// created, so that node gets both IPs.
func (c cniCluster) serveOn(t *testing.T, node string, policy corev1.ServiceExternalTrafficPolicy, edits ...edit) []netip.Addr {
	t.Helper()
	var ips []netip.Addr
	c.withOthersDrained(t, node, func() {
		_, ips = c.serve(t, strings.ToLower(string(policy)), append(edits, withPolicy(policy))...)
	})
	for _, ip := range ips {
		if owner := c.owner(t, ip); owner != node {
			t.Fatalf("%s announces %s, want %s", owner, ip, node)
		}
	}
	return ips
}

// withOthersDrained calls do while all nodes but one are drained. It undrains them even if the test
// fails, because later steps use the same cluster.
func (c cniCluster) withOthersDrained(t *testing.T, node string, do func()) {
	t.Helper()
	for _, n := range c.Nodes() {
		if n.Name != node {
			defer c.waitPluginPasses(t, "undrain", n.Name)
			c.waitPluginPasses(t, "drain", n.Name)
		}
	}
	do()
}

// wantOwnerOtherThan checks that the IPs have left a node.
func (c cniCluster) wantOwnerOtherThan(t *testing.T, former string, ips []netip.Addr) {
	t.Helper()
	for _, ip := range ips {
		if c.owner(t, ip) == former {
			t.Errorf("%s still announces %s", former, ip)
		}
	}
}

// drainWithConnections has connections from before and after a drain. Some stay idle across the
// move without a keepalive, and others last beyond one. None may break.
//
// proxy names the service proxy that keeps the product from counting them, and is empty with
// kube-proxy. check may be nil, and runs while they are open.
func (c cniCluster) drainWithConnections(t *testing.T, policy corev1.ServiceExternalTrafficPolicy, proxy string, check func(*testing.T, []netip.Addr)) {
	const owner = "n2"
	counted := proxy == ""
	want := "(?s)drained.*its connections are not counted, because " + proxy
	if counted {
		want = `[1-9]\d* connections are left`
	}
	ips := c.serveOn(t, owner, policy)
	endRequests := c.requesting(t, ips...)
	long, short := c.connectMany(t, ips), c.connectMany(t, ips)
	c.drainOwner(t, owner, want)
	endAll(t, short)
	long = append(long, c.connectMany(t, ips)...)
	c.wantOwnerOtherThan(t, owner, ips)
	time.Sleep(keepAliveTime)
	metrics, err := c.Get(t.Context(), owner, fmt.Sprintf("http://127.0.0.1:%d/metrics", product.HTTPPort))
	expect.Must(t, err)
	if has := strings.Contains(metrics, "announcer_lingering_connections{"); has != counted {
		t.Errorf("the metrics of %s count the draining connections: %t, want %t", owner, has, counted)
	}
	if check != nil {
		check(t, ips)
	}
	endAll(t, long)
	endRequests()
}
