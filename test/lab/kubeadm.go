package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// kubeletUnit is a script that imitates kubeadm's kubelet.service. $0 is the kubelet. The script
// always succeeds, so that the machine restarts it.
const kubeletUnit = `until [ -e /var/lib/kubelet.enabled ]; do sleep 0.3; done
. /var/lib/kubelet/kubeadm-flags.env
"$0" --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf \
	--config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS &
echo $! >/run/kubelet.pid
wait
rm /run/kubelet.pid
sleep 0.3`

// systemctl is a fake that implements the commands which kubeadm runs for the kubelet unit.
const systemctl = `#!/bin/sh
case $1 in
start | restart) touch /var/lib/kubelet.enabled ;;
stop) rm -f /var/lib/kubelet.enabled ;;
is-active) [ "$2" = kubelet ] && [ -e /run/kubelet.pid ]; exit ;;
*) exit 0 ;;
esac
[ ! -e /run/kubelet.pid ] || kill "$(cat /run/kubelet.pid)" || true
`

// startBareMachines starts machines whose kubelets wait for kubeadm.
func (l *Lab) startBareMachines(ctx context.Context) error {
	if err := os.WriteFile(filepath.Join(l.dir, "systemctl"), []byte(systemctl), 0o700); err != nil {
		return err
	}
	image, err := l.controlPlaneArchive(ctx)
	if err != nil {
		return fmt.Errorf("make the images of the control plane: %w", err)
	}
	for _, h := range l.Nodes() {
		if err := l.startKubelet(h); err != nil {
			return fmt.Errorf("node %s: %w", h.Name, err)
		}
		p, _ := l.Process(h.Name, machineProcess)
		if err := l.waitFor(ctx, p, "containerd on "+h.Name, func(ctx context.Context) bool {
			return exec.CommandContext(ctx, "ctr", "--address", l.RuntimeSocket(h.Name), "version").Run() == nil
		}); err != nil {
			return err
		}
	}
	return l.LoadImages(ctx, l.state.PodImage, image)
}

// RuntimeSocket returns the path at which a node's containerd listens.
func (l *Lab) RuntimeSocket(node string) string { return filepath.Join(l.machineDir(node), socketFile) }

// KubeletConfiguration returns the kubelet's configuration file for a node.
func (l *Lab) KubeletConfiguration(node string) string {
	return fmt.Sprintf(kubeletConfig, l.RuntimeSocket(node))
}

// Exec runs a shell script on a machine made for kubeadm, and returns its output. The script sees
// the machine's files and processes.
func (l *Lab) Exec(ctx context.Context, node, script string) (string, error) {
	first, err := l.find(node, l.state.Binaries[nodeProgram], "boot")
	if err != nil {
		return "", err
	}
	return l.Run(ctx, node, "nsenter", "--target", strconv.Itoa(first.PID), "--mount", "--pid", "--uts", "--ipc", "--cgroup",
		"sh", "-ec", "PATH="+l.dir+":$PATH; unset KUBECONFIG; "+script)
}

// find returns a process in a node's network whose command line begins with argv.
func (l *Lab) find(node string, argv ...string) (*Process, error) {
	inside, err := processesIn(l.namespace(node))
	if err != nil {
		return nil, err
	}
	for _, p := range inside {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID))
		if err == nil && strings.HasPrefix(string(line), strings.Join(argv, "\x00")+"\x00") {
			return &Process{Host: node, Name: filepath.Base(argv[0]), processID: p}, nil
		}
	}
	return nil, fmt.Errorf("%s does not run on %s", argv[0], node)
}

// Adopt points Client and Kubectl at the cluster that kubeadm has made on a node.
func (l *Lab) Adopt(ctx context.Context, node string) error {
	if _, err := l.Exec(ctx, node, "cp /etc/kubernetes/admin.conf "+l.AdminKubeconfig()); err != nil {
		return err
	}
	return l.connect()
}
