package installed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// keepAliveTime is how long a pod leaves a connection idle before it sends a keepalive.
const keepAliveTime = 15 * time.Second

// connectMany opens enough connections to reach the pods of all nodes.
func (c ciliumCluster) connectMany(t *testing.T, ips []netip.Addr) []connection {
	t.Helper()
	return c.connect(t, slices.Repeat(ips, 4)...)
}

// drainOwner drains a node until the test ends. The plugin's output must match the pattern want.
func (c ciliumCluster) drainOwner(t *testing.T, owner, want string) {
	t.Helper()
	t.Cleanup(func() { c.waitPluginPasses(t, "undrain", owner) })
	c.baremetal(t, want, "drain", owner)
}

// serveOn returns the IPs of a new Service with the policy. The other nodes are drained while it is
// created, so that node gets both IPs.
func (c ciliumCluster) serveOn(t *testing.T, node string, policy corev1.ServiceExternalTrafficPolicy, edits ...edit) []netip.Addr {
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
func (c ciliumCluster) withOthersDrained(t *testing.T, node string, do func()) {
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
func (c ciliumCluster) wantOwnerOtherThan(t *testing.T, former string, ips []netip.Addr) {
	t.Helper()
	for _, ip := range ips {
		if c.owner(t, ip) == former {
			t.Errorf("%s still announces %s", former, ip)
		}
	}
}

// wantRelayedPacketsUntranslated checks that no node has applied source NAT to the client's packets to
// the IPs. That NAT only rarely changes a port, so the connections alone would not show it.
func (c ciliumCluster) wantRelayedPacketsUntranslated(t *testing.T, ips []netip.Addr) {
	t.Helper()
	client := c.host(t, lab.Client)
	for _, n := range c.Nodes() {
		entries := c.kubectl(t, "-n", "kube-system", "exec", c.agent(t, n.Name), "--", "cilium-dbg", "bpf", "nat", "list")
		for _, ip := range ips {
			relayed := regexp.MustCompile(fmt.Sprintf(`TCP OUT \[?(%s|%s)\]?:\d+ -> \[?%s\]?:.*`, client.IPv4, client.IPv6, ip))
			if found := relayed.FindAllString(entries, -1); len(found) > 0 {
				t.Errorf("%s has %d NAT entries for relayed connections, such as %s", n.Name, len(found), found[0])
			}
		}
	}
}

// drainKeepsConnections has connections from before and after a drain. Some stay idle across the
// move without a keepalive, and others last beyond one. They are counted only with kube-proxy.
func (c ciliumCluster) drainKeepsConnections(t *testing.T, policy corev1.ServiceExternalTrafficPolicy, counted bool) {
	const owner = "n2"
	want := "(?s)drained.*its connections are not counted, because Cilium"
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
	if !counted {
		c.wantRelayedPacketsUntranslated(t, ips)
	}
	endAll(t, long)
	endRequests()
}

// ciliumLag bounds how long Cilium refuses connections for a new pod after the announcers have moved
// the IP there. Its agent collects changes of EndpointSlices for half a second before it applies them.
// That is the known fault owner-before-cilium.
const ciliumLag = time.Second

// localRollout moves the only pod of a Local Service to another node, while the old pod keeps
// running. No open connection may break. The service proxy may refuse new ones for less than lag.
func (c ciliumCluster) localRollout(t *testing.T, lag time.Duration) {
	c.kubectl(t, "apply", "-f", writeFile(t, fmt.Sprintf(mailer, "n1")))
	t.Cleanup(func() {
		c.kubectl(t, "-n", "shop", "delete", "deployment", "mail")
		c.kubectl(t, "-n", "shop", "delete", "pods", "-l", "app=mail", "--force") // their hook would take ten minutes
	})
	_, ips := c.serve(t, "mail", selecting("mail"), withPolicy(corev1.ServiceExternalTrafficPolicyLocal))
	old := c.mailPod(t, "n1")
	var clients []*observe.Series
	for _, ip := range ips {
		clients = append(clients, c.Connects(lab.Client, urlOf(ip), 100*time.Millisecond, 10*time.Second))
	}
	defer observe.StopAll(clients...)
	all := c.connectMany(t, ips)

	c.kubectl(t, "apply", "-f", writeFile(t, fmt.Sprintf(mailer, "n2")))
	for _, ip := range ips {
		expect.Eventually(t, fmt.Sprint("the new pod to serve ", ip), func(ctx context.Context) error {
			pod, err := c.Get(ctx, lab.Client, urlOf(ip))
			if strings.Contains(pod, old.Name) {
				return fmt.Errorf("%s answers", old.Name)
			}
			return err
		})
	}
	all = append(all, c.connectMany(t, ips)...)
	c.wantOwnerOtherThan(t, "n1", ips)
	time.Sleep(keepAliveTime)
	endAll(t, all)

	requests := observe.StopAll(clients...)
	t.Log(requests)
	failed := requests.Failed()
	for _, request := range failed {
		if after := request.Begin.Sub(failed[0].Begin); after >= lag || !errors.Is(request.Err, syscall.ECONNREFUSED) {
			t.Errorf("%s after the first failure: %v", after, request.Err)
		}
	}
}

// A drained node that returns from a reboot counts as a former owner again. The new owner must keep
// the connections that it has accepted meanwhile.
func (c ciliumCluster) drainedNodeReboots(t *testing.T) {
	const owner = "n3"
	local := c.serveOn(t, owner, corev1.ServiceExternalTrafficPolicyLocal)
	ips := slices.Concat(local, c.serveOn(t, owner, corev1.ServiceExternalTrafficPolicyCluster))
	c.drainOwner(t, owner, "drained")
	all := c.connectMany(t, local) // a Cluster connection could lead to the pod that is about to stop

	_, err := c.ShutDownNode(expect.Bounded(t), owner, lab.ShutdownTime)
	expect.Must(t, err)
	_, err = c.WaitPodReady(expect.Bounded(t), "shop", "web", owner, false)
	expect.Must(t, err)
	c.waitSteady(t, ips)
	all = append(all, c.connectMany(t, ips)...)

	c.revive(t, owner)
	c.waitBooted(t, owner)
	all = append(all, c.connectMany(t, ips)...)
	time.Sleep(keepAliveTime)
	endAll(t, all)
}

// waitBooted waits until Cilium, the product and the application run on a node that was off. The
// pods' status may still be from before, so it waits for their responses.
func (c ciliumCluster) waitBooted(t *testing.T, node string) {
	t.Helper()
	expect.Within(t, recovery, "the application on "+node, func(ctx context.Context) error {
		pod := c.webPod(t, node)
		if !pod.IPv4.IsValid() {
			return fmt.Errorf("%s has no IP", pod.Name)
		}
		_, err := c.Get(ctx, node, "http://"+netip.AddrPortFrom(pod.IPv4, lab.PodHTTPPort).String())
		return err
	})
	expect.Must(t, c.WaitCilium(t.Context()))
	c.waitReady(t)
	c.waitProgram(t, true)
	c.waitPodsAdmitNodes(t, true)
}
