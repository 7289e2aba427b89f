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
)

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

// drainKeepsConnections drains a node with connections. They are counted only with kube-proxy.
func (c ciliumCluster) drainKeepsConnections(t *testing.T, policy corev1.ServiceExternalTrafficPolicy, counted bool) {
	if counted {
		c.drainWithConnections(t, policy, "", nil)
		return
	}
	c.drainWithConnections(t, policy, "Cilium", c.wantRelayedPacketsUntranslated)
}

// ciliumLag bounds how long Cilium refuses connections for a new pod after the announcers have moved
// the IP there. Its agent collects changes of EndpointSlices for half a second before it applies them.
// That is the known fault owner-before-cilium.
const ciliumLag = time.Second

// localRollout moves the only pod of a Local Service to another node, while the old pod keeps
// running. No open connection may break. The service proxy may refuse new ones for less than lag.
func (c ciliumCluster) localRollout(t *testing.T, lag time.Duration) {
	c.runMailer(t, "n1")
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
