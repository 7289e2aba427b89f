package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// litter creates an interface, a route, a routing rule and firewall objects that all contain the
// word "litter".
const litter = `ip link add litter up type veth peer name litter-peer
ip route add 203.0.113.0/24 dev litter
ip rule add iif litter table 7
nft add table ip litter
iptables -N litter`

// kernelState lists the kinds of objects that litter creates.
const kernelState = "ip -o link; ip route; ip rule; nft list tables; iptables -S"

func testKillNode(t *testing.T, l *Lab) {
	p, err := l.Start("n3", "mine", []string{"sleep", "1000"}, nil)
	expect.Must(t, err)
	_, err = l.Run(t.Context(), "n3", "sh", "-ec", litter)
	expect.Must(t, err)
	veths, err := l.Output(t.Context(), "n3", "sh", "-c", "cd /sys/class/net; ls -d veth*")
	expect.Must(t, err)
	if tracked(t, l, "n3") || !tracked(t, l, "n3") {
		t.Fatal("the test cannot tell a tracked connection from a new one")
	}
	if err := l.ReviveNode(t.Context(), "n3"); !strings.Contains(fmt.Sprint(err), "on already") {
		t.Errorf("a node that is on is turned on: %v", err)
	}
	if err := l.KillNode(t.Context(), ControlPlane); !strings.Contains(fmt.Sprint(err), "no node") {
		t.Fatalf("the control plane is turned off: %v", err)
	}

	expect.Must(t, l.KillNode(t.Context(), "n3"))
	if left, err := processesIn(l.namespace("n3")); err != nil || len(left) > 0 || p.Running() {
		t.Errorf("left on a dead node: %v, %v", left, err)
	}
	expect.Must(t, l.SwitchOn(t.Context(), 0))
	assertReach(t, l, "n1", "n3", false)
	if up, err := l.Output(t.Context(), "n3", "ip", "-o", "link", "show", "up"); err != nil || up != "" {
		t.Errorf("up on a dead node: %s, %v", up, err)
	}

	expect.Must(t, l.ReviveNode(t.Context(), "n3"))
	if tracked(t, l, "n3") {
		t.Error("the node still tracks a connection")
	}
	state, err := l.Output(t.Context(), "n3", "sh", "-ec", kernelState)
	expect.Must(t, err)
	for _, name := range append(strings.Fields(veths), "litter") {
		if strings.Contains(state, name) {
			t.Errorf("the node still has %s:\n%s", name, state)
		}
	}
	assertCarriers(t, l, "n3", "eth0=1 eth1=1")
	for name, want := range map[string]bool{"kube-proxy": true, "mine": false} {
		if p, _ := l.Process("n3", name); p.Running() != want {
			t.Errorf("%s runs on the revived node: %v", name, p.Running())
		}
	}
	waitRebooted(t, l, "n3")
}

// tracked sends the same datagram on each call, and reports whether the node already had a
// conntrack entry for it.
func tracked(t *testing.T, l *Lab, node string) bool {
	t.Helper()
	expect.Must(t, l.nft(t.Context(), node, `table ip tracked { chain output { type filter hook output priority filter; }; }
		flush table ip tracked
		add rule ip tracked output udp dport 9 ct mark 7 drop
		add rule ip tracked output udp dport 9 ct mark set 7`))
	err := netns.Do(l.namespace(node), func() error {
		conn, err := net.ListenUDP("udp4", &net.UDPAddr{Port: 9})
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.WriteToUDPAddrPort(nil, netip.AddrPortFrom(l.router().IPv4, 9))
		return err
	})
	if err != nil && !errors.Is(err, syscall.EPERM) {
		t.Fatal(err)
	}
	return err != nil
}

// waitRebooted waits until the kubelet has noticed a reboot, and a pod of the node answers.
func waitRebooted(t *testing.T, l *Lab, node string) {
	t.Helper()
	wait(t, "the kubelet to notice the reboot", func() bool {
		list, err := l.Client().CoreV1().Events("").List(t.Context(), metav1.ListOptions{FieldSelector: "reason=Rebooted,involvedObject.name=" + node})
		return err == nil && len(list.Items) > 0
	})
	wait(t, "pods of the revived node", func() bool {
		list, err := l.Client().CoreV1().Pods("shop").List(t.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
		if err != nil || list.Items[0].Status.PodIP == "" {
			return false
		}
		_, err = l.Get(t.Context(), "n1", "http://"+list.Items[0].Status.PodIP+":8080/")
		return err == nil
	})
}

// testShutDown inspects a node in the middle of its shutdown, and then powers it on again.
func testShutDown(t *testing.T, l *Lab, pod Pod) {
	node := pod.Node
	mine, err := l.Start(node, "mine", []string{"sleep", "1000"}, nil)
	expect.Must(t, err)
	shims, err := l.shims(node)
	if err != nil || len(shims) == 0 {
		t.Fatalf("the node has no shims: %v", err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ended := make(chan error, 1)
	go func() { ended <- l.RebootNode(ctx, node, time.Hour, 0) }()

	if err := mine.Wait(expect.Bounded(t)); !strings.Contains(fmt.Sprint(err), "terminated") {
		t.Fatalf("a program on the node ends with %v, want SIGTERM", err)
	}
	if slices.ContainsFunc(shims, processID.alive) {
		t.Error("a shim has outlived the SIGTERM")
	}
	wait(t, "the end of all containers", func() bool {
		left, err := l.containers(node)
		return err == nil && !slices.ContainsFunc(left, processID.alive)
	})
	if _, err := l.Get(t.Context(), "n1", "http://"+netip.AddrPortFrom(pod.IPv4, PodHTTPPort).String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a request to the pod: %v, want a refusal", err)
	}
	h, _ := l.Host(node)
	if _, err := l.Get(t.Context(), "n1", "http://"+netip.AddrPortFrom(h.IPv4, 10250).String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a request to the kubelet: %v, want a refusal", err)
	}
	if conn, err := net.Dial("unix", l.RuntimeSocket(node)); err == nil {
		t.Errorf("containerd still answers: %v", conn.Close())
	}
	told, err := l.Client().CoreV1().Pods(pod.Namespace).Get(t.Context(), pod.Name, metav1.GetOptions{})
	if err != nil || !PodReady(told) {
		t.Errorf("the API server was told that the pod has ended: %v", err)
	}
	if interrupt(); !errors.Is(<-ended, context.Canceled) {
		t.Error("the shutdown did not wait for its time")
	}

	assertReach(t, l, "n1", node, false)
	if _, err := l.ShutDownNode(t.Context(), node, 0); !strings.Contains(fmt.Sprint(err), "off already") {
		t.Errorf("a node that is off is shut down: %v", err)
	}
	expect.Must(t, l.ReviveNode(t.Context(), node))
	waitRebooted(t, l, node)
}
