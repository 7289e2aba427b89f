package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// ShutdownTime is the time from SIGTERM to power-off on a node that shuts down quickly.
const ShutdownTime = 4 * time.Second

// KillNode is a power failure: the node's links lose their carrier, and nothing runs on
// it any more. Only ReviveNode brings it back.
func (l *Lab) KillNode(ctx context.Context, node string) error {
	h, err := l.node(node)
	if err != nil {
		return err
	}
	if err := l.Cut(ctx, node); err != nil {
		return err
	}
	if err := l.killAll(h.Namespace); err != nil {
		return err
	}
	// Otherwise its kernel would answer after Heal or SwitchOn, and on the links that a test has added.
	down := []string{"link set group default down"}
	return errors.Join(ip(ctx, h.Namespace, down), l.removeGroups(h))
}

// ShutDownNode shuts a node down as systemd does if the kubelet has no shutdownGracePeriod. The
// kubelet exits, then containerd, and then all containers get SIGTERM. The API server is not
// notified. The kernel keeps responding and forwarding for powerFor. ShutDownNode returns after the
// power-off, with the time of the SIGTERM.
func (l *Lab) ShutDownNode(ctx context.Context, node string, powerFor time.Duration) (terminated time.Time, err error) {
	if _, err := l.node(node); err != nil {
		return terminated, err
	}
	if !l.isOn(node) {
		return terminated, fmt.Errorf("%s is off already", node)
	}
	err = l.stopPrograms(ctx, node)
	terminated = time.Now()
	if err == nil {
		err = sleep(ctx, powerFor)
	}
	// Whatever went wrong, the node does not stay half off.
	if err := errors.Join(err, l.KillNode(context.WithoutCancel(ctx), node)); err != nil {
		return terminated, fmt.Errorf("shut %s down: %w", node, err)
	}
	return terminated, nil
}

// stopPrograms stops a node's kubelet and containerd, and sends SIGTERM to its containers.
func (l *Lab) stopPrograms(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	containerd, err := exec.LookPath("containerd")
	if err != nil {
		return err
	}
	first, err := l.find(node, l.state.Binaries[nodeProgram], "boot")
	if err != nil {
		return err
	}
	if err := first.Pause(); err != nil { // it would start them again
		return err
	}
	for _, program := range []string{l.state.Binaries["kubelet"], containerd} {
		p, err := l.find(node, program)
		if err != nil {
			return err
		}
		if err := p.Stop(ctx); err != nil {
			return err
		}
	}
	containers, err := l.containers(node)
	return errors.Join(err, signalAll(containers, syscall.SIGTERM))
}

// containers returns the processes in a node's containers. It includes processes from Start,
// because on a real node kube-proxy and the product run in containers.
func (l *Lab) containers(node string) ([]processID, error) {
	found, err := processesThat(func(pid int) bool {
		groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // it may have ended meanwhile
		return strings.Contains(string(groups), "/"+l.group(node)+"/kubepods/")
	})
	for _, p := range l.Processes() {
		if p.Host == node && p.Name != machineProcess {
			found = append(found, p.processID)
		}
	}
	return found, err
}

// ReviveNode powers a node on, without waiting for its kubelet. The node keeps its disk but gets a
// new network namespace, so added interfaces, routes, rules, conntrack entries and network faults
// are gone. kube-proxy, the kubelet and pods restart. The caller must redo anything that it started
// or configured itself.
func (l *Lab) ReviveNode(ctx context.Context, node string) error {
	h, err := l.node(node)
	if err != nil {
		return err
	}
	if l.isOn(node) {
		return fmt.Errorf("%s is on already", node)
	}
	if err := l.KillNode(ctx, node); err != nil { // a machine that crashed has left its kube-proxy
		return err
	}
	if err := l.renewNetwork(ctx, h); err != nil {
		return fmt.Errorf("turn %s on: %w", node, err)
	}
	if err := l.Heal(ctx, node); err != nil {
		return err
	}
	for _, p := range l.Processes() {
		if p.Host != node || !p.Own {
			continue
		}
		if _, err := l.Restart(p); err != nil {
			return err
		}
	}
	return nil
}

// RebootNode is ShutDownNode, and ReviveNode once the node has been off for offFor.
func (l *Lab) RebootNode(ctx context.Context, node string, powerFor, offFor time.Duration) error {
	if _, err := l.ShutDownNode(ctx, node, powerFor); err != nil {
		return err
	}
	if err := sleep(ctx, offFor); err != nil {
		return fmt.Errorf("%s stays off: %w", node, err)
	}
	return l.ReviveNode(ctx, node)
}

func (l *Lab) isOn(node string) bool {
	p, ok := l.Process(node, machineProcess)
	return ok && p.Running()
}

// node is like Host, but returns an error if the host is not a node.
func (l *Lab) node(name string) (Host, error) {
	h, err := l.Host(name)
	if err == nil && !h.IsNode() {
		err = fmt.Errorf("%s is no node: only n1, n2 and so on can be turned off and on", name)
	}
	return h, err
}
