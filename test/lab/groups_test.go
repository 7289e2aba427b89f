package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// limitedPod needs the controllers cpu and memory. It is the first pod of n1, and so has
// limitedPodURL.
const (
	limitedPod = `apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers:
  - {name: web, image: "` + PodImage + `", args: [pod], resources: {limits: {cpu: "1", memory: 64Mi}}}
`
	limitedPodURL = "http://10.244.1.2:8080/"
)

// The node has containerd, a kubelet and a static pod. A control plane would take minutes
// in the emulated machine, and uses no control groups.
func TestRealKernelNodeRunsAPodOnCgroupV2(t *testing.T) {
	Require(t)
	programs, err := Build(t.Context(), "", t.Output()) // the emulated machine finds them in the cache
	expect.Must(t, err)
	if kernel.EmulateAlways(t) {
		return
	}
	imitateSystemd(t)
	before := hostGroupsAndMounts(t)

	l, err := replace(Options{Nodes: 1}.withDefaults(), programs)
	expect.Must(t, err)
	neighbour, err := replace(Options{Name: "neighbour"}.withDefaults(), programs)
	expect.Must(t, err)
	startWithStaticPod(t, l, limitedPod)
	machine, _ := l.Process("n1", machineProcess)
	expect.Must(t, l.waitFor(t.Context(), machine, "the pod's answer", func(ctx context.Context) bool {
		said, _ := l.Get(ctx, "n1", limitedPodURL)
		return said == "pod web-n1\n"
	}))
	limits := shell(t, "cat "+filepath.Join(groupsDir, l.group("n1"), "kubepods/pod*/*/memory.max"))
	if !strings.Contains(limits, fmt.Sprintln(64<<20)) {
		t.Errorf("no container in the node's group has the pod's memory limit:\n%s", limits)
	}
	if filters, err := l.Output(t.Context(), "n1", "sh", "-c", "sort -u /proc/sys/net/ipv4/conf/e*/rp_filter"); filters != "0\n" {
		t.Errorf("the node has inherited the host's rp_filter: %q, %v", filters, err)
	}

	expect.Must(t, l.Down())
	if enabled := shell(t, "cat "+subtreeControl); enabled != "cpuset cpu memory pids\n" {
		t.Errorf("another lab is up, and the root group has only the controllers %s", enabled)
	}
	expect.Must(t, neighbour.Down())
	if after := hostGroupsAndMounts(t); after != before {
		t.Errorf("the host had\n%s\nand is left with\n%s", before, after)
	}
}

// imitateSystemd gives the emulated machine the mounts, groups and settings of Debian 13, and moves
// the test into the group of a login session.
func imitateSystemd(t *testing.T) {
	t.Helper()
	expect.Must(t, unix.Mount("cgroup2", groupsDir, "cgroup2", 0, "nsdelegate,memory_recursiveprot"))
	shell(t, fmt.Sprintf(`cd %s
		echo +memory +pids >cgroup.subtree_control
		mkdir -p user.slice/session.scope %[2]s /run/netns
		echo %[3]d >user.slice/session.scope/cgroup.procs
		mount -t tmpfs tmpfs %[2]s
		mount --make-rshared /
		echo 2 >/proc/sys/net/ipv4/conf/default/rp_filter
		ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
		ip netns add first # iproute2 makes /run/netns a mount point, for good
		ip netns delete first`, groupsDir, StateDir, os.Getpid()))
}

// startWithStaticPod starts the machine of n1, whose kubelet finds no API server.
func startWithStaticPod(t *testing.T, l *Lab, pod string) {
	t.Helper()
	node := l.Nodes()[0]
	expect.Must(t, l.buildNetwork(t.Context()))
	expect.Must(t, l.issueAccounts(t.Context()))
	expect.Must(t, l.writeMachine(node))
	dir := l.machineDir(node.Name)
	podFile := filepath.Join(dir, "pod.yaml")
	configuration := l.KubeletConfiguration(node.Name) + "staticPodPath: " + podFile + "\nfileCheckFrequency: 1s\n"
	expect.Must(t, writeFile(filepath.Join(dir, kubeletFile), []byte(configuration)))
	expect.Must(t, l.startMachine(node))
	machine, _ := l.Process(node.Name, machineProcess)
	expect.Must(t, l.waitFor(t.Context(), machine, "containerd", func(context.Context) bool {
		_, err := os.Stat(l.RuntimeSocket(node.Name))
		return err == nil
	}))
	expect.Must(t, l.LoadImages(t.Context(), l.state.PodImage))
	expect.Must(t, writeFile(podFile, []byte(pod)))
}

// hostGroupsAndMounts returns the host's cgroups and mounts, which a lab must leave unchanged.
func hostGroupsAndMounts(t *testing.T) string {
	t.Helper()
	return shell(t, "cat "+subtreeControl+" /proc/self/cgroup /proc/self/mounts; find "+groupsDir+" -type d")
}

func shell(t *testing.T, script string) string {
	t.Helper()
	said, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, said)
	}
	return string(said)
}
