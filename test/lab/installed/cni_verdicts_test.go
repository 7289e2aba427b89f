package installed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// waitPodsAdmitNodes waits until each pod of the application serves another node, or times out.
func (c cniCluster) waitPodsAdmitNodes(t *testing.T, admit bool) {
	t.Helper()
	nodes := c.Nodes()
	for i, n := range nodes {
		pod := netip.AddrPortFrom(c.webPod(t, n.Name).IPv4, lab.PodTCPPort)
		c.waitOutcomes(t, nodes[(i+1)%len(nodes)].Name, admit, []socket{{"tcp", pod}})
	}
}

// webPod returns the application's pod on node. It has no IP while the node boots.
func (c cniCluster) webPod(t *testing.T, node string) lab.Pod {
	t.Helper()
	pods, err := c.Client().CoreV1().Pods("shop").List(expect.Bounded(t), metav1.ListOptions{LabelSelector: "app=web", FieldSelector: "spec.nodeName=" + node})
	if err != nil || len(pods.Items) != 1 {
		t.Fatalf("want one pod on %s, got %v: %v", node, pods, err)
	}
	ip, _ := netip.ParseAddr(pods.Items[0].Status.PodIP)
	return lab.Pod{Namespace: "shop", Name: pods.Items[0].Name, Node: node, IPv4: ip}
}

func (c cniCluster) healthyServices(t *testing.T) {
	c.serveBothPolicies(t)
	c.wantHealthyTenTimes(t)
}

// wantHealthyTenTimes runs the plugin for the Services of serveBothPolicies. A wrong verdict often
// depends on the pods that the probes happen to reach.
func (c cniCluster) wantHealthyTenTimes(t *testing.T) {
	for i := range 10 {
		for _, command := range []string{"check shop/cluster", "check shop/local", "status --exit-code"} {
			said, err := c.runPlugin(t.Context(), strings.Fields(command)...)
			if err != nil {
				t.Errorf("run %d: %v", i+1, err)
			} else if i == 0 {
				t.Logf("kubectl baremetal %s\n%s", command, said)
			}
		}
	}
}

func (c cniCluster) waitPluginPasses(t *testing.T, args ...string) {
	t.Helper()
	expect.Eventually(t, fmt.Sprint(args, " to pass"), func(ctx context.Context) error {
		_, err := c.runPlugin(ctx, args...)
		return err
	})
}

func (c cniCluster) podNetworkCut(t *testing.T) {
	_, ips := c.serve(t, "cluster")
	c.waitPluginPasses(t, "status", "--exit-code")
	c.cutTunnels(t, ips[0], "n1", "n2", "n3")
	wantNoPolicyBlamed(t, c.wantFailure(t, "pod network", "check", "shop/cluster"))
	c.wantOutageReported(t, "status", "--exit-code")
}

// wantNoPolicyBlamed checks the plugin's output in a cluster without any network policy.
func wantNoPolicyBlamed(t *testing.T, said string) {
	t.Helper()
	if blame := regexp.MustCompile(`(?i).*(network ?polic|polic\w+ of ).*`).FindString(said); blame != "" {
		t.Errorf("no policy exists, but the plugin prints: %s", blame)
	}
}

// cutTunnels drops the VXLAN packets of nodes until the test ends. It checks that the client then
// loses some of its requests to ip.
func (c cniCluster) cutTunnels(t *testing.T, ip netip.Addr, nodes ...string) {
	expect.Must(t, c.CutPort(t.Context(), c.tunnelPort, nodes...))
	t.Cleanup(func() { expect.Must(t, c.Heal(expect.Bounded(t), nodes...)) })
	visitors := c.Visitors(urlOf(ip))
	time.Sleep(time.Second)
	requests := observe.StopAll(visitors)
	t.Log(requests)
	if failed := len(requests.Failed()); failed == 0 || failed == len(requests) {
		t.Fatal("want only the requests to other nodes' pods to fail")
	}
}

// wantOutageReported checks that a command names the Service and exits with 1, three times in a row.
func (c cniCluster) wantOutageReported(t *testing.T, args ...string) {
	t.Helper()
	c.wantFailure(t, "shop/cluster", args...)
}

// wantFailure checks that a command exits with 1, and that its output matches the pattern want, three
// times in a row. It returns all the output.
func (c cniCluster) wantFailure(t *testing.T, want string, args ...string) (all string) {
	t.Helper()
	for i := range 3 {
		said, err := c.runPlugin(t.Context(), args...)
		exit, exited := errors.AsType[*exec.ExitError](err)
		if !exited || exit.ExitCode() != 1 || !regexp.MustCompile(want).MatchString(said) {
			t.Errorf("run %d of %s does not fail with %q: error %v\n%s", i+1, args, want, err, said)
		} else if i == 0 {
			t.Logf("kubectl baremetal %s\n%s", strings.Join(args, " "), said)
		}
		all += said
	}
	return all
}
